package client

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A directory leaves the root of a credential while its mount works there without waiting for the master. All that the
// mount has answered is kept, and then it gets nothing more, not even from a file that is open.
func TestMovedOutOfTheRoot(t *testing.T) {
	c := startCluster(t, 1, false)
	guest := c.confined(c.credentialFor("a"), func(cfg *Config) { cfg.MaxDirty = time.Hour })
	keyed := c.connect(nil)
	top, err := guest.Make(bg, wire.Make{Parent: guest.Root(), Name: "d", What: inode.Dir, Mode: 0o755})
	if err != nil {
		t.Fatal(err)
	}
	_, kept, err := guest.Create(bg, wire.Make{Parent: top.Attr.Ino, Name: "kept", Mode: 0o644}, uint32(os.O_RDWR))
	if err != nil {
		t.Fatal(err)
	}
	defer kept.Close()
	write(t, kept, []byte("kept"), 0)

	const before = 50 // files
	moved := make(chan error, 1)
	sizes, dir := map[inode.Ino]uint64{kept.Ino(): 4}, top.Attr.Ino
	for i := 0; err == nil; i++ {
		if i == before {
			go func() { moved <- keyed.Rename(bg, guest.Root(), "d", inode.Root, "d", 0) }()
		}
		var n Node
		var f *File
		if i%10 == 0 {
			n, err = guest.Make(bg, wire.Make{Parent: dir, Name: "sub", What: inode.Dir, Mode: 0o755})
			if dir = n.Attr.Ino; err != nil {
				break
			}
		}
		n, f, err = guest.Create(bg, wire.Make{Parent: dir, Name: fmt.Sprint(i), Mode: 0o644}, uint32(os.O_RDWR))
		if err == nil {
			var wrote int
			wrote, err = f.WriteAt(bg, []byte("bytes"), 0, WriteFlags{})
			sizes[n.Attr.Ino] = uint64(wrote)
			if closed := f.Close(); closed != nil {
				t.Errorf("file %d: %v", i, closed)
			}
		}
	}
	if !errors.Is(err, status.Stale) || len(sizes) <= before {
		t.Fatalf("after %d files: %v", len(sizes), err)
	}
	if err := <-moved; err != nil {
		t.Fatal(err)
	}
	if guest.met.early.Get() == 0 {
		t.Error("no operation was async")
	}
	for ino, size := range sizes {
		if got := attr(t, keyed, ino).Size; got != size {
			t.Errorf("inode %d has %d bytes, want %d", ino, got, size)
		}
	}
	eventually(t, "the open file is stale", func() bool {
		_, err := kept.ReadAt(bg, make([]byte, 4), 0)
		return errors.Is(err, status.Stale)
	})
	if _, err := guest.OpenDir(bg, top.Attr.Ino); !errors.Is(err, status.Stale) {
		t.Errorf("the directory by its number: %v", err)
	}
}
