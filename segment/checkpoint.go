package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/segment/internal/blobs"
)

// A checkpoint appends the maps that have changed to the files of maps and the records that have changed to the file of
// the directory, and then names both in the superblock. When the file of the directory is full, it writes all records
// to a new one that has three times their size, so that a checkpoint costs what has changed. The index on the disk is
// never needed: all of it can be made again from the log.

// checkpointer takes the checkpoints of a store.
type checkpointer struct {
	s        *Store
	resident resident
	maps     *blobs.Writer          // of the goroutine that is taking one
	paced    bool                   // the same
	ahead    map[blobs.Place][]byte // the same: maps that it moves

	// Guarded by Store.mu.
	dirty   bitset // segments whose rows the next one saves
	taking  bool
	begun   bool      // one was, since the store was opened
	urgent  bool      // one is due, whatever has changed
	rewrite bool      // the next one writes a new directory
	last    uint64    // the highest number of a file of the directory so far
	opened  int       // segments opened since the last one began
	seeks   int       // that a start would need for what else has happened since, beside changes.regions
	rest    time.Time // until then none is taken for the sake of seeks
	retry   time.Time // of one that has failed
}

// resident is how much stays within reach.
type resident struct {
	segments int   // free ones of each kind that stay at hand, and that every start looks at
	ids      int   // of its chunks that a sealed segment keeps in memory
	atStart  int64 // bytes of maps that recovery keeps, however small the cache is
}

var usualResident = resident{segments: 32, ids: 12, atStart: 8 << 20}

const (
	closeAfter    = 8       // segments that must have been opened for Close to take the first checkpoint
	tailMost      = 128     // segments that are opened between two checkpoints
	seeksMost     = 800     // that a start needs beside those
	changedHigh   = 1 << 20 // records
	dirtyHigh     = 1 << 14 // segments
	retryAfter    = 30 * time.Second
	compactMost   = 256 << 20 // bytes of maps that one checkpoint moves
	readAheadMost = 32 << 20  // of those that it reads before it begins
)

// due says whether it is time for a checkpoint: when the cache needs one, or a start would take long. mu is held.
func (c *checkpointer) due() bool {
	s, x, now := c.s, c.s.index, time.Now()
	if c.taking || s.short.on || s.usable() != nil || now.Before(c.retry) {
		return false
	}
	least := 4
	if s.segSize >= largeSegment {
		least = max(least, 2<<30/int(s.segSize)) // 2 GiB of log are worth the flushes
	}
	return c.urgent || c.opened >= min(max(least, len(s.segs)/16), tailMost) ||
		x.cache.dirty.len > 0 && x.dirtyBytes() > x.cache.budget/2 ||
		x.changes.records.len+len(x.changes.gone) >= changedHigh ||
		(c.seeks+len(x.changes.regions) >= seeksMost || c.dirty.len >= dirtyHigh) && !now.Before(c.rest)
}

// crowded reports whether the superblock's list of changed segments is about to overflow, after which a start would look
// at all segments. A checkpoint is due then. mu is held.
func (c *checkpointer) crowded() bool {
	n := len(c.s.super.root.changed)
	crowded := n > changedMost-4*passMost && n < changedMost && !c.s.short.on && !time.Now().Before(c.retry)
	c.urgent = c.urgent || crowded && !c.taking
	return crowded
}

// dueAtClose says whether Close takes one. mu is held.
func (c *checkpointer) dueAtClose() bool {
	return c.s.super.root.generation != 0 || c.urgent || c.opened >= closeAfter
}

// run takes checkpoints in the background.
func (c *checkpointer) run() {
	defer c.s.workers.Done()
	tick := alignedTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-c.s.stop:
			return
		case <-tick.C:
			c.takeIfDue()
		}
	}
}

// takeIfDue takes a checkpoint if it is time, and tells whether it did.
func (c *checkpointer) takeIfDue() bool {
	s := c.s
	s.mu.Lock()
	if s.trimCache(); !c.taking && s.index.fragmented() {
		s.index.repack(s.imports)
	}
	due := c.due()
	s.unlock()
	if !due {
		return false
	}
	began := time.Now()
	err := c.take(true)
	s.checks.Report(checks.Checkpoint, err)
	s.mu.Lock()
	defer s.unlock()
	if err != nil && s.usable() == nil {
		s.log.Warn("no checkpoint", "disk", fmt.Sprintf("%016x", s.diskID), "error", err)
	}
	if s.step == nil {
		if c.rest = time.Now().Add(10 * time.Since(began)); err != nil {
			c.retry = time.Now().Add(retryAfter)
		}
	}
	return err == nil
}

