package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A truncation leaves the bytes that it cuts off on the chunkservers, until the trimmer or the next writer trims them. A
// mount with a credential is not relied on for that: the file may have been truncated before it came into its root. Its
// tokens for reading end where the chunk does, and before it gets a lease the master has the copies trimmed.

// Trimmed is the copies that were trimmed for one request.
type Trimmed map[trimmedCopy]bool

type trimmedCopy struct {
	order  wire.Trim
	server chunk.Server
}

// Trim follows a Prepare for a mount with a credential. It returns wait.ErrWaiting until no copy that the leases would
// cover has bytes that do not count. done is empty at the first call.
func (l *Leases) Trim(c Change, ino inode.Ino, first, count uint32, done Trimmed) (err error) {
	l.host.State().FileChunks(ino, first, count, func(k state.ChunkSlot) bool {
		if k.Valid == chunk.Size || k.Lease != 0 {
			return true
		}
		if k.Shared { // the entry that gives the file its clone is in flight
			l.host.Log(&state.Commit{}, func(state.Result, error) { c.Retry() })
			err = wait.ErrWaiting
			return false
		}
		if l.staleReaders() && state.WasShared(l.host.State(), k.ID) && l.patient(c) { // it could not be renumbered
			l.host.Waits().UntilDeadline(wait.For(wait.Never), l.nanos()+int64(trimEvery), c.Retry)
			err = wait.ErrWaiting
			return false
		}
		m := wire.Trim{Epoch: l.host.Epoch(), Chunk: k.ID, Version: k.Version, Off: k.Valid}
		left := slices.DeleteFunc(l.replicas.Valid(k.ID), func(id chunk.Server) bool {
			s := l.servers.byID[id]
			return done[trimmedCopy{m, id}] || s.connected() && !s.conn.Features().Has(wire.Credentials)
		})
		if len(left) > 0 {
			broadcast(l.orders, left, raiseLimit, &m, func(answers acks) { resume(c)(l.trimmed(m, answers, done)) })
			err = wait.ErrWaiting
		}
		return err == nil
	})
	return err
}

// trimmed takes the answers to a Trim. The lease goes on without the copies that have failed, as after a failed write.
func (l *Leases) trimmed(m wire.Trim, answers acks, done Trimmed) error {
	good := reconcile.Good(answers)
	for _, id := range good {
		done[trimmedCopy{m, id}] = true
	}
	if k, ok := l.host.State().Chunk(m.Chunk); len(good) == len(answers) || !ok || k.Version != m.Version || k.Lease != 0 {
		return nil
	}
	good = slices.DeleteFunc(l.replicas.Valid(m.Chunk), func(id chunk.Server) bool { return !done[trimmedCopy{m, id}] })
	if len(good) == 0 {
		return status.Errorf(status.NoServers, "chunk %v: no copy could be trimmed: %v", m.Chunk, answers[0].Err)
	}
	l.replicas.plan.Settle(m.Chunk, good)
	return nil
}
