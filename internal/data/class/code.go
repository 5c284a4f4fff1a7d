package class

import (
	"cmp"
	"regexp"
	"strconv"

	"github.com/varvefs/varve/internal/data/stripe"
)

// Code returns the erasure code of the rule; the zero Geometry if it asks for copies.
func (r *Rule) Code() stripe.Geometry {
	if r == nil {
		return stripe.Geometry{}
	}
	return r.code
}

// Part returns the rule for one data or parity part of a stripe: one term, with the Apart and Mode of r. A stripe may
// remain after its class has changed to copies. Its parts are then only kept as far apart as the copies, and the result
// is nil if that is by hosts.
func (r *Rule) Part(parity bool) *Rule {
	switch {
	case r == nil:
		return nil
	case parity:
		return r.parts[1]
	}
	return r.parts[0]
}

// Code returns the erasure code of the class; the zero Geometry if it has copies.
func (c Class) Code() stripe.Geometry { return c.rule.Code() }

// Worth returns how many copies are as safe as a stripe with the given number of valid parts: 0 if it cannot be read.
func Worth(g stripe.Geometry, valid int) int { return max(valid-int(g.K)+1, 0) }

// complete derives r.text and r.parts from the other fields.
func (r *Rule) complete() {
	for i := range r.parts {
		switch {
		case r.code.Coded():
			part := *r
			part.code, part.parts, part.terms = stripe.Geometry{}, [2]*Rule{}, r.parts[i].terms
			part.labelled = part.terms[0].op != opAny
			part.text = part.format()
			r.parts[i] = &part
		case r.apart != ApartHost:
			part := &Rule{terms: []*expr{{op: opAny}}, apart: r.apart, zones: r.zones, namesApart: true}
			part.text, r.parts[i] = part.format(), part
		default:
			r.parts[i] = nil
		}
	}
	r.text = r.format()
}

// formatParts writes the labels of the parts, if there are any, behind a separator.
func (r *Rule) formatParts(separator string, spell func(string) string) string {
	data, parity := r.parts[0].terms[0], r.parts[1].terms[0]
	text := data.format(opOr, spell)
	if !parity.equal(data) {
		text += "," + parity.format(opOr, spell)
	}
	if text == "*" {
		return ""
	}
	if ahead := (parser{text: separator + text}); ahead.atMode() {
		text = "(" + text + ")"
	}
	return separator + text
}

var (
	// codeBegins and codeForms match "ec(4,2)", SaunaFS's "$ec(4,2)", and MooseFS's "EC4+2", "@4+2", "=4+2" and "@2".
	// codeBegins also matches what is meant as a code, and is no other expression.
	codeBegins = regexp.MustCompile(
		`^(?i)([@=]|\$xor|\d*\s*\$?ec(\s*[(:]\s*\d|\s+\d|\d+\s*\+\s*\d|\d+\s*,\s*\d+\s*$)|\d+\s*\+\s*\d)`)
	codeForms = regexp.MustCompile(
		`^(?i)(?:\$?ec\s*\(\s*(\d+)\s*[,+]\s*(\d+)\s*\)|(?:[@=]|ec)\s*(\d+)\s*\+\s*(\d+)|[@=]\s*(\d+))`)
)

// mooseK is the number of data parts where MooseFS's form leaves it out.
const mooseK = "8"

// code parses an erasure code with its labels, and reports false if none comes next.
func (p *parser) code() bool {
	if !codeBegins.MatchString(p.rest()) {
		return false
	}
	form := codeForms.FindStringSubmatch(p.rest())
	if form == nil {
		p.fail("an erasure code is written as ec(4,2): data parts and parity parts")
		return true
	}
	k, _ := strconv.Atoi(cmp.Or(form[1], form[3], mooseK)) // on overflow Atoi gives the largest int
	m, _ := strconv.Atoi(cmp.Or(form[2], form[4], form[5]))
	switch {
	case k < stripe.MinK || k > stripe.MaxK:
		p.fail("an erasure code has %d to %d data parts", stripe.MinK, stripe.MaxK)
	case m < stripe.MinM || m > stripe.MaxM:
		p.fail("an erasure code has %d to %d parity parts", stripe.MinM, stripe.MaxM)
	default:
		p.pos += len(form[0])
		data, parity := p.partTerms()
		r := &p.rule
		r.code, r.labelled = stripe.Geometry{K: uint8(k), M: uint8(m)}, data.op != opAny
		r.parts = [2]*Rule{{terms: []*expr{data}}, {terms: []*expr{parity}}}
		for range m + 1 {
			r.terms = append(r.terms, data)
		}
	}
	return true
}

// partTerms parses the label expressions for data and parity parts that may follow the numbers of an erasure code.
func (p *parser) partTerms() (data, parity *expr) {
	data = &expr{op: opAny}
	if p.atMode() || !p.take(":", ",", ";") && p.atEnding() {
		return data, data
	}
	if !p.words && p.take("2") { // MooseFS lists two equal expressions as one with a count
		data = p.or()
		return data, data
	}
	data = p.or()
	if parity = data; p.take(",", ";") {
		parity = p.or()
	}
	if c := p.peek(); c == ',' || c == ';' {
		p.fail("an erasure code takes one expression for all parts, or one for the data and one for the parity parts")
	}
	return data, parity
}

// atMode reports whether a colon comes next that is followed by a mode, and not by labels.
func (p *parser) atMode() bool {
	ahead := *p
	if !ahead.take(":") {
		return false
	}
	word := ahead.nextWord()
	_, err := ParseMode(word)
	ahead.pos += len(word)
	return err == nil && ahead.atEnding()
}