// exclusively calls fn while no other goroutine takes a checkpoint. mu is not held.
func (c *checkpointer) exclusively(fn func() error) error {
	s := c.s
	s.mu.Lock()
	for c.taking {
		s.wait()
	}
	c.taking = true
	s.unlock()
	err := fn()
	s.mu.Lock()
	defer s.unlock()
	c.taking = false
	s.changed.Broadcast()
	return err
}

// attempt is one checkpoint in the making.
type attempt struct {
	*snapshot
	pages   pageWriter
	want    [heads]uint64 // frames that it tells of
	retired int           // frameLog.retired at the beginning: frames whose write failed get another place when their segment is
	changed int           // length of root.changed at the beginning
	unused  []uint32      // files of maps that it does not name
	count   uint32        // segments of the store
	size    int64         // of its pages at most, in bytes

	appendable bool // the file of the directory so far can take more
}

// take takes a checkpoint: paced, at half of the speed that the disk has at the time. mu is not held.
func (c *checkpointer) take(paced bool) error {
	return c.exclusively(func() error {
		began := time.Now()
		c.paced = paced
		defer func() { c.ahead = nil }()
		file, err := c.openDirectory()
		if err != nil {
			return err
		}
		a := c.begin(file, c.markSparse())
		start := a.pages.off
		if err = c.write(a); err == nil {
			err = c.commit(a)
		}
		c.finish(a, err == nil)
		if a.pages.file != nil {
			err = errors.Join(err, a.pages.file.Close())
		}
		if err != nil {
			return err
		}
		c.s.stat.checkpoints.Inc()
		c.s.wakeKeeper() // see crowded
		c.s.log.Debug("checkpoint", "disk", fmt.Sprintf("%016x", c.s.diskID), "directory", a.pages.generation, "whole", a.whole,
			"bytes", a.pages.off-start, "maps", len(a.saved), "took", time.Since(began))
		return c.removeUnused(a)
	})
}

// do carries out an operation of a checkpoint.
func (c *checkpointer) do(f engine.File, kind engine.Kind, buf []byte, off int64) error {
	began := time.Now()
	err := c.s.do(f, kind, buf, off)
	if kind == engine.Write && c.paced && c.s.step == nil {
		c.s.pause(time.Since(began))
	}
	return err
}

// openDirectory opens the file that the last checkpoint has written to; nil: there is none.
func (c *checkpointer) openDirectory() (engine.File, error) {
	c.s.mu.Lock()
	n := c.s.super.root.generation
	c.s.unlock()
	if n == 0 {
		return nil, nil
	}
	f, err := c.s.disk.Open(directoryName(n))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return f, err
}

// markSparse makes the next checkpoint move what is alive in the files of maps that are mostly dead, and returns them.
func (c *checkpointer) markSparse() []uint32 {
	s := c.s
	if !c.paced {
		return nil
	}
	s.mu.Lock()
	defer s.unlock()
	x := s.index
	sparse := x.files.Sparse(compactMost)
	if len(sparse) == 0 {
		return nil
	}
	c.markLists(sparse)
	moving, bytes := make(map[blobs.Place]uint64), 0
	for n := range x.dir.used.all() {
		if r := x.dir.at(n); slices.Contains(sparse, r.place.File) {
			x.changes.records.add(n)
			if bytes += int(r.place.Size) + 64; s.sched.hdd && bytes <= readAheadMost {
				moving[r.place] = uint64(r.id)
			}
		}
		if n%(4*directoryPage) == 0 {
			s.unlock()
			s.mu.Lock()
		}
	}
	s.unlock()
	c.ahead = x.files.ReadMany(moving) // in the order of their records each would cost a seek
	s.mu.Lock()
	return sparse
}

