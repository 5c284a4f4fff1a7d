package fileproto

import (
	"time"

	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/internal/sched/timeslice"
	"github.com/varvefs/varve/wire"
)

// A mount that had to ask for R or W on a file holds it for a time slice: a revocation begins only when that is over.
// To the master this is a slow network.

// holdBytes is how much may be written under one hold. The hand-over has to flush it.
const holdBytes = 8 << 20

// hold is the time slice of a file.
type hold struct {
	timeslice.Slice

	handOver int64 // how long the last revocation took, at least 1; 0: there has been none
	bytes    int32 // written so far
	right    inode.Rights
	wanted   bool // a revocation waits for its end
}

// beginHold follows the grant of r to a program that has waited for it.
func (f *Inode) beginHold(r inode.Rights) {
	if f.attr.Kind != inode.File || f.m.Disabled.Has(optim.FileSlices) {
		return
	}
	if r == inode.S && !f.caps.Shared() {
		r = inode.W
	}
	f.endHold()
	h, now := &f.hold, f.m.Host.Now()
	h.Slice, h.bytes, h.right = timeslice.Begin(now, h.handOver, 0), 0, r
}

// EndHold lets a revocation begin at once. It is for a program that closes or unlocks the file, and a mount that ends.
func (f *Inode) EndHold() {
	if f.endHold(); f.share != nil {
		f.share.rested = f.m.Host.Now()
	}
}

// endHold is EndHold that leaves the holds of chunks.
func (f *Inode) endHold() {
	if f.hold.wanted {
		f.owner.Wake()
	}
	f.hold.Slice, f.hold.wanted = timeslice.Slice{}, false
}

// usedInHold notes the end of a use.
func (f *Inode) usedInHold() {
	now := f.m.Host.Now()
	if f.hold.Use(now); now >= f.hold.Limit() {
		f.endHold()
	}
}

// Wrote notes that a program has written n bytes to the chunk at index.
func (f *Inode) Wrote(index uint32, n int) {
	h := &f.hold
	if f.caps.Shared() {
		w := f.data.Chunk(index)
		w.Interleave()
		if k := f.share.chunks[index]; k != nil {
			k.wrote += int64(n)
		}
		f.leaseEarly(w)
	}
	if h.Limit() == 0 {
		return
	}
	if h.bytes == 0 && h.handOver != 0 {
		f.leaseEarly(f.data.Chunk(index))
	}
	if h.bytes += int32(min(n, holdBytes)); h.bytes >= holdBytes {
		f.endHold()
	}
}

// leaseEarly asks for the lease of a chunk of a contended file while programs write, so that the hand-over need not wait
// for it. w may be nil. An error comes again when the bytes are sent.
func (f *Inode) leaseEarly(w *writeback.Chunk) {
	d := f.data
	if w == nil || w.Holds() || !d.Free(w.Index()) || f.stateFor(inode.S) != WLent || f.Async.Making {
		return
	}
	w.Occupy()
	req, losses := &wire.Lease{Ino: f.ino, First: w.Index(), Count: 1, Last: w.WriteSet()}, d.Losses()
	started := f.m.Host.Go(func() {
		var reply wire.LeaseReply
		err := f.m.Host.Call(f.m.Life, req, &reply, nil)
		f.owner.Lock()
		defer f.owner.Unlock()
		if err == nil && !f.life.Freed() && losses == d.Losses() {
			w.Offered(reply.Chunks)
		}
		w.Leave()
	})
	if !started {
		w.Stop()
	}
}

// holdLeft is how long the hold lasts at least, if nothing ends it; it is not positive when it is over.
func (f *Inode) holdLeft() int64 {
	h := &f.hold
	if h.Limit() == 0 || f.over() || !f.caps.May(h.right) {
		return 0
	}
	now := f.m.Host.Now()
	if f.caps.Used(inode.R | inode.W) {
		h.Use(now)
	}
	return h.End() - now
}

// delayer returns the file whose hold a wire.Recall waits for, or nil. It has one answer, so it waits only if all its items
// are held, and then for the hold that ends first.
func delayer(msg *wire.Recall, files []*Inode) (first *Inode) {
	var soonest int64
	for i, f := range files {
		item := &msg.Items[i]
		f.owner.Lock()
		held, until := len(item.Names) == 0 && item.Keep&f.hold.right == 0 && f.holdLeft() > 0, f.hold.Limit()
		f.owner.Unlock()
		if !held {
			return nil
		}
		if first == nil || until < soonest {
			first, soonest = f, until
		}
	}
	return first
}

// awaitHold waits for the end of the hold. The lock is not held.
func (f *Inode) awaitHold() {
	f.owner.Lock()
	defer f.owner.Unlock()
	for until := f.hold.Limit(); f.hold.Limit() == until; {
		left := f.holdLeft()
		if left <= 0 {
			f.EndHold()
			return
		}
		f.hold.wanted = true
		f.block(f.m.Life.Done(), time.Duration(left))
	}
}
