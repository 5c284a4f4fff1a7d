package client

import (
	"bytes"
	"fmt"
	"syscall"
	"testing"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/wire"
)

// TestExpectsStream follows a mount whose programs change their habits.
func TestExpectsStream(t *testing.T) {
	c, files := startCluster(t, 1, false).connect(nil), 0
	// newFile writes a file, and reports whether a stream was expected.
	newFile := func(flags uint32, size int, readBack bool) bool {
		files++
		_, f, err := c.Create(bg, wire.Make{Parent: c.Root(), Name: fmt.Sprint(files), Mode: 0o644}, flags)
		noError(t, err)
		stream := ExpectsStream(f)
		write(t, f, []byte("x"), int64(size-1))
		if noError(t, f.Close()); readBack {
			noError(t, open(t, c, fmt.Sprint(files)).Close())
		}
		return stream
	}
	if newFile(syscall.O_RDWR, blockSize, false) || newFile(syscall.O_WRONLY|syscall.O_APPEND, blockSize, false) {
		t.Error("a file that can be read, or a log, counts as a stream")
	}
	for _, step := range []struct {
		what           string
		files, size    int
		readBack, want bool // want: of the last one
	}{
		{"large files", 3, blockSize, false, true},
		{"files that are read back", 3, blockSize, true, false},
		{"those for long", 20, blockSize, true, false},
		{"large files again", readBackMost, blockSize, false, true},
		{"small files", 30, 100, false, false},
	} {
		got := false
		for range step.files {
			got = newFile(syscall.O_WRONLY, step.size, step.readBack)
		}
		if got != step.want {
			t.Errorf("after %s a stream is expected: %t", step.what, got)
		}
	}
}

// TestWriteKeepsBuffer: the mount takes over a whole block, also over older bytes, and copies all else.
func TestWriteKeepsBuffer(t *testing.T) {
	cl := startCluster(t, 2, false)
	c := cl.connect(nil)
	f, want := create(t, c, "x"), make([]byte, 3*blockSize)
	defer f.Close()
	for i, w := range []struct {
		off, size int
		kept      bool
	}{{100, blockSize, false}, {blockSize, blockSize, true}, {2 * blockSize, blockSize, true}, {blockSize, blockSize - 1, false}} {
		own := buffer.Get(blockSize)[:w.size]
		copy(own, pattern(w.size, uint64(i)))
		copy(want[w.off:], own)
		_, err := f.WriteAt(bg, own, int64(w.off), WriteFlags{Buffer: &own})
		if noError(t, err); (own == nil) != w.kept {
			t.Errorf("%d bytes at %d are kept: %t", w.size, w.off, own == nil)
		}
		clear(own)
	}
	before := read(t, f, 0, len(want))
	if mustSync(t, f); !bytes.Equal(before, want) || c.budget.inUse() > c.cfg.WriteBuffer/8 {
		t.Errorf("the writer reads other bytes, or keeps %d", c.budget.inUse())
	}
	hasRepeated(t, cl.connect(nil), "x", want, 1)
}
