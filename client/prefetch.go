package client

import (
	"context"
	"slices"
	"sync"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/limits"
	"github.com/varvefs/varve/client/reader"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Package prefetch decides what to fetch ahead of programs. This file tells it of their accesses, and fetches. No access
// time moves, and a failure is left to the program's own request. Other mounts lose nothing, except that closed files give
// W back early in a directory in which lookups keep missing.

// listedPart is the part of the table of inodes from which a directory would displace it.
const listedPart = 8

// prefetcher guards the policy. Its methods may be called with a node's mu or table.mu held, and do not wait.
type prefetcher struct {
	c     *Client
	now   func() int64
	spawn func(func()) bool

	mu     sync.Mutex
	policy *prefetch.Policy
}

// limit sets the windows. Under a limit of reads, data is fetched no further ahead than that of a stream.
func (p *prefetcher) limit(most *limits.Limits, throttled bool) {
	const hints, entries, files = 1 << 18, 4096, 256
	l, off := prefetch.Limits{Hints: int(min(most.Inodes, hints))}, p.c.cfg.disabled
	if !off.Has(optim.PrefetchEntries) {
		l.Window[prefetch.Entries] = min(most.Inodes/listedPart, entries)
		l.Window[prefetch.Xattrs], l.Window[prefetch.Target] = files, files
	}
	if !off.Has(optim.PrefetchBytes) {
		if l.Window[prefetch.Bytes] = most.Cache / 2; throttled {
			l.Window[prefetch.Bytes] = most.ReadAhead
		}
	}
	if !off.Has(optim.PrefetchW) {
		l.Window[prefetch.Change], l.Window[prefetch.Unlink], l.Window[prefetch.Names] = files, files, files
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.policy.Limit(l)
}

func (p *prefetcher) listed(dir inode.Ino, entries []wire.DirEntry, end bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.policy.Listed(dir, entries, end)
}

func (p *prefetcher) forget(dir inode.Ino) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.policy.Forget(dir)
}

func (p *prefetcher) knows(ino inode.Ino) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.policy.Knows(ino)
}

func (p *prefetcher) list(dir inode.Ino) {
	p.decide(func(now int64) prefetch.Batch { return p.policy.List(now, dir) })
}

func (p *prefetcher) read(ino inode.Ino, bytes int) {
	p.decide(func(now int64) prefetch.Batch { return p.policy.Read(now, ino, bytes) })
}

func (p *prefetcher) use(ino inode.Ino, need prefetch.Need) {
	p.decide(func(now int64) prefetch.Batch { return p.policy.Use(now, ino, need) })
}

func (p *prefetcher) writeDir(dir inode.Ino) {
	p.decide(func(now int64) prefetch.Batch { return p.policy.WriteDir(now, dir) })
}

func (p *prefetcher) hit(l prefetch.Lookup) {
	p.decide(func(now int64) prefetch.Batch { return p.policy.Hit(now, l) })
}

// miss notes that the master has answered a lookup in n, whose mu is not held.
func (p *prefetcher) miss(n *node, l prefetch.Lookup) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.can(inode.D) || !n.listable() {
		return
	}
	size := int(n.attr.Size)
	// A mount that fills a shared directory gets names from the master, and its creates need no attributes.
	fills := l.Ino == 0 && n.can(inode.W) && n.dir.names.Shared()
	// Where mounts take turns, the few lookups of one turn must not fetch a small directory.
	turns := !n.can(inode.W) && n.dir.lost != 0 && p.c.now() < n.dir.lost+inode.ContendedFor
	switch {
	case fills || int64(size) > p.c.table.limit.Load()/listedPart:
		size = 0
	case !n.known: // it may be large
		size = prefetch.PageSize + 1
	case turns:
		size = max(size, prefetch.PageSize+1)
	}
	p.decide(func(now int64) prefetch.Batch { return p.policy.Miss(now, l, size) })
}

// listable reports whether entries of the directory may be fetched ahead. mu is held.
func (n *node) listable() bool {
	return !n.life.Trashed() && !n.ino.IsSnapDir() && n.c.policy.enabled(auth.Readdir) == nil
}

// decide tells the policy of an event, and begins to fetch what it asks for.
func (p *prefetcher) decide(event func(now int64) prefetch.Batch) {
	c := p.c
	p.mu.Lock()
	b := event(p.now())
	p.mu.Unlock()
	for _, page := range b.Pages {
		p.spawn(func() {
			entries, more := c.fetchPage(c.ctx, page)
			p.decide(func(now int64) prefetch.Batch { return p.policy.Fetched(now, page, entries, more) })
		})
	}
	for files := range slices.Chunk(b.Read, wire.MaxFirstChunks) {
		p.spawn(func() { c.fetchFiles(c.ctx, files) })
	}
	if len(b.Locate) > 0 {
		p.spawn(func() { unpinAll(c.locateFiles(c.ctx, b.Locate)) })
	}
	for _, ino := range b.Write {
		p.spawn(func() { c.fetchW(c.ctx, ino) })
	}
	for _, ino := range b.Xattrs {
		p.spawn(func() { c.fetchXattrs(c.ctx, ino) })
	}
	for _, ino := range b.Targets {
		p.spawn(func() { c.fetchTarget(c.ctx, ino) })
	}
}

