package data

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// visitor is a program that keeps no file open, so that chunks come to rest and are coded, and whose calls are about as
// large as the units and rows of a stripe.
func (m *mount) visitor() {
	w := m.w
	for !w.Calm {
		if w.Sleep(w.Between(0, 4*w.plan.think)); len(w.files) > 0 {
			m.visitFile(pick(w, w.files))
		}
	}
}

// visitFile copies a file, or opens it for a few calls.
func (m *mount) visitFile(ino inode.Ino) {
	w := m.w
	m.busy++
	defer func() { m.busy-- }()
	if w.One(w.plan.copy) {
		if err := m.copyWork(ino); err != nil {
			w.Notef("%s: %v", m.host, err)
		}
		return
	}
	f := m.openFile(ino)
	defer f.close()
	for range 1 + w.Rng.IntN(3) {
		w.stats.Ops++
		if err := f.visit(); err != nil {
			w.stats.Errors++
			w.Notef("%s: file %d: %v", m.host, f.ino, err)
			return
		}
	}
}

// disturb is called when a chunkserver begins or ends to recode a chunk. Often a program comes to its file just then.
// c may be nil.
func (c *coding) disturb(id chunk.ID) {
	if c == nil {
		return
	}
	w := c.w
	k, _ := w.truth.st.Chunk(id)
	if w.Calm || !slices.Contains(w.files, k.Ino) && !slices.Contains(w.cold, k.Ino) || !w.One(4) {
		return
	}
	m := pick(w, w.mounts)
	m.After(w.Between(0, pick(w, []seed.Nanos{100 * seed.Us, 3 * seed.Ms})), func() {
		m.Go(func() { m.visitFile(k.Ino) })
	})
}

// blanks clears some of what a program writes. Over a stripe stored zeros are not the same as a hole.
func (c *coding) blanks(p []byte) {
	switch w := c.w; w.Rng.IntN(12) {
	case 0:
		clear(p)
	case 1:
		from := w.Rng.IntN(len(p))
		clear(p[from:min(len(p), from+w.Rng.IntN(2*stripe.Unit))])
	}
}

// visit is one call of a visitor, or a few.
func (f *open) visit() error {
	w := f.m.w
	switch what := w.Rng.IntN(20); {
	case what < 3:
		return f.stream()
	case what < 6:
		if err := f.punch(f.units()); err != nil || w.access != nil || !w.One(3) {
			return err
		}
		return f.writeShared()
	case what < 7:
		off, n := f.units()
		return f.write(off, n, false)
	case what < 12:
		f.lookUp()
		return f.look(f.units())
	case what < 14:
		return f.fsync(w.One(3))
	}
	return f.work(w.Rng.IntN(100))
}

// writeShared writes to a file that has just been copied, before its overlay and its hidden units are folded.
func (f *open) writeShared() error {
	if err := f.m.snapshot(f.ino); err != nil {
		return err
	}
	return f.write(f.place(), f.m.w.size(), false)
}

// chunkStart draws the beginning of a chunk that programs use.
func (f *open) chunkStart() uint64 {
	if w := f.m.w; w.plan.far && w.One(4) {
		return chunk.Size
	}
	return 0
}

// units draws a range of whole units, of which each end may be a little off.
func (f *open) units() (off uint64, n int) {
	w := f.m.w
	edge := func(unit int) int {
		if w.One(3) {
			return max(0, unit*stripe.Unit+w.Rng.IntN(2*pageSize)-pageSize)
		}
		return unit * stripe.Unit
	}
	first := w.Rng.IntN(3)
	from, to := edge(first), edge(first+1+w.Rng.IntN(2))
	if off = f.chunkStart(); off > 0 && w.One(2) {
		off -= stripe.Unit
	}
	return off + uint64(from), to - from
}

// stream writes a chunk from its beginning on, mostly in place of all that it had.
func (f *open) stream() error {
	w, off := f.m.w, f.chunkStart()
	if !w.One(3) {
		size := off + uint64(w.Rng.IntN(2)*w.Rng.IntN(stripe.Unit))
		w.Notef("%s: truncates file %d to %d", f.m.host, f.ino, size)
		if err := f.set(wire.SetAttr{Valid: wire.SetSize, Size: size}); err != nil {
			return err
		}
	}
	for left := 1 + w.Rng.IntN(pick(w, []int{stripe.Unit, window, 3 * window / 2})); left > 0; {
		n := min(left, pick(w, []int{stripe.Unit, 1 + w.Rng.IntN(window)}))
		if err := f.write(off, n, false); err != nil {
			return err
		}
		off, left = off+uint64(n), left-n
		w.Sleep(w.Between(0, pick(w, []seed.Nanos{2 * seed.Ms, 2 * seed.Ms, 60 * seed.Ms})))
	}
	if w.One(2) {
		return f.fsync(w.One(3))
	}
	return nil
}
