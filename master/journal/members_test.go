package journal

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/disk"
)

// A voter that waits to be founded does nothing; a lone voter takes in others,
// which get all of the log and vote; one of them is removed.
func TestMembershipGrows(t *testing.T) {
	w := &wires{logs: map[uint64]*Log{}, cut: map[uint64]bool{}}
	open := func(id uint64, await bool) *voter {
		return w.startWith(t, id, t.TempDir(), func(c *Config) { c.Peers, c.Await = []uint64{id}, await })
	}
	one := open(1, false)
	eventually(t, "the only voter leads", func() bool { return one.isLeader() && one.Leased() })
	say := func(v *voter, n int) {
		t.Helper()
		for i := range n {
			if err := v.Propose([]byte(fmt.Sprint(i)), "mine"); err != nil {
				t.Fatal(err)
			}
		}
	}
	say(one, 100)
	voters := []*voter{one}
	for id := uint64(2); id <= 3; id++ {
		v := open(id, true)
		voters = append(voters, v)
		done := make(chan error, 1)
		one.Change(Member{ID: id, Learner: true, Founder: v.Self()}, false, func(err error) { done <- err })
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		eventually(t, "it is a member", func() bool { m := one.Members(); return m.Has(id, v.Self()) })
		if m := one.Members(); m.Has(id, v.Self()+2) {
			t.Fatal("another log passes for it")
		}
		v.Found(one.Members())
		eventually(t, "it votes and has all", func() bool {
			m := one.Members()
			k, _ := m.Find(id)
			return !k.Learner && v.count() == 100
		})
		eventually(t, "the lease is earned anew", one.Leased)
	}
	say(one, 10)
	for _, v := range voters {
		eventually(t, "all have all", func() bool { return v.count() == 110 })
	}
	w.isolate(1, true)
	next := leaderOf(t, voters, one)
	eventually(t, "the new leader has all", func() bool { return next.count() == 110 })
	w.isolate(1, false)
	eventually(t, "the old one follows", func() bool { return one.Status().Leader == next.cfg.ID })
	next.Change(Member{ID: 1}, true, nil)
	eventually(t, "two are left", func() bool { return len(next.Members().List) == 2 })
	say(next, 10)
	for _, v := range voters[1:] {
		eventually(t, "the rest goes on", func() bool { return v.count() == 120 })
	}
	// All of it is known after a restart.
	dir := next.cfg.Dir
	cfg := next.cfg
	for _, v := range voters {
		mustClose(t, v.Log)
	}
	again := mustOpen(t, cfg)
	if m := again.Members(); len(m.List) != 2 || m.List[0].ID != 2 || m.Index == 0 {
		t.Fatalf("%s: members after a restart: %+v", dir, m)
	}
	mustClose(t, again)
}

// loneVoter opens a log that the test drives, and that can take in other voters. must ends the test at an error.
func loneVoter(t *testing.T) (l *Manual, must func(error)) {
	t.Helper()
	cfg := config("")
	cfg.ID, cfg.Peers, cfg.Transport, cfg.Files, cfg.FileSize = 1, []uint64{1}, new(outbox), disk.New(1), 64*page
	must = func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := OpenManual(cfg)
	must(err)
	return l, must
}

// A change is not lost when it is asked for before the reader of Committed has taken the change before it, or what a
// new leader has of earlier terms. Nor is a promotion.
func TestChangeAwaitsReader(t *testing.T) {
	l, must := loneVoter(t)
	work := func() {
		for range 10 {
			must(errors.Join(l.Turn(), l.Write()))
		}
	}
	add := func(id uint64) {
		t.Helper()
		work()
		answer := errors.New("no answer")
		l.Change(Member{ID: id, Learner: true, Founder: id}, false, func(err error) { answer = err })
		work()
		_, err := l.Take()
		must(err)
		work()
		if m := l.Members(); answer != nil || !m.Has(id, id) {
			t.Errorf("adding %d: %v, members %+v", id, answer, m.List)
		}
	}
	work()
	_, err := l.Take()
	must(err)
	l.Change(Member{ID: 5, Learner: true, Founder: 5}, false, must)
	add(6)
	_, err = l.Take()
	must(err)
	must(l.Propose([]byte("of the first term"), nil))
	work()
	l.Leave(5, l.Status().Term+1)
	work()
	l.Campaign()
	add(7)
	caughtUp := []Peer{{ID: 7, Learner: true, Active: true, Match: 1}}
	l.promote(caughtUp)
	work()
	_, err = l.Take()
	must(err)
	work()
	l.promote(caughtUp)
	work()
	if k, _ := l.identity.Find(7); k.Learner {
		t.Error("the promotion is lost")
	}
	must(l.End())
}

// A change waits for the one that is under way, however long that takes, and is refused if the term ends first.
func TestChangesTakeTurns(t *testing.T) {
	l, must := loneVoter(t)
	work := func() {
		for range 30 {
			_, err := l.Take()
			must(errors.Join(err, l.Turn(), l.Write()))
		}
	}
	var answers []error
	ask := func(id uint64, gone bool) {
		l.Change(Member{ID: id, Learner: true, Founder: id}, gone, func(err error) { answers = append(answers, err) })
		must(l.Turn())
	}
	expect := func(when string, learners []uint64, want ...error) {
		t.Helper()
		work()
		if got := l.identity.conf().GetLearners(); !slices.Equal(got, learners) || !slices.EqualFunc(answers, want, errors.Is) {
			t.Fatalf("%s: learners %v, answers %v; want %v, %v", when, got, answers, learners, want)
		}
		answers = nil
	}
	work()
	ask(2, false)
	ask(3, false)
	for range 10 * electionTicks {
		l.tick()
	}
	ask(2, true)
	ask(3, true)
	expect("on a slow disk", []uint64{3}, nil, nil, nil, status.Busy)

	ask(4, false)
	ask(5, false)
	l.Leave(3, l.Status().Term+1)
	must(l.Turn())
	l.tick()
	l.Campaign()
	expect("deposed", []uint64{3, 4}, nil, status.NotLeader)

	l.promote([]Peer{{ID: 3, Learner: true, Active: true, Match: 1}})
	ask(5, false)
	expect("behind a promotion", []uint64{4}, nil) // proposed; to commit it takes voter 3
	must(l.End())
}

// Raft wants a voter at all times, also when the member with the lowest number is a learner.
func TestLowestNumberJoins(t *testing.T) {
	w := &wires{logs: map[uint64]*Log{}}
	join := func(id uint64) *voter {
		return w.startWith(t, id, t.TempDir(), func(c *Config) { c.Peers, c.Await = []uint64{id}, id == 4 })
	}
	lead, v := join(11), join(4)
	eventually(t, "the only voter leads", lead.isLeader)
	lead.Change(Member{ID: 4, Learner: true, Founder: v.Self()}, false, nil)
	eventually(t, "it is a member", func() bool { return len(lead.Members().List) == 2 })
	v.Found(lead.Members())
	eventually(t, "it votes", func() bool { return len(v.st.voters()) == 2 })
	mustClose(t, v.Log)
	mustClose(t, lead.Log)
}
