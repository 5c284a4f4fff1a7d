package class

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
)

// mooseExamples are the expressions of MooseFS's manuals and other forms of its grammar, with their canonical text.
var mooseExamples = map[string]string{
	"A,B": "A,B", "A,*": "A,*", "A,!A": "A,~A", "*,*": "2", "2*": "2", "2": "2", "*": "1", "A,A": "2A", "2A": "2A",
	"AB,C+D":          "A&B,C|D",
	"AB,C+D+E":        "A&B,C|D|E",
	"A,B[X+Y],C[X+Y]": "A,B&(X|Y),C&(X|Y)",
	"A,BC,BC,BC":      "A,3B&C",
	"A,3BC":           "A,3B&C",
	"3*/[IP]":         "3 apart=host",
	"3/[r]":           "3 apart=rack",
	"A,B/[RACK]":      "A,B apart=rack",
	"S,H,H/ABX-Z":     "S,2H apart=A,B,X,Y,Z",
	"2/c-a":           "2 apart=A,B,C",
	"AB,AC:l":         "A&B,A&C mode=loose",
	"2A/[IP]:s":       "2A apart=host mode=strict",
	"A:Std":           "A mode=standard",
	"2*,A":            "2*,A",
	"a ; b c":         "A,B&C",
	"A*B||C&&D":       "A&B|C&D",
	"-A,~(A+B),!AB":   "~A,~(A|B),~A&B",
	"[A] , [B]":       "A,B",
	"[*] , [*]":       "2",
	"((A)(B(C)))":     "A&B&C",
}

func TestMooseFSMeansTheSameInBoth(t *testing.T) {
	for text, want := range mooseExamples {
		for _, parse := range []func(string) (*Rule, error){Parse, ParseMooseFS} {
			if r, err := parse(text); err != nil || r.String() != want {
				t.Errorf("%q is %v (%v), want %s", text, r, err, want)
			}
		}
	}
}

func TestWords(t *testing.T) {
	for text, want := range map[string]string{
		"2ssd": "2ssd", "2 SSD": "2ssd", "Ssd,2HDD": "ssd,2hdd", "\uFEFF 2ssd\r\n": "2ssd", "2{NVME}": "2nvme",
		"NVME":                                "N&V&M&E",
		"RACK1":                               "rack1",
		"3 apart=rack":                        "3 apart=rack",
		"3 Apart = RACK":                      "3 apart=rack",
		"3/rack:strict":                       "3 apart=rack mode=strict",
		"2hdd mode=loose apart=west,east,A-C": "2hdd apart=A,B,C,east,west mode=loose",
		"2 apart={rack},{host}":               "2 apart={host},{rack}",
		"2(hdd&!zone-1.b),ssd[A+B]":           "2hdd&~zone-1.b,ssd&(A|B)",
		"mode,apart,ec":                       "mode,apart,ec",
	} {
		if r, err := Parse(text); err != nil || r.String() != want {
			t.Errorf("%q is %v (%v), want %s", text, r, err, want)
		}
	}
	if r, err := ParseMooseFS("2ssd,{ssd}/ab"); err != nil || r.String() != "2S&S&D,ssd apart=A,B" {
		t.Errorf("MooseFS reads %v (%v)", r, err)
	}
}

func TestFormatsOfMooseFS(t *testing.T) {
	for _, x := range [][3]string{
		{"2", "2*", "[*] , [*]"},
		{"A,B[X+Y]", "A,B&(X|Y)", "[A] , [BX+BY]"},
		{"2!A/ABX-Z:s", "2~A/ABX-Z:STRICT", "[~A] , [~A]/ABX-Z:STRICT"},
		{"ssd,hdd|A apart=rack", "{ssd},{hdd}|A/[RACK]", "[{ssd}] , [{hdd}|A]/[RACK]"},
	} {
		if r := MustParse(x[0]); r.MooseFS() != x[1] || r.MooseFS3() != x[2] {
			t.Errorf("%s is %s and %s, want %s and %s", x[0], r.MooseFS(), r.MooseFS3(), x[1], x[2])
		}
	}
}

// TestErrors: ^ marks the place.
func TestErrors(t *testing.T) {
	for marked, reason := range map[string]string{
		"^": "no copies", "^-": "no copies", "^0": "from 1 to 9", "^10": "at most 9", "5A,^5B": "at most 9",
		"9A,^B": "at most 9", "2^,A": "as in 2*", "A,2^": "as in 2*", "A,^": "label is expected",
		"A+^,B":      "label is expected",
		"2(ssd|hdd^": ") is expected", "[A^)": "] is expected", "{ssd^": "} is expected", "A^)": "not expected",
		"2ssd ^1hdd": "comma", "ssd ^hdd": "ssd,hdd for two copies", "2^ßd": "label is expected", "ssd^\x00": "not expected",
		"^@4+5": "parity", "^ec(1,1)": "data parts", " ^ec(17,2):hdd": "data parts", "^ec(4)": "ec(4,2)", "^@": "ec(4,2)",
		"ec(4,2):A,B^,C": "one for the parity", "ec(4,2):^2hdd": "label",
		"^ec 4,2": "ec(4,2)", "^4+2": "ec(4,2)", "^2ec(4,2)": "ec(4,2)",
		"^ec4,2": "ec(4,2)", "^ec:4+2": "ec(4,2)", "^$xor3": "ec(4,2)",
		"3 apart=^": "host, rack", "3 apart=^rak": "host, rack", "3/A-^": "label is expected", "2:^fast": "mode is expected",
		"2:s^:l": "twice", "2/[IP]^/[R]": "twice", "2 apart=rack^,ssd": "should end here", "^A-B": "range",
		"^" + strings.Repeat("x", 33):         "at most 32",
		strings.Repeat("(", 16) + "^(A":       "within each other",
		"^" + strings.Repeat("A", 300):        "too long",
		"^" + strings.Repeat(" ", 5000) + "2": "longer than",
	} {
		text := strings.Replace(marked, "^", "", 1)
		_, err := Parse(text)
		e, ok := errors.AsType[*SyntaxError](err)
		if !ok || e.Offset != strings.Index(marked, "^") || !strings.Contains(e.Reason, reason) {
			t.Errorf("%.40q: %v; want %q there", marked, err, reason)
		}
	}
}