// fetchPage returns the entries that it has cached, and whether more may follow.
func (c *Client) fetchPage(ctx context.Context, page prefetch.Page) (entries []wire.DirEntry, more bool) {
	n := c.table.find(page.Dir)
	if n == nil {
		return nil, false
	}
	defer n.unpin()
	if page.After != "" {
		return n.fetchSeries(ctx, page)
	}
	n.mu.Lock()
	s := n.directory()
	at, useful := s.ahead, (n.can(inode.R) || n.can(inode.D)) && n.listable() // else another mount may be changing it
	s.ahead = 0
	n.mu.Unlock()
	if !useful {
		return nil, false
	}
	if page.First {
		at = 0
	}
	d := &Dir{c: c, n: n, ahead: &page}
	if err := d.fetchAhead(ctx, at); err != nil || len(d.page) == 0 {
		return nil, false
	}
	entries, more = d.page, !d.end
	if more {
		n.mu.Lock()
		s.ahead = entries[len(entries)-1].Cookie
		n.mu.Unlock()
	}
	return entries, more
}

// fetchSeries is fetchPage for numbered names.
func (n *node) fetchSeries(ctx context.Context, page prefetch.Page) (entries []wire.DirEntry, more bool) {
	req := &wire.ReadDir{Ino: n.ino, Max: uint32(page.Max), Ahead: true, After: page.After, Suffix: uint8(page.Suffix)}
	var reply wire.ReadDirReply
	err := n.c.ses.Do(n.c.ses.Requiring(ctx, wire.Release5, status.Unsupported), req, &reply, func(k *session.Call, err error) {
		if err != nil || k.Abandoned() || len(reply.Entries) == 0 {
			return
		}
		n.c.installEntries(k, &reply, true)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.DirRights, 0)
		reply.End = !n.names().Install(k.Num(), dircache.Page(req, &reply)) || reply.End
	})
	if err != nil || len(reply.Entries) == 0 {
		return nil, false
	}
	n.c.met.prefetchedEntries.Add(len(reply.Entries))
	return reply.Entries, !reply.End
}

// unopened reports whether the node is a file that is cached under R, and of which the kernel has no pages. mu is held.
func (n *node) unopened() bool {
	return n.known && n.attr.Kind == inode.File && n.can(inode.R) && (!n.pages.valid || n.c.pagesLost.Load()) &&
		n.life.Opens() == 0 && !n.holdsW() && !n.life.Freed()
}

// locateFiles locates the first chunks of files with one request. It returns the nodes that exist, pinned.
func (c *Client) locateFiles(ctx context.Context, files []inode.Ino) []*node {
	var nodes, unknown []*node
	var req wire.FirstChunks
	for _, ino := range files {
		n := c.table.find(ino)
		if n == nil {
			continue
		}
		n.mu.Lock()
		if nodes = append(nodes, n); n.unopened() && !n.located() {
			unknown, req.Files = append(unknown, n), append(req.Files, ino)
		}
		n.mu.Unlock()
	}
	if len(unknown) > 0 {
		var reply wire.LayoutReply
		_ = c.ses.Do(c.ses.Requiring(ctx, wire.Release6, status.Unsupported), &req, &reply, func(k *session.Call, err error) {
			if err == nil && !k.Abandoned() && len(reply.Chunks) == len(unknown) {
				for i, n := range unknown {
					n.learnFirstChunk(k, reply.Chunks[i])
				}
			}
		})
	}
	return nodes
}

// fetchFiles locates files, and reads the small ones into the cache.
func (c *Client) fetchFiles(ctx context.Context, files []inode.Ino) {
	nodes := c.locateFiles(ctx, files)
	defer unpinAll(nodes)
	var batch reader.Prefetch
	for _, n := range nodes {
		n.mu.Lock()
		if n.unopened() {
			n.file() // the reader finds the location there
			batch.Add(c.reader, readFile{n})
		}
		n.mu.Unlock()
	}
	batch.Start(c.reader)
}

// learnFirstChunk takes a location from the reply to call k. A file that this mount has opened meanwhile may have been
// written or truncated since.
func (n *node) learnFirstChunk(k *session.Call, loc wire.ChunkLoc) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if loc.Chunk != 0 && n.unopened() && n.fresh(k) {
		n.locate(loc)
	}
}

// needsW tells the prefetcher of a change that could be async under W, and waits for a file's W if that is on its way.
// mu is held.
func (n *node) needsW(ctx context.Context) {
	switch n.attr.Kind {
	case inode.File:
		n.c.prefetch.use(n.ino, prefetch.Change)
		n.proto.AwaitAsked(ctx)
	case inode.Dir:
		n.c.prefetch.writeDir(n.ino)
	}
}

// fetchW asks for W on an inode that no other mount has cached. It goes back when it is not used.
func (c *Client) fetchW(ctx context.Context, ino inode.Ino) {
	n := c.table.find(ino)
	if n == nil {
		return
	}
	defer n.unpin()
	if !c.async.ready() || c.ReadOnly() || ino.ReadOnly() {
		return
	}
	ctx = c.ses.Requiring(ctx, wire.Release6, status.Unsupported)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proto.Claimable() {
		if n.proto.AskDirW(ctx, true) {
			c.met.prefetchedW.Inc()
		}
		return
	}
	if !n.proto.Removable(false) || n.proto.Async.Making || n.phase(inode.W) != caps.Absent {
		return
	}
	if got, _ := n.proto.AcquireIfFree(ctx); got {
		c.met.prefetchedW.Inc()
		n.fetched = true
		c.async.watch(n)
		n.leave(inode.W)
	}
}
