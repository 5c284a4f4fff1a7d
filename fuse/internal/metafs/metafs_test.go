package metafs

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/varvefs/varve/wire"
)

// TestMetaNames: names are those of MooseFS 3.0.117, and lead back to their inode.
func TestMetaNames(t *testing.T) {
	deep := strings.Repeat("n", 200)
	for _, c := range []struct {
		ino      uint64
		at, want string
	}{
		{0x25, "proj/src/main.c", "00000025|proj|src|main.c"},
		{0x100000025, "a|b", "100000025|a|b"},
		{14, strings.Join([]string{deep, deep, deep}, "/"), "0000000E|(...)" + deep[:34] + "|" + deep},
	} {
		name := metaName(c.ino, c.at)
		if ino, ok := metaNumber(name); name != c.want || ino != c.ino || !ok {
			t.Errorf("%x at %s is %s, which is inode %x", c.ino, c.at, name, ino)
		}
	}
	for _, ino := range []uint64{1, 1<<63 - 1} {
		if name := metaName(ino, strings.Repeat("größe/", 100)); len(name) > metaNameMax || !utf8.ValidString(name) {
			t.Errorf("%d bytes: %q", len(name), name)
		}
	}
	for _, name := range []string{"", "undel", "25", "x|a", "|a"} {
		if ino, ok := metaNumber(name); ok {
			t.Errorf("%q is inode %d", name, ino)
		}
	}
}

// TestMetaPaths: what is written is a path below the root.
func TestMetaPaths(t *testing.T) {
	m := &metaMount{paths: map[uint64]string{}}
	for text, want := range map[string]string{"a/b\n": "a/b", "/a": "a", "a b": "a b"} {
		f := wire.TrashFile{Ino: 1, Home: "old"}
		if err := m.write(1, text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		if m.rename(&f); f.Home != want {
			t.Errorf("%q leads to %q", text, f.Home)
		}
	}
	for _, text := range []string{"", "\n", "/", "..", "../a", "a/../b", "a//b", "./a", "a\x00", strings.Repeat("x", 256)} {
		if err := m.write(2, text); err == nil {
			t.Errorf("%q is taken as %q", text, m.paths[2])
		}
	}
}
