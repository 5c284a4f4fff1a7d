package segment

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/varvefs/varve/internal/wal"
	"github.com/varvefs/varve/status"
)

// After a crash the small head ends with some frame, and the write-ahead log has the acknowledged entries of those after it.
// Entries of a chunk stay in that head while one of them is not durable, so nothing later of their chunks is on the hard
// disk, and they can be logged again as if they were new. Each sets bytes, version and writes without regard to what was
// there. So after a crash during the replay, it begins again with the same entry.

// noteWALEnd records which frames the crash has cost, before recovery gives their numbers to others.
func (r *recovery) noteWALEnd() error {
	s := r.s
	for _, fd := range r.found {
		s.wal.witnessed = max(s.wal.witnessed, fd.walRecord)
	}
	if s.super.wal.id == 0 || s.super.wal.from != 0 {
		return nil
	}
	return s.changeSuper(func(p *super) { p.wal.from = max(r.keep[headSmall], r.marks[headSmall].seq) + 1 })
}

// openWAL replays the log that the hard disk depends on, and makes a new one. The store works, and has no callers yet.
func (s *Store) openWAL(cfg *Config) error {
	s.mu.Lock()
	old := s.super.wal
	s.unlock()
	if old.id != 0 {
		entries, lost := s.readWAL(old, cfg.inMemory())
		if lost != nil {
			s.log.Error("the write-ahead log of the last start is lost; copies that were being written may lack their last seconds",
				"disk", fmt.Sprintf("%016x", s.diskID), "why", lost)
		}
		if err := s.replayWAL(entries); err != nil {
			return fmt.Errorf("replay of the write-ahead log: %w", err)
		}
		if err := s.changeSuper(func(p *super) { p.wal = walState{lost: old.lost || lost != nil} }); err != nil {
			return err
		}
	}
	if cfg.WAL == nil || !s.sched.hdd || cfg.inMemory() {
		return nil
	}
	return s.wal.attach()
}

// readWAL returns the entries that the hard disk lacks, or why they cannot be had.
func (s *Store) readWAL(w walState, inMemory bool) (entries []walEntry, err error) {
	switch {
	case inMemory:
		return nil, errors.New("it is not replayed to a disk that is only read")
	case s.wal.device == nil:
		return nil, errors.New("the chunkserver has no SSD")
	}
	records, err := s.wal.device.Read(wal.Wanted{Disk: s.diskID, ID: w.id, Durable: s.wal.witnessed, From: w.from})
	for i := 0; i < len(records) && err == nil; i++ {
		entries, err = decodeWALEntries(entries, records[i])
	}
	return slices.DeleteFunc(entries, func(e walEntry) bool { return e.seq < w.from }), err
}

// replayWAL logs entries again, durably.
func (s *Store) replayWAL(entries []walEntry) error {
	if len(entries) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.unlock()
	for i := range entries {
		// A chunk whose map is lost was announced as damaged.
		if err := s.logAgain(&entries[i]); err != nil && !errors.Is(err, status.Corrupt) {
			return err
		}
	}
	s.opened.doubtAll(&s.index.dir)
	s.log.Info("write-ahead log replayed", "disk", fmt.Sprintf("%016x", s.diskID), "entries", len(entries))
	return s.frames.settle()
}

// logAgain logs an entry of the write-ahead log. It was accepted once, so it may use the reserve. mu is held; it is given up.
func (s *Store) logAgain(w *walEntry) error {
	e := w.entry
	if e.kind == kindDelete {
		_, err := s.delete(e.chunk, math.MaxUint32)
		return err
	}
	if err := s.pin(e.chunk); err != nil {
		return err
	}
	defer s.index.unpin(e.chunk)
	f, pos, err := s.reserve(&part{chunk: e.chunk, off: e.off}, true, uint32(len(w.data)), len(w.sums))
	if err != nil {
		return err
	}
	if r := s.index.find(e.chunk); r != nil && e.kind == kindState {
		e.hide, e.base = r.hide, r.base
	}
	e.lsn, e.pos = s.nextLSN(), pos
	copy(f.buf[pos:], w.data)
	s.log1(f, &e, w.sums)
	return nil
}
