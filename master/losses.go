package master

import (
	"slices"
	"strings"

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
	names := args.Names[:min(len(args.Names), wire.MaxLostWrites)]
	names = slices.DeleteFunc(names, func(n wire.LostName) bool {
		return !q.s.access().Reaches(n.Dir) || n.Name == ".." || strings.Contains(n.Name, "/")
	})
	l.recordFiles(q.s, wire.EventFilesLostWrites, files, names)
	return &struct{}{}, nil
}

// namingRecovery is a recovery that first names the files of a writer that is gone.
type namingRecovery struct {
	*chunks.Recovery
	l *loop
}

func (r namingRecovery) Start(id chunk.ID) {
	c, _ := r.l.st.Chunk(id)
	if s := r.l.sessions[c.Lease]; s != nil && s.gone() {
		r.l.nameUnsynced(s)
	}
	r.Recovery.Start(id)
}

func (r namingRecovery) StartFile(session uint64, ino inode.Ino, committed bool) {
	if s := r.l.sessions[session]; s != nil && s.gone() &&
		slices.ContainsFunc(state.LeasesIn(r.l.st, ino), func(k state.ChunkSlot) bool { return k.Lease == session }) {
		r.l.nameUnsynced(s)
	}
	r.Recovery.StartFile(session, ino, committed)
}

// nameUnsynced names all files in which a session has leases, once in each absence.
func (l *loop) nameUnsynced(s *session) {
	if s.filesNamed {
		return
	}
	s.filesNamed = true
	var files []inode.Ino
	for _, c := range l.st.LeasesOf(s.id) {
		files = append(files, c.Ino)
	}
	l.recordFiles(s, wire.EventFilesUnsynced, files, nil)
}

// recordFiles records events with the paths of some files of a mount.
func (l *loop) recordFiles(s *session, kind wire.EventKind, files []inode.Ino, names []wire.LostName) {
	slices.Sort(files)
	for _, ino := range slices.Compact(files) {
		names = append(names, wire.LostName{Dir: ino})
	}
	for _, text := range events.ListFiles(names, l.st.PathOf) {
		host{l}.Record(wire.Event{Kind: kind, Subject: s.host + ":" + s.mount, Text: text})
	}
}
