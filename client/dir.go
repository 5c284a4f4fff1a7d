package client

import (
	"context"
	"syscall"
	"time"

	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	dirPage      = 1024        // entries of one ReadDir
	sharedPage   = 64          // and of the first one where a listing is kept, which lacks only the newest attributes
	repeatWithin = time.Second // of a listing, in which ReadNames looks at no inodes and gives the prefetcher no hints
)

// Dir is an open directory. Read may be called from one goroutine at a time.
type Dir struct {
	c      *Client
	n      *node
	file   *File // keeps it open
	parent inode.Ino
	ahead  *prefetch.Page // not nil: it reads for no program
	quiet  bool           // reading does not move the access time
	bare   bool           // ReadNames is in work
	repeat bool           // the listing has begun within repeatWithin of another

	// What the master sent last and was not yet read: entries behind cookie at.
	loaded bool
	page   []wire.DirEntry
	at     uint64
	end    bool // nothing follows page

	fetches int // pages that were asked for

	hints []wire.DirEntry  // a buffer of fromCache
	run   []dircache.Entry // and one of readCached
}

// OpenDir opens a directory.
func (c *Client) OpenDir(ctx context.Context, ino inode.Ino) (*Dir, error) {
	n := c.table.get(ino)
	err := n.revalidateUnless(ctx, n.listed)
	if err == nil {
		err = n.enterToOpen(ctx)
	}
	if err != nil {
		n.unpin()
		return nil, err
	}
	f := n.open(syscall.O_RDONLY)
	n.mu.Unlock()
	d := f.Dir()
	if d.parent == 0 && c.policy.enabled(auth.Readdir) == nil { // tools open directories that they do not read
		if err := d.fetch(ctx, 0); err != nil {
			d.Close()
			return nil, err
		}
	}
	return d, nil
}

// listed reports whether a listing can begin from the cache. mu is held.
func (n *node) listed() bool {
	if n.dir == nil || !n.known {
		return false
	}
	_, step := n.dir.names.Next(0)
	return step != dircache.Ask
}

// Dir makes a Dir of an inherited File that was one. Its Parent is 0 until it is read.
func (f *File) Dir() *Dir {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	return &Dir{c: f.c, n: f.n, file: f, parent: f.n.directory().parent}
}

// Key names the Dir in Client.Inherited of a successor.
func (d *Dir) Key() uint64 { return d.file.Key() }

// KeepAtime has the Dir read without moving the access time, as O_NOATIME wants it.
func (d *Dir) KeepAtime() { d.quiet = true }

// Ino is the number of the directory.
func (d *Dir) Ino() inode.Ino { return d.n.ino }

// Parent is the directory that ".." is.
func (d *Dir) Parent() inode.Ino { return d.parent }

// Close ends the use of the Dir.
func (d *Dir) Close() error { return d.file.Close() }

// Read calls each with the entries behind cookie (0: from the start) until it
// returns false or none is left. "." and ".." are not among them.
func (d *Dir) Read(ctx context.Context, cookie uint64, each func(DirEntry) bool) error {
	if err := d.c.policy.enabled(auth.Readdir); err != nil {
		return err
	}
	n := d.c.begin(d.n.ino)
	defer n.unpin()
	if cookie == 0 {
		defer d.c.prefetch.list(n.ino) // when the first page is there
	}
	n.mu.Lock()
	if !d.quiet {
		n.wasRead()
	}
	if cookie == 0 {
		d.repeat = n.dir.passed != 0 && d.c.now() < n.dir.passed+int64(repeatWithin)
	}
	if cookie == 0 && !n.names().BeginsWith(d.page) { // this may follow a rewinddir
		d.loaded = false
	}
	n.mu.Unlock()
	for {
		if !d.loaded || d.at != cookie {
			d.loaded, d.page = false, nil
			if done, err := d.fromCache(ctx, &cookie, each); done || err != nil {
				return err
			}
			if err := d.fetch(ctx, cookie); err != nil {
				return err
			}
		}
		for len(d.page) > 0 {
			e := &d.page[0]
			if !each(DirEntry{Name: e.Name, Cookie: e.Cookie, Node: d.entry(e)}) {
				return nil
			}
			cookie = e.Cookie
			d.at, d.page = cookie, d.page[1:]
		}
		if d.end {
			return nil
		}
		d.loaded = false
	}
}

