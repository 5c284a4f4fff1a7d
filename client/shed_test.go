package client

import (
	"errors"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"
	"weak"

	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/servers"
	"github.com/varvefs/varve/wire"
)

// pass lets ticks go by, and has the nodes swept.
func pass(c *Client, ticks uint32) {
	c.table.ticks.Add(ticks)
	c.shedding.Lock()
	defer c.shedding.Unlock()
	c.giveBackSome(c.candidates((*node).idleCache), (*node).idleCache)
}

// TestOldNodeKeepsNoOthers: a successor keeps the Files that it has inherited, long after their nodes have gone.
func TestOldNodeKeepsNoOthers(t *testing.T) {
	c := new(Client)
	c.table = newTable(c, 1000)
	kept := c.table.get(1)
	var later []weak.Pointer[node]
	for last, ino := kept, inode.Ino(2); ino < 100; ino++ {
		n := c.table.get(ino)
		last.unpin()
		c.table.removeEmpty([]*node{last})
		last, later = n, append(later, weak.Make(n))
	}
	runtime.GC()
	later = slices.DeleteFunc(later, func(p weak.Pointer[node]) bool { return p.Value() == nil })
	if len(later) != 1 || c.table.size() != 1 {
		t.Errorf("%d later nodes are in memory, and %d in the table", len(later), c.table.size())
	}
	runtime.KeepAlive(kept)
}

// TestIdleCacheGoesBack: what was listed goes back without a word to the kernel, whose TTLs are over. So does a closed
// file. An open one stays.
func TestIdleCacheGoesBack(t *testing.T) {
	t.Parallel()
	const lease = 5 * time.Minute
	cl := &cluster{servers.Start(t, servers.Options{Servers: 1, SessionLease: lease, LocalMaster: true, LocalServers: true}), t}
	dir, files := makeMany(t, cl, "d", 10)
	kernel := new(toldKernel)
	c := cl.connect(func(cfg *Config) { cfg.Notify = pagedKernel{kernel} })
	other := cl.connect(nil)
	if _, err := other.SetAttr(bg, files[1], wire.SetAttr{Valid: wire.SetSize, Size: 1}); err != nil {
		t.Fatal(err)
	}
	if err := other.Close(bg); err != nil {
		t.Fatal(err)
	}
	listAll(t, c, dir)
	for _, ino := range files[:2] {
		f, err := c.OpenFile(bg, ino, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if ino == files[1] {
			noError(t, f.Close())
		}
	}
	holds := func(when string, want ...inode.Ino) {
		t.Helper()
		got := c.table.cached()
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) || cl.capabilities() != len(want) {
			t.Fatalf("%s it holds %v, and %d by the master; not %v", when, got, cl.capabilities(), want)
		}
	}
	pass(c, 1)
	holds("at first", append(slices.Clone(files), dir)...)
	pass(c, uint32(lease/time.Second)+unusedTicks)
	holds("after a lease, while the kernel may have names,", files[0], dir)
	c.withNode(dir, func(n *node) { n.dir.kernel.until = -lentSlack })
	pass(c, 0)
	if holds("after a lease", files[0]); len(kernel.inos) > 0 {
		t.Errorf("the kernel was told of %v", kernel.inos)
	}
}

// TestEvictedGoBack: the master keeps no capability of an evicted node, and the kernel is told first.
func TestEvictedGoBack(t *testing.T) {
	cl := startPatient(t)
	dir, files := makeMany(t, cl, "d", 300)
	kernel := new(toldKernel)
	c := cl.connect(func(cfg *Config) { cfg.Notify, cfg.Inodes = kernel, 100 })
	listAll(t, c, dir)
	eventually(t, "the master has no more than the mount", func() bool { return cl.capabilities() <= c.table.size() })
	for _, ino := range files {
		if !c.table.has(ino) && !kernel.has(ino) {
			t.Fatalf("the kernel keeps inode %d", ino)
		}
	}
}

