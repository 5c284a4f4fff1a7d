package client

import (
	"bytes"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func (n *node) hasW() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.holdsW()
}

// age makes it long ago that the node was changed.
func (n *node) age() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proto.Changed -= 2 * idleAfter
}

// TestQuestionBeforeRelease: a question that overtakes the Release of W finds it still lent. The mount must not take
// it from the answer: it would change names at once while the master shows the old ones to others.
func TestQuestionBeforeRelease(t *testing.T) {
	cl := startCluster(t, 1, false)
	a, b := cl.connect(nil), cl.connect(nil)
	dir := alone(t, a, "d")
	n := a.table.get(dir)
	defer n.unpin()
	if err := a.settle(bg, n); err != nil {
		t.Fatal(err)
	}
	n.age()
	list := a.async.idle()
	if _, err := a.lookup(bg, dir, "absent"); status.CodeOf(err) != status.NotFound {
		t.Fatal(err)
	}
	a.async.giveBack(list)
	if len(list) > 0 && n.hasW() {
		t.Error("W is held that the master has got back")
	}
	mkdir(t, a, dir, "new")
	if _, err := b.Lookup(bg, dir, "new"); err != nil {
		t.Errorf("the other mount: %v", err)
	}
}

// TestEmptyFilesGetNoChunks: when files are made and made while nothing is written, they come without their first chunk.
// They can be written all the same, the next ones have it again, and W on the others goes back to the master.
func TestEmptyFilesGetNoChunks(t *testing.T) {
	cl := startCluster(t, 2, false)
	a := cl.connect(func(c *Config) { c.MaxDirty = time.Hour })
	a.spares = 1
	dir, made := alone(t, a, "d"), 0
	makeOne := func(spare bool) *File {
		t.Helper()
		made++
		_, f, err := a.Create(bg, wire.Make{Parent: dir, Name: fmt.Sprint(made), Mode: 0o600}, syscall.O_RDWR)
		if err == nil {
			err = a.settle(bg, f.n)
		}
		if err != nil {
			t.Fatal(err)
		}
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		if got := f.n.data.Spare(); got != spare {
			t.Fatalf("file %d has a chunk: %v", made, got)
		}
		return f
	}
	a.unwritten.Store(100) // long ago: none of them waits with a chunk any more
	first := makeOne(true)
	defer first.Close()
	write(t, first, pattern(1, 1), 0) // so that it waits to the end
	last, empty, open, late := makeOne(true), makeOne(false), makeOne(false), makeOne(false)
	_, _, _ = last.Close(), empty.Close(), late.Close()
	for _, f := range []*File{empty, open, late} {
		f.n.age()
	}
	eventually(t, "W on closed files is given back", func() bool { return !empty.n.hasW() && !late.n.hasW() })
	if !open.n.hasW() {
		t.Error("W on an open file was given back")
	}
	again, err := a.OpenFile(bg, late.Ino(), syscall.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	b := cl.connect(nil)
	for _, f := range []*File{open, again} {
		write(t, f, pattern(5000, 1), 0)
		g, err := b.OpenFile(bg, f.Ino(), syscall.O_RDONLY)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(read(t, g, 0, 8000), pattern(5000, 1)) {
			t.Error("the other mount reads other bytes")
		}
		_, _ = f.Close(), g.Close()
	}
	if got := attr(t, b, empty.Ino()); got.Kind != inode.File || got.Size != 0 {
		t.Errorf("the empty file is %+v", got)
	}
	_ = makeOne(true).Close()
}