// ReadNames is Read for a caller that caches nothing. The entries have no TTLs, and their attributes may have only
// what never changes: Ino, Kind, and in a snapshot Gen.
func (d *Dir) ReadNames(ctx context.Context, cookie uint64, each func(DirEntry) bool) error {
	d.bare = true
	defer func() { d.bare = false }()
	return d.Read(ctx, cookie, each)
}

// lend returns the TTL of an entry.
func (d *Dir) lend(name string, ino inode.Ino) time.Duration {
	if d.bare {
		return 0
	}
	d.n.mu.Lock()
	defer d.n.mu.Unlock()
	return d.n.lend(name, ino)
}

// entry is the node of an entry as it is now.
func (d *Dir) entry(e *wire.DirEntry) Node {
	out, ok := d.cachedAttr(e.Attr.Ino)
	if !ok {
		out.Attr = e.Attr
	}
	out.EntryTTL = d.lend(e.Name, e.Attr.Ino)
	return out
}

// cachedAttr returns the attributes of an inode if they may be shown without a request.
func (d *Dir) cachedAttr(ino inode.Ino) (Node, bool) {
	if d.ahead != nil {
		if a, ok := d.c.table.packedAttr(ino); ok {
			return Node{Attr: a}, true // only a hint
		}
	}
	n := d.c.table.find(ino)
	if n == nil {
		return Node{}, false
	}
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.current() {
		return Node{}, false
	}
	if d.ahead == nil {
		n.firstUse()
	}
	if d.bare {
		return Node{Attr: n.attr}, true
	}
	return Node{Attr: n.attr, AttrTTL: d.c.ttl()}, true
}

// fromCache reads from a listing that is kept under D; done: the caller is served. The prefetcher learns of the entries,
// since the mount may have made them itself.
func (d *Dir) fromCache(ctx context.Context, cookie *uint64, each func(DirEntry) bool) (done bool, err error) {
	if d.parent == 0 {
		return false, nil
	}
	d.n.mu.Lock()
	hinted := d.n.listable() && !d.skims()
	d.n.mu.Unlock()
	d.hints = d.hints[:0]
	step, err := d.readCached(ctx, *cookie, func(e dircache.Entry, out Node) bool {
		out.EntryTTL = d.lend(e.Name, e.Ino)
		if !each(DirEntry{Name: e.Name, Cookie: e.Cookie, Node: out}) {
			return false
		}
		if *cookie = e.Cookie; hinted {
			d.hints = append(d.hints, wire.DirEntry{Name: e.Name, Attr: out.Attr})
		}
		return true
	})
	if len(d.hints) > 0 {
		d.c.prefetch.listed(d.n.ino, d.hints, step == dircache.End)
	}
	if step == dircache.End && !d.repeat {
		d.n.mu.Lock()
		d.n.dir.passed = d.c.now()
		d.n.mu.Unlock()
	}
	return step != dircache.Ask, err
}

// skims reports whether the listing does without attributes. Samba reads a whole directory for each new name, and to
// look at the inodes would take most of its time.
func (d *Dir) skims() bool { return d.bare && d.repeat }

// nodeOf is cachedAttr for an entry of the cached listing.
func (d *Dir) nodeOf(e dircache.Entry) (Node, bool) {
	if d.skims() && e.Kind != 0 {
		return Node{Attr: inode.Attr{Ino: e.Ino, Kind: e.Kind}}, true
	}
	out, ok := d.cachedAttr(e.Ino)
	if ok && d.skims() && e.Ino.Snap() == 0 { // the number that stat shows in a snapshot needs Gen
		d.n.mu.Lock()
		d.n.names().NoteKind(e, out.Attr.Kind)
		d.n.mu.Unlock()
	}
	return out, ok
}

// readCached calls each with the cached entries after cookie. It returns Show if each has refused one, End, or Ask where
// a name or its attributes are not known.
func (d *Dir) readCached(ctx context.Context, cookie uint64, each func(dircache.Entry, Node) bool) (dircache.Step, error) {
	for {
		step, err := d.nextRun(ctx, cookie)
		if step != dircache.Show {
			return step, err
		}
		for _, e := range d.run {
			out, ok := d.nodeOf(e)
			if !ok {
				if again, err := d.c.revalidate(ctx, e.Ino); !again {
					return dircache.Ask, err
				}
				break
			}
			if !each(e, out) {
				return step, nil
			}
			cookie = e.Cookie
		}
	}
}

