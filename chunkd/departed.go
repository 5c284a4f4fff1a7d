package chunkd

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// A writer lets a server make its copy until something is synced, and sends all again only when it has seen an error.
// So a copy whose disk fails or is taken out between two writes must not be made anew on another disk: it would have a
// hole. The write is refused, and the writer goes on under a higher version.

// departedFor is how long the chunks of a disk are known that has lost its place. A writer that was paused for longer
// finds its connection closed.
const departedFor = 10 * time.Minute

// departure is a disk that has lost its place. Its store is closed, and still says which chunks it had.
type departure struct {
	disk *disk
	at   time.Time
}

// mayMake refuses to make a copy of which a disk that no longer serves had the same version.
func (s *shelf) mayMake(id chunk.ID, v chunk.Version) error {
	had := func(d *disk) error {
		if !d.ok() {
			if info, ok := d.store.Stat(id); ok && info.Version >= v {
				return status.Errorf(status.DiskFailed, "chunk %v was begun on disk %s, which does not serve any more", id, d.path)
			}
		}
		return nil
	}
	l := s.lookup.Load()
	var err error
	for _, d := range l.disks {
		err = cmpErr(err, had(d))
	}
	for _, p := range l.departed {
		err = cmpErr(err, had(p.disk))
	}
	return err
}

// resendTo has writers send again what they have not synced, if a disk that is about to serve has lost accepted writes
// when it failed. They do so when their connection ends, as after a restart.
func (s *Server) resendTo(d *disk) {
	l := s.shelf.lookup.Load()
	lost := func(old *disk) bool { return old.id == d.id && old.unclean.Load() }
	if slices.ContainsFunc(l.disks, lost) || slices.ContainsFunc(l.departed, func(p departure) bool { return lost(p.disk) }) {
		s.closeConns()
	}
}

func (s *Server) closeConns() {
	for _, c := range s.ln.Conns() {
		c.Close()
	}
}

// forgetDeparted lets go of the disks that have left long ago. Whatever points to one keeps its index in memory.
func (s *Server) forgetDeparted(now time.Time) {
	if s.shelf.forgetDeparted(now, s.closeConns) {
		s.shelf.placer.reset()
		s.lending.forget()
	}
}

// forgetDeparted takes those disks out of the lookup, and reports whether there were any. It calls resend first, so that
// no writer goes on with a copy that was begun there.
func (s *shelf) forgetDeparted(now time.Time, resend func()) bool {
	old := func(p departure) bool { return now.Sub(p.at) > departedFor }
	if !slices.ContainsFunc(s.lookup.Load().departed, old) {
		return false
	}
	resend()
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lookup.Load()
	s.lookup.Store(&lookup{disks: l.disks, departed: slices.DeleteFunc(slices.Clone(l.departed), old)})
	return true
}
