package throttle

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// fixture is a Manager in virtual time, with the credential "a".
type fixture struct {
	*Manager
	st        *state.State
	clock     time.Duration
	timers    []timer
	announced func()
	served    []string
}

type timer struct {
	at time.Duration
	do func()
}

var (
	key      = auth.PublicKey{1}
	one, two = Mount{Session: 1, Credential: "a"}, Mount{Session: 2, Credential: "a"}
)

func newFixture(r auth.Rates) *fixture {
	f := &fixture{st: state.New(0), clock: time.Hour}
	f.Manager = New(f)
	f.st.Apply(&state.Entry{Op: &state.AddCredential{Name: "a", Key: key, Rule: auth.Rule{Root: 1}}})
	f.limit(r)
	f.announced()
	return f
}

func (f *fixture) limit(r auth.Rates) {
	f.st.Apply(&state.Entry{Op: &state.SetRates{Name: "a", Rates: r}})
	f.Update(state.CredentialsOf(f.st))
}

func (f *fixture) Nanos() int64    { return int64(f.clock) }
func (f *fixture) Later(do func()) { do() }
func (f *fixture) After(d time.Duration, do func()) {
	f.timers = append(f.timers, timer{f.clock + d, do})
}
func (f *fixture) Announce(_ string, _ auth.Rates, done func()) { f.announced = done }

// pass lets time pass in steps of a millisecond.
func (f *fixture) pass(d time.Duration) {
	for range d / time.Millisecond {
		f.clock += time.Millisecond
		timers := f.timers
		f.timers = nil
		for _, t := range timers {
			if t.at <= f.clock {
				t.do()
			} else {
				f.timers = append(f.timers, t)
			}
		}
		if f.clock%(100*time.Millisecond) == 0 {
			f.Tick()
		}
	}
}

// ask makes n requests.
func (f *fixture) ask(who Mount, kind wire.Kind, overtakes bool, name string, n int) {
	for range n {
		if serve := func() { f.served = append(f.served, name) }; !f.Hold(who, kind, overtakes, serve) {
			serve()
		}
	}
}

func (f *fixture) count(name string) (n int) {
	for _, s := range f.served {
		if s == name {
			n++
		}
	}
	return n
}

// server keeps the last notice.
type server struct{ exempt string }

func (s *server) Notify(m wire.Message) { s.exempt = fmt.Sprint(m.(*wire.Exempt).Sessions) }

func TestMountsShareOperations(t *testing.T) {
	f := newFixture(auth.Rates{Ops: 100})
	f.ask(one, wire.KindMake, false, "one", 4096)
	f.ask(two, wire.KindLookup, false, "two", 600)
	f.ask(Mount{Session: 3, Credential: "b"}, wire.KindMake, false, "other", 4096)
	f.pass(10 * time.Second)
	if a, b := f.count("one"), f.count("two"); a < 500 || a > 530 || b < 495 || b > 505 || f.count("other") != 4096 {
		t.Errorf("in ten seconds the mounts get %d and %d, and another credential %d", a, b, f.count("other"))
	}
	if got := *f.Describe("a").Ops; got.Rate < 98 || got.Rate > 102 || !got.Throttled || f.Describe("b") != nil {
		t.Errorf("it shows %+v", got)
	}
	if f.limit(auth.Rates{}); f.count("one") != 4096 || f.Describe("a") != nil {
		t.Error("requests wait for a limit that was taken back")
	}
}

func TestOrderOfAMount(t *testing.T) {
	f := newFixture(auth.Rates{Ops: 1})
	f.ask(one, wire.KindMake, false, "make", 2)
	f.ask(one, wire.KindLock, false, "lock", 1)
	f.ask(one, wire.KindPing, true, "ping", 1)
	f.ask(two, wire.KindLock, false, "other", 1)
	f.pass(3 * time.Second)
	if want := []string{"make", "ping", "other", "make", "lock"}; !slices.Equal(f.served, want) {
		t.Errorf("served %v, want %v", f.served, want)
	}
}