// nextRun fills run by dircache.Dir.Run, and waits for async operations.
func (d *Dir) nextRun(ctx context.Context, cookie uint64) (step dircache.Step, err error) {
	n := d.n
	n.mu.Lock()
	defer n.mu.Unlock()
	if d.run, step = n.names().Run(d.run[:0], cookie); step == dircache.Await {
		if err = n.proto.AwaitLogged(ctx); err == nil {
			d.run, step = n.names().Run(d.run[:0], cookie)
		}
	}
	return step, err
}

// fetch asks the master for the entries behind cookie.
func (d *Dir) fetch(ctx context.Context, cookie uint64) error {
	if d.ahead == nil { // a page that only goes into the cache may be older than async operations, which hide it there
		if err := d.c.settle(ctx, d.n); err != nil {
			return err
		}
	}
	d.n.mu.Lock()
	bin, req := d.n.life.Trashed(), &wire.ReadDir{Ino: d.n.ino, Cookie: cookie, Max: dirPage, Since: d.n.names().Since()}
	if d.n.names().Shared() {
		req.Max = min(dirPage, uint32(sharedPage)<<min(2*d.fetches, 8))
	}
	d.n.mu.Unlock()
	d.fetches++
	if bin {
		if err := d.c.awaitRemovals(ctx); err != nil {
			return err
		}
	}
	var reply wire.ReadDirReply
	if a := d.ahead; a != nil {
		req.Max, req.Ahead, req.IfFree, req.NoChunks = uint32(a.Max), true, a.Below, a.Bare
	}
	err := d.c.ses.Do(ctx, req, &reply, func(k *session.Call, err error) {
		if err == nil && !k.Abandoned() {
			d.install(k, req, &reply)
		}
	})
	if err == nil && d.ahead == nil && !bin {
		d.c.prefetch.listed(d.n.ino, reply.Entries, reply.End)
	}
	if status.CodeOf(err) == status.Stale {
		return status.NotFound
	}
	return err
}

// Sync returns when all changes of names in the directory, and of its
// attributes, that this client has made are on the masters' disks. It reports a
// change that was lost once.
func (d *Dir) Sync(ctx context.Context) error {
	if err := d.c.settle(ctx, d.n); err != nil {
		return err
	}
	d.n.mu.Lock()
	defer d.n.mu.Unlock()
	return d.file.syncFailure(ctx)
}

// installEntries takes over the inodes of a page, on the read goroutine. ahead: see wire.ReadDir.
func (c *Client) installEntries(k *session.Call, r *wire.ReadDirReply, ahead bool) {
	install := func(i int) {
		e := wire.EntryReply{Attr: r.Entries[i].Attr, Rights: r.Entries[i].Rights &^ inode.D}
		if i < len(r.Chunks) && r.Chunks[i].Chunk != 0 {
			e.Chunks = r.Chunks[i : i+1]
		}
		c.installNode(k, &e)
	}
	if ahead {
		for _, i := range c.table.pack(k, r) {
			install(i)
		}
		return
	}
	for i := range r.Entries {
		install(i)
	}
}

// install takes over a page of the listing, on the read goroutine.
func (d *Dir) install(k *session.Call, req *wire.ReadDir, r *wire.ReadDirReply) {
	d.c.installEntries(k, r, d.ahead != nil)
	d.loaded, d.page, d.at, d.end, d.parent = true, r.Entries, req.Cookie, r.End, r.Parent
	n := d.n
	n.mu.Lock()
	defer n.mu.Unlock()
	n.grant(k, r.DirRights, 0)
	n.directory().parent = r.Parent
	n.names().Install(k.Num(), dircache.Page(req, r))
}

// fetchAhead is fetch for the prefetcher, which may ask for a page that is cached.
func (d *Dir) fetchAhead(ctx context.Context, cookie uint64) error {
	if err := d.n.revalidateUnless(ctx, d.n.listed); err != nil {
		return err
	}
	step, err := d.readCached(ctx, cookie, func(e dircache.Entry, out Node) bool {
		d.page = append(d.page, wire.DirEntry{Name: e.Name, Cookie: e.Cookie, Attr: out.Attr})
		return len(d.page) < d.ahead.Max
	})
	if d.end = step == dircache.End; step != dircache.Ask || err != nil {
		return err
	}
	if err = d.fetch(ctx, cookie); err == nil {
		d.c.met.prefetchedEntries.Add(len(d.page))
	}
	return err
}
