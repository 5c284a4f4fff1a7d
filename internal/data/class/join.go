package class

import (
	"slices"

	"github.com/varvefs/varve/internal/data/stripe"
)

// Join returns the class of a chunk that files of two classes share. It gives each what it asks for:
//
//   - It has the copies of the one that ranks higher, and further ones for labels of the other that these do not serve.
//   - Its copies are in as many racks or zones as either asks.
//   - It keeps the code of the higher one only if a stripe meets the labels and the racks of the other, too.
//   - It is strict only if both are. Strict gives up copies for the sake of places, which one class must not impose on
//     another. The labels of a strict class then apply to all copies that could be anywhere.
func Join(a, b Class) Class {
	if Compare(a, b) < 0 {
		a, b = b, a
	}
	x, y := a.ruled(), b.ruled()
	if a == b || y.IsPlain() && !y.choosesParity() && (x.Mode() != Strict || y.Copies() <= 1) {
		return a
	}
	r := *x
	r.terms, r.mode, r.namesApart = slices.Clone(x.terms), Standard, false
	if x.mode == y.mode && (x.mode != Strict || x.apartLike(y)) {
		r.mode = x.mode
	}
	zones := r.joinApart(x, y)
	if len(zones) > 0 || r.spread > 2 || !r.joinParts(y) {
		r.code, r.parts = stripe.Geometry{}, [2]*Rule{}
		r.joinTerms(y.terms)
		r.joinTerms(zones)
		r.confine(x)
		r.confine(y)
	}
	if r.code.Coded() || r.spread >= len(r.terms) {
		r.spread = 0
	}
	r.namesMode, r.labelled = r.mode != Standard, slices.ContainsFunc(r.terms, (*expr).chooses)
	if r.complete(); r.text == x.text {
		return a
	}
	return Under(&r)
}

// ruled returns the class's rule, or the equivalent plain rule if the class is only a goal.
func (c Class) ruled() *Rule {
	if c.rule == nil {
		return Plain(c.OrSingle().Copies())
	}
	return c.rule
}

func (e *expr) chooses() bool { return e.op != opAny }

func (r *Rule) choosesParity() bool { return r.code.Coded() && r.parts[1].terms[0].chooses() }

func (r *Rule) apartLike(other *Rule) bool {
	return r.apart == other.apart && slices.Equal(r.zones, other.zones)
}

// joinApart gives r the failure domains of x and y. A rule can have only one kind of domain, so the zones of a second
// kind are returned as terms.
func (r *Rule) joinApart(x, y *Rule) (zones []*expr) {
	if x.apart == ApartHost || y.apart == ApartRack {
		x, y = y, x
	}
	if r.apart, r.zones, r.spread = x.apart, x.zones, 0; x.apart == ApartHost {
		return nil
	}
	switch r.spread = x.Spread(x.Copies()); {
	case x.apartLike(y):
		r.spread = max(r.spread, y.Spread(y.Copies()))
	case y.apart == ApartLabels:
		return y.zoneTerms()
	}
	return nil
}

// zoneTerms returns terms that keep copies in different zones, as the rule asks: the zones are divided among the terms,
// and each term excludes those of the others.
func (r *Rule) zoneTerms() []*expr {
	terms := make([]*expr, r.Spread(r.Copies()))
	for i := range terms {
		terms[i] = &expr{op: opAny}
		for k, zone := range r.zones {
			not := &expr{op: opNot, args: []*expr{{op: opLabel, label: zone}}}
			switch {
			case k%len(terms) == i:
			case terms[i].chooses():
				terms[i] = join(opAnd, terms[i], not)
			default:
				terms[i] = not
			}
		}
	}
	return terms
}

// joinParts reports whether r has an erasure code whose parts satisfy the labels of other. If other has a code, too,
// parts of r without labels take on its labels.
func (r *Rule) joinParts(other *Rule) bool {
	if !r.code.Coded() {
		return false
	}
	parts := r.parts
	for i, part := range parts {
		wanted := other.terms
		if other.code.Coded() {
			wanted = other.parts[i].terms
		}
		switch own := part.terms[0]; {
		case !slices.ContainsFunc(wanted, func(e *expr) bool { return !own.implies(e) }):
		case other.code.Coded() && !own.chooses() && r.mode != Strict:
			parts[i] = other.parts[i]
		default:
			return false
		}
	}
	r.parts, r.terms = parts, slices.Repeat(parts[0].terms, len(r.terms))
	return true
}

// joinTerms changes r so that each wanted term is satisfied by a copy of its own: one that satisfies it already, one
// without labels, or an added one. If that would exceed MaxCopies, it reassigns copies in the second half of r.
func (r *Rule) joinTerms(wanted []*expr) {
	var left []*expr
	m := r.Matching()
	for _, want := range wanted {
		var fits Terms
		for i, own := range r.terms {
			if own.implies(want) {
				fits |= 1 << i
			}
		}
		if want.chooses() && !m.Add(fits) {
			left = append(left, want)
		}
	}
	open := m.Open()
	give := func(may func(i int) bool) {
		for i := range r.terms {
			if len(left) > 0 && open.Has(i) && may(i) {
				r.terms[i], left, open = left[0], left[1:], open&^(1<<i)
			}
		}
	}
	give(func(i int) bool { return !r.terms[i].chooses() && r.mode != Strict })
	n := min(len(left), MaxCopies-len(r.terms))
	r.terms, left = append(r.terms, left[:n]...), left[n:]
	give(func(i int) bool { return i > MaxCopies/2 })
}

// confine gives the labels of by, if by is strict, to the copies of r that have none.
func (r *Rule) confine(by *Rule) {
	if r.mode == Strict || by.mode != Strict || slices.ContainsFunc(by.terms, func(e *expr) bool { return !e.chooses() }) {
		return
	}
	within := by.terms[0]
	for _, e := range by.terms {
		if !e.implies(within) {
			within = &expr{op: opOr, args: []*expr{within, e}}
		}
	}
	for i, e := range r.terms {
		if !e.chooses() {
			r.terms[i] = within
		}
	}
}

// maxTried is the most labels of which implies tries all combinations.
const maxTried = 8

// implies reports whether other is known to hold wherever e does.
func (e *expr) implies(other *expr) bool {
	if !other.chooses() || e.equal(other) {
		return true
	}
	names := slices.Compact(slices.Sorted(slices.Values(other.appendLabels(e.appendLabels(nil)))))
	if len(names) > maxTried {
		return false
	}
	for set := range 1 << len(names) {
		var has []string
		for i, name := range names {
			if set>>i&1 != 0 {
				has = append(has, name)
			}
		}
		if l := setOf(has); e.holds(l) && !other.holds(l) {
			return false
		}
	}
	return true
}
