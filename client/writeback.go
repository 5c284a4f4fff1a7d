package client

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/layout"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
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

// fileData is what is known of the bytes of a file, and what the background does with it. It
// is guarded by the file's node.mu.
type fileData struct {
	writeback.File
	n       *node
	layout  layout.Cache
	ahead   uint32 // index of the last chunk leased ahead
	queued  bool   // in Client.tasks, which pins the node
	resting bool   // and passed by for a moment
	gaveUp  bool   // a write, since W was granted; see node.idle
	bill    bill
	memory  fileMemory
	sending chan struct{} // an element for each stripe that is being sent; made with the first

	invalidations int // that the kernel has not finished
}

// file returns the data of n. mu is held.
func (n *node) file() *fileData {
	if n.data == nil {
		n.data = &fileData{File: writeback.New(&n.c.writeback, n.ino, n.attr.Size, n.attr.Mtime), n: n, memory: fileMemory{budget: n.c.budget}}
		n.data.SetMemory(&n.data.memory)
		n.data.SetLayout(&n.data.layout)
		n.data.bill = bill{file: &n.data.File, layout: &n.data.layout}
	}
	return n.data
}

// change notes a local change of size or mtime. n.mu is held.
func (d *fileData) change(grown bool) { d.Changed(d.n.c.now(), grown) }

// holdsW says whether W is there for work that began under it. mu is held.
func (n *node) holdsW() bool { return n.caps.Holds(inode.W) }

// nodeLock is the lock of a node. It asserts that no effect of package writeback is left behind: see dispatch.
type nodeLock struct {
	sync.Mutex
	n *node
}

// Unlock saves the node for a successor, and unlocks. It starts nothing.
func (l *nodeLock) Unlock() {
	if d := l.n.data; d != nil && len(d.Take()) > 0 {
		panic("BUG: a node is unlocked before the effects of its write-back were dispatched")
	}
	if state := l.n.c.state; state != nil && l.n.pins.Load() > 0 { // else it may have been evicted
		l.n.save(state)
	}
	l.Mutex.Unlock()
}

// dispatch starts what package writeback has asked for: it starts workers and syncs, queues the file for the
// background and wakes waiters. Code that changes the state of write-back calls it before it releases mu or waits.
// TestEffectsAreDispatched checks that on every path through the source. mu is held.
func (n *node) dispatch() {
	d := n.data
	if d == nil {
		return
	}
	for list := d.Take(); len(list) > 0; list = d.Take() {
		for i := range list {
			d.effect(&list[i])
		}
	}
}