func TestAwaitedMountIsExempt(t *testing.T) {
	f, early, late := newFixture(auth.Rates{Write: 1e6, Ops: 100}), new(server), new(server)
	f.ask(one, wire.KindMake, false, "one", 4096)
	f.ask(two, wire.KindMake, false, "two", 4096)
	f.Charge(early, &wire.Charge{Key: key, Write: true, Bytes: 60e6})
	f.Await(one)()
	if f.pass(5 * time.Second); early.exempt != "" || f.count("one") > 300 {
		t.Fatal("a call that was answered at once has made a mount exempt")
	}
	answered := f.Await(one)
	f.pass(exemptAfter)
	f.Charge(late, &wire.Charge{Key: key, Write: true})
	if f.count("one") != 4096 || f.count("two") > 300 || early.exempt != "[1]" || late.exempt != "[1]" {
		t.Errorf("served %d and %d; the servers exempt %s and %s", f.count("one"), f.count("two"), early.exempt, late.exempt)
	}
	early.exempt = ""
	if f.pass(wire.ExemptMillis / 2 * time.Millisecond); early.exempt != "[1]" {
		t.Error("the exemption is not renewed")
	}
	answered()
	before := f.count("two")
	if f.pass(debtMost - time.Second); early.exempt != "[]" || f.count("two") != before || f.MayRunAhead("a") {
		t.Errorf("afterwards the server exempts %s, and %d more are served", early.exempt, f.count("two")-before)
	}
	if f.pass(2 * time.Second); f.count("two") == before || !f.MayRunAhead("a") {
		t.Error("the debt is never paid")
	}
	f.Await(Mount{Session: 3, Credential: "a", Old: true})
	if f.pass(exemptAfter); early.exempt != "[0]" {
		t.Errorf("for an old mount the server exempts %s", early.exempt)
	}
}

func TestExemptBytesAreRepaid(t *testing.T) {
	f := newFixture(auth.Rates{Read: 1e6, Write: 1e6})
	reply := f.Charge(new(server), &wire.Charge{Key: key, Write: true, Exempted: 3.25e6})
	if want := int64(3 * time.Second); reply.Wait != want || f.Repaid(one) != f.Nanos()+want {
		t.Errorf("it waits %v, and acquires from %v on", time.Duration(reply.Wait), time.Duration(f.Repaid(one)-f.Nanos()))
	}
	if f.Charge(new(server), &wire.Charge{Key: key, Bytes: 1000}).Wait != 0 {
		t.Error("reads wait for writes")
	}
	f.ask(one, wire.KindMake, false, "make", 1)
	if f.pass(2 * time.Second); !f.Limits("a") || f.count("make") > 0 || f.MayRunAhead("a") {
		t.Error("the credential gets new files before it has paid for the last")
	}
	if f.pass(2 * time.Second); f.Limits("a") || f.count("make") != 1 {
		t.Error("operations still wait when it has paid")
	}
}

// A mount that never answers does not keep a new limit off.
func TestNewLimitWaitsForBuffers(t *testing.T) {
	f, c := newFixture(auth.Rates{Ops: 1}), &wire.Charge{Key: key, Write: true, Bytes: 1e9}
	if f.limit(auth.Rates{Write: 1e6}); f.Charge(new(server), c).Wait != 0 {
		t.Error("what was buffered before the limit counts")
	}
	if f.pass(settleMost); f.Charge(new(server), c).Wait == 0 {
		t.Error("the limit does not begin")
	}
}

func TestNothingIsServedAfterTheTerm(t *testing.T) {
	f := newFixture(auth.Rates{Ops: 1})
	f.ask(one, wire.KindMake, false, "make", 2)
	f.Close()
	if f.pass(3 * time.Second); len(f.served) != 1 {
		t.Errorf("served %v", f.served)
	}
}

func TestExemptionBuysNoFurtherFile(t *testing.T) {
	f := newFixture(auth.Rates{Write: 1e6})
	f.Charge(new(server), &wire.Charge{Key: key, Write: true, Exempted: 5e6})
	f.ask(one, wire.KindMake, false, "make", 1)
	answered := f.Await(one)
	f.pass(stuckAfter / 2)
	if answered(); f.count("make") > 0 {
		t.Error("a revocation lets a create pass, though it does not depend on it")
	}
	f.Await(one)
	if f.pass(2 * stuckAfter); f.count("make") != 1 || f.Repaid(one) != 0 || f.Repaid(two) == 0 {
		t.Error("a revocation that is stuck still waits for the limit")
	}
}

func TestStandStillEnds(t *testing.T) {
	f := newFixture(auth.Rates{Write: 1e6})
	exempted := &wire.Charge{Key: key, Write: true, Exempted: 5e6}
	f.Charge(new(server), exempted)
	f.ask(two, wire.KindLookup, false, "lookup", 1)
	for range debtMost / time.Second {
		f.pass(time.Second)
		f.Charge(new(server), exempted)
	}
	if f.count("lookup") != 1 {
		t.Error("the exemptions of one mount stop another for ever")
	}
}
