package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// hostsFarm has so many servers, each on a host of its own.
func hostsFarm(t *testing.T, servers int) *farm { return labelled(t, make([]string, servers)...) }

// storeStripe stores a stripe with a part on each of some servers; 0: that part is lacking.
func (m *farm) storeStripe(text string, on ...chunk.Server) *Stripe {
	rule := class.MustParse(text)
	t := &Stripe{Geometry: rule.Code(), Rule: rule}
	for i := range on {
		t.IDs[i] = m.f.next
		m.f.next++
	}
	m.f.list(t)
	for i, id := range on {
		if m.p.Load(t.IDs[i]); id != 0 {
			m.has[t.IDs[i]] = []chunk.Server{id}
			m.p.Settle(t.IDs[i], m.has[t.IDs[i]])
		}
		check(m.t, m.p)
	}
	return t
}

// rebuild carries out a Rebuild.
func (m *farm) rebuild(o Order) {
	ids := m.f.reserve(m.p, o.Targets)
	for i, to := range o.Targets {
		m.has[ids[i]] = []chunk.Server{to.Server}
	}
	m.f.enter(m.p, m.f.stripes[o.Chunk], o.Targets, ids)
	m.p.Stripes().Done(m.now, o.ID, status.OK, 0)
}

// where lists the servers of all copies of a stripe's parts.
func (m *farm) where(t *Stripe) (on []chunk.Server) {
	for _, id := range t.IDs[:t.Parts()] {
		on = append(on, m.has[id]...)
	}
	return on
}

// after lets time pass, and returns the orders that go out then.
func (m *farm) after(d int64) []Order {
	m.now += d
	defer check(m.t, m.p)
	return m.p.Next(m.now)
}

// wantNone makes sure that no order goes out after some time.
func (m *farm) wantNone(d int64) {
	m.t.Helper()
	if out := m.after(d); len(out) > 0 {
		m.t.Fatalf("there are orders: %+v", out)
	}
}

// wantOne returns the only order that goes out after some time.
func (m *farm) wantOne(d int64, kind OrderKind) Order {
	m.t.Helper()
	out := m.after(d)
	if len(out) != 1 || out[0].Kind != kind {
		m.t.Fatalf("the orders are %+v, want one to %v", out, kind)
	}
	return out[0]
}

func (m *farm) wantStripes(want StripeStats) {
	m.t.Helper()
	if got := m.p.Stripes().Stats(); got != want {
		m.t.Fatalf("the stripes are %+v, want %+v", got, want)
	}
}

func serversOf(targets []Target) (list []chunk.Server) {
	for _, to := range targets {
		list = append(list, to.Server)
	}
	return list
}

func TestStripesAreNotCountedAsChunks(t *testing.T) {
	if size := unsafe.Sizeof(slot{}); size != 24 {
		t.Errorf("a slot has %d bytes", size)
	}
	m := hostsFarm(t, 4)
	m.storeStripe("ec(2,2)", 1, 2, 3, 4)
	m.storeStripe("ec(2,2)", 0, 2, 3, 4)
	m.storeStripe("ec(2,2)", 1, 0, 0, 4)
	lost := m.storeStripe("ec(2,2)", 0, 0, 0, 4)
	m.f.reserve(m.p, []Target{{Server: 9}})
	m.wantStripes(StripeStats{Stripes: 4, Degraded: 2, Endangered: 1, Lost: 1, Lacking: 3})
	if st := m.p.Stats(); st.Chunks+st.Missing+st.UnderGoal > 0 || st.Copies != 10 || m.p.Matrix() != (Matrix{}) {
		t.Fatalf("parts count as chunks: %+v", st)
	}
	m.f.drop(m.p, lost.IDs[:4])
	m.pass(1)
	m.wantStripes(StripeStats{Stripes: 3})
}

func TestStripeWithLessParityThanItsClassIsWeak(t *testing.T) {
	m := hostsFarm(t, 4)
	st := m.storeStripe("ec(2,2)", 1, 2, 3, 0)
	st.Copies = 4 // its class asks for three parity parts
	m.p.Settle(st.IDs[3], []chunk.Server{4})
	m.wantStripes(StripeStats{Stripes: 1, Weak: 1})
}

