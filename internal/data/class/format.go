package class

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// String returns the canonical text, which Parse reads: "2ssd,A|B apart=rack mode=strict". It is "-" for nil.
// The result of a Join may say "(in 2)" behind apart, which Parse does not read.
func (r *Rule) String() string {
	if r == nil {
		return "-"
	}
	return r.text
}

// Term returns the text of term i.
func (r *Rule) Term(i int) string {
	if r == nil {
		return "*"
	}
	return r.terms[i].format(opOr, bare)
}

func (r *Rule) format() string {
	text := strconv.Itoa(len(r.terms))
	if r.code.Coded() {
		text = r.code.String() + r.formatParts(":", bare)
	} else if r.labelled {
		text = r.formatTerms(bare)
	}
	switch {
	case r.apart == ApartLabels:
		zones := slices.Clone(r.zones)
		for i, label := range zones {
			if _, reserved := apartNames[label]; reserved {
				zones[i] = braced(label)
			}
		}
		text += " apart=" + strings.Join(zones, ",")
	case r.apart == ApartRack:
		text += " apart=rack"
	case r.namesApart:
		text += " apart=host"
	}
	if r.spread > 0 {
		text += fmt.Sprintf(" (in %d)", r.spread)
	}
	if r.namesMode {
		text += " mode=" + r.mode.String()
	}
	return text
}

// formatTerms writes the terms, with a run of equal ones as a count and one term: "2ssd".
func (r *Rule) formatTerms(spell func(string) string) string {
	var parts []string
	for i := 0; i < len(r.terms); {
		n := 1
		for i+n < len(r.terms) && r.terms[i+n] == r.terms[i] {
			n++
		}
		text := r.terms[i].format(opOr, spell)
		if n > 1 {
			text = strconv.Itoa(n) + text
		}
		parts = append(parts, text)
		i += n
	}
	return strings.Join(parts, ",")
}

// format returns the text of e as an argument of the operator outer.
func (e *expr) format(outer operator, spell func(string) string) string {
	switch e.op {
	case opAny:
		return "*"
	case opLabel:
		return spell(e.label)
	case opNot:
		return "~" + e.args[0].format(opNot, spell)
	}
	args := make([]string, len(e.args))
	for i, arg := range e.args {
		args[i] = arg.format(e.op, spell)
	}
	text := strings.Join(args, [...]string{opOr: "|", opAnd: "&"}[e.op])
	if e.op < outer {
		return "(" + text + ")"
	}
	return text
}

func bare(label string) string { return label }

// braced spells a label so that it cannot be taken for letters or a keyword.
func braced(label string) string {
	if len(label) == 1 {
		return label
	}
	return "{" + label + "}"
}

// MooseFS returns the name of the mode in MooseFS.
func (m Mode) MooseFS() string {
	if m == Standard {
		return "STD"
	}
	return strings.ToUpper(m.String())
}

// MooseFS returns the rule as MooseFS 4 prints it, which ParseMooseFS reads: "2A,B|C/[RACK]:STRICT". Words are in
// braces.
func (r *Rule) MooseFS() string {
	if r == nil {
		return "-"
	}
	if r.code.Coded() {
		return fmt.Sprintf("@%d+%d%s%s", r.code.K, r.code.M, r.formatParts(",", braced), r.MooseFSEnding())
	}
	return r.formatTerms(braced) + r.MooseFSEnding()
}

// MooseFS3 returns the rule as MooseFS 3 prints it, each term as a sum of products: "[A] , [BX+BY]". What MooseFS 3
// cannot express is written as by the method MooseFS. ParseMooseFS reads the result.
func (r *Rule) MooseFS3() string {
	if r == nil || r.code.Coded() {
		return r.MooseFS()
	}
	return "[" + strings.Join(r.MooseFSTerms(), "] , [") + "]" + r.MooseFSEnding()
}

// MooseFSTerms returns the terms of MooseFS3, without their brackets.
func (r *Rule) MooseFSTerms() []string {
	terms := make([]string, r.Copies())
	for i := range terms {
		var parts []string
		for _, product := range r.terms[i].products() {
			parts = append(parts, strings.Join(product.Words(), ""))
		}
		switch {
		case parts == nil:
			terms[i] = r.terms[i].format(opOr, braced)
		case slices.Contains(parts, ""):
			terms[i] = "*"
		default:
			terms[i] = strings.Join(parts, "+")
		}
	}
	return terms
}

// products multiplies e out. It returns nil if e has a word or a negation, or more products than MooseFS 3 can store.
func (e *expr) products() []Labels {
	const most = 4
	switch {
	case e.op == opAny:
		return []Labels{{}}
	case e.op == opLabel && len(e.label) == 1:
		return []Labels{LabelsOf(e.label)}
	case e.op > opAnd:
		return nil
	}
	sum := e.args[0].products()
	for _, arg := range e.args[1:] {
		next := arg.products()
		if sum == nil || next == nil {
			return nil
		}
		if e.op == opAnd {
			sum = multiply(sum, next)
		} else {
			sum = append(sum, next...)
		}
		if len(sum) > most {
			return nil
		}
	}
	return sum
}

func multiply(a, b []Labels) []Labels {
	var sum []Labels
	for _, x := range a {
		for _, y := range b {
			sum = append(sum, x.Union(y))
		}
	}
	return sum
}

// MooseFSEnding returns what follows the terms in MooseFS: "/[RACK]:STRICT".
func (r *Rule) MooseFSEnding() string {
	if r == nil {
		return ""
	}
	text := ""
	switch {
	case r.apart == ApartLabels:
		text = "/" + formatRanges(r.zones)
	case r.apart == ApartRack:
		text = "/[RACK]"
	case r.namesApart:
		text = "/[IP]"
	}
	if r.namesMode {
		text += ":" + r.mode.MooseFS()
	}
	return text
}

// formatRanges writes sorted labels side by side, and three or more consecutive letters as a range.
func formatRanges(labels []string) string {
	var b strings.Builder
	for i := 0; i < len(labels); i++ {
		b.WriteString(braced(labels[i]))
		last := i
		for last+1 < len(labels) && len(labels[last+1]) == 1 && labels[last+1][0] == labels[last][0]+1 {
			last++
		}
		if last-i >= 2 {
			b.WriteString("-" + labels[last])
			i = last
		}
	}
	return b.String()
}
