package segment

import (
	"errors"
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
)

// The count of a chunk's writes has two flags above it, wherever it is stored.
const (
	flagOpen       = 1 << 31 // see Info.Open
	flagIncomplete = 1 << 30 // see Info.Incomplete
	writeFlags     = flagOpen | flagIncomplete
)

// flagNames is the writeFlags as a dump shows them.
func flagNames(writes uint32) (names string) {
	if writes&flagOpen != 0 {
		names += " open"
	}
	if writes&flagIncomplete != 0 {
		names += " incomplete"
	}
	return names
}

// stampAt is where the superblock has the stamp.
const stampAt = 340

// writesAfter is record.writes for the entry of a write that counts so often. r may be nil.
func writesAfter(r *record, w *Write, count uint32) (writes uint32) {
	if r != nil && r.alive() {
		if writes = r.writes & writeFlags; r.version == w.Version {
			count += r.writes
		}
	}
	if w.Open {
		writes |= flagOpen
	}
	return writes | max(count&^writeFlags, 1)
}

// openChunks knows which chunks of a store are open. Guarded by Store.mu.
type openChunks struct {
	list    []chunk.ID // may have others, too, and some twice
	doubted map[chunk.ID]struct{}
	written bool // see Ledger.Written
}

// follow is told that an entry changes the flags of a chunk.
func (o *openChunks) follow(r *record, writes uint32) {
	switch o.written = o.written || writes&flagOpen != 0; {
	case writes&flagOpen == 0:
		delete(o.doubted, r.id)
	case r.writes&flagOpen == 0:
		o.list = append(o.list, r.id)
	}
}

// doubtAll finds the open chunks in the directory, and doubts them.
func (o *openChunks) doubtAll(dir *directory) {
	o.list, o.doubted = nil, map[chunk.ID]struct{}{}
	for n, ok := dir.used.next(0); ok; n, ok = dir.used.next(n + 1) {
		if r := dir.at(n); r.alive() && r.writes&flagOpen != 0 {
			o.list, o.doubted[r.id] = append(o.list, r.id), struct{}{}
		}
	}
	o.written = len(o.list) > 0
}

func (o *openChunks) doubts(id chunk.ID) bool {
	_, doubted := o.doubted[id]
	return doubted
}

// Ledger is what a store keeps for the case that it is set back to an earlier copy of itself: which chunks could have
// got more writes at their versions since, and a stamp that its owner raises and has recorded elsewhere.
type Ledger struct{ Store *Store }

// Stamp is the last one given to SetStamp.
func (l Ledger) Stamp() uint32 {
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	return l.Store.super.stamp
}

// SetStamp notes a stamp durably.
func (l Ledger) SetStamp(stamp uint32) error {
	return l.Store.changeSuper(func(p *super) { p.stamp = stamp })
}

// LogLost reports whether the store was opened after a crash without the write-ahead log that it depended on. Any chunk
// may then be an earlier state of itself, whatever the stamp says. It holds across restarts, until ClearLogLost.
func (l Ledger) LogLost() bool {
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	return l.Store.super.wal.lost
}

// ClearLogLost notes durably that the loss has been dealt with.
func (l Ledger) ClearLogLost() error {
	return l.Store.changeSuper(func(p *super) { p.wal.lost = false })
}

// Written reports whether an open chunk has changed since the last call, or may have before the store was opened. Those
// changes are durable when it returns, so a stamp that is set afterwards stands for them.
func (l Ledger) Written() bool {
	s := l.Store
	s.mu.Lock()
	defer s.unlock()
	written := s.opened.written
	s.opened.written = false
	return written && s.frames.settle() == nil
}

// Open lists the chunks that are Info.Open, in ascending order. It must not run beside itself.
func (l Ledger) Open() []chunk.ID {
	s := l.Store
	s.mu.Lock()
	list := s.opened.list
	s.opened.list = nil
	s.mu.Unlock()
	slices.Sort(list)
	list = slices.DeleteFunc(slices.Compact(list), func(id chunk.ID) bool {
		info, _ := s.Stat(id)
		return !info.Open
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opened.list = append(s.opened.list, list...)
	return list
}

// Doubted lists the chunks that are Info.Doubted, in ascending order.
func (l Ledger) Doubted() []chunk.ID {
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	return slices.Sorted(maps.Keys(l.Store.opened.doubted))
}

// DoubtAll makes all open chunks Info.Doubted, as they are when the store is opened.
func (l Ledger) DoubtAll() {
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	l.Store.opened.doubtAll(&l.Store.index.dir)
}

// Trust ends the doubt of a chunk. It stays open.
func (l Ledger) Trust(id chunk.ID) {
	l.Store.mu.Lock()
	defer l.Store.mu.Unlock()
	delete(l.Store.opened.doubted, id)
}

// Finalize ends Info.Open of a chunk that has a version and is not doubted. That is durable some time after Store.Push.
func (l Ledger) Finalize(id chunk.ID, v chunk.Version) error {
	return clearFlag(l.Store, id, v, flagOpen)
}

// clearFlag logs that a chunk has lost one of writeFlags, if it has that and a version, and is not doubted.
func clearFlag(s *Store, id chunk.ID, v chunk.Version, flag uint32) error {
	s.mu.Lock()
	defer s.unlock()
	_, err := s.frames.logState(id, func(r *record, e *entry) error {
		if r == nil || !r.alive() || r.version != v || r.writes&flag == 0 || s.opened.doubts(id) {
			return errUnchanged
		}
		e.version, e.writes, e.hide, e.base = v, r.writes&^flag, r.hide, r.base
		return nil
	})
	if s.frames.gathering.Store(true); errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}

var errUnchanged = errors.New("there is nothing to log")
