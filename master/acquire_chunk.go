package master

import (
	"slices"

	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Mounts that share W on a file queue for its chunks. The Commit by which an owner ends its lease can pass the chunk on:
// the lease of the first waiter is the next entry of the same batch, and comes with the grant. If that mount cannot be
// told of its lease, the master ends it again. Every other hand-over waits for the answer to the wire.RecallChunk, and
// the next owner asks for a lease itself.

// chunkRequest is a wire.AcquireChunk in the queue of its chunk.
type chunkRequest struct {
	l     *loop
	q     *request
	m     *wire.AcquireChunk
	lease *wire.ChunkLoc
}

// acquireChunk answers wire.AcquireChunk. One whose lease was logged before is granted nothing: its mount asks anew.
func (l *loop) acquireChunk(q *request, m *wire.AcquireChunk) {
	r := &chunkRequest{l: l, q: q, m: m}
	switch {
	case m.Ino.ReadOnly():
		l.refuse(q, errInSnap)
	case r.logged() && l.chunks.Leases.Unused(q.s.id, m.Seq, m.Ino, m.Index):
		r.returnLease(func() { r.Answer(false) })
	case r.logged():
		r.Answer(false)
	case !l.repaying(q, m.Ino):
		l.caps.LockChunk(q.s.id, m.Ino, m.Index, r)
	}
}

// passChunks follows a sharer's Commit into the batch. ended has the leases that it ends.
func (l *loop) passChunks(s *session, m *wire.Commit, ended []state.LeaseEnd) {
	for i := range m.Files {
		f := &m.Files[i]
		for _, end := range ended {
			if slices.Contains(f.Yielded, end.Index) && l.chunks.Leases.MayPass(f.Ino, end) {
				l.caps.PassChunk(s.id, f.Ino, end.Index, end.Chunk)
			}
		}
	}
}

// logged reports whether the changelog has a lease under the request's ID.
func (r *chunkRequest) logged() bool {
	_, ok := r.l.st.Replied(r.q.s.id, r.m.Seq)
	return ok
}

// reachable reports whether the mount can still get the reply.
func (r *chunkRequest) reachable() bool { return !r.q.over && r.q.conn == r.q.s.conn }

// Answer implements grants.ChunkWaiter.
func (r *chunkRequest) Answer(granted bool) {
	reply := &wire.ChunkReply{Granted: granted}
	if granted {
		reply.Mtime, reply.Lease = r.l.attr(r.m.Ino).Mtime, r.lease
	}
	if !r.q.over {
		r.l.reply(r.q, reply)
	}
}

// Offer implements grants.ChunkWaiter.
func (r *chunkRequest) Offer(p grants.Pass) {
	l, s, m := r.l, r.q.s, r.m
	if !m.Lease || m.Seq == 0 || !r.reachable() || r.logged() || s.pending[m.Seq] != nil {
		p.Abort()
		return
	}
	c, next := l.change(r.q, m.Once), true
	c.fail = func(error) { p.Abort() }
	c.op = func() (state.Op, error) {
		if !next { // the change has had to wait, and MayPass is outdated
			return nil, status.Again
		}
		return l.leaseOp(s, state.Lease{Ino: m.Ino, First: m.Index, Count: 1}), nil
	}
	c.done = func(res state.Result) {
		switch {
		case res.Code != status.OK:
			p.Abort()
		case !p.Wanted() || !r.reachable() || !l.chunks.Leases.Passed(s.id, p.Chunk):
			r.returnLease(p.Abort)
		default:
			if locs := l.leasesFor(s, m.Ino, m.Index, 1, new(chunks.Placed)); len(locs) > 0 {
				r.lease = &locs[0]
			}
			p.Grant()
		}
	}
	l.begin(c)
	next = false
}

// returnLease ends the request's lease, of which its mount has not heard, and then calls done.
func (r *chunkRequest) returnLease(done func()) {
	leases := r.l.chunks.Leases
	op, ended := leases.Return(r.q.s.id, r.m.Ino, r.m.Index)
	r.l.caps.KeepsLeases(r.q.s.id, r.m.Ino) // a recovery that this starts awaits op, and then finds nothing to do
	if op == nil {
		done()
		return
	}
	r.l.logFor(r.q.s, op, func(_ state.Result, err error) {
		if err == nil {
			leases.Ended(ended)
		}
		done()
	})
}
