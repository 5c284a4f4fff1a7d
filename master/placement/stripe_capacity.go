package placement

import (
	"fmt"
	"math"

	"github.com/varvefs/varve/internal/class"
)

// The terms of a supply for stripes.
const (
	servesData class.Terms = 1 << iota
	servesParity
)

// demand is so many parts of a stripe that need a failure domain which serves one of some terms; none: any.
type demand struct {
	terms class.Terms
	parts int
	which string // the labels, for messages
}

// stripeRoom is the space for the stripes of a rule.
type stripeRoom struct {
	rule      *class.Rule
	all       []supply
	divisions []division // each part needs a domain of its own in each; the finest first
	demands   []demand   // a stripe can be placed if each is met; the first is without labels
}

func (t Stripes) room(rule *class.Rule, without []Part) stripeRoom {
	l, code := t.p.layout, rule.Code()
	data, parity := l.partPolicies(rule)
	r := stripeRoom{rule: rule, all: data.supplies(without), demands: []demand{{parts: code.Parts()}}}
	for i, s := range parity.supplies(without) {
		r.all[i].terms = servesData*min(r.all[i].terms, 1) | servesParity*min(s.terms, 1)
	}
	if l.singleHost() {
		r.divisions = append(r.divisions, divide(r.all, "chunkserver", func(s site) int32 { return int32(s.server) }))
	} else {
		r.divisions = append(r.divisions, divide(r.all, "host", func(s site) int32 { return s.host }))
	}
	r.divisions = append(r.divisions, data.zones(r.all)...)
	forData, forParity := rule.Part(false).Term(0), rule.Part(true).Term(0)
	both := demand{servesData | servesParity, code.Parts(), " with " + forData}
	if forData != forParity {
		both.which += " or " + forParity
		r.demands = append(r.demands,
			demand{servesData, int(code.K), " with " + forData},
			demand{servesParity, int(code.M), " with " + forParity})
	}
	r.demands = append(r.demands, both)
	return r
}

// shortage says which of some demands is not met; nil: all are.
func (r *stripeRoom) shortage(demands []demand) error {
	for _, want := range demands {
		for _, d := range r.divisions {
			have := 0
			for _, terms := range d.terms {
				have += count(want.terms == 0 || terms&want.terms != 0)
			}
			if have < want.parts {
				return fmt.Errorf("%v %s", r.rule.Code(), d.lack(r.rule, want.parts, have, want.which))
			}
		}
	}
	return nil
}

// checkCache has the answers of Check and Possible since the Layout last changed.
type checkCache struct {
	changes uint64
	byRule  map[string]checked
}

type checked struct {
	err      error
	possible bool
}

func (t Stripes) checked(rule *class.Rule) checked {
	c := &t.p.stripes.checks
	if c.byRule == nil || c.changes != t.p.layout.changes || len(c.byRule) >= sparePolicies {
		*c = checkCache{changes: t.p.layout.changes, byRule: map[string]checked{}}
	}
	answer, ok := c.byRule[rule.String()]
	if !ok {
		r := t.room(rule, nil)
		answer.err = r.shortage(r.demands)
		answer.possible = answer.err == nil || rule.Mode() != class.Strict && r.shortage(r.demands[:1]) == nil
		c.byRule[rule.String()] = answer
	}
	return answer
}

// Check says, in words for an operator, why the servers that are up and do not drain cannot hold the stripes of a rule
// as it asks, or could not without some parts; nil: they can, or it has no code. Space does not count: see Fit.
func (t Stripes) Check(rule *class.Rule, without ...Part) error {
	switch {
	case !rule.Code().Coded():
		return nil
	case len(without) == 0:
		return t.checked(rule).err
	}
	r := t.room(rule, without)
	return r.shortage(r.demands)
}

// Possible reports whether stripes are made under a rule, as far as there is room. That is so even where Check fails,
// if only labels are lacking and the rule is not strict. It is cheap enough for every lease.
func (t Stripes) Possible(rule *class.Rule) bool {
	return rule.Code().Coded() && t.checked(rule).possible
}

// Fit returns how many more bytes of files can be stored as stripes that meet a rule, also without some parts. It is 0
// where Check fails.
func (t Stripes) Fit(rule *class.Rule, without ...Part) uint64 {
	if !rule.Code().Coded() {
		return 0
	}
	r := t.room(rule, without)
	if r.shortage(r.demands) != nil {
		return 0
	}
	least := uint64(math.MaxUint64) // bytes of each part
	for _, d := range r.divisions {
		for _, want := range r.demands {
			free := make([]uint64, len(d.terms))
			for i, s := range r.all {
				if want.terms == 0 || s.terms&want.terms != 0 {
					free[d.of[i]] += s.free
				}
			}
			least = min(least, spread(free, want.parts))
		}
	}
	return least * uint64(rule.Code().K)
}