func TestRebuildWaitsForDelay(t *testing.T) {
	m := hostsFarm(t, 8)
	st := m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6)
	m.p.ServerDown(m.now, 1)
	m.wantNone(9 * second)
	o := m.wantOne(second, Rebuild)
	if o.Server < 7 || o.Chunk != st.IDs[0] || o.Reason != ForRepair || o.Size != st.PartSize() ||
		len(o.Targets) != 1 || !slices.Equal(slices.Sorted(slices.Values(o.From)), []chunk.Server{2, 3, 4, 5, 6}) {
		t.Fatalf("the order is %+v", o)
	}
	m.wantStripes(StripeStats{Stripes: 1, Degraded: 1, Lacking: 1, Rebuilding: 1})
	m.wantNone(100 * second)
	m.rebuild(o)
	m.wantStripes(StripeStats{Stripes: 1})
}

func TestEndangeredStripeGetsAllPartsSoon(t *testing.T) {
	m := hostsFarm(t, 8)
	m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6)
	m.p.ServerDown(m.now, 2)
	m.p.ServerDown(m.now, 6)
	m.wantNone(second / 2)
	o := m.wantOne(second/2, Rebuild)
	on := slices.Sorted(slices.Values(serversOf(o.Targets)))
	if !slices.Equal(on, []chunk.Server{7, 8}) || o.Targets[0].Part+o.Targets[1].Part != 6 {
		t.Fatalf("the targets are %+v", o.Targets)
	}
}

func TestFewestSparePartsGoFirst(t *testing.T) {
	m := hostsFarm(t, 6)
	m.p.cfg.Incoming = 1
	stripes := []*Stripe{
		m.storeStripe("ec(2,4)", 1, 2, 3, 4, 5, 0), m.storeStripe("ec(2,4)", 1, 2, 3, 4, 0, 0),
		m.storeStripe("ec(2,4)", 1, 2, 3, 0, 0, 0), m.storeStripe("ec(2,4)", 1, 2, 0, 0, 0, 0),
	}
	for _, want := range slices.Backward(stripes) {
		o := m.wantOne(second, Rebuild)
		if m.f.stripes[o.Chunk] != want {
			t.Fatalf("%+v is rebuilt before %+v", m.f.stripes[o.Chunk], want)
		}
		m.rebuild(o)
	}
}

// TestRebuildIsNotOutrun: an endangered stripe needs all its sources at once, and less urgent copies must not take each
// as it comes free.
func TestRebuildIsNotOutrun(t *testing.T) {
	m := hostsFarm(t, 8)
	for range 50 {
		m.store(3, 1, 2)
	}
	flying := m.after(second)
	m.storeStripe("ec(2,1)", 1, 2, 0)
	for done := 0; !slices.ContainsFunc(flying, func(o Order) bool { return o.Kind == Rebuild }); done++ {
		if done == 8 {
			t.Fatal("the stripe still waits when all copies have ended that were under way")
		}
		m.p.Done(m.now, flying[0].ID, status.OK)
		flying = append(flying[1:], m.after(0)...)
	}
}

func TestRebuildHonoursMaintenanceAndStart(t *testing.T) {
	m := hostsFarm(t, 4)
	st := m.storeStripe("ec(2,1)", 1, 2, 3)
	m.p.Keep(3, 1000*second)
	m.p.ServerDown(m.now, 3)
	m.wantNone(500 * second)

	m.p = New(Config{}, m.f)
	m.p.Start(m.now, []chunk.Server{1, 2, 3, 4})
	m.p.Load(st.IDs[2])
	for _, id := range []chunk.Server{1, 2, 4} {
		m.up(id)
	}
	m.wantNone(5 * second)
	m.p.Keep(3, 1000*second)
	m.wantNone(100 * second)
	m.wantOne(400*second, Rebuild)
}

func TestRebuildDoesNotWaitForLoad(t *testing.T) {
	m := hostsFarm(t, 4)
	st := m.storeStripe("ec(2,2)", 0, 2, 3, 0)
	m.p = New(Config{}, m.f)
	for id := range chunk.Server(4) {
		m.up(id + 1)
	}
	m.p.Load(st.IDs[3])
	if o := m.wantOne(0, Rebuild); len(o.Targets) != 2 {
		t.Fatalf("the order is %+v", o)
	}
	m.wantStripes(StripeStats{Stripes: 1, Degraded: 1, Endangered: 1, Lacking: 2, Rebuilding: 1})
}