// begin fixes the moment that the checkpoint is of. file is that of the directory so far.
func (c *checkpointer) begin(file engine.File, sparse []uint32) *attempt {
	s := c.s
	s.mu.Lock()
	defer s.unlock()
	x, a := s.index, c.plan(file, sparse)
	room := int64(0)
	if a.appendable {
		if room = file.Size(); c.paced {
			room -= room / 4 // for the checkpoint of Close
		}
	}
	if a.pages.off+a.snapshot.size() > room {
		clean := c.cleanRows()
		a = c.plan(file, sparse)
		c.last++
		a.whole, a.owed, a.clean = true, x.dir.used.clone(), clean
		a.pages = pageWriter{file: file, do: c.do, kind: pageDirectory, generation: c.last}
	}
	for i := range a.segments {
		if v := &a.segments[i]; !v.look { // it is saved until it has come to rest
			c.dirty.remove(v.n)
		}
	}
	x.snap, x.changes, a.size = a.snapshot, changes{}, a.snapshot.size()
	c.begun, c.urgent, c.rewrite, c.opened, c.seeks = true, false, false, 0, 0
	return a
}

// plan returns a checkpoint of what has changed until now. mu is held.
func (c *checkpointer) plan(file engine.File, sparse []uint32) *attempt {
	s := c.s
	x, old := s.index, &s.super.root
	s.free.setAside(c.resident.segments)
	p := &snapshot{lsn: s.lsn, changes: x.changes, sparse: sparse, owed: x.changes.records.clone(), segments: c.dirtyRows()}
	for _, imp := range s.imports {
		p.imports = x.appendImport(p.imports, imp)
	}
	return &attempt{snapshot: p, want: s.frames.accepted(), retired: s.frames.retired, changed: len(old.changed), unused: x.files.Unused(),
		count: uint32(len(s.segs)), appendable: file != nil && !c.rewrite,
		pages: pageWriter{file: file, do: c.do, kind: pageDirectory, generation: old.generation, pages: old.pages, off: int64(old.bytes), chain: old.chain}}
}

// write writes the maps and the pages, durably.
func (c *checkpointer) write(a *attempt) (err error) {
	s, w := c.s, &a.pages
	if a.whole {
		if old := w.file; old != nil {
			w.file = nil
			if err := old.Close(); err != nil {
				return err
			}
		}
		if w.file, err = s.disk.Create(directoryName(w.generation), 3*a.size+int64(min(s.segSize, 1<<20))); err != nil {
			return err
		}
	}
	w.records = append(append(w.records, savesBegin), a.imports...)
	for i := 0; i < len(a.changes.gone) && !a.whole && err == nil; i++ {
		w.records = appendGone(w.records, a.changes.gone[i])
		err = w.flushFull()
	}
	for i := 0; i < len(a.clean) && err == nil; i++ {
		w.records, a.clean[i] = append(w.records, a.clean[i]...), nil
		err = w.flushFull()
	}
	for i := 0; i < len(a.segments) && err == nil; i++ {
		err = c.writeSegment(a, &a.segments[i])
	}
	for err == nil {
		s.mu.Lock()
		taken := a.takeSome(s.index)
		err = s.failed
		if s.closing && c.paced && a.whole && a.appendable {
			err = errors.New("store is closed") // Close saves what has changed, which is quicker
		}
		s.unlock()
		if len(taken) == 0 {
			break
		}
		for i := 0; i < len(taken) && err == nil; i++ {
			err = c.writeRecord(a, &taken[i])
		}
	}
	if err != nil {
		return err
	}
	if err := errors.Join(c.maps.Sync(), w.flush()); err != nil {
		return err
	}
	return c.do(w.file, engine.Sync, nil, 0)
}

// writeSegment writes a row of the segment table. A long list of chunks that does not change any more goes to the maps.
func (c *checkpointer) writeSegment(a *attempt, g *savedSegment) (err error) {
	s := c.s
	if slices.Contains(a.sparse, g.list.File) {
		if ids, err := readList(s.index.files, g.list, g.n); err == nil { // else the scrubber makes it again
			g.chunks, g.list = ids, blobs.Place{}
		}
	}
	if c.movesList(g) {
		if g.list, err = c.maps.Append(listKey(g.n), appendIDs(nil, g.chunks)); err != nil {
			return err
		}
		g.chunks, g.moved = nil, true
	}
	a.pages.records = g.append(a.pages.records)
	return a.pages.flushFull()
}

// writeRecord writes a record, and its map if that gets another place.
func (c *checkpointer) writeRecord(a *attempt, t *takenRecord) (err error) {
	s := c.s
	if t.saved != nil {
		if t.saved.changed {
			t.place = blobs.Place{}
		} else if t.extents = c.ahead[t.place]; t.extents == nil {
			if t.extents, err = s.index.files.Read(t.place, uint64(t.id)); err != nil {
				s.resave(t.id)
			}
		}
		if t.extents != nil {
			if t.place, err = c.maps.Append(uint64(t.id), t.extents); err != nil {
				return err
			}
		}
		t.saved.place = t.place
	}
	a.pages.records = t.append(a.pages.records)
	return a.pages.flushFull()
}

