package namelog

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
)

func TestSince(t *testing.T) {
	table := New(DirBytes)
	table.Changed(7, []byte("unshared"))
	if table.Told(7, 1); len(table.recent) > 0 {
		t.Fatal("a directory that nobody shares has a log")
	}
	table.Open(7, 1)
	table.Told(7, 2) // only its ctime has changed
	table.Changed(7, []byte("b"))
	table.Told(7, 3)
	table.Changed(7, []byte("a"))
	table.Changed(7, []byte("a"))
	for v, want := range map[inode.Version][]string{0: nil, 1: {"a", "b"}, 2: {"a", "b"}, 3: {"a"}, 4: nil} {
		if names, known := table.Since(7, v, 10); !slices.Equal(names, want) || known != (want != nil) {
			t.Errorf("since version %d: %q, %v", v, names, known)
		}
	}
	if _, known := table.Since(7, 2, 2); known {
		t.Error("a mount gets more changes than it wants")
	}
}

func TestOverflow(t *testing.T) {
	table := New(1000)
	for v := inode.Version(1); v <= 100; v++ {
		table.Open(7, v)
		table.Changed(7, fmt.Append(nil, v))
	}
	for v := inode.Version(1); v <= 100; v++ {
		if names, known := table.Since(7, v, 1000); known && len(names) != int(101-v) || !known && v > 80 || known && v < 70 {
			t.Errorf("since version %d: %q, %v", v, names, known)
		}
	}
	for range 100 {
		table.Changed(7, []byte("x"))
	}
	if len(table.recent) > 0 || table.bytes != 0 {
		t.Errorf("a directory that is no longer shared keeps %d bytes", table.bytes)
	}
}

func TestTableIsBounded(t *testing.T) {
	const limit = 1000
	table := New(limit)
	for dir := range inode.Ino(2000) {
		table.Open(dir, 1)
		table.Open(0, inode.Version(dir+1))
		table.Changed(dir, make([]byte, 255))
		sum := 0
		for _, logs := range []map[inode.Ino]*log{table.recent, table.older} {
			for _, l := range logs {
				sum += l.bytes
			}
		}
		if _, known := table.Since(0, inode.Version(dir), 10); sum > 2*(fullLogs+1)*limit || !known && dir > 0 {
			t.Fatalf("%d bytes after %d directories; the busy one is known: %v", sum, dir, known)
		}
	}
}
