package client

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// fetchedAhead is a client that has fetched a directory ahead, and has used nothing of it.
type fetchedAhead struct {
	*Client
	cl     *cluster
	kernel *toldKernel
	dir    inode.Ino
	files  []inode.Ino
}

func startFetchedAhead(t *testing.T) *fetchedAhead {
	a := &fetchedAhead{cl: startPatient(t), kernel: new(toldKernel)}
	a.dir, a.files = makeMany(t, a.cl, "d", 20)
	a.Client = a.cl.connect(func(cfg *Config) { cfg.Notify = a.kernel })
	attr(t, a.Client, a.dir)
	if a.fetch(); len(a.packed()) != len(a.files) || slices.ContainsFunc(a.files, a.hasNode) {
		t.Fatalf("%d of %d entries are packed, and there are %d nodes", len(a.packed()), len(a.files), a.table.size())
	}
	return a
}

func (a *fetchedAhead) fetch() {
	a.fetchPage(bg, prefetch.Page{Dir: a.dir, Max: prefetch.PageSize, First: true})
}

func (a *fetchedAhead) packed() []inode.Ino {
	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	return a.table.packedInos()
}

func (a *fetchedAhead) hasNode(ino inode.Ino) bool {
	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	return a.table.nodes[ino] != nil
}

// chmod has another client change a file.
func (a *fetchedAhead) chmod(t *testing.T, ino inode.Ino) {
	t.Helper()
	_, err := a.cl.connect(nil).SetAttr(bg, ino, wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
	noError(t, err)
}

func (a *fetchedAhead) seesChmod(t *testing.T, ino inode.Ino) {
	t.Helper()
	if mode := attr(t, a.Client, ino).Mode; mode != 0o600 {
		t.Errorf("inode %d still has the mode %o", ino, mode)
	}
}

func TestPackedEntryGetsItsNodeAtFirstUse(t *testing.T) {
	a := startFetchedAhead(t)
	a.fetch() // from the cache
	misses := a.met.attrMisses.Get()
	n, err := a.GetAttr(bg, a.files[0])
	if err != nil || n.AttrTTL == 0 || n.Attr.Mode != 0o644 || a.met.attrMisses.Get() != misses || len(a.packed()) != len(a.files)-1 {
		t.Fatalf("%+v, %v; or the master was asked; %d entries are packed", n, err, len(a.packed()))
	}
	a.chmod(t, a.files[0])
	if a.seesChmod(t, a.files[0]); !a.kernel.has(a.files[0]) {
		t.Error("the kernel keeps the attributes")
	}
}

func TestPackedEntryIsRevokedWithoutANode(t *testing.T) {
	a := startFetchedAhead(t)
	ino, late := a.files[0], a.ses.Mark()-1
	a.chmod(t, ino)
	if a.hasNode(ino) || a.kernel.has(ino) || len(a.packed()) != len(a.files)-1 {
		t.Errorf("it has got a node, or the kernel was told; %d entries are packed", len(a.packed()))
	}
	noError(t, a.ses.Renew(bg)) // the read goroutine has gone on
	a.withNode(ino, func(n *node) {
		if n.caps.Fresh(late) {
			t.Error("a late reply would bring R again")
		}
	})
	a.seesChmod(t, ino)
}

// The kernel still has the attributes of a node that was evicted a moment ago.
func TestRevocationOfAnEvictedEntryReachesTheKernel(t *testing.T) {
	a := startFetchedAhead(t)
	a.shedding.Lock()
	defer a.shedding.Unlock()
	a.table.mu.Lock()
	a.table.evicted = append(a.table.evicted, evictedNode{ino: a.files[0]})
	a.table.mu.Unlock()
	if a.chmod(t, a.files[0]); !a.kernel.has(a.files[0]) {
		t.Error("the kernel keeps the attributes")
	}
}

func TestPackedEntriesOutlastMaster(t *testing.T) {
	a := startFetchedAhead(t)
	filter, listed := a.table.filter(), a.table.cached()
	for _, ino := range a.files {
		if !filter.Has(ino) || !slices.Contains(listed, ino) {
			t.Fatalf("a new leader would not learn of inode %d", ino)
		}
	}
	epoch := a.ses.Epoch()
	a.cl.StopMaster()
	a.cl.StartMaster()
	eventually(t, "the mount is back", func() bool { return a.ses.Epoch() > epoch && a.ses.Renew(bg) == nil })
	a.chmod(t, a.files[0])
	a.seesChmod(t, a.files[0])
	eventually(t, "the master has the list", func() bool { return a.cl.capabilities() >= len(a.table.cached()) })
	a.chmod(t, a.files[1])
	a.seesChmod(t, a.files[1])
}

func TestPackedEntriesGoBack(t *testing.T) {
	for how, lose := range map[string]func(*Client){
		"unused":      func(c *Client) { c.table.ticks.Add(uint32(c.ses.Lease()/time.Second) + unusedTicks) },
		"unclaimed":   func(c *Client) { sessionOwner{c}.Describe(new(wire.SessionOpen)) },
		"unconfirmed": func(c *Client) { sessionOwner{c}.Kept(nil) },
	} {
		t.Run(how, func(t *testing.T) {
			a := startFetchedAhead(t)
			lose(a.Client)
			eventually(t, "the entries have gone back", func() bool {
				a.tickCache()
				return len(a.packed()) == 0 && a.cl.capabilities() < len(a.files)/2
			})
		})
	}
}

func TestPackedEntriesAreBounded(t *testing.T) {
	const inodes, page = 1024, 100
	cl := startPatient(t)
	dir, files := makeMany(t, cl, "d", inodes)
	c := cl.connect(func(cfg *Config) { cfg.Inodes = inodes })
	attr(t, c, dir)
	for more := true; more; {
		_, more = c.fetchPage(bg, prefetch.Page{Dir: dir, Max: page})
	}
	c.table.mu.Lock()
	size := c.table.packed.size
	c.table.mu.Unlock()
	if size == 0 || size > inodes/packedPart {
		t.Errorf("%d of %d entries are kept", size, len(files))
	}
	eventually(t, "the others have gone back", func() bool { return cl.capabilities() <= size+1 })
}

func TestLookupTellsThePrefetcherTheCookie(t *testing.T) {
	cl := startPatient(t)
	dir, _ := makeMany(t, cl, "d", 3)
	c := cl.connect(nil)
	_, first, err := c.lookupEntry(bg, dir, "f0")
	noError(t, err)
	_, last, err := c.lookupEntry(bg, dir, "f2")
	if noError(t, err); max(first, last)-min(first, last) != 2 {
		t.Errorf("the cookies are %d and %d", first, last)
	}
}
