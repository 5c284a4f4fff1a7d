package keyfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Whatever a power cut leaves of one file, the key of the other is there.
func TestTwoFiles(t *testing.T) {
	a, b := strings.Repeat("a", 2*Size), strings.Repeat("b", 2*Size)
	for _, c := range []struct{ first, second, want, trouble string }{
		{a, "none", "aa", ""},
		{a, b, "aabb", ""},
		{b, b, "bb", ""},
		{a, b[:9], "aa", "key.new is not a cluster key"},
		{a, "\x00\x00", "aa", "NUL"},
		{"", b, "bb", "key is not a cluster key"},
		{"none", b, "bb", "there is no cluster key file"},
	} {
		name := filepath.Join(t.TempDir(), "key")
		for name, text := range map[string]string{name: c.first, name + NewSuffix: c.second} {
			if text == "none" {
				continue
			}
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		ring, err := Open(name)
		if err != nil {
			t.Fatal(err)
		}
		keys, got := ring.Now(), ""
		for _, key := range keys.Held {
			got += fmt.Sprintf("%x", key.Secret()[0])
		}
		trouble := keys.Files.Trouble
		if got != c.want || !strings.Contains(trouble, c.trouble) || c.trouble == "" && trouble != "" {
			t.Errorf("%q and %q: %s, %q", c.first, c.second, got, trouble)
		}
		if Reload(ring); ring.Now() != keys {
			t.Errorf("%q and %q: reading them again has changed the keys", c.first, c.second)
		}
	}
}
