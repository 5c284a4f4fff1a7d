package finder

import (
	"runtime"
	"strings"
	"testing"
)

// The system tests compare further patterns with GNU find.
func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		fold, inUTF8  bool
		want          bool
	}{
		{pattern: "*", name: ".hidden", want: true},
		{pattern: "*.log", name: "a.log.gz"},
		{pattern: "a*b*c", name: "abcbc", want: true},
		{pattern: "*.LOG", name: "a.log", fold: true, want: true},
		{pattern: "[A-C]", name: "b", fold: true, want: true},
		{pattern: "[[:upper:]]", name: "b", fold: true},
		{pattern: "?", name: "é"},
		{pattern: "?", name: "é", inUTF8: true, want: true},
		{pattern: "M?ller", name: "M\xfcller", inUTF8: true, want: true},
		{pattern: "\xfd", name: "\xfc", inUTF8: true},
		{pattern: "\xdc", name: "\xfc", fold: true},
		{pattern: "Ü", name: "ü", fold: true, inUTF8: true, want: true},
		{pattern: "[]a]", name: "]", want: true},
		{pattern: "[!]]", name: "]"},
		{pattern: "[a-]", name: "-", want: true},
		{pattern: `[a\-z]`, name: "b"},
		{pattern: "[[.-.]]", name: "-", want: true},
		{pattern: "[z-a]", name: "m"},
		{pattern: "[a", name: "[a", want: true},
		{pattern: "[[[a", name: "[[[a", want: true},
		{pattern: "[[:alpha:]", name: "[p", want: true},
		{pattern: "[![:none:]]", name: "a"},
		{pattern: `a\`, name: `a\`},
		{pattern: strings.Repeat("*a", 100) + "b", name: strings.Repeat("a", 255)},
	} {
		if got := newPattern(c.pattern, c.fold, c.inUTF8).matches(c.name); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// Each part of a search compiles its patterns on the master's loop. Every member of a bracket that is read takes memory,
// which so measures the work.
func TestOpenBracketsTakeLinearWork(t *testing.T) {
	for _, text := range []string{strings.Repeat("[", 4000), strings.Repeat("[", 4000) + `\]`, strings.Repeat("[!a-", 1000)} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		p := newPattern(text, false, false)
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / uint64(len(text)); each > 1000 {
			t.Errorf("%.8s: %d bytes for each character", text, each)
		}
		if !p.matches(strings.ReplaceAll(text, `\`, "")) {
			t.Errorf("%.8s is not plain text", text)
		}
	}
}

// FuzzPattern: every text is a pattern, and matches itself when each of its characters is escaped.
func FuzzPattern(f *testing.F) {
	f.Add("[![:alpha:]a-z]*\\?", "name")
	f.Add("[[:", "M\xfcller")
	f.Fuzz(func(t *testing.T, text, name string) {
		newPattern(text, true, true).matches(name)
		var escaped []byte
		for _, c := range []byte(text) {
			escaped = append(escaped, '\\', c)
		}
		if !newPattern(string(escaped), false, false).matches(text) {
			t.Errorf("%q does not match %q", escaped, text)
		}
	})
}
