package master

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const year = 365 * 24 * time.Hour

// afterTicks returns when the leader has acted on its clock, and applied what it has logged for that.
func afterTicks(m *Master) {
	for range 2 {
		done := make(chan struct{})
		onLoop(m, func(l *loop) {
			l.tick()
			l.log1(&state.Nop{}, func(state.Result, error) { close(done) })
		})
		<-done
	}
}

// skewClock sets the wall clock of a leader so far from the right time.
func skewClock(m *Master, skew time.Duration) {
	onLoop(m, func(l *loop) {
		l.skew = skew
		l.wakeUp()
	})
}

// wantStep checks that the one file is still in the trash, and at which level the status has a step of the clock.
func wantStep(t *testing.T, m *Master, level string) {
	t.Helper()
	afterTicks(m)
	s := m.Status()
	named := ""
	for _, p := range s.Advice {
		if p.Kind == "clock-step" {
			named = p.Level
		}
	}
	if named != level || s.Trash.Inodes != 1 {
		t.Errorf("%d inodes in the trash; %+v", s.Trash.Inodes, s.Advice)
	}
	onLoop(m, func(l *loop) {
		if ahead := time.Until(time.Unix(0, host{l}.TrustedTime())); ahead > time.Minute {
			t.Errorf("the trusted time is %v ahead", ahead)
		}
		if off := time.Duration(l.st.Time() - l.wall()); off.Abs() > time.Minute {
			t.Errorf("the changelog is %v ahead of the clock", off)
		}
	})
}

func trashOneFile(t *testing.T, m *Master) {
	t.Helper()
	mt := newMount(t, m)
	mt.discard(inode.Root, "f")
	mt.must(&wire.SessionClose{}, nil)
}

func TestClockJumps(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.TrashTime = time.Hour
	m := startMaster(t, cfg)
	trashOneFile(t, m)
	for _, skew := range []time.Duration{year, -year} {
		skewClock(m, skew)
		wantStep(t, m, wire.LevelWarning)
		skewClock(m, 0)
		wantStep(t, m, "")
	}
	for _, cfg.clockSkew = range []time.Duration{year, year} {
		_ = m.Close()
		m = startMaster(t, cfg)
		wantStep(t, m, wire.LevelNote)
	}
}

func TestFailoverFromAWrongClock(t *testing.T) {
	t.Parallel()
	c := newTrio(t, func(cfg *Config) { cfg.TrashTime = time.Hour })
	first := c.leader()
	for _, m := range []*Master{first, c.other(first)} {
		eventually(t, "the masters know each other", func() (ok bool) {
			onLoop(m, func(l *loop) { ok = l.mastersHave(wire.ClockSteps) })
			return ok
		})
	}
	trashOneFile(t, first)
	skewClock(first, year)
	wantStep(t, first, wire.LevelWarning)
	skewClock(c.other(first), 2*year)
	c.kill(first)
	wantStep(t, c.leader(), wire.LevelNote) // voters do not see the skew of a test
	eventually(t, "the metalogger is a witness", func() (ok bool) {
		onLoop(c.leader(), func(l *loop) { w := l.witnesses(); ok = w.Members == 3 && len(w.Voters) > 0 })
		return ok
	})
}
