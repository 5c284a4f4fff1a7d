package client

import (
	"bytes"
	"errors"
	"sync"
	"syscall"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// shareW opens a file in each client, and has them write its first byte in turn until all share W.
func shareW(t *testing.T, ino inode.Ino, clients ...*Client) (files []*File) {
	t.Helper()
	for _, c := range clients {
		f, err := c.OpenFile(bg, ino, syscall.O_RDWR)
		noError(t, err)
		t.Cleanup(func() { _ = f.Close() })
		files = append(files, f)
	}
	eventually(t, "W is shared", func() bool {
		for _, f := range files {
			write(t, f, []byte{1}, 0)
		}
		return allShare(files)
	})
	return files
}

func allShare(files []*File) bool {
	for _, f := range files {
		if !holds(f.n, inode.SharedW) {
			return false
		}
	}
	return true
}

func emptyFile(t *testing.T, c *Client) inode.Ino {
	t.Helper()
	f := create(t, c, "file")
	noError(t, f.Sync(bg, false), f.Close())
	return f.Ino()
}

func TestSharersGoOnBesideCalls(t *testing.T) {
	cl := startCluster(t, 2, false)
	a, b, looker := cl.connect(nil), cl.connect(nil), cl.connect(nil)
	ino := emptyFile(t, a)
	files := shareW(t, ino, a, b)
	across := bytes.Repeat([]byte("0123456789"), 1000)
	write(t, files[0], across, chunk.Size-5000)
	write(t, files[1], []byte("end"), 3*chunk.Size)
	for _, c := range []*Client{a, b, looker} {
		if size := attr(t, c, ino).Size; size != 3*chunk.Size+3 {
			t.Errorf("stat shows %d bytes", size)
		}
	}
	late, err := a.OpenFile(bg, ino, syscall.O_RDWR)
	noError(t, err, late.Close(), files[0].Sync(bg, false))
	if _, err := a.GetXattr(bg, ino, inode.XattrCaps); !errors.Is(err, status.NoAttr) {
		t.Errorf("the capabilities of the file: %v", err)
	}
	if !allShare(files) {
		t.Error("stat, open, fsync or getxattr has ended the shared W")
	}
	n := files[1].n
	n.mu.Lock()
	if !n.data.Durable(n.data.Stamp()) || n.data.Known() != 3*chunk.Size+3 {
		t.Error("fsync has left the write of the other mount")
	}
	n.mu.Unlock()
	if got := read(t, files[1], chunk.Size-5000, len(across)); !bytes.Equal(got, across) {
		t.Error("a write to two chunks is not read back")
	}
	const pages = 1 + 2 + 2 // and the last bytes
	if blocks := attr(t, looker, ino).Blocks; blocks != pages*holePage/unit+1 {
		t.Errorf("the file has %d blocks", blocks)
	}
}

func TestWhatEndsASharedW(t *testing.T) {
	cl := startCluster(t, 2, false)
	a, b := cl.connect(nil), cl.connect(nil)
	ino := emptyFile(t, a)
	files := shareW(t, ino, a, b)
	write(t, files[1], []byte("far"), chunk.Size)
	var where int64
	_, err := files[0].WriteAt(bg, []byte("appended"), 0, WriteFlags{Append: true, Where: &where})
	if noError(t, err); where != chunk.Size+3 {
		t.Errorf("an append went to %d", where)
	}

	files = shareW(t, ino, a, b)
	write(t, files[1], []byte("cut off"), 2*chunk.Size)
	_, err = files[0].SetAttr(bg, wire.SetAttr{Valid: wire.SetSize, Size: 1})
	noError(t, err, files[1].Sync(bg, false))
	wantText(t, files[1], "\x01")

	files = shareW(t, ino, a, b)
	_, err = files[0].SetAttr(bg, wire.SetAttr{Valid: wire.SetMode, Mode: 0o4755})
	noError(t, err)
	_, err = files[0].WriteAt(bg, []byte{2}, 0, WriteFlags{Kill: true})
	if noError(t, err); attr(t, b, ino).Mode != 0o755 {
		t.Error("a write has left suid")
	}

	for _, f := range shareW(t, ino, a, b) {
		noError(t, f.Close())
	}
	for _, f := range a.openFilesOf(ino) {
		noError(t, f.Close())
	}
	eventually(t, "a closed file is given back", func() bool { return !holds(files[0].n, inode.W) })
}

func (c *Client) openFilesOf(ino inode.Ino) (files []*File) {
	c.withNode(ino, func(n *node) {
		for f := n.files.first; f != nil; f = f.fence.next {
			files = append(files, f)
		}
	})
	return files
}

// Interleaved writers together get what a quota allows, and no more.
func TestSharersKeepAQuota(t *testing.T) {
	const most, block = 6 << 20, 64 << 10
	cl := startCluster(t, 2, false)
	a, b, c := cl.connect(nil), cl.connect(nil), cl.connect(nil)
	limit(t, a, a.Root(), wire.QuotaOfDir, 0, map[string]uint64{"size": most})
	ino := emptyFile(t, a)
	files := shareW(t, ino, a, b, c)
	accepted := make([]uint64, len(files))
	var writers sync.WaitGroup
	for i, f := range files {
		writers.Go(func() {
			var err error
			for off := int64(i) * block; err == nil && accepted[i] <= most; off += 4 << 20 {
				var n int
				n, err = f.WriteAt(bg, bytes.Repeat([]byte{1}, block), off, WriteFlags{})
				accepted[i] += uint64(n)
			}
			if !errors.Is(err, status.QuotaExceeded) {
				t.Errorf("the last write: %v", err)
			}
			if err := f.Sync(bg, false); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	if got := read(t, files[0], 0, block); accepted[0] > 0 && bytes.Count(got, []byte{1}) != block {
		t.Error("the first block is not as it was written")
	}
	sum := accepted[0] + accepted[1] + accepted[2]
	// The holes that a mount fills are in its loan until it gives the chunk back, which fsync does not wait for.
	eventually(t, "all that was accepted is counted", func() bool { return cl.used(t, a, a.Root())["size"] >= sum })
	if used := cl.used(t, a, a.Root())["size"]; sum > most || sum < most/2 || used != sum {
		t.Errorf("%d bytes were accepted (%v) and %d are counted, of %d", sum, accepted, used, most)
	}
}

// Other mounts get the chunks of a reloaded one without a revocation, so its kernel must have dropped their pages.
func TestSuccessorOfASharer(t *testing.T) {
	cl := startCluster(t, 2, false)
	l, other := cl.lineage(t, nil), cl.connect(nil)
	ino := emptyFile(t, other)
	f, err := l.OpenFile(bg, ino, syscall.O_RDWR)
	noError(t, err)
	beside := shareW(t, ino, other, cl.connect(nil))[0]
	write(t, f, []byte("kept"), chunk.Size)
	if !allShare([]*File{f}) {
		t.Fatal("it has not joined")
	}
	noError(t, l.Drain(bg), l.Suspend(bg))
	l.kill()
	before := len(l.heard.String())
	if l.begin(&f); !bytes.Contains([]byte(l.heard.String()[before:]), []byte("<inode")) {
		t.Error("the kernel keeps its pages")
	}
	write(t, beside, []byte("K"), chunk.Size)
	if got := string(read(t, f, chunk.Size, 5)); got != "Kept" {
		t.Errorf("the file has %q", got)
	}
	noError(t, f.Sync(bg, false), f.Close())
}

// Otherwise the death of one writer could use up the quota of all.
func TestDeadSharersChunkCountsItsPages(t *testing.T) {
	cl := startCluster(t, 2, false)
	l, other := cl.lineage(t, nil), cl.connect(nil)
	ino := emptyFile(t, other)
	f, err := l.OpenFile(bg, ino, syscall.O_RDWR)
	noError(t, err)
	beside := shareW(t, ino, other, cl.connect(nil))[0]
	write(t, f, []byte("last"), 2*chunk.Size-4)
	noError(t, f.Sync(bg, false))
	l.kill()
	l.begin(&f)
	if got := string(read(t, beside, 2*chunk.Size-4, 4)); got != "last" {
		t.Errorf("the file has %q", got)
	}
	eventually(t, "the file has two pages", func() bool { return attr(t, cl.connect(nil), ino).Blocks == 2*holePage/unit })
	noError(t, f.Close())
}