// TestScanSparesWhatIsUsed: a mount that lists many times the masters' budget keeps the files that it uses, and so does
// another mount.
func TestScanSparesWhatIsUsed(t *testing.T) {
	t.Parallel()
	const budget = 1600
	cl := &cluster{servers.Start(t, servers.Options{
		Servers: 1, SessionLease: time.Hour, Capabilities: budget, LocalMaster: true, LocalServers: true,
	}), t}
	_, used := makeMany(t, cl, "used", 100)
	dir, _ := makeMany(t, cl, "d", 3*budget)
	scanner, other := cl.connect(nil), cl.connect(nil)
	for range 2 {
		for _, c := range []*Client{scanner, other} {
			for _, ino := range used {
				if _, err := c.GetAttr(bg, ino); err != nil {
					t.Fatal(err)
				}
			}
			c.table.ticks.Add(1)
		}
	}
	eventually(t, "the scanner sheds", func() bool {
		if listAll(t, scanner, dir); cl.capabilities() > budget {
			t.Fatalf("the master has %d capabilities", cl.capabilities())
		}
		return scanner.met.returned.Get() > budget
	})
	for _, c := range []*Client{scanner, other} {
		held := c.table.cached()
		if i := slices.IndexFunc(used, func(ino inode.Ino) bool { return !slices.Contains(held, ino) }); i >= 0 {
			t.Errorf("used file %d was displaced", i)
		}
	}
}

// TestRemovedNodesGo: neither the pages of a removed file nor the names of a removed directory keep its node.
func TestRemovedNodesGo(t *testing.T) {
	cl := startPatient(t)
	c := cl.connect(func(cfg *Config) { cfg.Notify = new(toldKernel) })
	dir, err := c.Make(bg, wire.Make{Parent: c.Root(), Name: "d", What: inode.Dir, Mode: 0o755})
	noError(t, err)
	_, f, err := c.Create(bg, wire.Make{Parent: dir.Attr.Ino, Name: "f", Mode: 0o644}, syscall.O_RDWR)
	noError(t, err)
	_, err = f.WriteAt(bg, []byte("x"), 0, WriteFlags{Sync: true})
	noError(t, errors.Join(err, f.Close(), c.Remove(bg, dir.Attr.Ino, "f", false), c.Remove(bg, c.Root(), "d", true)))
	c.withNode(dir.Attr.Ino, func(n *node) { n.dir.kernel.until = -lentSlack })
	eventually(t, "the nodes go", func() bool {
		c.withNode(f.Ino(), func(n *node) {
			if n.pages.valid && n.life.Freed() {
				t.Error("a removed file has pages")
			}
		})
		pass(c, uint32(c.ses.Lease()/time.Second)+unusedTicks)
		return !c.table.has(dir.Attr.Ino) && !c.table.has(f.Ino())
	})
}

// TestFilterHasOnlyWhatWasGranted: a scan beyond the masters' budget leaves nodes that a new leader need not hear of.
func TestFilterHasOnlyWhatWasGranted(t *testing.T) {
	cl := startPatient(t)
	dir, files := makeMany(t, cl, "d", 10)
	c := cl.connect(nil)
	listAll(t, c, dir)
	for ino := range inode.Ino(1000) {
		c.table.get(1<<30 + ino).unpin()
	}
	if f := c.table.filter(); f.Capacity() > 20 || slices.ContainsFunc(files, func(ino inode.Ino) bool { return !f.Has(ino) }) {
		t.Errorf("a filter for %d inodes: %x", f.Capacity(), f)
	}
	c.shedding.Lock()
	defer c.shedding.Unlock()
	c.table.mu.Lock()
	c.table.evicted = []evictedNode{{ino: 1 << 30}}
	c.table.mu.Unlock()
	nodes, _ := c.table.revive(1)
	if unpinAll(nodes); len(nodes) != 1 || !c.table.filter().Has(1<<30) {
		t.Error("the capability of an evicted node is forgotten for a new node without one")
	}
}

// TestLateGrantIsClaimed: the reply to a call that was given up grants W to a node that nothing has pinned.
func TestLateGrantIsClaimed(t *testing.T) {
	cl := startPatient(t)
	_, files := makeMany(t, cl, "d", 1)
	c := cl.connect(nil)
	c.shedding.Lock() // the sweep would pin it
	defer c.shedding.Unlock()
	n := c.table.get(files[0])
	n.unpin()
	var reply wire.AttrReply
	noError(t, c.ses.Do(bg, &wire.Acquire{Ino: n.ino, Rights: inode.R | inode.W}, &reply, func(k *session.Call, _ error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.Rights, inode.W)
	}))
	var open wire.SessionOpen
	sessionOwner{c}.Summarize(&open)
	if !open.Cached.Has(n.ino) || !slices.Contains(open.Held, wire.Held{Ino: n.ino, Rights: inode.R | inode.W}) {
		t.Errorf("a new leader is told of %+v", open.Held)
	}
}

// has reports whether ino has a node.
func (t *table) has(ino inode.Ino) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nodes[ino] != nil
}
