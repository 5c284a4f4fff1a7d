package data

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// truth is what the world knows of files and no host does: for every byte what a reader
// must see, and what it may see after a mount has died with bytes that nobody had
// secured. Bytes, size and mtime are secured when fsync has returned, or when another
// mount has seen the file while the writer was well.
//
// It has a tree of its own, made of the changelog as it is committed, so that it knows
// the moment at which a truncation takes effect.
type truth struct {
	w     *world
	st    *state.State
	index uint64 // of the last entry applied
	shown uint64 // of the last one that a leader has applied: nobody can know of those that only standbys have
	files map[inode.Ino]*content
	born  map[inode.Ino]bool // all inodes that this history has made
	taken *content           // what the snapshot has that is being made

	// The entries at which the version of a leased chunk was last raised, and at which a drain has last ended.
	failed  map[chunk.ID]uint64
	drained map[chunk.Server]uint64
}

// content is one file.
type content struct {
	ino     inode.Ino
	size    uint64
	mtime   int64
	times   []int64 // mtimes that it may have: what is secured, then those of all writes since
	last    *mount  // that has written last, unless the changelog has set size or time since
	shaky   bool    // and may have lost the mtime
	given   bool    // and has given it up
	pages   map[uint64]*page
	changes uint64 // how often it has changed
	open    []*change
}

const pageSize = 4096

type page [pageSize]byte

// change is a write that is not secured.
type change struct {
	by       *mount
	serial   uint64 // content.changes with it
	off      uint64
	old, new []byte
	whole    []byte // as it was written
	size     uint64 // of the file before it
	lost     bool   // its mount may have lost it
	given    bool   // and will not write it any more
	shared   bool   // it was made under a shared W
	passed   bool   // another mount has written the file since, or the chunk if that is shared
	remnant  bool   // but for what a failed truncation has left of it
}

func (t *truth) begin(w *world) {
	*t = truth{
		w: w, st: state.New(0), files: map[inode.Ino]*content{}, failed: map[chunk.ID]uint64{}, drained: map[chunk.Server]uint64{},
		born: map[inode.Ino]bool{},
	}
}

// committed is told of entries that a master is about to apply.
func (t *truth) committed(list []journal.Committed, leads bool) {
	for i := range list {
		c := &list[i]
		if leads {
			t.shown = max(t.shown, c.Index)
		}
		if c.Err != nil || c.Index <= t.index {
			continue
		}
		if c.Index != t.index+1 {
			t.w.Failf("entry %d follows entry %d", c.Index, t.index)
		}
		t.index = c.Index
		if c.Members || len(c.Data) == 0 {
			continue
		}
		entries, err := state.DecodeBatch(c.Data)
		if err != nil {
			t.w.Failf("entry %d: %v", c.Index, err)
		}
		for k := range entries {
			t.apply(&entries[k])
		}
	}
}

func (t *truth) apply(e *state.Entry) {
	path, striped := pathOf(t.st, e.Op)
	if u := t.w.unwritten; u != nil {
		u.follow(t.w, e.Op)
	}
	res := t.st.Apply(e)
	if t.w.Tracing() {
		t.w.Notef("log %d: session %d: %T %+v: %v, inode %d", t.index, e.Session, e.Op, e.Op, res.Code, res.Ino)
	}
	if res.Code != status.OK || res.Repeat {
		return
	}
	if t.w.countLeaseEnd(e.Op); striped && t.w.coding != nil {
		t.w.coding.logged(path, e.Op)
	}
	if t.w.plan.lives {
		t.w.checkOpen()
	}
	switch op := e.Op.(type) {
	case *state.Rename:
		t.w.published(e.Session, meta.Name{Dir: op.NewParent, Name: op.NewName})
	case *state.Replace:
		t.w.published(e.Session, meta.Name{Dir: op.NewParent, Name: op.NewName})
	case *state.ReplaceBy:
		t.w.published(e.Session, meta.Name{Dir: op.NewParent, Name: op.NewName})
	case *state.Link:
		t.w.published(e.Session, meta.Name{Dir: op.Parent, Name: op.Name})
	case *state.Make:
		t.born[res.Ino] = true
		if op.What == inode.File && op.Ino == 0 { // else its mount has answered before
			t.made(res.Ino, t.attr(res.Ino).Mtime)
		}
	case *state.SetAttr:
		if f := t.files[op.Ino]; f != nil && op.Valid&(inode.SetSize|inode.SetMtime) != 0 {
			if f.changes++; op.Valid&inode.SetSize != 0 {
				f.truncate(op.Size)
			}
			f.mtime = t.attr(op.Ino).Mtime
			f.times, f.last, f.shaky, f.given = []int64{f.mtime}, nil, false, false
		}
	case *state.LeaseFail:
		t.failed[op.Chunk] = t.index
	case *state.SetDrain:
		if op.Drain.Ended != 0 {
			t.drained[op.Drain.Server] = t.index
		}
	case *state.RevokeCredential, *state.SetRule:
		t.w.access.oust()
	case *state.Share:
		f := t.files[op.To]
		f.take(t.files[op.From], uint64(op.First), uint64(op.Count), uint64(op.At))
		f.size, f.mtime = max(f.size, op.Size), t.attr(op.To).Mtime
		f.times, f.last, f.shaky, f.given = []int64{f.mtime}, nil, false, false
		f.changes++
	case *state.CreateSnap:
		t.snapped(res.Ino.Snap())
	case *state.Snapshot:
		t.taken = t.files[op.Source].copy()
	case *state.CheckedSnapshot:
		t.taken = t.files[op.Source].copy()
	case *state.SnapshotEnd:
		if !op.Drop {
			t.taken.ino = res.Ino
			t.files[res.Ino] = t.taken
		}
	}
}

