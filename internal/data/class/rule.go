package class

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/internal/data/stripe"
)

// Limits of a rule.
const (
	MaxCopies = 9
	MaxText   = 512 // bytes that Rule.String returns
)

// Mode says what happens when no server with the right labels can take a copy.
type Mode uint8

// The modes.
const (
	Standard Mode = iota // wait for busy servers; take any if the right ones are full or absent, and move the copy later
	Strict               // never take a server with the wrong labels
	Loose                // take any server, even if the right ones are only busy
)

// ParseMode reads a mode in Varve's or MooseFS's spelling.
func ParseMode(s string) (Mode, error) {
	switch strings.ToLower(strings.TrimFunc(s, isBlank)) {
	case "standard", "std", "default", "d":
		return Standard, nil
	case "strict", "s":
		return Strict, nil
	case "loose", "l":
		return Loose, nil
	}
	return Standard, fmt.Errorf("%q is no mode: the modes are standard, strict and loose", s)
}

func (m Mode) String() string {
	switch m {
	case Strict:
		return "strict"
	case Loose:
		return "loose"
	}
	return "standard"
}

// Apart is the kind of failure domain that two copies must not share.
type Apart uint8

// The kinds of failure domains. Copies are on different hosts under each. Under a code with M parity parts, up to M
// parts or copies may share a rack or a label.
const (
	ApartHost   Apart = iota
	ApartRack         // no two in one rack
	ApartLabels       // no two with the same label of Rule.ApartLabels
)

// Rule is a parsed expression. It says how many copies a chunk has and where they lie: it has one term for each copy.
// Under an erasure code these are the M+1 copies of what is not coded: small chunks, and overlays.
// A Rule is immutable. The nil Rule allows any servers, and leaves the number of copies open.
type Rule struct {
	terms      []*expr // equal neighbours are the same pointer
	apart      Apart
	zones      []string // the labels of ApartLabels, in order
	spread     int      // set by Join: this many racks or zones are enough; 0: one for each copy
	mode       Mode
	namesApart bool // the expression states apart explicitly, even if as the default
	namesMode  bool
	labelled   bool
	text       string

	code  stripe.Geometry
	parts [2]*Rule // for one data part, and for one parity part
}

// expr is a condition on the labels of a place.
type expr struct {
	op    operator
	label string  // for opLabel
	args  []*expr // one for opNot; two or more for opAnd and opOr, none of them with the same operator
}

// operator is the kind of an expr. A higher one binds tighter.
type operator uint8

const (
	opOr operator = iota
	opAnd
	opNot
	opLabel
	opAny
)

func (e *expr) holds(l Labels) bool {
	switch e.op {
	case opAny:
		return true
	case opLabel:
		return l.Has(e.label)
	case opNot:
		return !e.args[0].holds(l)
	}
	decisive := e.op == opOr
	for _, arg := range e.args {
		if arg.holds(l) == decisive {
			return decisive
		}
	}
	return !decisive
}

func (e *expr) equal(other *expr) bool {
	return e.op == other.op && e.label == other.label && slices.EqualFunc(e.args, other.args, (*expr).equal)
}

func (e *expr) appendLabels(to []string) []string {
	if e.op == opLabel {
		return append(to, e.label)
	}
	for _, arg := range e.args {
		to = arg.appendLabels(to)
	}
	return to
}

var plainRules = func() (rules [MaxCopies + 1]*Rule) {
	for n := 1; n <= MaxCopies; n++ {
		rules[n] = MustParse(strconv.Itoa(n))
	}
	return rules
}()

// Plain returns the rule of a goal: the given number of copies on any servers. It is nil for 0.
func Plain(copies int) *Rule { return plainRules[min(copies, MaxCopies)] }

// Copies returns the number of terms.
func (r *Rule) Copies() int {
	if r == nil {
		return 0
	}
	return len(r.terms)
}

// All returns the set of all terms.
func (r *Rule) All() Terms {
	if r == nil {
		return firstTerms(MaxCopies)
	}
	return firstTerms(len(r.terms))
}

// Labelled reports whether a term asks for labels.
func (r *Rule) Labelled() bool { return r != nil && r.labelled }

// IsPlain reports whether the rule asks for no more than a goal does.
func (r *Rule) IsPlain() bool { return !r.Labelled() && r.Apart() == ApartHost && r.Mode() != Strict }

// Mode returns the mode that the rule names, or Standard.
func (r *Rule) Mode() Mode {
	if r == nil {
		return Standard
	}
	return r.mode
}

// OrMode returns the rule with mode m, unless the rule names a mode of its own.
func (r *Rule) OrMode(m Mode) *Rule {
	if r == nil || r.namesMode || m == Standard {
		return r
	}
	with := *r
	with.mode, with.namesMode = m, true
	with.complete()
	return &with
}

// Apart returns the kind of failure domain that copies must not share.
func (r *Rule) Apart() Apart {
	if r == nil {
		return ApartHost
	}
	return r.apart
}

// Spread returns over how many racks or zones the given number of copies must be spread, if the rule keeps them Apart.
// Under an erasure code two are enough: like a stripe, the copies then survive the loss of one.
func (r *Rule) Spread(copies int) int {
	if r.Code().Coded() {
		return min(copies, 2)
	}
	if r != nil && r.spread > 0 {
		return min(copies, r.spread)
	}
	return copies
}

// ApartLabels returns the labels of which two copies must not share one.
func (r *Rule) ApartLabels() Labels {
	if r == nil {
		return Labels{}
	}
	return setOf(r.zones)
}

// Zones returns which of ApartLabels a place has, one bit for each. Two copies conflict if they have a bit in common.
func (r *Rule) Zones(l Labels) uint64 {
	if r == nil {
		return 0
	}
	var zones uint64
	for i, label := range r.zones {
		if l.Has(label) {
			zones |= 1 << i
		}
	}
	return zones
}

// Mentions returns every label that occurs in the rule.
func (r *Rule) Mentions() Labels {
	if r == nil {
		return Labels{}
	}
	names := slices.Clone(r.zones)
	for _, term := range r.terms {
		names = term.appendLabels(names)
	}
	if r.code.Coded() {
		names = r.parts[1].terms[0].appendLabels(names)
	}
	return setOf(names)
}

// Allows reports whether a place with these labels may hold the copy of term i.
func (r *Rule) Allows(i int, l Labels) bool { return r == nil || r.terms[i].holds(l) }

// Fits returns the terms whose copy a place with these labels may hold.
func (r *Rule) Fits(l Labels) Terms {
	if !r.Labelled() {
		return r.All()
	}
	var fits Terms
	holds := false
	for i, term := range r.terms {
		if i == 0 || term != r.terms[i-1] {
			holds = term.holds(l)
		}
		if holds {
			fits |= 1 << i
		}
	}
	return fits
}

// Matching returns the empty matching of copies to the terms.
func (r *Rule) Matching() Matching { return NewMatching(r.Copies()) }
