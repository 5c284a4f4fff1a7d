package output

import (
	"errors"
	"testing"
)

func TestPrintable(t *testing.T) {
	for name, want := range map[string]string{
		"plain name": "plain name", "größe 三　四 👩‍🚀 \\n": "größe 三　四 👩‍🚀 \\n", "caf\xe9": "caf\xe9",
		"a\nb": `"a\nb"`, "\x1b[2J": `"\x1b[2J"`, "a\tb": `"a\tb"`, "\x9b2J": `"\x9b2J"`, "\u009b2J": `"\u009b2J"`,
		"txt.\u202eexe": `"txt.\u202eexe"`, "\x7f": `"\x7f"`, "a\u2028b": `"a\u2028b"`,
	} {
		if got := Printable(name); got != want || Printable(got) != got {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
	err := errors.Join(errors.New("a\x1b]0;x\a: gone"), errors.New("b\r: gone"))
	if got := Message(err); got != `a\x1b]0;x\a: gone`+"\n"+`b\r: gone` {
		t.Errorf("got %q", got)
	}
}