func TestBackOffsOfPartsAreBounded(t *testing.T) {
	m := hostsFarm(t, 3)
	st := m.storeStripe("ec(2,2)", 1, 2, 0, 0)
	m.p.Stripes().Done(m.now, m.wantOne(0, Rebuild).ID, status.Timeout, 0)
	m.wantNone(0)
	if m.p.Settle(st.IDs[2], []chunk.Server{3}); len(m.p.retries) > 0 {
		t.Fatal("a part that has come back keeps its back-off")
	}
	m.wantNone(second)
	m.p.Lost(3, st.IDs[2:3])
	for id := range chunk.ID(retriesMost) {
		m.p.retries[1<<40+id] = retry{}
	}
	m.p.Stripes().Done(m.now, m.wantOne(0, Rebuild).ID, status.Timeout, 0)
	m.wantNone(59 * second)
	if m.wantOne(second, Rebuild); len(m.p.retries) > retriesMost {
		t.Fatalf("there are %d back-offs", len(m.p.retries))
	}
}

func TestRebuildWithoutTargetRests(t *testing.T) {
	m := newFarm(t, 1, "a", "b", "c", "a", "d")
	m.p.ServerDown(0, 4)
	m.p.ServerDown(0, 5)
	st := m.storeStripe("ec(2,2)", 1, 2, 3, 0)
	m.wantNone(100 * second)
	if n := m.p.Stats().Queued; n > 0 {
		t.Fatalf("%d parts are looked at again and again", n)
	}
	m.up(4)
	m.pass(5)
	m.wantStripes(StripeStats{Stripes: 1, Misplaced: 2})
	m.up(5)
	m.pass(5)
	m.wantStripes(StripeStats{Stripes: 1})
	if on := m.where(st); len(on) != 4 || m.width(on) != 4 || len(m.made) != 1 {
		t.Fatalf("the stripe is on %v, after the moves %v", on, m.made)
	}
}

func TestDamagedPartStaysUntilReplaced(t *testing.T) {
	m := hostsFarm(t, 5)
	st := m.storeStripe("ec(2,3)", 1, 2, 3, 4, 0)
	damaged := st.IDs[0]
	m.p.Damaged(1, []chunk.ID{damaged})
	o := m.wantOne(0, Rebuild)
	for _, wait := range []int64{second, 2 * second, 4 * second} {
		m.p.Stripes().Done(m.now, o.ID, status.Corrupt, 0)
		m.wantNone(wait - 1)
		o = m.wantOne(1, Rebuild)
	}
	m.rebuild(o)
	if on := m.where(st); !slices.Equal(on, []chunk.Server{1, 2, 3, 4, 5}) {
		t.Fatalf("the stripe is on %v", on)
	}
	if o := m.wantOne(0, Delete); o.Deletes[0].Chunk != damaged || len(m.p.retries) > 0 {
		t.Fatalf("the order is %+v, and %d parts wait for another try", o, len(m.p.retries))
	}
}

func TestRebuildAvoidsWhatHasFailed(t *testing.T) {
	for _, code := range []status.Code{status.NoSpace, status.Timeout} {
		m := hostsFarm(t, 4)
		m.p.cfg.RetryMin, m.p.cfg.RetryMax = 5*second, second
		m.storeStripe("ec(2,1)", 1, 2, 0)
		first := m.wantOne(0, Rebuild)
		m.p.Stripes().Done(m.now, first.ID, code, first.Server)
		if o := m.wantOne(second, Rebuild); o.Server == first.Server {
			t.Fatalf("after %v server %d is asked again", code, o.Server)
		}
	}
}

func TestRebuildHeedsHealth(t *testing.T) {
	m := hostsFarm(t, 7)
	m.p.SetHealth(Health{Avoid: []chunk.Server{1, 4}, Apart: [][2]chunk.Server{{5, 1}, {5, 2}}})
	m.p.Beat(0, ServerInfo{ID: 6, Total: 100 << 30, Free: ample}) // of an earlier version
	m.storeStripe("ec(2,2)", 1, 2, 3, 0)
	if o := m.wantOne(0, Rebuild); o.Server != 7 || !slices.Equal(o.From, []chunk.Server{2, 3, 1}) {
		t.Fatalf("the order is %+v", o)
	}
	m.p.ServerDown(0, 5)
	m.p.ServerDown(0, 7)
	m.storeStripe("ec(2,2)", 1, 2, 3, 0)
	if o := m.wantOne(0, Rebuild); o.Server != 4 {
		t.Fatalf("with nothing but a sick server the order is %+v", o)
	}
}

