package master

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/events"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// The log of events names the files that a mount has not written completely. A mount reports those that it knows of.
// After a crash of its host it knows of none, so the master names those on which its session had leases.

// askLostWrites answers wire.AskLostWrites.
func (l *loop) askLostWrites(q *request, args wire.LostWritesArgs) (*struct{}, error) {
	files := args.Inos[:min(len(args.Inos), wire.MaxLostWrites)]
	files = slices.DeleteFunc(files, func(ino inode.Ino) bool { return !q.s.access().Reaches(ino) })
	l.recordFiles(q.s, wire.EventFilesLostWrites, files)
	return &struct{}{}, nil
}

// namingRecovery is a recovery that first names the files of a writer that is gone.
type namingRecovery struct {
	*chunks.Recovery
	l *loop
}

func (r namingRecovery) Start(id chunk.ID) {
	if c, ok := r.l.st.Chunk(id); ok {
		r.nameFiles(c.Lease)
	}
	r.Recovery.Start(id)
}

func (r namingRecovery) StartFile(session uint64, ino inode.Ino, committed bool) {
	if s := r.l.sessions[session]; s != nil && s.gone() &&
		slices.ContainsFunc(state.LeasesIn(r.l.st, ino), func(k state.ChunkSlot) bool { return k.Lease == session }) {
		r.nameFiles(session)
	}
	r.Recovery.StartFile(session, ino, committed)
}

// nameFiles names all files in which a session has leases, once in each absence.
func (r namingRecovery) nameFiles(session uint64) {
	s := r.l.sessions[session]
	if s == nil || !s.gone() || s.filesNamed {
		return
	}
	s.filesNamed = true
	var files []inode.Ino
	for _, c := range r.l.st.LeasesOf(session) {
		files = append(files, c.Ino)
	}
	r.l.recordFiles(s, wire.EventFilesUnsynced, files)
}

// recordFiles records events with the paths of some files of a mount.
func (l *loop) recordFiles(s *session, kind wire.EventKind, files []inode.Ino) {
	slices.Sort(files)
	for _, text := range events.ListFiles(slices.Compact(files), l.st.PathOf) {
		host{l}.Record(wire.Event{Kind: kind, Subject: s.host + ":" + s.mount, Text: text})
	}
}
