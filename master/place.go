package master

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// placed are the servers chosen for chunks that an entry will make, in order.
type placed [][]chunk.Server

// place chooses servers for one more chunk of a session.
func (l *loop) place(to *placed, session uint64, goal uint8, exclude ...chunk.Server) error {
	return l.draw(to, session, placement.Request{Copies: int(goal), Exclude: exclude})
}

// placeFirst is place for the first chunk of a file that is being made.
func (l *loop) placeFirst(to *placed, s *session, goal uint8) error {
	r := placement.Request{Copies: int(goal)}
	if l.now.Before(s.small.until) {
		r.Run = &s.small.run
	}
	return l.draw(to, s.id, r)
}

// placeNext is place for a chunk of a file, from the one with this index on.
func (l *loop) placeNext(to *placed, s *session, ino inode.Ino, index uint32) error {
	r := placement.Request{Copies: int(l.attr(ino).Goal)}
	if n := len(*to); n > 0 {
		r.Beside = (*to)[n-1]
	} else if index > 0 {
		l.st.FileChunks(ino, index-1, 1, func(k state.ChunkSlot) bool {
			r.Beside = l.chunks.plan.LeaseSet(k.ID)
			return false
		})
	}
	return l.draw(to, s.id, r)
}

// draw chooses servers, those that the session's mount does not reach well only where there are no others.
func (l *loop) draw(to *placed, session uint64, r placement.Request) error {
	shunned, exclude := l.chunks.shunned(session), r.Exclude
	r.Exclude = slices.Concat(exclude, shunned)
	set := l.chunks.plan.Draw(l.nanos(), r)
	if missing := r.Copies - len(set); missing > 0 && len(shunned) > 0 {
		set = append(set, l.chunks.plan.Place(l.nanos(), missing, slices.Concat(exclude, set))...)
	}
	if least := max(1, min(l.cfg.MinCopies, r.Copies)); len(set) < least {
		if l.full(least) {
			return status.NoSpace
		}
		return status.NoServers
	}
	*to = append(*to, set)
	return nil
}

// smallFiles is what the master knows of the small files that a mount is making.
type smallFiles struct {
	until time.Time // the mount expects its new files to be small
	run   placement.Run
}

// expectSmall answers wire.SmallFiles.
func (l *loop) expectSmall(q *request, m *wire.SmallFiles) {
	if q.s.small.until = (time.Time{}); m.Expected {
		q.s.small.until = l.now.Add(wire.SmallFilesFor)
	}
	l.reply(q, &wire.Empty{})
}
