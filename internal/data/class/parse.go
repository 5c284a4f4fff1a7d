package class

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of an expression. They must never be lowered: the changelog stores expressions, which every later version must
// read.
const (
	maxInput = 4096 // bytes as typed
	maxDepth = 16   // brackets and negations within each other
	maxZones = 64   // labels of apart
)

// SyntaxError says what is wrong with an expression, and where.
type SyntaxError struct {
	Text   string
	Offset int // in bytes; the length of Text if something is missing at its end
	Reason string
}

func (e *SyntaxError) Error() string {
	place := "at its end"
	if e.Offset < len(e.Text) {
		place = fmt.Sprintf("at character %d", utf8.RuneCountInString(e.Text[:e.Offset])+1)
	}
	return fmt.Sprintf("the expression %.80q, %s: %s", e.Text, place, e.Reason)
}

// Caret returns two lines for a terminal: the expression, or of a long one the part around the error, and a caret below
// the place.
func (e *SyntaxError) Caret() string {
	const context = 36
	show := func(r rune) rune {
		switch {
		case isBlank(r):
			return ' '
		case !unicode.IsPrint(r):
			return '?'
		}
		return r
	}
	before, after := []rune(strings.Map(show, e.Text[:e.Offset])), []rune(strings.Map(show, e.Text[e.Offset:]))
	if len(before) > context {
		before = append([]rune("..."), before[len(before)-context:]...)
	}
	if len(after) > context {
		after = append(after[:context], []rune("...")...)
	}
	return "    " + string(before) + string(after) + "\n    " + strings.Repeat(" ", len(before)) + "^"
}

// Undefined reports whether s says that a state has no rule of its own.
func Undefined(s string) bool {
	s = strings.TrimFunc(s, isBlank)
	return s == "" || s == "-" || s == "~"
}

// Parse reads an expression. Its errors are of type *SyntaxError.
//
//	rule   = ( count | term { ("," | ";") term } | code ) { ending }
//	code   = ( "ec(" k "," m ")" | "@" [ k "+" ] m ) [ (":" | ",") or [ "," or ] ]      all parts, or data and parity
//	term   = [ count ] or
//	or     = and { ("|" | "||" | "+") and }
//	and    = not { [ "&" | "&&" | "*" ] not }       the operator is needed between a word and another label
//	not    = ("~" | "!" | "-") not | "*" | label | "(" or ")" | "[" or "]"
//	label  = letter | word | "{" word "}"
//	ending = ("apart=" | "/") ( "host" | "rack" | "[IP]" | "[RACK]" | labels and ranges ) | ("mode=" | ":") mode
//
// One letter is a label of MooseFS, in either case. Capitals side by side are such letters, as in MooseFS: AB is A&B.
// Anything else is a word, in which case does not matter; so are SSD and HDD.
func Parse(s string) (*Rule, error) { return parse(s, true) }

// ParseMooseFS reads an expression as MooseFS does: every letter is a label, so ssd is S&S&D. A word must be in braces.
func ParseMooseFS(s string) (*Rule, error) { return parse(s, false) }

// MustParse is Parse for an expression that is known to be right.
func MustParse(s string) *Rule {
	r, err := Parse(s)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return r
}

func parse(s string, words bool) (*Rule, error) {
	p := parser{text: s, words: words}
	if len(s) > maxInput {
		p.fail("it is longer than %d bytes", maxInput)
	}
	p.terms()
	p.endings()
	if p.err == nil {
		if p.rule.complete(); len(p.rule.text) > MaxText {
			p.failAt(0, "it is too long: written out it has %d characters, and may have %d", len(p.rule.text), MaxText)
		}
	}
	if p.err != nil {
		return nil, p.err
	}
	rule := p.rule
	return &rule, nil
}

// parser reads an expression by recursive descent. After the first error it behaves as if at the end of the text.
type parser struct {
	text  string
	words bool // labels may be words without braces
	pos   int
	depth int
	rule  Rule
	err   *SyntaxError

	lettersEnd int // up to this offset the text is known to be one-letter labels side by side
}

func (p *parser) fail(format string, args ...any) { p.failAt(p.pos, format, args...) }

func (p *parser) failAt(pos int, format string, args ...any) {
	if p.err == nil {
		p.err = &SyntaxError{Text: p.text, Offset: pos, Reason: fmt.Sprintf(format, args...)}
	}
	p.pos = len(p.text)
}

