package placement

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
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
	rule    *class.Rule
	code    stripe.Geometry
	all     []supply
	hosts   division   // each part needs one of its own
	zones   []division // none, or that by which no more than M parts may be together
	demands []demand   // a stripe can be placed if each is met; the first is without labels
}

func (t Stripes) room(rule *class.Rule, code stripe.Geometry, on func(*server) bool, without []Part) stripeRoom {
	l := t.p.layout
	data, parity := l.partPolicies(rule, code)
	r := stripeRoom{rule: rule, code: code, all: data.suppliesOf(on, without), demands: []demand{{parts: code.Parts()}}}
	for i, s := range parity.suppliesOf(on, without) {
		r.all[i].terms = servesData*min(r.all[i].terms, 1) | servesParity*min(s.terms, 1)
	}
	if l.singleHost() {
		r.hosts = divide(r.all, "chunkserver", func(s site) int32 { return int32(s.server) })
	} else {
		r.hosts = divide(r.all, "host", func(s site) int32 { return s.host })
	}
	r.zones = data.zones(r.all)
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

func (w demand) served(terms class.Terms) bool { return w.terms == 0 || terms&w.terms != 0 }

// offers returns the free bytes of each host that serves a demand, by zone. Without zones all are in one.
func (r *stripeRoom) offers(want demand) (byZone [][]uint64) {
	byZone = make([][]uint64, 1)
	if len(r.zones) > 0 {
		byZone = make([][]uint64, len(r.zones[0].terms))
	}
	type offer struct{ zone, at int } // at counts from 1
	entered := make([]offer, len(r.hosts.terms))
	for i, s := range r.all {
		if !want.served(s.terms) {
			continue
		}
		o := &entered[r.hosts.of[i]]
		if o.at == 0 { // a host that has disks in several zones counts in the first
			if len(r.zones) > 0 {
				o.zone = r.zones[0].of[i]
			}
			byZone[o.zone] = append(byZone[o.zone], 0)
			o.at = len(byZone[o.zone])
		}
		byZone[o.zone][o.at-1] += s.free
	}
	return byZone
}

// perZone is how many parts of a stripe a zone may have.
func (r *stripeRoom) perZone() int {
	if len(r.zones) == 0 {
		return r.code.Parts()
	}
	return int(r.code.M)
}

// shortage says which of some demands is not met; nil: all are.
func (r *stripeRoom) shortage(demands []demand) error {
	code, most := r.code, r.perZone()
	for _, want := range demands {
		hosts, zones, places := 0, 0, 0
		for _, in := range r.offers(want) {
			hosts, zones, places = hosts+len(in), zones+min(len(in), 1), places+min(len(in), most)
		}
		switch need := (want.parts + most - 1) / most; {
		case hosts < want.parts:
			return fmt.Errorf("%v %s", code, r.hosts.lack(r.rule, want.parts, hosts, want.which))
		case zones < need:
			return fmt.Errorf("%v %s", code, r.zones[0].lack(r.rule, need, zones, want.which))
		case places < want.parts:
			which := fmt.Sprintf("%s, at most %d in a %s", want.which, most, r.zones[0].name)
			return fmt.Errorf("%v %s", code, r.hosts.lack(r.rule, want.parts, places, which))
		}
	}
	return nil
}

// fit returns how many bytes each of the parts of a demand can have, in all stripes together.
func (r *stripeRoom) fit(want demand) uint64 {
	offers, most := r.offers(want), uint64(r.perZone())
	bound := spread(slices.Concat(offers...), want.parts)
	if len(r.zones) == 0 {
		return bound
	}
	return uint64(sort.Search(int(bound), func(below int) bool {
		var sum uint64
		each := uint64(below) + 1
		for _, hosts := range offers {
			var inZone uint64
			for _, free := range hosts {
				inZone += min(free, each)
			}
			sum += min(inZone, most*each)
		}
		return sum < uint64(want.parts)*each
	}))
}

// possible reports whether stripes are made: also without their labels, unless the rule is strict.
func (r *stripeRoom) possible() bool {
	if r.rule.Mode() == class.Strict {
		return r.shortage(r.demands) == nil
	}
	return r.shortage(r.demands[:1]) == nil
}

// checkCache has the answers of Check, Possible and Attainable since the Layout last changed.
type checkCache struct {
	changes uint64
	answers map[checkKey]checked
}

type checkKey struct {
	rule string
	code stripe.Geometry
}

type checked struct {
	err                  error
	possible, attainable bool
}

func (t Stripes) checked(rule *class.Rule, code stripe.Geometry) checked {
	c, key := &t.p.stripes.checks, checkKey{rule.String(), code}
	if c.answers == nil || c.changes != t.p.layout.changes || len(c.answers) >= sparePolicies {
		*c = checkCache{changes: t.p.layout.changes, answers: map[checkKey]checked{}}
	}
	answer, ok := c.answers[key]
	if !ok {
		r := t.room(rule, code, isUp, nil)
		answer.err, answer.possible = r.shortage(r.demands), r.possible()
		if !answer.possible {
			r = t.room(rule, code, func(srv *server) bool { return !srv.forgotten }, nil)
		}
		answer.attainable = answer.possible || r.possible()
		c.answers[key] = answer
	}
	return answer
}

// Attainable reports whether stripes of a geometry can lie as a rule with a code asks, once the servers that are away are
// back. If not, that stays so until an operator does something about it.
func (t Stripes) Attainable(rule *class.Rule, code stripe.Geometry) bool {
	return len(t.p.awaited) > 0 || t.checked(rule, code).attainable
}

// Check says, in words for an operator, why the servers that are up and do not drain cannot hold the stripes of a rule
// as it asks, or could not without some parts; nil: they can, or it has no code. Space does not count: see Fit.
func (t Stripes) Check(rule *class.Rule, without ...Part) error {
	switch {
	case !rule.Code().Coded():
		return nil
	case len(without) == 0:
		return t.checked(rule, rule.Code()).err
	}
	r := t.room(rule, rule.Code(), isUp, without)
	return r.shortage(r.demands)
}

// Possible reports whether stripes are made under a rule, as far as there is room. That is so even where Check fails,
// if only labels are lacking and the rule is not strict. It is cheap enough for every lease.
func (t Stripes) Possible(rule *class.Rule) bool {
	return rule.Code().Coded() && t.checked(rule, rule.Code()).possible
}

// Fit returns how many more bytes of files can be stored as stripes that meet a rule, also without some parts. It is 0
// where Check fails.
func (t Stripes) Fit(rule *class.Rule, without ...Part) uint64 {
	if !rule.Code().Coded() {
		return 0
	}
	r := t.room(rule, rule.Code(), isUp, without)
	if r.shortage(r.demands) != nil {
		return 0
	}
	least := uint64(math.MaxUint64) // bytes of each part
	for _, want := range r.demands {
		least = min(least, r.fit(want))
	}
	return least * uint64(rule.Code().K)
}
