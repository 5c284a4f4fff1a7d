package exports

import (
	"fmt"
	"strings"
)

// Request is a mount's request to be admitted by an export.
type Request struct {
	Addr     Address
	Path     string   // absolute and clean, or MetaPath
	Password Verifier // of the password that the mount has proven
}

// Fit says how close a line of the exports comes to admitting a request. Higher values are closer.
type Fit uint8

// What keeps a line from admitting a request.
const (
	OtherAddress Fit = iota
	OtherPath
	NoAllDirs
	NoPassword
	WrongPassword
	Admits
)

var fitTexts = [...]string{
	"is for other addresses", "is for another path", "has no alldirs", "needs a password", "has another password",
	"admits it",
}

func (f Fit) String() string { return fitTexts[f] }

func (l *Line) fit(r *Request) Fit {
	switch {
	case !l.From.First.atMost(&r.Addr) || !r.Addr.atMost(&l.From.Last): // Contains, without its copies
		return OtherAddress
	case l.Path != r.Path && !below(r.Path, l.Path):
		return OtherPath
	case l.Path != r.Path && !l.AllDirs:
		return NoAllDirs
	case !l.Password.Set() || l.Password == r.Password:
		return Admits
	case r.Password.Set():
		return WrongPassword
	}
	return NoPassword
}

func below(path, top string) bool {
	rest, ok := strings.CutPrefix(path, top)
	return ok && (top == "/" || strings.HasPrefix(rest, "/"))
}

// advantage returns why l replaces held, the best earlier line; "": it does not. One advantage is enough, whatever else
// is worse.
func (l *Line) advantage(held *Line) string {
	switch {
	case held.ReadOnly && !l.ReadOnly:
		return "allows writing"
	case held.Root.Uid != 0 && l.Root.Uid == 0:
		return "does not map root"
	case !held.Admin && l.Admin:
		return "has admin"
	case !held.Password.Set() && l.Password.Set():
		return "has a password"
	case len(l.Path) > len(held.Path):
		return "has a longer path"
	}
	return ""
}

// Choice is the outcome of a request.
type Choice struct {
	Line    *Line // nil: the request is refused
	Nearest Fit   // the best fit among all lines
	// Guessed says that the request's password was compared with that of at least one line, and matched none.
	Guessed bool
}

// Choose finds the line of the exports that admits a mount.
func (t Table) Choose(r Request) Choice { return t.choose(&r, func(*Line, Fit, *Line) {}) }

// choose is Choose, and calls see for each line, with the best line before it as held.
func (t Table) choose(r *Request, see func(l *Line, fit Fit, held *Line)) (c Choice) {
	known := false
	for i := range t {
		l := &t[i]
		fit := l.fit(r)
		see(l, fit, c.Line)
		c.Nearest, c.Guessed = max(c.Nearest, fit), c.Guessed || fit == WrongPassword
		known = known || fit == Admits && l.Password.Set()
		if fit == Admits && (c.Line == nil || l.advantage(c.Line) != "") {
			c.Line = l
		}
	}
	c.Guessed = c.Guessed && !known
	return c
}

// Explain returns a sentence for each line that covers the request's address, saying how the line affects Choose.
func (t Table) Explain(r Request) []string {
	steps := []string{}
	t.choose(&r, func(l *Line, fit Fit, held *Line) {
		text := fmt.Sprintf("line %d %s", l.Number, fit)
		switch {
		case fit == OtherAddress:
			return
		case fit != Admits || held == nil:
		case l.advantage(held) == "":
			text += fmt.Sprintf(", but is better than line %d in nothing", held.Number)
		default:
			text += fmt.Sprintf(", and replaces line %d: it %s", held.Number, l.advantage(held))
		}
		steps = append(steps, text)
	})
	return steps
}

// Refusal says why no line of the table admits a request, and what its user can do.
func (t Table) Refusal(r Request) (cause, remedy string) {
	what := fmt.Sprintf("%.200q", r.Path)
	if r.Path == MetaPath {
		what = "the removed files"
	}
	const operator = "the operator sees why with 'varve exports check'"
	switch nearest := t.Choose(r).Nearest; {
	case len(t) == 0:
		return "no exports are loaded", "mount with the cluster key or with a credential (--credential FILE), " +
			"or have the operator run 'varve exports load'"
	case nearest == OtherAddress:
		return "no export is for the address " + r.Addr.String(), "have the operator add a line for it"
	case nearest == NoAllDirs:
		return "the export above " + what + " has no alldirs", "mount the exported directory itself"
	case nearest == NoPassword:
		return "the export of " + what + " needs a password", "give it with -p, or with -o mfspassfile=FILE"
	case nearest == WrongPassword:
		return "the password for " + what + " is wrong", operator
	}
	return "there is no export of " + what + " for the address " + r.Addr.String(), operator
}