func (d *fileData) effect(e *writeback.Effect) {
	n := d.n
	switch log := n.c.log; e.Do {
	case writeback.Wake:
		n.cond.Broadcast()
	case writeback.Queue:
		n.c.queue(n)
	case writeback.Work:
		d.startWork(e.Chunk)
	case writeback.Harden:
		d.startSync(e.Chunk)
	case writeback.Noted:
		n.c.early.noted(e.Intents)
	case writeback.Bury:
		n.bury()
	case writeback.Small:
		d.keep(e.Buf.Bytes[:e.Len])
		e.Buf.Release()
	case writeback.Lost:
		d.gaveUp = true
		n.c.early.watch(n)
		n.c.met.lost.Add(int(e.Bytes))
		log.Error("unwritten data is lost", "inode", uint64(n.ino), "chunk", e.Chunk.Index(), "bytes", e.Bytes, "err", e.Err)
	case writeback.Forfeit:
		log.Error("what was written is lost", "inode", uint64(n.ino), "err", e.Err)
	case writeback.Invalidate:
		n.keepFailure()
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
// n.mu is held.
func (d *fileData) keep(p []byte) {
	n := d.n
	if uint64(len(p)) != n.attr.Size || d.Covers(0, 0, uint32(len(p))) || n.dead || n.orphan {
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
	d.n.dispatch()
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
	n.dispatch() // the outcome of the last step
	if c.ctx.Err() != nil || n.dead {
		w.Stop()
		return false
	}
	s := w.Next(c.now())
	n.dispatch()
	switch s.Do {
	case writeback.Rest:
		return false
	case writeback.Pause:
		if s.Why != "" {
			c.log.Info(s.Why, "inode", uint64(n.ino), "chunk", w.Index(), "err", s.Err)
		}
		n.mu.Unlock()
		c.sleep(c.ctx, time.Duration(s.For))
		n.mu.Lock()
	case writeback.AskLease:
		d.askLease(w, &s)
	case writeback.Regain:
		d.regain()
	case writeback.Send:
		d.send(w, &s, flush)
	case writeback.Probe:
		n.mu.Unlock()
		c.identity.refused(s.Loc.Token, s.LockedOut())
		unreached := c.probe(&s.Loc, s.Replicas)
		n.mu.Lock()
		w.Probed(c.now(), &s, unreached, false)
	case writeback.Drop:
		d.dropReplicas(w, &s)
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

// askLease asks for the write lease of a chunk. n.mu is held before and after.
func (d *fileData) askLease(w *writeback.Chunk, s *writeback.Step) {
	n := d.n
	if n.making {
		_ = n.await(n.c.ctx) // the answer brings the lease
		return
	}
	n.mu.Unlock()
	var reply wire.LeaseReply
	req := &wire.Lease{Ino: n.ino, First: w.Index(), Count: 1, Refused: string(s.Loc.Token)}
	err := n.c.ses.Do(n.c.ctx, req, &reply, nil)
	n.mu.Lock()
	if !n.dead && n.c.ctx.Err() == nil {
		w.Granted(n.c.now(), s, reply.Chunks, err)
	}
}

// dropReplicas has the master drop copies. n.mu is held before and after.
func (d *fileData) dropReplicas(w *writeback.Chunk, s *writeback.Step) {
	n := d.n
	n.c.met.dropped.Add(len(s.Failed))
	n.mu.Unlock()
	var reply wire.LeaseReply
	req := &wire.LeaseFail{Ino: n.ino, Index: w.Index(), Chunk: s.Loc.Chunk, Version: s.Loc.Version, Failed: s.Failed}
	req.Refill, req.Durable = s.Whole, s.Durable
	err := n.c.ses.Do(n.c.ctx, req, &reply, nil)
	n.mu.Lock()
	if !n.dead && n.c.ctx.Err() == nil {
		w.Dropped(n.c.now(), s, reply.Chunks, err)
	}
}

// regain asks for W again after it was lost with unwritten data. n.mu is held before
// and after.
func (d *fileData) regain() {
	n, c := d.n, d.n.c
	req := &wire.Acquire{Ino: n.ino, Rights: inode.W, Attempt: n.attempt}
	n.mu.Unlock()
	var reply wire.AttrReply
	var call *session.Call
	losses := 0
	err := c.ses.Do(c.ctx, req, &reply, func(k *session.Call, err error) {
		if err != nil {
			return
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		n.grant(k, reply.Rights, inode.W)
		call, losses = k, d.Losses()
	})
	n.mu.Lock()
	there := true
	if err == nil && d.Stranded() {
		there, err = d.stillThere(d.Left())
	}
	if !d.Stranded() || c.ctx.Err() != nil {
		return
	}
	pause := time.Duration(0)
	switch {
	case gone(err):
		n.bury()
	case forbidden(err): // it was made immutable meanwhile, or the rule of the credential has changed
		d.DeniedW(err)
		n.known = false // a reader may have kept the size and time of what is given up
	case err != nil:
		c.log.Info("waiting for the capability to write", "inode", uint64(n.ino), "err", err)
		pause = backoffMax
	case !n.holdsW() || n.caps.Revoking(inode.W): // whoever answers the recall does not wait for a file without W
		pause = backoffMin
	case reply.Rights&inode.W == 0 || !n.fresh(call) || losses != d.Losses(): // W came with another reply, and others may have changed the file before
		pause = backoffMin
	case n.known && reply.Attr.Gen < n.attr.Gen: // the answer to another change has come since
		pause = backoffMin
	case d.RegainedW(reply.Attr.Size, reply.Attr.Mtime, there):
		c.log.Info("unwritten data is written after all", "inode", uint64(n.ino))
	default:
		n.known, n.attr = true, reply.Attr
	}
	n.dispatch()
	if pause > 0 {
		n.mu.Unlock()
		c.sleep(c.ctx, pause)
		n.mu.Lock()
	}
}

// stillThere asks whether the file still has the chunks that were written under
// lost leases. n.mu is held before and after.
func (d *fileData) stillThere(left map[uint32]chunk.ID) (bool, error) {
	n := d.n
	for index, id := range left {
		n.mu.Unlock()
		locs, err := n.layout(n.c.ctx, index, 1)
		n.mu.Lock()
		if err != nil {
			return false, err
		}
		if loc, ok := locs[index]; !ok || !d.Survives(loc) {
			n.c.log.Warn("a chunk went with its lease", "inode", uint64(n.ino), "chunk", id.String())
			return false, nil
		}
	}
	return true, nil
}

// gone says whether an error means that the inode or the session is no more.
func gone(err error) bool {
	return errors.Is(err, status.Stale) || errors.Is(err, status.NotFound)
}
