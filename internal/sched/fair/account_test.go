package fair

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/seeds"
)

func TestBucket(t *testing.T) {
	b := Bucket{Rate: 1000}
	for i, step := range []struct {
		now  time.Duration
		n    uint64
		wait time.Duration
	}{
		{0, 250, 0}, {0, 1000, time.Second}, {time.Second / 2, 500, time.Second},
		{time.Hour, 500, 250 * time.Millisecond}, {time.Hour, math.MaxUint64, 24*time.Hour + 250*time.Millisecond},
	} {
		if wait := b.Take(step.n, step.now); wait != step.wait {
			t.Errorf("step %d waits %v, want %v", i, wait, step.wait)
		}
	}
	b = Bucket{Rate: 1000}
	if b.Overdraw(1e6, time.Second, 0); b.Debt(0) != time.Second {
		t.Errorf("an overdraft of at most a second leaves a debt of %v", b.Debt(0))
	}
	b.Take(1000, 0)
	if b.Overdraw(1, time.Second, 0); b.Debt(0) != 2*time.Second {
		t.Errorf("an overdraft has changed a debt of two seconds to %v", b.Debt(0))
	}
	if wait := new(Bucket).Take(1e9, 0); wait != 0 {
		t.Errorf("without a limit it waits %v", wait)
	}
}

// cluster is servers that share a limit, in virtual time. Each stream keeps some requests in flight, and goes to
// another server after each chunk.
type cluster struct {
	rand     *rand.Rand
	now      time.Duration
	events   []event // the latest first
	bucket   Bucket
	accounts []Account[int, func()]
	paid     map[int]time.Duration // by server
	lost     [2]time.Duration      // from and until when the bucket cannot be reached
	outage   outage
	booked   []bool    // by server: the bucket has its charge
	resets   []int     // by server
	served   [40]int64 // by second
	charges  int
}

// outage is why the bucket cannot be reached.
type outage string

const (
	stalled     outage = "the leader stalls"      // it gets the charges late
	reconnected outage = "the connections break"  // the charges are lost
	replaced    outage = "the leader is replaced" // so is the bucket
)

type event struct {
	at time.Duration
	do func()
}

func (c *cluster) after(d time.Duration, do func()) {
	i, _ := slices.BinarySearchFunc(c.events, c.now+d, func(e event, at time.Duration) int { return int(at - e.at) })
	c.events = slices.Insert(c.events, i, event{c.now + d, do})
}

func (c *cluster) settle(server int) {
	a := &c.accounts[server]
	for f, ok := a.Next(c.now); ok; f, ok = a.Next(c.now) {
		f()
	}
	charge, ok := a.Due(c.now)
	if !ok {
		return
	}
	wait, servers, resets := a.Alone(charge), 0, c.resets[server]
	if c.now < c.lost[0] || c.now >= c.lost[1] {
		wait, servers = c.charge(server, charge)
		c.booked[server] = true
	} else if c.outage == stalled {
		c.after(c.lost[1]-c.now, func() { c.charge(server, charge) })
	}
	c.after(wait+time.Duration(c.rand.Int64N(2e6)), func() {
		if resets == c.resets[server] {
			c.booked[server] = false
			a.Paid(servers, c.now)
			c.after(WindowLife, func() { c.settle(server) })
		}
		c.settle(server)
	})
}

// charge is the leader's part.
func (c *cluster) charge(server int, charge Charge) (wait time.Duration, servers int) {
	wait = c.bucket.Take(charge.Bytes, c.now)
	c.paid[server], c.charges = c.now+wait+WindowLife, c.charges+1
	for _, until := range c.paid {
		if until > c.now {
			servers++
		}
	}
	return wait, servers
}

// connect has the leader tell all servers the limit on new connections.
func (c *cluster) connect() {
	if c.outage == replaced {
		c.bucket, c.paid = Bucket{Rate: c.bucket.Rate}, map[int]time.Duration{}
	}
	for i := range c.accounts {
		if c.outage == replaced || !c.booked[i] {
			c.booked[i], c.resets[i] = false, c.resets[i]+1
			c.accounts[i].Reset(c.bucket.Rate)
		}
		c.settle(i)
	}
}