func TestCaret(t *testing.T) {
	for text, want := range map[string]string{
		"2ssd,\t(hdd|\x1b[":            "    2ssd, (hdd|?[\n               ^",
		"\u00a0A,":                     "     A,\n       ^",
		strings.Repeat("A|", 50) + "?": "    ..." + strings.Repeat("A|", 18) + "?\n" + strings.Repeat(" ", 43) + "^",
	} {
		_, err := Parse(text)
		if e, ok := errors.AsType[*SyntaxError](err); !ok || e.Caret() != want {
			t.Errorf("%q: %v, want\n%s", text, err, want)
		}
	}
}

var someLabels = []string{"A", "B", "C", "ssd", "zone-1"}

// randomTerm returns an expression over someLabels, and a function that evaluates it on a bit for each of them.
func randomTerm(rng *rand.Rand, depth int) (string, func(set int) bool) {
	pick := func(of ...string) string { return of[rng.IntN(len(of))] }
	kind := rng.IntN(8)
	switch {
	case kind == 0:
		return "*", func(int) bool { return true }
	case kind < 3 || depth == 0:
		i := rng.IntN(len(someLabels))
		return someLabels[i], func(set int) bool { return set>>i&1 != 0 }
	}
	a, holdsA := randomTerm(rng, depth-1)
	if kind == 3 {
		return pick("~", "!") + a, func(set int) bool { return !holdsA(set) }
	}
	b, holdsB := randomTerm(rng, depth-1)
	if kind < 6 {
		return "(" + a + pick("&", " && ", "*") + b + ")", func(set int) bool { return holdsA(set) && holdsB(set) }
	}
	return "[" + a + pick("|", " || ", "+") + b + "]", func(set int) bool { return holdsA(set) || holdsB(set) }
}

func labelsOfSet(set int) Labels {
	var names []string
	for i, name := range someLabels {
		if set>>i&1 != 0 {
			names = append(names, name)
		}
	}
	return setOf(names)
}

// TestRandomRules: a rule means what was written, and so does each text that is made of it.
func TestRandomRules(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		var texts []string
		var terms []func(int) bool
		for range 1 + rng.IntN(3) {
			text, holds := randomTerm(rng, 3)
			n := 1 + rng.IntN(3)
			texts = append(texts, string(rune('0'+n))+text)
			for range n {
				terms = append(terms, holds)
			}
		}
		text := strings.Join(texts, ",") + []string{"", "/[R]", " apart=A-C,ssd:l", ":d"}[rng.IntN(4)]
		r := MustParse(text)
		checkRoundTrip(t, r)
		from3, err := ParseMooseFS(r.MooseFS3())
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		for set := range 1 << len(someLabels) {
			var want Terms
			for i, holds := range terms {
				if holds(set) {
					want |= 1 << i
				}
			}
			if l := labelsOfSet(set); r.Fits(l) != want || from3.Fits(l) != want {
				t.Fatalf("%s: {%s} fits %b, and %b in %s; want %b", text, l, r.Fits(l), from3.Fits(l), r.MooseFS3(), want)
			}
		}
	}
}

func checkRoundTrip(t *testing.T, r *Rule) {
	t.Helper()
	if again, err := Parse(r.String()); err != nil || again.String() != r.String() || again.Copies() != r.Copies() {
		t.Fatalf("%s comes back as %v (%v)", r, again, err)
	}
	if again, err := ParseMooseFS(r.MooseFS()); err != nil || again.String() != r.String() {
		t.Fatalf("%s comes back from %s as %v (%v)", r, r.MooseFS(), again, err)
	}
}

func FuzzParse(f *testing.F) {
	for text := range mooseExamples {
		f.Add(text)
	}
	f.Add("2(hdd&!{old}),ssd apart=east,west mode=strict")
	f.Fuzz(func(t *testing.T, text string) {
		for _, parse := range []func(string) (*Rule, error){Parse, ParseMooseFS} {
			r, err := parse(text)
			if e, ok := errors.AsType[*SyntaxError](err); ok {
				if strings.Count(e.Caret(), "\n") != 1 || strings.Contains(e.Error(), "\n") {
					t.Fatalf("%q: %q\n%q", text, e.Error(), e.Caret())
				}
				continue
			}
			if err != nil || r.Copies() < 1 || r.Copies() > MaxCopies {
				t.Fatalf("%q has %d copies (%v)", text, r.Copies(), err)
			}
			checkRoundTrip(t, r)
		}
		if l := LabelsOf(text); LabelsOf(l.String()) != l {
			t.Fatalf("the labels of %q do not come back from %q", text, l)
		}
	})
}
