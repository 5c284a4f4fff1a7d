package segment

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/status"
)

// After a crash the small head ends with some frame, and the write-ahead log has the acknowledged entries of those after it.
// Entries of a chunk stay in that head while one of them is not durable, so nothing later of their chunks is on the hard
// disk, and they can be logged again as if they were new. Each sets bytes, version and writes without regard to what was
// there. So after a crash during the replay, it begins again with the same entry.

// walFinder is the type of Config.FindWAL.
type walFinder = func(w wal.Wanted, use func(payloads [][]byte) error) error

// walFinder returns Config.FindWAL, or its default. A store that changes nothing on its disk loses nothing by going on.
func (c *Config) walFinder() walFinder {
	device, inMemory := c.WAL, c.inMemory()
	switch {
	case c.FindWAL != nil:
		return c.FindWAL
	case device == nil && inMemory:
		return func(wal.Wanted, func([][]byte) error) error { return wal.ErrDiscarded }
	case device == nil:
		return func(wal.Wanted, func([][]byte) error) error { return errors.New("there is no SSD") }
	}
	return func(w wal.Wanted, use func([][]byte) error) error {
		payloads, err := device.Read(w)
		if err != nil {
			return err
		}
		return use(payloads)
	}
}

// readWAL reads the entries that the crash has cost, or notes that they are discarded. It must come before recovery gives
// the numbers of their frames to others.
func (r *recovery) readWAL() error {
	s, next := r.s, r.s.super.wal
	if next.id == 0 {
		return nil
	}
	next.from = cmp.Or(next.from, r.lastFrame(headSmall)+1)
	wanted := wal.Wanted{Disk: s.diskID, ID: next.id, From: next.from}
	for _, fd := range r.found {
		wanted.Durable = max(wanted.Durable, fd.walRecord)
	}
	err := s.findWAL(wanted, func(payloads [][]byte) (err error) {
		s.wal.recovered, err = r.walEntries(payloads, next)
		return err
	})
	if errors.Is(err, wal.ErrDiscarded) {
		s.wal.recovered, next = nil, walState{lost: true}
	} else if err != nil {
		return fmt.Errorf("the disk needs its write-ahead log: %w", err)
	}
	return s.changeSuper(func(p *super) { p.wal = next })
}

// lastFrame is the number of the last frame of a head that counts.
func (r *recovery) lastFrame(head int) uint64 { return max(r.keep[head], r.marks[head].seq) }

// walEntries returns the entries of a log that the hard disk lacks, or why they cannot be replayed.
func (r *recovery) walEntries(payloads [][]byte, w walState) (entries []walEntry, err error) {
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