func (c *cluster) stream(flow, depth int, size int64) {
	var server int
	var sent int64
	var request func()
	request = func() {
		if sent%(64<<20) == 0 {
			server = c.rand.IntN(len(c.accounts))
		}
		sent += size
		serve := func() {
			c.served[c.now/time.Second] += size
			c.after(time.Millisecond, request)
		}
		if c.accounts[server].Add(flow, serve, size, c.now) {
			serve()
		}
		c.settle(server)
	}
	for range depth {
		request()
	}
}

// Whatever the number of servers and streams, any ten seconds have the limit within a tenth; within a fifth if the
// bucket is away for one of them.
func TestAccountsShareALimit(t *testing.T) {
	for seed := range seeds.Of(t, 30) {
		for _, why := range []outage{stalled, reconnected, replaced} {
			shareALimit(t, seed, why)
		}
	}
}

func shareALimit(t *testing.T, seed uint64, why outage) {
	r := rand.New(rand.NewPCG(seed, 0))
	rate, servers, streams := uint64(10e6)<<r.IntN(8), 1<<r.IntN(10), 1<<r.IntN(7)
	c := &cluster{rand: r, outage: why, bucket: Bucket{Rate: rate}, paid: map[int]time.Duration{}}
	c.accounts, c.lost = make([]Account[int, func()], servers), [2]time.Duration{20 * time.Second, 21 * time.Second}
	c.booked, c.resets = make([]bool, servers), make([]int, servers)
	if c.connect(); why != stalled {
		c.after(c.lost[1], c.connect)
	}
	for flow := range streams {
		c.stream(flow, 16, 1<<20>>r.IntN(3))
	}
	for {
		e := c.events[len(c.events)-1]
		if c.now, c.events = e.at, c.events[:len(c.events)-1]; c.now >= time.Duration(len(c.served))*time.Second {
			break
		}
		e.do()
	}
	for from := range len(c.served) - 9 {
		var sum int64
		for _, n := range c.served[from : from+10] {
			sum += n
		}
		off := 0.1
		if from > 10 && from <= 21 {
			off = 0.2
		}
		if part := float64(sum) / 10 / float64(rate); math.Abs(part-1) > off {
			t.Fatalf("%s: %d streams on %d servers get %.2f of %d bytes a second from second %d on",
				why, streams, servers, part, rate, from)
		}
	}
	if most := len(c.served) * (400 + 4*servers); c.charges > most {
		t.Errorf("%d servers have paid %d times, want %d at most", servers, c.charges, most)
	}
}

func TestExemptFlowIsPaidForLater(t *testing.T) {
	var a Account[string, int]
	a.Reset(1000)
	a.Add("held", 1, 100, 0)
	a.Add("exempt", 2, 5000, 0)
	first, _ := a.Due(0)
	is := func(flow string) bool { return flow == "exempt" }
	if item, _ := a.Exempt(is); item != 2 || a.Waiting() != 100 {
		t.Errorf("item %d is exempt, and %d bytes wait", item, a.Waiting())
	}
	if _, ok := a.Exempt(is); ok {
		t.Error("another flow is exempt")
	}
	a.Paid(1, 0)
	if item, _ := a.Next(0); item != 1 {
		t.Error("the other flow does not go on")
	}
	if second, _ := a.Due(0); first != (Charge{Bytes: 100}) || second != (Charge{Exempted: 5000}) {
		t.Errorf("it pays %v and %v", first, second)
	}
	a.Add("held", 3, 5000, 0)
	a.Reset(0)
	if item, _ := a.Next(0); item != 3 {
		t.Error("a request still waits without a limit")
	}
}

func TestPartIsKeptForTheNextLeader(t *testing.T) {
	var a Account[int, int]
	a.Reset(1000)
	if took := a.Alone(Charge{Bytes: 1}); took != aloneLeast {
		t.Errorf("without a part it takes %v", took)
	}
	a.Paid(4, 0)
	a.Reset(1000)
	if took := a.Alone(Charge{Bytes: 1}); took != 4*time.Millisecond {
		t.Errorf("with a quarter it takes %v", took)
	}
}

func TestVoidRequestsCostNothing(t *testing.T) {
	a := Account[int, string]{Void: func(item string) bool { return item == "void" }}
	a.Reset(1000)
	a.Add(1, "void", 1e6, 0)
	a.Add(1, "wanted", 500, 0)
	first, _ := a.Next(0)
	_, more := a.Next(0)
	if c, _ := a.Due(0); first != "void" || more || c.Bytes != 500 || a.Waiting() != 500 {
		t.Errorf("%q comes first, and %d bytes are due", first, c.Bytes)
	}
}
