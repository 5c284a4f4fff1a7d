package client

import (
	"bytes"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/wire"
)

// TestSmallFilesLeave: what is closed reaches the chunkservers without anybody asking and long before it is old, whether
// the master knew the file when it was closed or not.
func TestSmallFilesLeave(t *testing.T) {
	cl := startCluster(t, 2, false)
	a := cl.connect(func(c *Config) { c.MaxDirty = time.Hour })
	dir := alone(t, a, "d")
	var files []*File
	for i := range 60 {
		_, f, err := a.Create(bg, wire.Make{Parent: dir, Name: fmt.Sprint(i), Mode: 0o600}, syscall.O_RDWR)
		if err == nil && i%3 == 0 {
			err = a.settle(bg, f.n)
		}
		if err != nil {
			t.Fatal(err)
		}
		write(t, f, pattern(3000+i, 1), 0)
		if i%4 != 0 {
			err = f.Flush(bg)
		}
		if err != nil || f.Close() != nil {
			t.Fatal("close:", err)
		}
		files = append(files, f)
	}
	for i, f := range files {
		eventually(t, fmt.Sprint("all copies have file ", i), func() bool {
			f.n.mu.Lock()
			defer f.n.mu.Unlock()
			return f.n.data == nil || f.n.data.Settled(f.n.data.Stamp()) // nil: it is committed
		})
	}
	b := cl.connect(nil)
	for i, f := range files {
		g, err := b.OpenFile(bg, f.Ino(), syscall.O_RDONLY)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(read(t, g, 0, 8000), pattern(3000+i, 1)) {
			t.Errorf("file %d has other bytes", i)
		}
		_ = g.Close()
	}
}

// TestWriterSendsBeforeSync: where a sync has followed each write, the next one has left when it returns. It
// does not wait for a chunkserver that is gone.
func TestWriterSendsBeforeSync(t *testing.T) {
	cl := startCluster(t, 1, true)
	a := cl.connect(func(c *Config) { c.MaxDirty = time.Hour })
	f := create(t, a, "log")
	defer f.Close()
	sync := func() {
		t.Helper()
		if err := f.Sync(bg, false); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "twenty writes in a row have left when they return", func() bool {
		left := 0
		for range writeback.SinglyMost + 20 {
			before := a.met.writes.Get()
			write(t, f, pattern(4096, 1), 0)
			left += int(a.met.writes.Get() - before)
			sync()
		}
		return left >= 20
	})
	cl.Servers[0].Kill()
	write(t, f, pattern(4096, 2), 0)
	cl.Servers[0].Start()
	sync()
	g := open(t, cl.connect(nil), "log")
	defer g.Close()
	if !bytes.Equal(read(t, g, 0, 8000), pattern(4096, 2)) {
		t.Error("the last write is missing")
	}
}
