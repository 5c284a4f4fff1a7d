package fileproto

import (
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/internal/sched/timeslice"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Under inode.SharedW a mount acquires each chunk before it accepts a write there, which orders writes that overlap. It
// writes, syncs and commits as under any W. The attributes are known, but size and mtime only as lower bounds: they are
// never less than what the master had at the last Commit. All other uses of the file acquire R or W, for which the master
// revokes the shared W of this mount, too.

// share is a file's state under a shared W. Times are monotonic, except for earliest.
type share struct {
	chunks map[uint32]*chunkLock // by index
	last   uint32                // the chunk that a program last began to write
	rested int64                 // when EndHold was called
	burst  timeslice.Burst

	undelivered bool // a chunk was handed over with dirty data of a lost W; wire.AttrReply.Unchanged misses that

	// earliest is the lowest mtime for a write. It makes each write raise the file's mtime, whatever the clocks say, so
	// that a former owner of the chunk cannot take the file for unchanged.
	earliest int64
}

// chunkLock is this mount's side of the lock of one chunk.
type chunkLock struct {
	owned    bool
	asking   bool   // a writer waits for the master's answer, or has yet to see it
	yielding int    // revocations of the chunk in progress, past their time slice
	dropped  bool   // one of them has made the kernel drop the pages
	missed   bool   // a write has had to wait for one of them
	wrote    int64  // bytes since the grant
	used     int64  // when a program last wrote to the chunk
	at       uint32 // the offset of the last write in the chunk
}

func (s *share) lock(index uint32) *chunkLock {
	k := s.chunks[index]
	if k == nil {
		k = &chunkLock{}
		s.chunks[index] = k
	}
	return k
}

// tidy deletes the lock of a chunk that is not owned, requested or being handed over.
func (s *share) tidy(index uint32, k *chunkLock) {
	if !k.owned && !k.asking && k.yielding == 0 && s.chunks[index] == k {
		delete(s.chunks, index)
	}
}

// end gives up all chunks after the loss of a shared W. s may be nil.
func (s *share) end() {
	if s == nil {
		return
	}
	s.earliest = 0
	for index, k := range s.chunks {
		k.owned = false
		s.tidy(index, k)
	}
}

// yielded returns the chunks that may go to other mounts when a Commit has ended their leases.
func (s *share) yielded(ended []wire.LeaseEnd) (indexes []uint32) {
	for _, e := range ended {
		if k := s.chunks[e.Index]; k != nil && k.dropped {
			indexes = append(indexes, e.Index)
		}
	}
	return indexes
}

func (f *Inode) sharing() *share {
	if f.share == nil {
		f.share = &share{chunks: map[uint32]*chunkLock{}}
	}
	return f.share
}

// beginShare resets the chunk locks after an Acquire was answered with a shared W, which may be a new grant. a is the
// master's own attributes.
func (f *Inode) beginShare(a *inode.Attr) {
	f.sharing().end()
	if f.share.undelivered = false; !*f.known {
		f.learn(a)
	}
}

// MayWrite reports whether a program may write to a chunk now, and its lease be asked for.
func (f *Inode) MayWrite(index uint32) bool {
	if !f.caps.Shared() {
		return f.Can(inode.W)
	}
	k := f.share.chunks[index]
	return k != nil && k.owned && f.Can(inode.S)
}

// shareTries is how often a write may fail to get its chunk under a shared W, before it asks for an unshared W.
const shareTries = 3

// EnterAt is Enter of W for a write at off. If W is shared on return, the write must stay within the chunk at off, and
// be made before the inode's lock is released.
func (f *Inode) EnterAt(ctx context.Context, off uint64) error {
	index := uint32(off / chunk.Size)
	for tries := 0; tries < shareTries; {
		if err := f.Enter(ctx, inode.S); err != nil || !f.caps.Shared() {
			return err
		}
		k := f.share.lock(index)
		f.share.last, k.at = index, uint32(off%chunk.Size)
		if k.owned {
			k.used = f.m.Host.Now()
			return nil
		}
		if f.caps.Unuse(inode.W); f.caps.Revoking(inode.W) { // a revocation must not wait for another mount
			f.owner.Wake()
		}
		if k.missed = k.yielding > 0; k.asking || k.missed {
			if err := f.Wait(ctx); err != nil {
				return err
			}
			continue
		}
		answers := f.answers
		if got, err := f.acquireChunk(ctx, index, k); got || err != nil {
			return err
		}
		tries++
		f.EndHold()
		f.awaitRetry(ctx, answers, retryMost)
	}
	return f.Enter(ctx, inode.W)
}

// acquireChunk asks the master for a chunk once. If it is granted, a use of W is counted.
func (f *Inode) acquireChunk(ctx context.Context, index uint32, k *chunkLock) (got bool, err error) {
	s := f.share
	k.asking = true
	var reply wire.ChunkReply
	req := &wire.AcquireChunk{Ino: f.ino, Index: index, Lease: f.data != nil && f.data.Chunk(index) == nil}
	err = f.call(ctx, req, &reply, func(call Call, err error) {
		f.owner.Lock()
		defer f.owner.Unlock()
		if err != nil || !reply.Granted || !f.caps.Shared() || !f.caps.May(inode.S) {
			return
		}
		if reply.Lease != nil && req.Lease { // also if no write follows: only this mount can end it without a recovery
			f.data.Passed(f.m.Host.Now(), reply.Lease)
		}
		if !call.Abandoned() && k.yielding == 0 {
			k.owned, k.wrote, s.earliest = true, 0, max(s.earliest, reply.Mtime+1)
		}
	})
	if status.CodeOf(err) == status.NoLease { // the session has ended, and the shared W with it
		err = nil
	}
	k.asking, k.used = false, f.m.Host.Now()
	if got = err == nil && k.owned && f.Phase(inode.S) == caps.Lent; got {
		f.caps.Use(inode.W)
	}
	s.tidy(index, k)
	f.owner.Wake()
	if Gone(err) {
		f.Free()
	}
	return got, err
}

// YieldChunk hands a chunk over for a wire.RecallChunk, and returns when the master can be answered. It takes the
// inode's lock. The kernel drops its pages while the last writes are on their way, so that the Commit can pass the chunk on.
func (f *Inode) YieldChunk(m *wire.RecallChunk) {
	index := m.Index
	f.owner.Lock()
	defer f.owner.Unlock()
	s := f.sharing()
	early := s.chunks[index] != nil && f.holdChunk(index, s.chunks[index], m.Patience)
	k, began := s.lock(index), f.m.Host.Now()
	k.owned, k.missed = false, false
	k.yielding++
	if d := f.data; d != nil && d.Chunk(index) != nil && f.caps.Shared() && !f.over() && !d.Stranded() {
		d.Chunk(index).PushLast()
	}
	f.owner.Unlock()
	f.m.Host.InvalidateChunk(f, index)
	f.owner.Lock()
	k.dropped = true
	f.deliverChunk(index)
	s.undelivered = s.undelivered || f.data != nil && f.data.Stranded()
	k.yielding--
	k.dropped = k.yielding > 0
	if early {
		s.burst.EndedEarly(k.missed)
	}
	f.hold.handOver = max(1, f.m.Host.Now()-began)
	s.tidy(index, k)
	f.owner.Wake()
}

// Mounts that write interleaved blocks make progress only if each writes all its blocks of a chunk in one turn, and
// then the next chunk while another mount has this one. So a time slice is extended while the writes advance through
// the chunk, up to wire.RecallChunk.Patience, and while they wait for room in the write buffer.
const (
	holdCrossing = int64(10 * time.Second)     // the extension for advancing through a whole chunk
	holdPaced    = int64(3 * time.Second)      // the most for a full write buffer, which slows any hand-over as much
	holdLag      = int64(2 * time.Millisecond) // how long a busy program may wait for a processor
)

// holdChunk waits for the end of the time slice of a chunk. What is written meanwhile is sent at once. early: it has not
// waited for a pause, since the program has written as much as it did before its last pauses.
func (f *Inode) holdChunk(index uint32, k *chunkLock, patience int64) (early bool) {
	s, began, from := f.share, f.m.Host.Now(), k.at
	slice, looked, paced := timeslice.Begin(began, f.hold.handOver, holdLag), began, int64(0)
	for ; k.owned && !f.over(); f.pauseHold(k) {
		now, w, here := f.m.Host.Now(), f.data.Chunk(index), s.last == index
		if k.asking { // the write for which the chunk was granted comes first
			continue
		}
		if f.m.Disabled.Has(optim.ChunkSlices) {
			return false
		}
		if s.burst.Complete(k.wrote) {
			return true
		}
		if here && k.used > s.rested && f.owner.Presence().Paced {
			k.used, paced = now, paced+now-looked
		}
		looked = now
		if slice.Use(k.used); w != nil && !w.Calm() { // the bytes have to be sent anyway
			slice.Use(now)
		}
		left := k.used <= s.rested || !here && now-k.used >= timeslice.IdleLeast
		earned := int64(max(k.at, from)-from) * (holdCrossing / chunk.Size)
		if left || now >= slice.Extended(min(earned, patience)+min(paced, holdPaced)).End() {
			s.burst.Ended(k.wrote, !left && now-k.used >= holdLag)
			return false
		}
		if w != nil && !s.burst.Expects(k.wrote) {
			w.Push()
		}
	}
	return false
}

// pauseHold waits for holdChunk. Only a write that may end the time slice wakes it: a stream has too many.
func (f *Inode) pauseHold(k *chunkLock) {
	if pause := time.Duration(timeslice.IdleLeast); k.asking || f.share.burst.Expects(k.wrote) {
		f.block(f.m.Life.Done(), pause)
	} else {
		f.sleep(f.m.Life, pause)
	}
}

// deliverChunk makes a chunk durable, and ends its lease by a Commit whose size covers it. Dirty data of a lost W is
// not sent, and is given up if another mount writes.
func (f *Inode) deliverChunk(index uint32) {
	d := f.data
	for committed := false; d != nil && f.caps.Shared() && !f.over() && !d.Stranded(); {
		switch w := d.Chunk(index); {
		case w == nil && committed:
			d.Yielded(index)
			return
		case w != nil && !w.Yield(), !d.Claim():
			_ = f.Wait(f.m.Life) // if the mount has ended, f.over ends the loop
		default:
			f.owner.Unlock()
			f.m.Host.Survey(f.alone[:], writeback.CommitYielded)
			_ = f.m.Commit(f.m.Life, f.alone[:], writeback.CommitYielded) // the next round sees what is left
			f.owner.Lock()
			committed = true
		}
	}
}
