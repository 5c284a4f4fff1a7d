package client

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const dirPage = 1024 // entries of one ReadDir

// Dir is an open directory. Read may be called from one goroutine at a time.
type Dir struct {
	c      *Client
	n      *node
	file   *File // keeps it open
	parent inode.Ino
	ahead  *prefetch.Page // not nil: it reads for no program
	quiet  bool           // reading does not move the access time

	// What the master sent last and was not yet read: entries behind cookie at.
	loaded bool
	page   []wire.DirEntry
	at     uint64
	end    bool // nothing follows page

	hint int // index behind the entry that was read last from a kept listing

	// A listing that is gathered to be kept, if no name changes meanwhile.
	list     []listed
	version  uint64
	gathered bool // list begins at the start
	next     uint64
}

// OpenDir opens a directory.
func (c *Client) OpenDir(ctx context.Context, ino inode.Ino) (*Dir, error) {
	n := c.table.get(ino)
	if err := n.enterToOpen(ctx); err != nil {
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

// movedTo notes what ".." of an inode is now, if it is a directory.
func (c *Client) movedTo(ino, parent inode.Ino) {
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dir != nil {
		n.dir.parent = parent
	}
}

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
	for {
		done, err := d.fromCache(&cookie, each)
		if done || err != nil {
			return err
		}
		if !d.loaded || d.at != cookie || cookie == 0 && len(d.page) == 0 {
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

// entry is the node of an entry as it is now.
func (d *Dir) entry(e *wire.DirEntry) Node {
	out := Node{Attr: e.Attr}
	if n := d.c.table.find(e.Attr.Ino); n != nil {
		n.mu.Lock()
		if n.current() {
			out = Node{Attr: n.attr, AttrTTL: d.c.ttl()}
		}
		n.mu.Unlock()
		n.unpin()
	}
	out.EntryTTL = d.ttl(e.Name, e.Attr.Ino)
	return out
}

// ttl is how long the kernel may keep a name that was listed.
func (d *Dir) ttl(name string, ino inode.Ino) time.Duration {
	d.n.mu.Lock()
	defer d.n.mu.Unlock()
	if have, ok := d.n.dir.look(d.n, name); ok && have == ino {
		return d.n.dir.lend(d.n, name)
	}
	return 0
}

// fromCache reads from a listing that is kept under D; done: the caller is
// served. Where an inode's attributes are not known it stops.
func (d *Dir) fromCache(cookie *uint64, each func(DirEntry) bool) (done bool, err error) {
	d.n.mu.Lock()
	var list []listed
	if d.n.can(inode.D) && d.parent != 0 {
		list = d.n.dir.list
	}
	if !d.quiet {
		d.n.wasRead()
	}
	ttl := d.n.dir.ttl(d.n)
	d.n.mu.Unlock()
	if list == nil {
		return false, nil
	}
	i, ok := d.find(list, *cookie)
	if !ok {
		return false, nil
	}
	for _, e := range list[i:] {
		n := d.c.table.find(e.ino)
		if n == nil {
			return false, nil
		}
		n.mu.Lock()
		ok = n.current()
		out := Node{Attr: n.attr, EntryTTL: d.c.lendName(d.n.ino, e.name, ttl), AttrTTL: d.c.ttl()}
		n.mu.Unlock()
		n.unpin()
		if !ok {
			return false, nil
		}
		if !each(DirEntry{Name: e.name, Cookie: e.cookie, Node: out}) {
			return true, nil
		}
		*cookie = e.cookie
		i++
		d.hint = i
	}
	return true, nil
}

// find returns the index of the entry behind cookie. Cookies have no order.
func (d *Dir) find(list []listed, cookie uint64) (int, bool) {
	if cookie == 0 {
		return 0, true
	}
	if d.hint > 0 && d.hint <= len(list) && list[d.hint-1].cookie == cookie {
		return d.hint, true
	}
	i := slices.IndexFunc(list, func(e listed) bool { return e.cookie == cookie })
	return i + 1, i >= 0
}

// fetch asks the master for the entries behind cookie.
func (d *Dir) fetch(ctx context.Context, cookie uint64) error {
	if err := d.n.beginListing(ctx); err != nil {
		return err
	}
	defer d.n.endListing()
	d.n.mu.Lock()
	bin := d.n.inTrash()
	d.n.mu.Unlock()
	if bin {
		if err := d.c.awaitRemovals(ctx); err != nil {
			return err
		}
	}
	var reply wire.ReadDirReply
	req := &wire.ReadDir{Ino: d.n.ino, Cookie: cookie, Max: dirPage}
	if a := d.ahead; a != nil {
		req.Max, req.Ahead, req.IfFree, req.NoChunks = uint32(a.Max), true, a.Below, a.Bare
	}
	err := d.c.ses.Do(ctx, req, &reply, func(k *session.Call, err error) {
		if err == nil && !k.Abandoned() {
			d.install(k, cookie, &reply)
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

// beginListing waits until the master knows all names, and keeps them as they
// are until endListing: an older answer must not bring back a removed name.
func (n *node) beginListing(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.awaitLogged(ctx); err != nil {
		return err
	}
	n.directory().listing++
	return nil
}

func (n *node) endListing() {
	n.mu.Lock()
	n.dir.listing--
	n.mu.Unlock()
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
	for i := range r.Entries {
		if ahead && r.Entries[i].Rights&inode.R == 0 {
			continue
		}
		e := wire.EntryReply{Attr: r.Entries[i].Attr, Rights: r.Entries[i].Rights &^ inode.D}
		if i < len(r.Chunks) && r.Chunks[i].Chunk != 0 {
			e.Chunks = r.Chunks[i : i+1]
		}
		c.installNode(k, &e)
	}
}

// install takes over a page of the listing, on the read goroutine.
func (d *Dir) install(k *session.Call, cookie uint64, r *wire.ReadDirReply) {
	d.c.installEntries(k, r, d.ahead != nil)
	d.loaded, d.page, d.at, d.end, d.parent = true, r.Entries, cookie, r.End, r.Parent
	n := d.n
	n.mu.Lock()
	defer n.mu.Unlock()
	n.grant(k, r.DirRights, 0)
	s := n.directory()
	s.parent = r.Parent
	if !n.can(inode.D) || !n.fresh(k) || r.DirRights&inode.D == 0 {
		d.gathered = false
		return
	}
	if cookie == 0 {
		d.list, d.version, d.gathered, d.next = nil, s.version, true, 0
	}
	d.gathered = d.gathered && d.version == s.version && d.next == cookie
	for i := range r.Entries {
		e := &r.Entries[i]
		if _, known := s.names[e.Name]; !known {
			if s.full(n, e.Name) {
				d.list, d.gathered = nil, false
				continue
			}
			n.c.table.names.Add(1)
		}
		s.names[e.Name] = e.Attr.Ino
		if d.gathered {
			d.list = append(d.list, listed{e.Name, e.Cookie, e.Attr.Ino})
			d.next = e.Cookie
		}
	}
	if d.gathered && r.End {
		s.list, s.complete = d.list, true
		if s.list == nil {
			s.list = []listed{}
		}
		d.list, d.gathered = nil, false
	}
}
