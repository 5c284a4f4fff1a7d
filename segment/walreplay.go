package segment

import (
	"cmp"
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

// readWAL reads the entries that the crash has cost, or notes that they are lost. It must come before recovery gives the
// numbers of their frames to others.
func (r *recovery) readWAL() error {
	s, next := r.s, r.s.super.wal
	if next.id == 0 {
		return nil
	}
	next.from = cmp.Or(next.from, r.lastFrame(headSmall)+1)
	entries, err := r.walEntries(next)
	if noDescriptors(err) {
		return fmt.Errorf("write-ahead log: %w", err)
	} else if err != nil {
		s.log.Error("the write-ahead log of the last start is lost; copies that were being written may lack their last seconds",
			"disk", fmt.Sprintf("%016x", s.diskID), "why", err)
		next = walState{lost: true}
	}
	s.wal.recovered = entries
	return s.changeSuper(func(p *super) { p.wal = next })
}

// lastFrame is the number of the last frame of a head that counts.
func (r *recovery) lastFrame(head int) uint64 { return max(r.keep[head], r.marks[head].seq) }

// walEntries returns the entries that the hard disk lacks, or why they cannot be had.
func (r *recovery) walEntries(w walState) (entries []walEntry, err error) {
	s, wanted := r.s, wal.Wanted{Disk: r.s.diskID, ID: w.id, From: w.from}
	if s.wal.device == nil {
		return nil, errors.New("there is no SSD")
	}
	for _, fd := range r.found {
		wanted.Durable = max(wanted.Durable, fd.walRecord)
	}
	payloads, err := s.wal.device.Read(wanted)
	if err != nil {
		return nil, err
	}
	for _, payload := range payloads {
		record, err := decodeWALRecord(payload)
		if err != nil {
			return nil, err
		}
		for head, seq := range record.durable {
			if seq > r.lastFrame(head) { // the entries would hide the gap: they have the full count of writes
				return nil, errors.New("the hard disk is an earlier copy of itself, and lacks what the log builds on")
			}
		}
		entries = append(entries, record.entries...)
	}
	return slices.DeleteFunc(entries, func(e walEntry) bool { return e.seq < w.from }), nil
}

// replayWAL logs the entries from readWAL again, durably. The store has no callers yet.
func (s *Store) replayWAL() error {
	s.mu.Lock()
	named, entries := s.super.wal.id != 0, s.wal.recovered
	s.wal.recovered = nil
	err := s.logAllAgain(entries)
	s.unlock()
	if err != nil {
		return fmt.Errorf("replay of the write-ahead log: %w", err)
	}
	if !named {
		return nil
	}
	s.log.Info("write-ahead log replayed", "disk", fmt.Sprintf("%016x", s.diskID), "entries", len(entries))
	return s.changeSuper(func(p *super) { p.wal = walState{lost: p.wal.lost} })
}

// logAllAgain logs entries and waits for their frames. mu is held; it is given up.
func (s *Store) logAllAgain(entries []walEntry) error {
	if len(entries) == 0 {
		return nil
	}
	var last [heads]*frame
	for i := range entries {
		if err := s.roomWithoutKeeper(); err != nil {
			return err
		}
		f, err := s.logAgain(&entries[i])
		if err != nil && !errors.Is(err, status.Corrupt) { // a chunk whose map is lost was announced as damaged
			return err
		} else if f != nil {
			last[f.head.n] = f
		}
	}
	s.opened.doubtAll(&s.index.dir)
	s.unlock()
	defer s.mu.Lock()
	for _, f := range last {
		if err := (Ticket{f}).wait(0); err != nil {
			return err
		}
	}
	return nil
}

// roomWithoutKeeper brings a segment to hand for a store that is only read, which has no keeper. mu is held; it is given up.
func (s *Store) roomWithoutKeeper() error {
	for !s.running && s.step == nil && s.free.atHand() <= metaFloor {
		s.unlock()
		provided := s.provide()
		if s.mu.Lock(); !provided {
			return status.Errorf(status.NoSpace, "disk %016x has no free segment; open it for writing", s.diskID)
		}
	}
	return nil
}

// logAgain logs an entry of the write-ahead log. It was accepted once, so it may use the reserve. mu is held; it is given up.
func (s *Store) logAgain(w *walEntry) (*frame, error) {
	e := w.entry
	if e.kind == kindDelete {
		return s.delete(e.chunk, math.MaxUint32)
	}
	if err := s.pin(e.chunk); err != nil {
		return nil, err
	}
	defer s.index.unpin(e.chunk)
	f, pos, err := s.reserve(&part{chunk: e.chunk, off: e.off}, true, uint32(len(w.data)), len(w.sums))
	if err != nil {
		return nil, err
	}
	if r := s.index.find(e.chunk); r != nil && e.kind == kindState {
		e.hide, e.base = r.hide, r.base
	}
	e.lsn, e.pos = s.nextLSN(), pos
	copy(f.buf[pos:], w.data)
	s.log1(f, &e, w.sums)
	return f, nil
}