// resave makes the next checkpoint save a map that is damaged on the disk. mu is not held.
func (s *Store) resave(id chunk.ID) {
	s.mu.Lock()
	defer s.unlock()
	if s.load(id) == nil {
		if r := s.index.find(id); r != nil {
			s.index.modifyMap(r)
		}
	}
}

// commit makes the checkpoint count, when all entries that it tells of are durable.
func (c *checkpointer) commit(a *attempt) error {
	s, w := c.s, &a.pages
	s.mu.Lock()
	err := s.frames.waitDurable(a.want)
	if err == nil && s.frames.retired != a.retired {
		err = errors.New("a write failed meanwhile, and what it was to hold went elsewhere")
	}
	next := root{chain: w.chain, inexact: s.index.inexact, checkpoint: checkpoint{generation: w.generation, lsn: a.lsn, at: s.lsn,
		bytes: uint64(w.off), pages: w.pages, segments: a.count}}
	for i := range s.frames.heads {
		next.durable[i] = s.frames.heads[i].durable
	}
	s.unlock()
	if err != nil {
		return err
	}
	return s.changeSuper(func(p *super) {
		next.changed = slices.Clone(p.root.changed[a.changed:])
		p.root = next
	})
}

// finish takes the places of what was saved into the index, or leaves all to the next checkpoint.
func (c *checkpointer) finish(a *attempt, ok bool) {
	s := c.s
	if !ok {
		_ = c.maps.Close() // what it was writing is given up
		if a.whole {
			_ = s.disk.Remove(directoryName(a.pages.generation)) // else the next checkpoint does
		}
	}
	s.mu.Lock()
	defer s.unlock()
	x := s.index
	x.snap = nil
	for i := range a.segments {
		v := &a.segments[i]
		g := s.segs[v.n]
		if !ok {
			c.dirty.add(g.n)
		} else if v.moved && g.inLog() && g.lsn == v.lsn {
			s.relist(g, v.list, nil)
		}
		g.rest()
	}
	if !ok {
		x.keepChanges(&a.changes)
		c.urgent, c.rewrite = true, c.rewrite || !a.appendable
	}
	for i := range a.saved {
		if x.settle(a.saved[i], ok); i%takeRecords == takeRecords-1 {
			s.unlock()
			s.mu.Lock()
		}
	}
	s.trimCache()
}

// removeUnused removes the files that the last checkpoint has no need of.
func (c *checkpointer) removeUnused(a *attempt) error {
	if a.whole {
		names, err := c.s.disk.List()
		if err != nil {
			return err
		}
		if err := removeCheckpoints(c.s.disk, names, a.pages.generation, true); err != nil {
			return err
		}
	}
	return c.s.index.files.Remove(a.unused)
}

// removeCheckpoints removes the files of the directory but the one to keep, and the legacy ones if it is told to.
func removeCheckpoints(d engine.Disk, names []string, keep uint64, legacy bool) error {
	for _, name := range names {
		n, ok := directoryNumber(name)
		if _, old := legacySlot(name); ok && n != keep || old && legacy {
			if err := d.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

// scrub checks the file of the directory, which nothing else reads before the next start, and has a damaged one
// replaced. mu is not held.
func (c *checkpointer) scrub() {
	s := c.s
	_ = c.exclusively(func() error { // which returns no error of its own
		s.mu.Lock()
		of := s.super.root
		s.unlock()
		if of.generation == 0 {
			return nil
		}
		f, err := s.disk.Open(directoryName(of.generation))
		if err == nil {
			err = errors.Join(readDirectory(newPageReader(f, &of.checkpoint, 0), &of, s.segSize, new(directoryCount)), f.Close())
		}
		if err != nil && !noDescriptors(err) {
			s.mu.Lock()
			defer s.unlock()
			c.urgent, c.rewrite = true, true
			if !errors.Is(err, fs.ErrNotExist) { // else it has made room
				s.indexDamaged(fmt.Errorf("%s: %w", directoryName(of.generation), err))
			}
		}
		return nil
	})
}