func TestUnsurePartIsVerifiedFirst(t *testing.T) {
	m := hostsFarm(t, 4)
	st := m.storeStripe("ec(2,1)", 1, 2, 0)
	m.p.Report(0, 3, []Copy{{Chunk: st.IDs[2], Version: 1}}, false)
	m.p.Done(0, m.wantOne(0, Verify).ID, status.NoChunk)
	m.wantOne(0, Rebuild)
}

func TestLostStripeKeepsAllItHas(t *testing.T) {
	m := hostsFarm(t, 6)
	st := m.storeStripe("ec(4,1)", 1, 2, 3, 4, 6)
	m.p.Settle(st.IDs[0], []chunk.Server{1, 5})
	m.p.Refill(0) // one of the two is doomed
	m.p.Damaged(2, st.IDs[1:2])
	m.p.Lost(3, st.IDs[2:3])
	m.p.Lost(6, st.IDs[4:5])
	m.p.Layout().SetDraining(4, true)
	m.wantNone(100 * second)
	m.wantStripes(StripeStats{Stripes: 1, Lost: 1})
	if k := m.holding(4); k.Bond != Remnant || k.Others != 0 {
		t.Fatalf("a part of a lost stripe is %+v", k)
	}
}

func TestDamagedPartsMakeUpTheNumber(t *testing.T) {
	m := hostsFarm(t, 7)
	m.p.cfg.Incoming = 1
	degraded, st := m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6), m.storeStripe("ec(4,2)", 1, 2, 3, 4, 5, 6)
	m.wantNone(0) // while their parts were entered, both were in the most urgent queue
	m.p.Lost(1, []chunk.ID{degraded.IDs[0], st.IDs[0]})
	m.p.Damaged(2, st.IDs[1:2])
	m.p.Damaged(5, st.IDs[4:5])
	m.wantStripes(StripeStats{Stripes: 2, Degraded: 1, Lacking: 1, Lost: 1})
	o := m.after(0)[0]
	if m.f.stripes[o.Chunk] != st || o.Kind != Rebuild || len(o.Targets) != 3 || len(o.From) != 5 {
		t.Fatalf("the first order is %+v", o)
	}
}

func TestRebuildOfDamagedPartsBacksOff(t *testing.T) {
	m := hostsFarm(t, 3)
	st := m.storeStripe("ec(2,1)", 1, 2, 3)
	for i := range 3 {
		m.p.Damaged(chunk.Server(i+1), st.IDs[i:i+1])
	}
	o := m.wantOne(0, Rebuild)
	for _, wait := range []int64{second, 2 * second, 4 * second} {
		m.p.Stripes().Done(m.now, o.ID, status.Corrupt, 0)
		m.wantNone(wait - 1)
		o = m.wantOne(1, Rebuild)
	}
	m.rebuild(o)
	m.wantStripes(StripeStats{Stripes: 1})
}

// holding returns the only copy on a server.
func (m *farm) holding(id chunk.Server) (k Holding) {
	HoldingsOf(m.p).From(0, []chunk.Server{id}, func(h Holding) bool { k = h; return true })
	return k
}

func TestDrainOfPartsWaitsForServer(t *testing.T) {
	m := hostsFarm(t, 5)
	m.p.ServerDown(0, 5)
	st := m.storeStripe("ec(2,2)", 1, 2, 3, 4)
	if err := m.p.Stripes().Check(st.Rule, Part{Server: 1}); err == nil {
		t.Fatal("three servers are said to do")
	}
	m.p.Layout().SetDraining(1, true)
	m.wantNone(100 * second)
	if k := m.holding(1); k.Bond != Current || !k.Needed || k.Others != 2 {
		t.Fatalf("the part that drains is %+v", k)
	}
	m.up(5)
	m.pass(1)
	if on := m.where(st); !slices.Equal(on, []chunk.Server{5, 2, 3, 4}) {
		t.Fatalf("the stripe is on %v", on)
	}
}

func TestRebuildKnowsMovesInFlight(t *testing.T) {
	for seed := range uint64(20) {
		m := newFarm(t, seed, "a", "b", "c", "d", "d", "e", "e")
		st := m.storeStripe("ec(2,1)", 1, 2, 3)
		m.p.Layout().SetDraining(1, true)
		move := m.wantOne(0, Replicate)
		m.p.Layout().SetDraining(2, true)
		m.p.Lost(2, st.IDs[1:2])
		if o := m.wantOne(0, Rebuild); m.hosts[o.Server] == m.hosts[move.Server] {
			t.Fatalf("one part moves to server %d, and another is rebuilt on %d", move.Server, o.Server)
		}
	}
}