// made is told of a new file.
func (t *truth) made(ino inode.Ino, mtime int64) {
	t.files[ino] = &content{ino: ino, pages: map[uint64]*page{}, mtime: mtime, times: []int64{mtime}}
}

func (t *truth) attr(ino inode.Ino) inode.Attr {
	a, _ := t.st.Attr(ino)
	return a
}

// read copies the bytes as they are now.
func (f *content) read(off uint64, p []byte) {
	for len(p) > 0 {
		at := off % pageSize
		n := min(uint64(len(p)), pageSize-at)
		if g := f.pages[off/pageSize]; g != nil {
			copy(p[:n], g[at:])
		} else {
			clear(p[:n])
		}
		p, off = p[n:], off+n
	}
}

func (f *content) write(off uint64, p []byte) {
	for len(p) > 0 {
		at := off % pageSize
		n := min(uint64(len(p)), pageSize-at)
		g := f.pages[off/pageSize]
		if g == nil {
			g = new(page)
			f.pages[off/pageSize] = g
		}
		copy(g[at:], p[:n])
		p, off = p[n:], off+n
	}
}

// truncate is logged when it happens: what it cuts is gone for good.
func (f *content) truncate(size uint64) {
	f.cut(size)
	f.size = size
	for _, c := range f.open {
		keep := max(size, c.off) - c.off
		clear(c.new[min(keep, uint64(len(c.new))):])
		clear(c.old[min(keep, uint64(len(c.old))):])
		c.whole = c.whole[:min(keep, uint64(len(c.whole)))]
		c.size = size
	}
}

// cut makes everything from size on zeros.
func (f *content) cut(size uint64) {
	for n, g := range f.pages {
		if n*pageSize >= size {
			delete(f.pages, n)
		} else if (n+1)*pageSize > size {
			clear(g[size%pageSize:])
		}
	}
}

// wrote is told of a write, or of zeros, at the moment when it
// counts for the mount's programs.
func (t *truth) wrote(m *mount, ino inode.Ino, off uint64, p []byte, mtime int64) {
	f, shared := t.files[ino], m.file(ino).caps.Shared()
	for _, c := range f.open {
		// A mount writes only when it has decided about what was stranded. What is in doubt still was told by a Commit
		// whose answer came late, and is not written again.
		c.given = c.given || c.by == m && c.lost
		if c.by == m && !c.lost && c.passed { // it was delivered before the other one wrote
			c.whole = nil
		}
		c.passed = c.passed || c.by != m && (!shared || !c.shared || c.sameChunk(off))
	}
	c := &change{by: m, off: off, old: make([]byte, len(p)), new: append([]byte(nil), p...), whole: p, size: f.size, shared: shared}
	if shared && f.last != nil && f.mtime-mtime < int64(time.Microsecond) { // each writer adds a nanosecond
		mtime = max(mtime, f.mtime)
	}
	f.read(off, c.old)
	f.write(off, p)
	f.size, f.mtime, f.last, f.shaky, f.given = max(f.size, off+uint64(len(p))), mtime, m, false, false
	f.times = append(f.times, mtime)
	f.changes++
	c.serial = f.changes
	f.open = append(f.open, c)
}

