package client

import (
	"context"

	"github.com/varvefs/varve/client/reader"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/auth"
	"github.com/varvefs/varve/internal/optim"
	"github.com/varvefs/varve/internal/series"
	"github.com/varvefs/varve/wire"
)

// A program that goes through numbered names shows which come next, in a directory of any size and whatever else is in
// it. The mount fetches those entries ahead of it. If the program also reads the files one after the other, the mount
// fetches the bytes of small ones, too. Both windows are multiples of what the program has used.

const (
	seriesFrom = 3  // steps after which entries are fetched
	seriesGain = 8  // entries for each step so far, up to walkPage
	readsFrom  = 2  // files read in a row after which bytes are fetched
	readsGain  = 2  // files for each of them...
	readsMost  = 64 // ...up to so many
)

// numbered is the last lookups in a directory, while each has found the next name of a series. Guarded by node.mu.
type numbered struct {
	name   string // of the last one
	suffix int
	steps  int
	window *entryWindow // nil: the cache has had all names
}

// entryWindow is the entries that were fetched ahead in a series.
type entryWindow struct {
	last string // the name at its end
	left int    // that the program has not come to
	busy bool   // a goroutine fetches
	end  bool   // no more have come
}

// found notes a lookup in the directory, and may fetch the entries that follow. asked: the master has answered it. It
// reports whether the name is part of a series. mu is held.
func (n *node) found(name string, asked bool) bool {
	s := &n.dir.numbered
	if name == s.name || n.c.cfg.disabled.Has(optim.Series) {
		return false
	}
	suffix, follows := series.Follows(s.name, name)
	if !follows || s.steps > 0 && suffix != s.suffix || asked && s.window != nil && s.window.end {
		*s = numbered{name: name}
		return false
	}
	s.name, s.suffix = name, suffix
	if s.steps++; s.steps < seriesFrom || !n.can(inode.D) {
		return false
	}
	if s.window == nil {
		if !asked || n.inTrash() || n.ino.IsSnapDir() || !n.c.ses.Features().Has(wire.Release5) {
			return false
		}
		s.window = &entryWindow{}
	}
	w, size := s.window, min(s.steps*seriesGain, walkPage, int(n.c.table.limit.Load()/walkMostDir))
	if w.left--; !w.busy && !w.end && w.left < size/2 && n.c.policy.enabled(auth.Readdir) == nil {
		if w.left <= 0 {
			w.last, w.left = name, 0
		}
		req := &wire.ReadDir{Ino: n.ino, Max: uint32(size), Ahead: true, After: w.last, Suffix: uint8(suffix)}
		n.pin()
		if w.busy = n.c.spawn(func() { n.fetchSeries(n.c.ctx, w, req) }); !w.busy {
			n.unpin()
		}
	}
	return true
}

// fetchSeries extends a window, and unpins n.
func (n *node) fetchSeries(ctx context.Context, w *entryWindow, req *wire.ReadDir) {
	defer n.unpin()
	var reply wire.ReadDirReply
	var more bool
	_ = n.c.ses.Do(ctx, req, &reply, func(k *session.Call, err error) { // the program's own lookups report an error
		if err != nil || k.Abandoned() || len(reply.Entries) == 0 {
			return
		}
		n.c.installEntries(k, &reply)
		n.mu.Lock()
		before := n.dir.names[req.After]
		n.grant(k, reply.DirRights, 0)
		more = n.learnSeries(k, &reply) && !reply.End
		w.last, w.left = reply.Entries[len(reply.Entries)-1].Name, w.left+len(reply.Entries)
		n.mu.Unlock()
		for i := range reply.Entries {
			next := reply.Entries[i].Attr.Ino
			if before != 0 {
				n.c.withNode(before, func(n *node) { n.reads.next = next })
			}
			before = next
		}
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	w.busy, w.end = false, !more
}

// learnSeries notes the names that are not known; false: they cannot be relied on. The answer may be older than an async
// operation, so the name of each of those must be known. mu is held.
func (n *node) learnSeries(k *session.Call, r *wire.ReadDirReply) bool {
	if !n.can(inode.D) || !n.fresh(k) || r.DirRights&inode.D == 0 || n.dir.forgot {
		return false
	}
	for i := range r.Entries {
		e := &r.Entries[i]
		if _, known := n.dir.noted(e.Name); !known && !n.dir.full(n, e.Name) {
			n.dir.put(n, e.Name, e.Attr.Ino)
		}
	}
	return true
}

// readWindow is a file's place in a series that a program may be reading. Guarded by node.mu.
type readWindow struct {
	next inode.Ino // 0: it is not known
	read int32     // files before this one, in a row
	left int32     // files from this one on that were fetched ahead
}

// readOn notes a read of the file's beginning, and may fetch the files that follow.
func (n *node) readOn() {
	n.mu.Lock()
	w := n.reads
	n.reads.read, n.reads.left = 0, 0
	n.mu.Unlock()
	if w.next == 0 {
		return
	}
	read, left := min(w.read+1, readsMost), max(w.left-1, 0)
	if size := min(read*readsGain, readsMost); read >= readsFrom && left < size/2 {
		left = n.c.prefetch(w.next, size)
	}
	n.c.withNode(w.next, func(n *node) { n.reads.read, n.reads.left = read, left })
}

// prefetch begins to fetch some files of a series, and returns how many it knows.
func (c *Client) prefetch(ino inode.Ino, most int32) (count int32) {
	var batch reader.Prefetch
	for ; ino != 0 && count < most; count++ {
		c.withNode(ino, func(n *node) {
			if ino = n.reads.next; n.known && n.attr.Kind == inode.File {
				batch.Add(c.reader, readFile{n})
			}
		})
	}
	batch.Start(c.reader)
	return count
}
