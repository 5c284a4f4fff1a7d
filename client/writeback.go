package client

import (
	"context"
	"math"
	"sync"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// What becomes of written data is decided by package writeback. Here its effects are begun, and the
// steps of its chunks carried out.

// blockSize is the most that one write to a chunkserver carries, in bytes.
const blockSize = writeback.BlockSize

// patience is how long a request goes on when no chunkserver that it needs can
// be had, in nanoseconds: for ever, unless Config.Timeout is set. They may all be
// restarting, and an error would be for good.
func (c *Client) patience() int64 {
	if c.cfg.Timeout > 0 {
		return int64(c.cfg.Timeout)
	}
	return math.MaxInt64
}

// holdsW says whether W is there for work that began under it. mu is held.
func (n *node) holdsW() bool { return n.caps.Holds(inode.W) }

// nodeLock is the lock of a node.
type nodeLock struct {
	sync.Mutex
	n *node
}

// Unlock starts what package writeback has asked for, saves the node for a successor, and unlocks.
func (l *nodeLock) Unlock() {
	defer l.Mutex.Unlock()
	l.n.proto.Dispatch()
	l.n.noteActive()
	if l.n.pins.Load() == 0 { // it may have been evicted
		return
	}
	if state := l.n.c.state; state != nil {
		l.n.save(state)
	}
}

// effect starts an effect for fileproto.Inode.Dispatch. n.mu is held.
func (d *fileData) effect(e *writeback.Effect) {
	n := d.n
	switch log := n.c.log; e.Do {
	case writeback.Queue:
		n.c.queue(n)
	case writeback.Work:
		d.startWork(e.Chunk)
	case writeback.Harden:
		d.startSync(e.Chunk)
	case writeback.Noted:
		n.c.async.noted(e.Intents)
	case writeback.Small:
		d.keep(e.Buf.Bytes[:e.Len])
		e.Buf.Release()
	case writeback.Lost:
		d.gaveUp = true
		n.c.async.watch(n)
		n.c.met.lost.Add(int(e.Bytes))
		log.Error("unwritten data is lost", "inode", uint64(n.ino), "chunk", e.Chunk.Index(), "bytes", e.Bytes, "err", e.Err)
	case writeback.Forfeit:
		log.Error("what was written is lost", "inode", uint64(n.ino), "err", e.Err)
	case writeback.Invalidate:
		err, _ := d.Failure()
		if n.keepFailure(err, lossFailsReads); n.c.closing.Load() {
			n.c.closeErr.CompareAndSwap(nil, &err)
		}
		d.invalidate()
	case writeback.Withdrawn:
		log.Info("a synced file was changed elsewhere while this mount was cut off", "inode", uint64(n.ino))
		d.invalidate()
	case writeback.Refused:
		if n.c.servers.Get(e.Replica).Complains() {
			log.Warn("chunkserver does not take writes", "addr", e.Replica.Addr, "chunk", e.Chunk.Loc().Chunk.String(), "err", e.Err)
		}
	case writeback.Uncoded:
		log.Info("a stream cannot be coded, and is written as copies", "inode", uint64(n.ino), "err", e.Err)
	case writeback.Waiting:
		log.Info("waiting for a chunkserver", "inode", uint64(n.ino), "chunk", e.Chunk.Loc().Chunk.String(), "err", e.Err)
	}
}

// keep puts the bytes of a whole small file into the cache when they have become
// durable: it is often read soon after it was made, and takes as long to ask for as a big one.
// During a truncation, which bars the file, they may be about to go. n.mu is held.
func (d *fileData) keep(p []byte) {
	n := d.n
	if uint64(len(p)) != n.attr.Size || d.Covers(0, 0, uint32(len(p))) || !n.life.Reachable() || n.caps.Barred() {
		return
	}
	n.c.reader.Keep(readFile{n}, p)
}

// startWork has a goroutine carry out the steps of a chunk. n.mu is held.
func (d *fileData) startWork(w *writeback.Chunk) {
	n := d.n
	n.pin()
	ok := n.c.spawn(func() {
		n.mu.Lock()
		d.work(w)
		n.mu.Unlock()
		n.unpin()
	})
	if !ok {
		w.Stop()
		n.unpin()
	}
}

// work carries out the steps of a chunk until there is none for now. n.mu is held before and
// after, and released during each step.
func (d *fileData) work(w *writeback.Chunk) {
	for d.step(w, (*link.Conn).Flush) {
	}
}

// workHere does the work that has just become due for a chunk as far as it waits for nothing, and has a goroutine do
// the rest. For flush see send. n.mu is held before and after.
func (d *fileData) workHere(flush func(*link.Conn)) {
	if w := d.Adopt(); w != nil && d.workPromptly(w, flush) {
		d.startWork(w)
	}
}

// workPromptly carries out the steps of a chunk that wait for nothing, and says whether others are left.
func (d *fileData) workPromptly(w *writeback.Chunk, flush func(*link.Conn)) bool {
	for w.Prompt() && d.n.c.servers.Takes(w.Loc()) {
		if !d.step(w, flush) {
			return false
		}
	}
	return true
}

// withOthers flushes a connection now, or once for all the calls that the caller has at hand.
func withOthers(ctx context.Context) func(*link.Conn) {
	return func(conn *link.Conn) { caller.Send(ctx, conn) }
}

// step carries out the next step of a chunk; false: there was none, and the work is over.
func (d *fileData) step(w *writeback.Chunk, flush func(*link.Conn)) bool {
	n, c := d.n, d.n.c
	var s writeback.Step
	if !n.proto.Step(w, &s) {
		return false
	}
	switch s.Do {
	case writeback.Send:
		d.send(w, &s, flush)
	case writeback.Probe:
		n.mu.Unlock()
		c.identity.refused(s.Loc.Token, s.LockedOut())
		unreached := c.probe(&s.Loc, s.Replicas)
		n.mu.Lock()
		w.Probed(c.now(), &s, unreached, false)
	case writeback.Hide, writeback.AskParts, writeback.WriteParts, writeback.Seal:
		d.stripeStep(w, &s)
	}
	return true
}

// probe tries to reach chunkservers that have a chunk, and returns why it cannot or why they are to be left.
func (c *Client) probe(loc *wire.ChunkLoc, list []wire.Replica) map[chunk.Server]error {
	unreached := make(map[chunk.Server]error)
	try := func(suspects bool) {
		for _, r := range list {
			if v := c.servers.Get(r); v.Suspect() == suspects && unreached[r.Server] == nil {
				if _, err := v.Writer(c.ctx, loc.Chunk); err != nil {
					unreached[r.Server] = err
				} else {
					v.Doubt() // a handshake has small packets only
				}
			}
		}
	}
	try(false)
	c.servers.Health().Unusable(c.ctx, loc, unreached)
	try(true) // no time is spent on those that are left anyway
	return unreached
}

// flush is fileproto.Inode.Flush. mu is held before and after.
func (n *node) flush(ctx context.Context) error { return n.proto.Flush(ctx) }

// fsync is fileproto.Inode.Fsync. mu is held before and after.
func (n *node) fsync(ctx context.Context, datasync bool) error {
	writes := n.saved.writes
	err := n.proto.Fsync(ctx, datasync)
	if err == nil {
		n.saved.durable = max(n.saved.durable, writes)
	}
	return err
}

// truncateTo is fileproto.Inode.Set. out (may be nil) receives the answer.
func (n *node) truncateTo(ctx context.Context, set *wire.SetAttr, out *Node) error {
	if set.Valid&wire.SetSize != 0 {
		if err := n.holdForHoles(ctx, set.Size); err != nil {
			return err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.file()
	return n.proto.Set(ctx, set, func(k fileproto.Call, a *inode.Attr) {
		if answer := n.seen(a); out != nil && !k.Abandoned() {
			*out = answer
		}
	})
}

// gone says whether an error means that the inode or the session is no more.
func gone(err error) bool { return fileproto.Gone(err) }