// synced is told that fsync has returned which began when the file had changed so often. What its mount
// may have lost is secured with it, but for what was given up: of that the program was told
// before, or it has opened the file since.
func (t *truth) synced(m *mount, ino inode.Ino, changes uint64, datasync bool) {
	f := t.files[ino]
	alone := !slices.ContainsFunc(f.open, func(c *change) bool { return c.by != m && (c.shared || m.file(ino).shared) })
	if a := t.attr(ino); !t.w.plan.notes && alone && f.last == m && !f.shaky && f.changes == changes && (a.Size != f.size || a.Mtime != f.mtime && !datasync) {
		t.w.Failf("%s: fsync of file %d has returned, but its size in the changelog is %d, mtime %d, not %d, %d", m.host, ino, a.Size, a.Mtime, f.size, f.mtime)
	}
	if f.last == m && f.changes == changes && !datasync && !f.given {
		f.times = []int64{f.mtime}
	}
	f.settle(func(c *change) bool { return c.by == m && !c.given && c.serial <= changes })
}

// settle notes that changes are secured: nothing that was there before can come back.
func (f *content) settle(which func(*change) bool) {
	kept := f.open[:0]
	for _, c := range f.open {
		if !which(c) {
			kept = append(kept, c)
			continue
		}
		for _, o := range kept {
			if o.hide(c.off, c.new); c.shared && len(c.whole) > 0 {
				o.size = max(o.size, c.off+uint64(len(c.whole)))
			}
		}
	}
	clear(f.open[len(kept):])
	f.open = kept
}

// learn notes what was seen in place of a change, from..to, where nothing newer lies over it.
func (f *content) learn(i int, from, to uint64, p []byte) {
	off := to - uint64(len(p))
	for _, c := range f.open[i+1:] {
		if lo, hi := max(from, c.off), min(to, c.off+uint64(len(c.new))); lo < hi && !c.doubtful() {
			f.learn(i, from, lo, p[:lo-off])
			f.learn(i, hi, to, p[hi-off:])
			return
		}
	}
	f.open[i].hide(from, p[from-off:])
}

// hide notes that bytes are known: the change does not leave them in doubt any more.
func (c *change) hide(off uint64, p []byte) {
	lo, hi := max(off, c.off), min(off+uint64(len(p)), c.off+uint64(len(c.new)))
	if lo < hi {
		copy(c.old[lo-c.off:hi-c.off], p[lo-off:])
		copy(c.new[lo-c.off:hi-c.off], p[lo-off:])
	}
}

// doubted is told that a mount may lose what it has not secured.
func (t *truth) doubted(m *mount, ino inode.Ino) {
	if f := t.files[ino]; f != nil {
		for _, c := range f.open {
			c.lost = c.lost || c.by == m
		}
		f.shaky = f.shaky || f.last == m
	}
}

// forfeited is told that a mount has given up what was in doubt, or a part of it.
func (t *truth) forfeited(m *mount, ino inode.Ino) {
	t.doubted(m, ino)
	f := t.files[ino]
	f.given = f.given || f.last == m
	for _, c := range f.open {
		if c.by == m {
			c.given, c.remnant = true, false
		}
	}
}

// withdrew is told that a mount neither writes what was in doubt nor reports a loss. So readers must find all of it.
func (t *truth) withdrew(m *mount, ino inode.Ino) {
	f := t.files[ino]
	f.given = f.given || f.last == m
	f.settle(func(c *change) bool { return c.by == m && !c.given })
}

// cutFailed is told that a program has got an error from a truncation. The mount has dropped what it had not sent, and
// goes on with the rest.
func (t *truth) cutFailed(m *mount, ino inode.Ino) {
	left := slices.DeleteFunc(slices.Clone(t.files[ino].open), func(c *change) bool { return c.by != m || c.given && !c.remnant })
	t.forfeited(m, ino)
	for _, c := range left {
		c.remnant = true
	}
}

// regained is told that a mount goes on with all that was in doubt.
func (t *truth) regained(m *mount, a *inode.Attr) {
	f := t.files[a.Ino]
	if logged := t.attr(a.Ino).Size; a.Size < logged && m.file(a.Ino).shared {
		t.w.Failf("%s has regained W on file %d with size %d, and would cut it from %d", m.host, a.Ino, a.Size, logged)
	}
	for _, c := range f.open {
		if c.by == m && !c.lost && c.passed { // as in wrote
			continue
		}
		c.passed = c.passed || c.by != m
		if c.by == m && c.remnant { // it may come once more, over whatever was seen meanwhile
			f.open = append(f.open, &change{by: m, off: c.off, old: slices.Clone(c.whole), new: slices.Clone(c.whole), size: c.size, lost: true, given: true})
		}
		if c.by == m && !c.given {
			c.lost, c.passed = false, false
			f.write(c.off, c.whole)
			// What lay behind a size that was seen meanwhile is in doubt again, over zeros.
			c.old, c.new = append(c.old, make([]byte, max(len(c.whole)-len(c.old), 0))...),
				append(slices.Clone(c.whole), c.new[min(len(c.whole), len(c.new)):]...)
		}
	}
	f.cut(a.Size)
	f.size, f.mtime, f.last, f.shaky, f.given = a.Size, a.Mtime, m, false, false
	f.times = append(f.times, a.Mtime) // as for any write: a reader may have secured the time before it
	f.changes++
}

