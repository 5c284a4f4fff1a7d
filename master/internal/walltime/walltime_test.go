package walltime

import "testing"

const (
	day   = 24 * 60 * minute
	year  = 365 * day
	start = 50 * year
)

// leader drives a Guard as the loop does.
type leader struct {
	Guard
	clocks Reading
	last   int64
	moved  int64 // the deadlines of its state
	old    bool  // some master knows no steps
	others Witnesses
}

func lead(gap, unconfirmed int64) *leader {
	l := &leader{clocks: Reading{Wall: start + gap}, last: start}
	l.Guard = Lead(l.clocks, l.last, unconfirmed)
	return l
}

// turn lets time pass, steps the wall clock, and logs an entry.
func (l *leader) turn(passed, step int64) {
	l.clocks = Reading{l.clocks.Wall + passed + step, l.clocks.Monotonic + passed}
	l.Observe(l.clocks)
	if l.Confirm(l.others); l.Due(l.last) && l.old {
		l.Postpone()
	} else if l.Due(l.last) {
		s := l.Take(l.last)
		l.Applied(s)
		l.moved, l.last = l.moved+s.By, l.clocks.Wall
	}
	l.last = max(l.last, l.ForEntries(l.clocks.Wall))
}

// want checks how much time has passed since start for deadlines and for dates.
func (l *leader) want(t *testing.T, deadlines, dates int64) {
	t.Helper()
	a, b := l.ForDeadlines(l.clocks.Wall)-l.moved-start, l.Trusted(l.clocks.Wall)-start
	if a != deadlines || b != dates {
		t.Errorf("%d s for deadlines and %d s for dates, want %d and %d", a/second, b/second, deadlines/second, dates/second)
	}
}

func TestStepAndCorrection(t *testing.T) {
	for _, step := range []int64{year, minute, -minute, -year} {
		l := lead(0, 0)
		l.others = Witnesses{Members: 3, Voters: []int64{0, 0}} // they have the same time server
		l.turn(second, step)
		l.turn(2*second, 0)
		l.want(t, 3*second, 3*second+min(step, 0))
		l.turn(second, -step)
		if l.want(t, 4*second, 4*second); l.Unconfirmed() != 0 || l.last != l.clocks.Wall {
			t.Errorf("step %d has left %+v", step, l)
		}
	}
}

func TestSmallStepsAddUp(t *testing.T) {
	l := lead(0, 0)
	for range 100 {
		l.turn(0, tolerance)
	}
	l.want(t, 0, 0)
}

func TestTakeoverAfterAMonth(t *testing.T) {
	const month, never = 30 * day, year
	for name, c := range map[string]struct {
		Witnesses
		wait int64
	}{
		"alone":                 {Witnesses{}, probation},
		"chunkservers agree":    {Witnesses{Servers: []int64{0, 0, day}}, probation},
		"chunkservers object":   {Witnesses{Servers: []int64{0, -month, -month}}, never},
		"most voters agree":     {Witnesses{Members: 3, Voters: []int64{second, day}}, settle},
		"voters object":         {Witnesses{Members: 3, Voters: []int64{-month, -month}}, never},
		"two of five are wrong": {Witnesses{Members: 5, Voters: []int64{0, -month}}, never},
	} {
		t.Run(name, func(t *testing.T) {
			l := lead(month, 0)
			l.others = c.Witnesses
			l.want(t, 0, 0)
			l.turn(c.wait-second, 0)
			l.want(t, c.wait-second, c.wait-second)
			if l.Downtime() == (c.wait == never) {
				t.Errorf("taken for downtime: %t", l.Downtime())
			}
			if l.turn(second, 0); c.wait != never {
				l.want(t, c.wait, month+c.wait)
			}
		})
	}
}

func TestTakeover(t *testing.T) {
	lead(maxGap, 0).want(t, maxGap, maxGap)
	lead(0, year).want(t, 0, -year) // a restart confirms nothing
	l := lead(-year, year)          // the last leader's clock was wrong
	if l.turn(0, 0); l.Unconfirmed() != 0 || l.moved != -year {
		t.Errorf("%+v", l)
	}
	if l.Idle(l.last-heartbeat) || !l.Idle(l.last-maxGap/2) {
		t.Error("an idle changelog would look like a step")
	}
}

func TestBesideAnEarlierVersion(t *testing.T) {
	l := lead(0, 0)
	l.old = true
	l.turn(0, year)
	l.want(t, 0, 0)
	restarted := *l
	restarted.Guard = Lead(l.clocks, l.last, 0)
	restarted.want(t, 0, 0)
	upgraded := *l
	upgraded.old = false
	upgraded.turn(second, 0)
	upgraded.want(t, second, second)

	l.turn(second, -year)
	l.want(t, second, second)
	l.turn(0, -year)
	l.old = false
	if l.turn(second, 0); l.last != l.clocks.Wall {
		t.Error("the changelog stays ahead")
	}
}
