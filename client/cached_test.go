package client

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/servers"
	"github.com/varvefs/varve/wire"
)

// makeMany makes a directory with so many empty files, by a client that then ends.
func makeMany(t *testing.T, cl *cluster, name string, n int) (dir inode.Ino, files []inode.Ino) {
	t.Helper()
	c := cl.connect(nil)
	d, err := c.Make(bg, wire.Make{Parent: c.Root(), Name: name, What: inode.Dir, Mode: 0o755})
	for i := 0; i < n && err == nil; i++ {
		var f Node
		f, err = c.Make(bg, wire.Make{Parent: d.Attr.Ino, Name: fmt.Sprint("f", i), What: inode.File, Mode: 0o644})
		files = append(files, f.Attr.Ino)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Close(bg); err != nil {
		t.Fatal(err)
	}
	return d.Attr.Ino, files
}

func listAll(t *testing.T, c *Client, dir inode.Ino) (n int) {
	t.Helper()
	d, err := c.OpenDir(bg, dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.Read(bg, 0, func(DirEntry) bool { n++; return true }); err != nil {
		t.Fatal(err)
	}
	return n
}

// toldKernel is a Notifier that remembers the inodes.
type toldKernel struct {
	mu   sync.Mutex
	inos []inode.Ino
}

func (k *toldKernel) Entry(dir inode.Ino, _ string) { k.Attr(dir) }
func (k *toldKernel) Data(ino inode.Ino)            { k.Attr(ino) }

func (k *toldKernel) Attr(ino inode.Ino) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.inos = append(k.inos, ino)
}

func (k *toldKernel) has(ino inode.Ino) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Contains(k.inos, ino)
}

// TestCacheOutlastsMaster: a mount names only its open file to the next master, keeps all that it has cached, and sees
// each change, before and after the master has fetched its list of several pages.
func TestCacheOutlastsMaster(t *testing.T) {
	cl := startPatient(t)
	dir, files := makeMany(t, cl, "d", wire.MaxCachedPage+100)
	kernel := new(toldKernel)
	a, b := cl.connect(func(cfg *Config) { cfg.Notify = kernel }), cl.connect(nil)
	listAll(t, a, dir)
	f, err := a.OpenFile(bg, files[0], 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var open wire.SessionOpen
	if (sessionOwner{a}).Summarize(&open); len(open.Held) != 1 {
		t.Errorf("it names %d inodes", len(open.Held))
	}
	epoch := a.ses.Epoch()
	cl.StopMaster()
	cl.StartMaster()
	eventually(t, "the mount is back", func() bool { return a.ses.Epoch() > epoch && a.ses.Renew(bg) == nil })
	if listAll(t, a, dir); len(a.table.cached()) <= len(files) || kernel.has(files[1]) {
		t.Fatal("the mount has lost its cache")
	}
	change := func(i int) {
		t.Helper()
		if _, err := b.SetAttr(bg, files[i], wire.SetAttr{Valid: wire.SetMode, Mode: 0o600}); err != nil {
			t.Fatal(err)
		}
		if n, err := a.GetAttr(bg, files[i]); err != nil || n.Attr.Mode != 0o600 || !kernel.has(files[i]) {
			t.Fatalf("mode %o, kernel told: %v, %v", n.Attr.Mode, kernel.has(files[i]), err)
		}
		if err := b.Remove(bg, dir, fmt.Sprint("f", i+1), false); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Lookup(bg, dir, fmt.Sprint("f", i+1)); err == nil {
			t.Fatal("a removed name is found")
		}
	}
	change(1)
	eventually(t, "the master has the list", func() bool { return cl.capabilities() >= len(files)-1 })
	change(3)
	change(len(files) - 2)
}

// startPatient starts a cluster in which nothing expires, or goes back for idleness.
func startPatient(t *testing.T) *cluster {
	t.Parallel()
	return &cluster{servers.Start(t, servers.Options{Servers: 1, SessionLease: time.Hour, LocalMaster: true, LocalServers: true}), t}
}

// capabilities counts those in the master's table.
func (c *cluster) capabilities() (n int) {
	for _, m := range c.Status().Mounts {
		n += int(m.Rights)
	}
	return n
}