// rest skips blanks, and returns what is left.
func (p *parser) rest() string {
	rest := strings.TrimLeftFunc(p.text[p.pos:], isBlank)
	p.pos = len(p.text) - len(rest)
	return rest
}

// peek skips blanks, and returns the next byte; 0 at the end.
func (p *parser) peek() byte {
	if rest := p.rest(); rest != "" {
		return rest[0]
	}
	return 0
}

// take consumes the first of the tokens that comes next, in either case.
func (p *parser) take(tokens ...string) bool {
	rest := p.rest()
	for _, t := range tokens {
		if len(rest) >= len(t) && strings.EqualFold(rest[:len(t)], t) {
			p.pos += len(t)
			return true
		}
	}
	return false
}

// keyword consumes "name=".
func (p *parser) keyword(name string) bool {
	start := p.pos
	if p.take(name) && p.take("=") {
		return true
	}
	p.pos = start
	return false
}

// atEnding reports whether the terms are over.
func (p *parser) atEnding() bool {
	ahead := *p
	return p.rest() == "" || ahead.take("/", ":") || ahead.keyword("apart") || ahead.keyword("mode")
}

func (p *parser) terms() {
	if p.code() {
		return
	}
	if Undefined(p.text) {
		p.fail("it names no copies; write for example 2, 2ssd or A,B")
	}
	r := &p.rule
	for more := true; more; more = p.take(",", ";") {
		n, counted := p.count()
		term := &expr{op: opAny}
		switch {
		case counted && len(r.terms) == 0 && p.atEnding():
		case counted && (p.atEnding() || p.peek() == ',' || p.peek() == ';'):
			p.fail("beside other terms a number needs a label or *, as in %d*", n)
		default:
			term = p.or()
		}
		if last := len(r.terms) - 1; last >= 0 && r.terms[last].equal(term) {
			term = r.terms[last]
		}
		for range n {
			r.terms = append(r.terms, term)
		}
		r.labelled = r.labelled || term.op != opAny
	}
}

// count reads the number before a term, if there is one.
func (p *parser) count() (n int, counted bool) {
	rest := p.rest()
	digits := len(rest) - len(strings.TrimLeft(rest, "0123456789"))
	if n = 1; digits > 0 {
		n = int(rest[0] - '0')
	}
	switch {
	case n == 0:
		p.fail("a number of copies is from 1 to %d", MaxCopies)
	case digits > 1 || len(p.rule.terms)+n > MaxCopies:
		p.fail("a rule has at most %d copies", MaxCopies)
	default:
		p.pos += digits
	}
	return n, digits > 0
}

// join returns the operator applied to both, flattened.
func join(op operator, a, b *expr) *expr {
	if a.op != op {
		a = &expr{op: op, args: []*expr{a}}
	}
	if b.op == op {
		a.args = append(a.args, b.args...)
	} else {
		a.args = append(a.args, b)
	}
	return a
}

func (p *parser) or() *expr {
	e := p.and()
	for p.take("||", "|", "+") {
		e = join(opOr, e, p.and())
	}
	return e
}

func (p *parser) and() *expr {
	e := p.not()
	for last := e; ; e = join(opAnd, e, last) {
		if p.take("&&", "&", "*") {
			last = p.not()
			continue
		}
		if c := p.peek(); p.atEnding() || !isLetter(c) && strings.IndexByte("([{~!", c) < 0 {
			return e
		}
		// "ssd hdd" could be meant as two copies, and would be one.
		start, before := p.pos, last
		last = p.not()
		if a, b := before.negated().label, last.negated().label; a != "" && b != "" && len(a)+len(b) > 2 {
			p.failAt(start, "write %s,%s for two copies, or %[1]s&%[2]s for one with both labels", a, b)
		}
	}
}

// negated returns e without the negations around it.
func (e *expr) negated() *expr {
	for e.op == opNot {
		e = e.args[0]
	}
	return e
}

func (p *parser) not() *expr {
	c := p.peek()
	if strings.IndexByte("~!-([", c) < 0 {
		if p.take("*") {
			return &expr{op: opAny}
		}
		return &expr{op: opLabel, label: p.label(false)}
	}
	if p.depth == maxDepth {
		p.fail("more than %d brackets and negations are within each other", maxDepth)
		return &expr{op: opAny}
	}
	p.pos++
	p.depth++
	defer func() { p.depth-- }()
	if c != '(' && c != '[' {
		return &expr{op: opNot, args: []*expr{p.not()}}
	}
	e, closing := p.or(), ")"
	if c == '[' {
		closing = "]"
	}
	if !p.take(closing) {
		p.fail("%s is expected, to close %c", closing, c)
	}
	return e
}

