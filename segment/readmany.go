package segment

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
)

// Want is one read of TryReads. Its fields are the arguments of Read.
type Want struct {
	Chunk           chunk.ID
	Lowest, Highest chunk.Version
	Off             uint32
	Buf             []byte
	Sums            []uint32 // is appended to

	Done bool // Buf and Sums have what Read would give

	r *reader
}

// Batches says whether TryReads does anything: the disk is an SSD whose engine has a ring.
func (s *Store) Batches() bool { return s.queues && !s.sched.hdd }

// TryReads carries out several reads with one wait for the disk. It leaves undone what would hold the others
// up, such as a chunk whose map is not cached, and what fails. For those the caller turns to Read.
func (s *Store) TryReads(wants []Want) {
	if !s.Batches() {
		return
	}
	s.mu.Lock()
	for i := range wants {
		wants[i].r = s.tryPlan(&wants[i])
	}
	s.unlock()
	plug := new(engine.Plug)
	for i := range wants {
		if r := wants[i].r; r != nil {
			r.plug, r.queue = plug, true
			r.begin()
		}
	}
	plug.Unplug()
	for i := range wants {
		if w := &wants[i]; w.r != nil {
			w.Done = w.r.end() == nil
			if s.letGo(w.r); w.Done {
				w.Sums = w.r.appendSums(w.Sums)
			}
			w.r.recycle()
			w.r = nil
		}
	}
}

// tryPlan pins what a read wants, or returns nil. mu is held.
func (s *Store) tryPlan(w *Want) *reader {
	if rec := s.index.find(w.Chunk); rec == nil || !rec.cached() || uint64(w.Off)+uint64(len(w.Buf)) > chunk.Size {
		return nil
	}
	rec, err := s.readable(w.Chunk, w.Lowest, w.Highest)
	if err != nil {
		return nil
	}
	r := readers.Get().(*reader)
	r.off, r.buf, r.alone = w.Off, w.Buf, false
	s.gather(rec.extents(), w.Off, w.Off+uint32(len(w.Buf)), r)
	s.readBegins(r)
	return r
}
