package settings

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/security/keyfile"
)

// TestCopiedKey: a key that was copied, wrapped or saved by whatever program is the same key, or the message says what
// is wrong.
func TestCopiedKey(t *testing.T) {
	key := bytes.Repeat([]byte{0x0A, 0xBC}, keyfile.Size/2)
	text := hex.EncodeToString(key)
	name := filepath.Join(t.TempDir(), "cluster.key")
	for form, saved := range map[string]string{
		"as it is": text + "\n", "no line end": text, "Windows": text + "\r\n", "byte-order mark": "\uFEFF" + text, "capitals": strings.ToUpper(text),
		"wrapped": text[:32] + "\r\n  " + text[32:], "quoted": `"` + text + `"`, "no-break space": "\u00a0" + text + "\u00a0\n",
		"PowerShell": "\xff\xfe" + strings.Join(strings.Split(text+"\r\n", ""), "\x00") + "\x00",
	} {
		if err := os.WriteFile(name, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := keyfile.Read(name); err != nil || !bytes.Equal(got, key) {
			t.Errorf("%s: %x, %v", form, got, err)
		}
	}
	for saved, want := range map[string]string{
		"":                                     "it has 0 characters;",
		text[1:]:                               "it has 63 characters;",
		base64.StdEncoding.EncodeToString(key): "it has 44 characters, and 'r' is none;",
	} {
		if err := os.WriteFile(name, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := keyfile.Read(name); err == nil || !strings.Contains(err.Error(), want) ||
			!strings.Contains(err.Error(), "copy the file from a host that works") {
			t.Errorf("%q: got %v, want ...%s...", saved, err, want)
		}
	}
}

// TestKeyForGroup: in a directory that gives its group to what is made in it, this group may read the key.
func TestKeyForGroup(t *testing.T) {
	dir := t.TempDir()
	for name, want := range map[string]os.FileMode{"alone": 0o600, "group": 0o640} {
		in := filepath.Join(dir, name)
		if err := os.Mkdir(in, 0o755); err != nil {
			t.Fatal(err)
		}
		if name == "group" {
			if err := os.Chmod(in, 0o755|os.ModeSetgid); err != nil {
				t.Fatal(err)
			}
		}
		key := filepath.Join(in, "cluster.key")
		if err := MakeKey(key); err != nil {
			t.Fatal(err)
		}
		if st, err := os.Stat(key); err != nil || st.Mode().Perm() != want {
			t.Errorf("%s: mode %v, %v, want %v", name, st.Mode(), err, want)
		}
	}
}