// label reads one label, and returns it as Labels spells it. With ranges, a hyphen between letters is left for the
// caller.
func (p *parser) label(ranges bool) string {
	inBraces := p.take("{")
	if !isLetter(p.peek()) {
		p.fail("a label is expected")
		return ""
	}
	name := p.text[p.pos : p.pos+1]
	if inBraces || p.words && p.pos >= p.lettersEnd {
		word := p.text[p.pos : p.pos+wordLength(p.text[p.pos:])]
		isRange := len(word) == 3 && word[1] == '-' && isLetter(word[2])
		switch {
		case inBraces:
			name = word
		case areLetters(word), ranges && (isRange || areLetters(strings.ReplaceAll(word, "-", ""))):
			p.lettersEnd = p.pos + len(word)
		default:
			name = word
		}
	}
	if err := checkLabel(name); err != nil {
		p.fail("%v", err)
		return ""
	}
	p.pos += len(name)
	if inBraces && !p.take("}") {
		p.fail("} is expected, to close {")
	}
	if len(name) == 1 {
		return strings.ToUpper(name)
	}
	return strings.ToLower(name)
}

func (p *parser) endings() {
	for r := &p.rule; p.rest() != ""; {
		switch start := p.pos; {
		case p.take("/") || p.keyword("apart"):
			if r.namesApart {
				p.failAt(start, "apart is given twice")
			}
			p.apart(p.words || p.text[start] != '/')
		case p.take(":") || p.keyword("mode"):
			if r.namesMode {
				p.failAt(start, "the mode is given twice")
			}
			p.mode()
		case r.namesApart || r.namesMode:
			p.fail("the expression should end here: the copies come first, then apart and mode")
		case isDigit(p.peek()):
			p.fail("a comma is expected before the next number of copies")
		default:
			c, _ := utf8.DecodeRuneInString(p.rest())
			p.fail("%q is not expected here; a comma, &, |, apart= or mode= could follow", c)
		}
	}
}

// nextWord returns the word that comes next, without consuming it.
func (p *parser) nextWord() string {
	rest := p.rest()
	return rest[:wordLength(rest)]
}

func (p *parser) mode() {
	word := p.nextWord()
	mode, err := ParseMode(word)
	if err != nil {
		p.fail("a mode is expected: standard, strict or loose")
		return
	}
	p.pos += len(word)
	p.rule.mode, p.rule.namesMode = mode, true
}

// apartNames are the words that name a kind of failure domain, and so are no label after apart.
var apartNames = map[string]Apart{"host": ApartHost, "hosts": ApartHost, "rack": ApartRack, "racks": ApartRack}

// apart parses what follows "apart=" or "/". If named is set, it also accepts the words in apartNames.
func (p *parser) apart(named bool) {
	r := &p.rule
	r.namesApart = true
	word := p.nextWord()
	kind, isName := apartNames[strings.ToLower(word)]
	switch {
	case named && isName:
		p.pos += len(word)
		r.apart = kind
	case p.take("[IP]", "[I]"):
		r.apart = ApartHost
	case p.take("[RACK]", "[R]"):
		r.apart = ApartRack
	case !isLetter(p.peek()) && p.peek() != '{':
		p.fail("host, rack, [IP], [RACK] or labels are expected")
	default:
		r.apart, r.zones = ApartLabels, p.zones()
	}
}

// zones reads the labels of apart, and returns them in order.
func (p *parser) zones() []string {
	start := p.pos
	var names []string
	for more := true; more; more = p.take(",") || !p.atEnding() && (isLetter(p.peek()) || p.peek() == '{') {
		from := p.label(true)
		if len(from) != 1 || !p.take("-") {
			names = append(names, from)
			continue
		}
		end := p.pos
		to := p.label(true)
		if len(to) != 1 {
			p.failAt(end, "a letter is expected, to end the range")
			break
		}
		for c := min(from[0], to[0]); c <= max(from[0], to[0]); c++ {
			names = append(names, string(c))
		}
	}
	names = setOf(names).Words()
	switch {
	case len(names) > maxZones:
		p.failAt(start, "apart takes at most %d labels", maxZones)
	case len(names) == 1 && len(names[0]) > 1:
		// Most likely a kind of domain that does not exist, such as "row", or a misspelt one.
		p.failAt(start, "apart takes host, rack, or the labels of several domains, such as east,west")
	}
	return names
}
