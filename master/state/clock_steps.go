package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
)

// tableSteps has one stepsRec from the first StepClock on.
const tableSteps = "clocksteps"

// stepsRec sums up the steps of the leaders' clocks.
type stepsRec struct {
	sum         int64 // of all. The trash stores its deadlines without it, so that a step need not visit them
	unconfirmed int64
	recovery    int64 // how far they have moved the last recovery
}

func (p *stepsRec) fields(c *codec.Codec) {
	c.I64(&p.sum)
	c.I64(&p.unconfirmed)
	c.I64(&p.recovery)
}

func hasSteps(s *State) bool { return s.steps.n > 1 }

func stepsOf(s *State) stepsRec {
	if !hasSteps(s) {
		return stepsRec{}
	}
	return *s.steps.at(1)
}

// UnconfirmedStep returns Unconfirmed of the last StepClock.
func UnconfirmedStep(s *State) int64 { return stepsOf(s).unconfirmed }

// RecoveredForDeadlines is Recovered, moved by the steps of the clock since.
func (t Terms) RecoveredForDeadlines() int64 { return t.Recovered() + stepsOf(t.s).recovery }

// OpStepClock is the code of StepClock.
const OpStepClock OpCode = 230

// StepClock says that the time of entries has changed by so many nanoseconds that no leader has seen pass. Entries of
// the trash, grace periods and maintenances keep the time that they had left. It is the only entry whose time may be
// before that of its predecessor.
type StepClock struct {
	By          int64
	Unconfirmed int64 // for the next leader
}

// Code is OpStepClock.
func (*StepClock) Code() OpCode { return OpStepClock }

// Fields encodes and decodes.
func (o *StepClock) Fields(c *codec.Codec) {
	c.I64(&o.By)
	c.I64(&o.Unconfirmed)
}

func (o *StepClock) String() string { return fmt.Sprintf("STEPCLOCK(%d,%d)", o.By, o.Unconfirmed) }

func (o *StepClock) apply(s *State, e *Entry, _ *Result) {
	for !hasSteps(s) {
		s.steps.alloc()
	}
	// A step back leaves the past alone: an earlier version has not logged the step ahead that it corrects.
	moved := func(at int64) int64 {
		if at == 0 || o.By < 0 && at <= e.Time {
			return at
		}
		return max(at+o.By, 1)
	}
	p := s.steps.mut(1)
	p.sum, p.unconfirmed = p.sum+o.By, o.Unconfirmed
	p.recovery = moved(TermsOf(s).RecoveredForDeadlines()) - s.terms.recovered
	for _, list := range [][]Quota{s.quotas.list, s.trash.quotas.list} {
		for i := range list {
			for what, at := range list[i].Passed {
				list[i].Passed[what] = moved(at)
			}
		}
	}
	for i, m := range s.maintained.list {
		s.maintained.list[i].Until = moved(m.Until)
	}
}