func TestSmallPartsShareBatchesButNoServers(t *testing.T) {
	m := hostsFarm(t, 5)
	m.p.cfg.Size = SizeFunc(func(chunk.ID) uint32 { return 1 << 18 })
	for id := range chunk.Server(5) {
		m.p.Beat(0, ServerInfo{ID: id + 1, Total: 100 << 30, Free: ample, Batches: true})
	}
	for i := range chunk.Server(40) {
		m.storeStripe("ec(2,1)", 1, 2, 3+i/10%3)
	}
	m.p.Layout().SetDraining(1, true)
	out := m.after(0)
	for _, o := range out {
		if slices.Contains(m.where(m.f.stripes[o.Chunk]), o.Server) {
			t.Fatalf("a part joins its sibling: %+v", o)
		}
	}
	if n := len(batchesOf(out)); len(out) != 40 || n > 4 {
		t.Fatalf("%d parts move in %d batches", len(out), n)
	}
}

func TestBalanceKeepsPartsApart(t *testing.T) {
	f := newFleet(t, 1)
	for _, host := range strings.Fields("a b c d") {
		f.add(fleetSpace, host)
	}
	rule := class.MustParse("ec(2,1)")
	for i := range 1000 {
		st := &Stripe{Geometry: rule.Code(), Rule: rule}
		for k := range 3 {
			st.IDs[k] = f.files.next
			f.put(Want{}, []uint32{1 << 20, 24 << 20}[i/4%2], f.stores[(i+k)%4])
		}
		f.files.list(st)
	}
	f.lead()
	f.add(fleetSpace, "a")
	f.add(fleetSpace, "e")
	f.rest()
	check(t, f.Placement)
	for _, st := range f.files.allStripes() {
		hosts, copies := map[string]bool{}, 0
		for _, id := range st.IDs[:3] {
			for _, k := range f.Copies(id) {
				hosts[f.stores[k.Server-1].host], copies = true, copies+1
			}
		}
		if len(hosts) != 3 || copies != 3 {
			t.Fatalf("a stripe has %d copies on %v", copies, hosts)
		}
	}
	if spread := spreadOf(f.stores...); spread > startSpread || f.copied[ForMisplaced] > 0 {
		t.Fatalf("the servers differ by %.3f, and %d bytes were moved to mend stripes", spread, f.copied[ForMisplaced])
	}
}

func TestConsecutiveStripesUseAllServers(t *testing.T) {
	m, given := hostsFarm(t, 12), map[chunk.Server]int{}
	for range 20 {
		for _, to := range m.p.Stripes().Draw(0, class.MustParse("ec(4,2)"), nil) {
			given[to.Server]++
		}
	}
	for id := range chunk.Server(12) {
		if n := given[id+1]; n < 9 || n > 11 {
			t.Fatalf("the servers have got %v parts", given)
		}
	}
}

func TestDrawOfStripes(t *testing.T) {
	rule, m := class.MustParse("ec(2,1)"), newFarm(t, 1, "a", "a", "a")
	if m.p.Stripes().Draw(0, rule, nil) == nil || m.p.Stripes().Draw(0, rule, []chunk.Server{2}) != nil {
		t.Error("on a single host it takes three servers")
	}
	m = newFarm(t, 1, "a", "a", "a", "b", "c")
	m.p.ServerDown(0, 4)
	m.p.ServerDown(0, 5)
	if m.p.Stripes().Draw(0, rule, nil) != nil {
		t.Error("a stripe is put on one host while the others are away")
	}
	m = labelled(t, "A,B", "A", "A", "")
	for range 50 {
		if on := serversOf(m.p.Stripes().Draw(0, class.MustParse("ec(2,1):A,B"), nil)); len(on) != 3 || on[2] != 1 {
			t.Fatalf("the data parts leave no room for parity: %v", on)
		}
	}
}