// doubtful tells whether a change may be lost.
func (c *change) doubtful() bool { return c.lost || !c.by.alive() }

// seen compares what a program on a mount has seen of a file with what it must see.
func (t *truth) seen(m *mount, a *inode.Attr, off uint64, p []byte) {
	f := t.files[a.Ino]
	doubt := false
	for _, c := range f.open {
		doubt = doubt || c.by != m && c.doubtful() || c.lost
	}
	if a.Size != f.size || a.Mtime != f.mtime {
		old := f.last != nil && (f.shaky || f.last != m && !f.last.alive())
		if !f.sizeMayBe(a.Size, doubt) || a.Mtime != f.mtime && !(old && slices.Contains(f.times, a.Mtime)) {
			t.w.Failf("%s sees file %d with size %d and mtime %d; they are %d and %d (in doubt: %v, %v)%s", m.host, a.Ino, a.Size, a.Mtime, f.size, f.mtime, doubt, old, f.unsecured())
		}
		t.w.stats.Doubts++
		f.cut(a.Size)
		f.size, f.mtime = a.Size, a.Mtime
		f.changes++
		for _, c := range f.open {
			if keep := max(a.Size, c.off) - c.off; keep < uint64(len(c.new)) {
				c.old, c.new = c.old[:keep], c.new[:keep]
			}
		}
	}
	if f.last != m && (f.last == nil || f.last.alive()) {
		f.times = []int64{f.mtime}
	}
	want := buffer.Get(len(p))
	defer buffer.Put(want)
	f.read(off, want)
	for i, same := 0, bytes.Equal(p, want); !same && i < len(p); i++ {
		if p[i] == want[i] {
			continue
		}
		if !doubt || !f.may(off+uint64(i), p[i]) {
			t.w.Failf("%s: byte %d of file %d is %#02x, it must be %#02x%s", m.host, off+uint64(i), f.ino, p[i], want[i], f.describe(off+uint64(i), p[i:], want[i:]))
		}
	}
	if doubt {
		f.write(off, p)
		t.w.stats.Doubts++
		for i, c := range f.open {
			if c.doubtful() && (c.by != m || c.given && !c.remnant) { // who has written it sees it before anybody has it
				f.learn(i, off, off+uint64(len(p)), p)
			}
		}
	}
	f.settle(func(c *change) bool { return c.by != m && !c.doubtful() }) // it was revoked, and so is durable
}

// sizeMayBe tells whether the size may be so. doubt: changes may be lost.
func (f *content) sizeMayBe(size uint64, doubt bool) bool {
	low, high := f.size, f.size
	for _, c := range f.open {
		if doubt {
			low, high = min(low, c.size), max(high, c.size)
		}
	}
	return size >= low && size <= high
}

// may tells whether a byte may have a value, since a change that made it so may be lost.
func (f *content) may(at uint64, value byte) bool {
	for _, c := range f.open {
		if at >= c.off && at < c.off+uint64(len(c.new)) && (c.old[at-c.off] == value || c.new[at-c.off] == value) {
			return true
		}
	}
	return false
}

// unsecured lists what is not secured.
func (f *content) unsecured() (text string) {
	for _, c := range f.open {
		text += fmt.Sprintf("; write of %d bytes at %d by %s, lost: %v", len(c.whole), c.off, c.by.host, c.lost)
	}
	return text
}

// describe says more about a wrong byte.
func (f *content) describe(at uint64, got, want []byte) string {
	n := 0
	for n < len(got) && got[n] != want[n] {
		n++
	}
	text := fmt.Sprintf("; %d bytes in a row are wrong, the file has %d", n, f.size)
	for _, c := range f.open {
		if at >= c.off && at < c.off+uint64(len(c.new)) {
			text += fmt.Sprintf("; unsecured write of %d bytes at %d by %s: %#02x, before %#02x", len(c.new), c.off, c.by.host, c.new[at-c.off], c.old[at-c.off])
		}
	}
	return text
}
