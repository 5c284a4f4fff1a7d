package finder

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// pattern is a pattern of fnmatch(3), as find(1) uses it for a name: a leading period is not special.
type pattern struct {
	bytes glob
	runes *glob // nil: the locale or the pattern is not UTF-8
	name  []rune
	// suffix is the plain text at its end. It rules out most names at little cost.
	suffix string
}

func newPattern(text string, fold, inUTF8 bool) *pattern {
	p := &pattern{bytes: compile(appendBytes(nil, text), fold, unicode.MaxASCII)}
	if !fold && !strings.Contains(text, `\`) {
		p.suffix = text[strings.LastIndexAny(text, "*?]")+1:]
	}
	if inUTF8 && utf8.ValidString(text) {
		p.runes = new(compile([]rune(text), fold, unicode.MaxRune))
	}
	return p
}

// matches goes by bytes if the name is not UTF-8.
func (p *pattern) matches(name string) bool {
	if !strings.HasSuffix(name, p.suffix) {
		return false
	}
	if p.runes == nil || !utf8.ValidString(name) {
		p.name = appendBytes(p.name[:0], name)
		return p.bytes.matches(p.name)
	}
	p.name = p.name[:0]
	for _, r := range name {
		p.name = append(p.name, r)
	}
	return p.runes.matches(p.name)
}

func appendBytes(to []rune, text string) []rune {
	for i := range len(text) {
		to = append(to, rune(text[i]))
	}
	return to
}

// glob is a pattern over characters, which may stand for bytes.
type glob struct {
	items []item
	fold  bool
	known rune // the last character that has a case and a class
}

// item is a star, or matches one character. The zero value matches none.
type item struct {
	star    bool
	negated bool
	ranges  [][2]rune
	classes []func(rune) bool
}

func compile(text []rune, fold bool, known rune) glob {
	g, passed := glob{fold: fold, known: known}, make([]bool, len(text)+1)
	for len(text) > 0 {
		var it item
		c, rest := text[0], text[1:]
		switch {
		case c == '*':
			it.star = true
		case c == '?':
			it.negated = true
		case c == '\\' && len(rest) == 0:
		case c == '\\':
			it, rest = g.literal(rest[0]), rest[1:]
		case c == '[':
			it, rest = g.bracket(rest, passed)
		default:
			it = g.literal(c)
		}
		g.items, text = append(g.items, it), rest
	}
	return g
}

func (g *glob) literal(c rune) item { return item{ranges: [][2]rune{{g.lower(c), g.lower(c)}}} }

// bracket reads what follows a '['. Without its ']' that is an ordinary character. passed marks the places, by their
// distance from the end, that earlier calls have read. Those ahead have led to no ']', so none is read again.
func (g *glob) bracket(text []rune, passed []bool) (it item, rest []rune) {
	rest, valid := text, true
	if len(rest) > 0 && (rest[0] == '!' || rest[0] == '^') {
		it.negated, rest = true, rest[1:]
	}
	for first := true; len(rest) > 0 && (first || !passed[len(rest)]); first = false {
		passed[len(rest)] = passed[len(rest)] || !first
		if rest[0] == ']' && !first {
			it.negated = it.negated && valid
			return it, rest[1:]
		}
		if name, after, ok := cutClass(rest); ok {
			if valid = valid && classes[name] != nil; valid { // nothing matches from an unknown class on
				it.classes = append(it.classes, classes[name])
			}
			rest = after
			continue
		}
		var low rune
		low, rest = cutMember(rest)
		high := low
		if len(rest) > 1 && rest[0] == '-' && rest[1] != ']' {
			high, rest = cutMember(rest[1:])
		}
		if valid {
			it.ranges = append(it.ranges, [2]rune{g.lower(low), g.lower(high)})
		}
	}
	return g.literal('['), text
}

// cutMember reads one character of a bracket expression: c, \c, [.c.] or [=c=].
func cutMember(text []rune) (rune, []rune) {
	switch {
	case len(text) > 1 && text[0] == '\\':
		return text[1], text[2:]
	case len(text) > 4 && text[0] == '[' && (text[1] == '.' || text[1] == '=') && text[3] == text[1] && text[4] == ']':
		return text[2], text[5:]
	}
	return text[0], text[1:]
}

// cutClass reads [:name:].
func cutClass(text []rune) (name string, rest []rune, ok bool) {
	if len(text) < 4 || text[0] != '[' || text[1] != ':' {
		return "", nil, false
	}
	end := 2
	for end < len(text)-2 && 'a' <= text[end] && text[end] <= 'z' {
		end++
	}
	return string(text[2:end]), text[end+2:], text[end] == ':' && text[end+1] == ']'
}

var classes = map[string]func(rune) bool{
	"alpha": unicode.IsLetter, "upper": unicode.IsUpper, "lower": unicode.IsLower,
	"space": unicode.IsSpace, "cntrl": unicode.IsControl, "print": unicode.IsGraphic,
	"digit":  isDigit,
	"alnum":  func(c rune) bool { return unicode.IsLetter(c) || isDigit(c) },
	"xdigit": func(c rune) bool { return strings.ContainsRune("0123456789abcdefABCDEF", c) },
	"blank":  func(c rune) bool { return c == '\t' || unicode.Is(unicode.Zs, c) },
	"graph":  func(c rune) bool { return unicode.IsGraphic(c) && !unicode.IsSpace(c) },
	"punct":  func(c rune) bool { return unicode.IsPunct(c) || unicode.IsSymbol(c) },
}

func isDigit(c rune) bool { return '0' <= c && c <= '9' }

func (g *glob) lower(c rune) rune {
	if g.fold && c <= g.known {
		return unicode.ToLower(c)
	}
	return c
}

func (g *glob) has(it *item, c rune) bool {
	folded := g.lower(c)
	for _, r := range it.ranges {
		if r[0] <= folded && folded <= r[1] {
			return !it.negated
		}
	}
	return it.negated != (c <= g.known && slices.ContainsFunc(it.classes, func(is func(rune) bool) bool { return is(c) }))
}

// matches goes back only to the last star, so it takes at most len(name) steps for each item.
func (g *glob) matches(name []rune) bool {
	item, at := 0, 0
	afterStar, starEnd := -1, 0
	for at < len(name) {
		switch {
		case item < len(g.items) && g.items[item].star:
			item++
			afterStar, starEnd = item, at
		case item < len(g.items) && g.has(&g.items[item], name[at]):
			item, at = item+1, at+1
		case afterStar < 0:
			return false
		default:
			starEnd++
			item, at = afterStar, starEnd
		}
	}
	for item < len(g.items) && g.items[item].star {
		item++
	}
	return item == len(g.items)
}
