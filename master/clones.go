package master

import (
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A chunk that several files have is nobody's to write. Before a mount gets a lease on it, its chunkservers clone it under
// another number, which costs no copying of bytes, and the file gets the clone. The changelog hears of it when the
// clones are durable, right before the lease: what was cloned in vain is never read, and the next clone with that
// number has the same bytes.

// cloneLimit is how long a chunkserver has to clone a chunk. A writer waits.
const cloneLimit = 5 * time.Second

// place is where a chunk is in the tree.
type chunkPlace struct {
	ino   inode.Ino
	index uint32
}

// clones are those under way.
type clones struct {
	making map[chunk.ID]*cloning   // by the number of the clone
	logged map[chunkPlace]struct{} // the file is about to have its own: the changelog is being told
}

func newClones() clones {
	return clones{making: map[chunk.ID]*cloning{}, logged: map[chunkPlace]struct{}{}}
}

// cloning is one of them.
type cloning struct {
	state.Clone
	at      chunkPlace
	open    int
	good    []chunk.Server
	err     error // of the last one that could not
	waiters []func(error)
}

// ownChunk sees to it that a file has a chunk of its own at a place where it shares one: c, which wants to lease it, is parked until
// the clones are there. nil: c can go on, what it logs comes behind the change.
func (l *loop) ownChunk(c *change, at chunkPlace) error {
	if _, logged := l.chunks.clones.logged[at]; logged {
		return nil
	}
	want, shared := l.st.Shared(at.ino, at.index)
	switch {
	case !shared:
		return nil
	case want.To == 0:
		l.log1(&state.Keep{Ino: at.ino, Index: at.index}, func(state.Result, error) { l.step(c) })
		return wait.ErrWaiting
	}
	if len(l.cloners(want.From)) < min(l.cfg.MinCopies, int(l.attr(at.ino).Goal)) {
		return l.noCopies(c, want.From)
	}
	l.clone(want, at, func(err error) {
		if err != nil {
			l.drop(c, err)
			return
		}
		l.step(c)
	})
	return wait.ErrWaiting
}

// cloners are the chunkservers with a copy of a chunk that can clone it.
func (l *loop) cloners(id chunk.ID) (list []chunk.Server) {
	for _, server := range l.validCopies(id) {
		if s := l.chunks.servers[server]; s != nil && s.conn.Has(wire.Snapshots) {
			list = append(list, server)
		}
	}
	return list
}

// clone has a chunk cloned by all that can, and runs done. Two files that share a chunk may want the same clone: the second
// one looks again when the first has it.
func (l *loop) clone(want state.Clone, at chunkPlace, done func(error)) {
	making := l.chunks.clones.making
	if k := making[want.To]; k != nil {
		k.waiters = append(k.waiters, done)
		return
	}
	k := &cloning{Clone: want, at: at, waiters: []func(error){done}}
	making[want.To] = k
	servers := l.cloners(want.From)
	k.open = len(servers)
	for _, server := range servers {
		l.order(server, cloneLimit, &wire.Clone{Epoch: l.epoch, From: k.From, Version: k.At, To: k.To, ToVersion: 1}, nil, func(err error) {
			if err == nil {
				k.good = append(k.good, server)
			} else {
				k.err = err
				l.slog.Warn("a chunk could not be cloned", "chunk", k.From, "server", server, "err", err)
			}
			if status.CodeOf(err) == status.NoChunk {
				l.chunks.plan.Lost(server, []chunk.ID{k.From})
			}
			if k.open--; k.open == 0 {
				l.cloned(k)
			}
		})
	}
}

// cloned has the file get its clone.
func (l *loop) cloned(k *cloning) {
	if len(k.good) < min(l.cfg.MinCopies, int(l.attr(k.at.ino).Goal)) {
		if status.CodeOf(k.err) != status.NoSpace {
			k.err = status.Errorf(status.NoServers, "chunk %v: of its chunkservers %d could clone it", k.From, len(k.good))
		}
		l.endClone(k, k.err)
		return
	}
	l.met.clones.Inc()
	l.chunks.clones.logged[k.at] = struct{}{}
	l.log1(&state.Unshare{Ino: k.at.ino, Index: k.at.index, Clone: k.To}, func(res state.Result, err error) {
		delete(l.chunks.clones.logged, k.at)
		if err == nil && res.Code == status.OK {
			l.chunks.plan.Load(k.To)
			l.chunks.plan.Settle(k.To, k.good)
		}
		l.endClone(k, nil) // what others wanted may have changed
	})
	k.tell(nil)
}

// endClone ends the work on a clone.
func (l *loop) endClone(k *cloning, err error) {
	delete(l.chunks.clones.making, k.To)
	k.tell(err)
}

// tell lets those go on who wait.
func (k *cloning) tell(err error) {
	waiters := k.waiters
	k.waiters = nil
	for _, f := range waiters {
		f(err)
	}
}

// unknownClone tells whether a copy that a chunkserver reports is a clone of which the changelog does not know yet: it will be
// taken in with the others.
func (l *loop) unknownClone(id chunk.ID) bool { return l.chunks.clones.making[id] != nil }
