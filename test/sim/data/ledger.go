package data

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
)

// ledger is what the files of a site must contain. Unlike truth it does not follow the changelog, which may be set back.
type ledger []*record

// record is one file. All its data is in one chunk, and is written in whole blocks.
type record struct {
	name   string
	ino    inode.Ino
	class  safety
	base   uint64 // where its chunk begins
	data   []byte // from there on; it is replaced, never changed
	family *family
	kept   *open // by a program, for further writes; nil: it is closed

	own   [][]byte // all that data has been, also in the files that this one is a snapshot of
	vague bool     // it may have any size, and any of its own bytes or zeros
	lost  bool     // reads may fail
}

// family is what a file and its snapshots have in common. They may share stored blocks.
type family struct {
	ruined   []int // blocks that were damaged in all copies
	unshared bool  // its versions may be stored apart: one of them was coded or healed, or see noteSplit

	removed ledger // as they were last
}

func (r *record) String() string { return fmt.Sprintf("file %q (%d, %v)", r.name, r.ino, r.class) }

func (r *record) blocks() int { return (len(r.data) + pageSize - 1) / pageSize }

// blockOf returns a block of some data, as far as that reaches.
func blockOf(data []byte, block int) []byte {
	return data[min(len(data), block*pageSize):min(len(data), (block+1)*pageSize)]
}

// become notes new contents.
func (r *record) become(data []byte) {
	r.data, r.own = data, append(slices.Clip(r.own), data)
}

// resized returns a copy of the data with another length.
func (r *record) resized(n int) []byte {
	data := make([]byte, n)
	copy(data, r.data)
	return data
}

func (l ledger) clone() (copied ledger) {
	for _, r := range l {
		copied = append(copied, new(*r))
	}
	return copied
}

// since returns what must be true when the metadata is that of an earlier ledger again: a file that was changed or
// removed meanwhile may be lost, and each other one is as it was.
func (l ledger) since(then ledger) ledger {
	then = then.clone()
	for _, old := range then {
		i := slices.IndexFunc(l, func(r *record) bool { return r.name == old.name })
		if i >= 0 {
			old.vague, old.lost = old.vague || l[i].vague, old.lost || l[i].lost
		}
		for _, r := range old.family.removed {
			if i < 0 && r.name == old.name { // a snapshot may have kept what it wrote before it went
				old.own = slices.Concat(old.own, r.own)
			}
		}
		if i >= 0 && len(l[i].own) == len(old.own) {
			continue
		}
		if old.vague, old.lost = true, true; i >= 0 {
			old.own = slices.Concat(old.own, l[i].own)
		}
	}
	return then
}

// checkFiles reads all files.
func (s *site) checkFiles() {
	for _, r := range slices.Concat(s.ledger, s.frozen) {
		s.checkFile(r)
	}
}

func (s *site) checkFile(r *record) {
	limit := patience
	if r.lost {
		limit = noticed
	}
	err := s.try(limit, func(m *mount) error { return s.readFile(m.file(r.ino), r) })
	if err != nil && !r.lost {
		s.Failf("%v cannot be read: %v; %s", r, err, s.describe(r))
	}
	s.Notef("%v is read: %v", r, err)
}

// readFile reads what it can of a file, and compares that with the record.
func (s *site) readFile(f *file, r *record) error {
	if err := f.enter(inode.R); err != nil {
		return err
	}
	size := int(max(f.attr.Size, r.base) - r.base)
	f.proto.Leave(inode.R)
	if size != len(r.data) && !r.vague {
		s.Failf("%v has %d bytes, and must have %d", r, size, len(r.data))
	}
	p := borrow(size)
	defer release(p)
	s.stats.Reads++
	whole := f.fetchOnce(r.base, p) == nil
	for block := 0; block*pageSize < size; block++ {
		got, mayFail := blockOf(p, block), r.lost || slices.Contains(r.family.ruined, block)
		var err error
		for wait := seed.Ms; !whole; wait = min(2*wait, 2000*seed.Ms) {
			if err = f.fetchOnce(r.base+uint64(block*pageSize), got); err == nil || mayFail {
				break
			}
			s.Sleep(wait)
		}
		if err == nil {
			s.checkBlock(r, block, got)
		}
	}
	return nil
}

// fetchOnce is a read that gives up when neither the cached location serves nor a fresh one.
func (f *file) fetchOnce(at uint64, p []byte) error {
	if err := f.enter(inode.R); err != nil {
		return err
	}
	defer f.proto.Leave(inode.R)
	index, off := uint32(at/chunk.Size), uint32(at%chunk.Size)
	for range 2 {
		loc, hole, err := f.locate(index)
		if clear(p); err != nil || hole || off >= loc.Valid || len(p) == 0 {
			return err
		}
		if loc.Stripe != nil && f.fetchCoded(&loc, off, p) || loc.Stripe == nil && f.fetchCopy(&loc, off, p) {
			return nil
		}
		f.layout.Invalidate(loc)
	}
	return status.IO
}

// checkBlock compares a block that was read with what the file has, or may have.
func (s *site) checkBlock(r *record, block int, got []byte) {
	if bytes.Equal(got, blockOf(r.data, block)) {
		return
	}
	written := bytes.TrimRight(got, "\x00") // no program writes zeros
	has := func(data []byte) bool { return bytes.HasPrefix(blockOf(data, block), written) }
	what := "bytes that it has never had"
	switch own := len(written) == 0 || slices.ContainsFunc(r.own, has); {
	case own && r.vague:
		return
	case len(written) == 0:
		what = "zeros"
	case own:
		what = "old bytes"
	}
	for _, other := range s.ledger {
		if !slices.ContainsFunc(r.own, has) && len(written) > 0 && slices.ContainsFunc(other.own, has) {
			what = fmt.Sprint("bytes of ", other)
		}
	}
	s.Failf("block %d of %v shows %s; %s", block, r, what, s.describe(r))
}