func TestCheckAndFitOfStripes(t *testing.T) {
	m := labelled(t, "A", "A", "B", "")
	m.free[1] = 10 << 30
	m.p.Beat(0, m.info(1))
	for _, c := range []struct {
		rule, says string
		possible   bool
		fit        uint64
	}{
		{"ec(2,2)", "", true, 20 << 30},
		{"ec(2,1)", "", true, 160 << 30 / 3 * 2},
		{"ec(2,1):A,B", "", true, 20 << 30},
		{"ec(4,2)", "ec(4,2) needs 6 hosts, and only 4 are", false, 0},
		{"ec(2,1) apart=rack", "ec(2,1) needs 3 racks, and only 1 is", false, 0},
		{"ec(2,1):A", "ec(2,1) needs 3 hosts with A, and only 2 are", true, 0},
		{"ec(2,2):A,B mode=strict", "ec(2,2) needs 2 hosts with B, and only 1 is", false, 0},
		{"2", "", false, 0},
	} {
		rule, all := class.MustParse(c.rule), m.p.Stripes()
		err := all.Check(rule)
		if (err == nil) != (c.says == "") || err != nil && err.Error() != c.says+" up and not draining" ||
			all.Possible(rule) != c.possible || all.Fit(rule) != c.fit {
			t.Errorf("%s: Check says %v, Possible %v, and %d bytes fit", c.rule, err, all.Possible(rule), all.Fit(rule))
		}
	}
}

func TestConvert(t *testing.T) {
	m := hostsFarm(t, 4)
	all, on := m.p.Stripes(), []chunk.Server{1, 2}
	c := Conversion{Chunk: m.store(2, on...), Sources: on, Size: chunk.Size, Rule: class.MustParse("ec(3,1)")}
	want := func(what string, c Conversion, verdict Verdict) Order {
		t.Helper()
		o, got := all.Convert(m.now, c)
		if got != verdict {
			t.Fatalf("%s: the verdict is %d, want %d", what, got, verdict)
		}
		return o
	}
	first, other := want("idle", c, Ordered), want("half idle", c, Ordered)
	if first.Server+other.Server != 3 || !slices.Equal(first.From, []chunk.Server{first.Server}) ||
		len(first.Targets) != 4 {
		t.Fatalf("the orders are %+v and %+v", first, other)
	}
	want("busy", c, NoCapacity)
	all.Done(0, first.ID, status.OK, 0)
	all.Done(0, other.ID, status.Interrupted, 0)
	want("too wide", Conversion{Rule: class.MustParse("ec(4,1)")}, NoPlace)
	want("no such disks", Conversion{Rule: class.MustParse("2ssd mode=strict"), Copies: 2}, NoPlace)

	m.store(2, 3)
	want("repair waits", c, NoCapacity)
	repair := m.wantOne(0, Replicate)
	want("repair runs", c, NoCapacity)
	m.p.Done(0, repair.ID, status.OK)

	m.p.Background().SetLimits(Limits{Move: Limit{Rate: 1 << 20}})
	back := want("to copies", Conversion{Sources: []chunk.Server{2, 3, 4}, Size: 8 << 20, Copies: 5}, Ordered)
	if len(back.Targets) != 4 || len(back.From) != 3 || back.Server == 1 {
		t.Fatalf("the order is %+v", back)
	}
	all.Done(0, back.ID, status.OK, 0)
	want("limited", c, NoCapacity)
	m.now += 100 * second
	m.p.SetHealth(Health{Ailing: on})
	if o := want("sick sources", c, Ordered); o.Server != o.Targets[0].Server {
		t.Fatalf("the order is %+v", o)
	}
}

// BenchmarkThousandStripes draws stripes among 1,000 servers, and rebuilds a part of each.
func BenchmarkThousandStripes(b *testing.B) {
	hosts := make([]string, 1000)
	for i := range hosts {
		hosts[i] = fmt.Sprint(i / 4)
	}
	for _, text := range []string{"ec(4,2)", "ec(16,4)"} {
		m, rule := newFarm(b, 1, hosts...), class.MustParse(text)
		draw := func() []Target {
			targets := m.p.Stripes().Draw(0, rule, nil)
			for _, to := range targets {
				m.p.layout.server(to.Server).promised = 0
			}
			return targets
		}
		b.Run("draw-"+text, func(b *testing.B) {
			for b.Loop() {
				draw()
			}
		})
		st, targets := &Stripe{Geometry: rule.Code(), Rule: rule}, draw()
		m.f.enter(m.p, st, targets, m.f.reserve(m.p, targets))
		b.Run("recount-"+text, func(b *testing.B) {
			for b.Loop() {
				m.p.recheck(st.IDs[1])
			}
		})
		m.p.Lost(targets[0].Server, st.IDs[:1])
		b.Run("rebuild-"+text, func(b *testing.B) {
			for b.Loop() {
				o := m.p.Refill(0)[0]
				m.p.Stripes().Done(0, o.ID, status.Interrupted, 0)
				m.p.layout.server(o.Server).promised = 0
				clear(m.p.retries)
			}
		})
	}
}
