package state

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
)

// mContent is a chunk of the model. Files that share it have the same pointer, and so have chunks that share parts.
type mContent struct {
	parts               *[]chunk.ID // nil: it has no stripe
	k                   uint8
	length, valid       uint32
	hidden              stripe.Hidden
	bare, leased, fresh bool
	form                int // changes whenever copies that were made before would be wrong
}

type mPlace struct {
	*mContent
	counts uint32 // the file's Valid
}

type mFile struct {
	size   uint64
	places map[uint32]mPlace
}

func (f *mFile) clone() *mFile { return &mFile{f.size, maps.Clone(f.places)} }

// reach is how far the file reaches into a chunk.
func (f *mFile) reach(index uint32) uint32 {
	return uint32(min(max(int64(f.size)-int64(index)*chunk.Size, 0), chunk.Size))
}

// clip is for a file that ends where its size says.
func (f *mFile) clip() {
	for i, p := range f.places {
		if f.reach(i) == 0 {
			delete(f.places, i)
		} else {
			f.places[i] = mPlace{p.mContent, min(p.counts, f.reach(i))}
		}
	}
}

// stripeMachine codes, writes, cuts, copies and removes the files of /d and of its snapshots.
type stripeMachine struct {
	*scene
	files    map[inode.Ino]*mFile
	frozen   map[string]*mFile // what the snapshot under way will have; nil: there is none
	reserved []chunk.ID
	stored   map[chunk.ID]bool // what chunkservers keep, by the results of the ops
	forms    map[ChunkRef]int  // of all numbers that ever had, or may have had, copies
	serial   int
}

func newStripeMachine(t *rapid.T) *stripeMachine {
	x := &stripeMachine{
		scene: newScene(t, true), files: map[inode.Ino]*mFile{}, stored: map[chunk.ID]bool{}, forms: map[ChunkRef]int{},
	}
	x.do(&SetClass{codedClass})
	wide := [class.States]string{class.Keep: "ec(3,2):E,F"}
	x.do(&SetClass{ClassDef{Number: 11, Name: "wide", Rules: wide, ArchiveBy: ByMtime}})
	x.make("/d/")
	x.create(t)
	return x
}

func (x *stripeMachine) next() int { x.serial++; return x.serial }

// run applies an op that must succeed, and follows what it frees.
func (x *stripeMachine) run(op Op) Result {
	x.t.Helper()
	r := x.doAs(1, op)
	for _, f := range r.Effects.Freed {
		if !x.stored[f.ID] {
			x.t.Fatalf("%s frees %s, of which there are no copies", op, f.ID)
		}
		delete(x.stored, f.ID)
	}
	for _, k := range r.Chunks {
		if !k.Bare {
			x.stored[k.ID] = true
		}
	}
	return r
}

// copies notes that a number has copies of a form, which must be the only one that it ever has.
func (x *stripeMachine) copies(id chunk.ID, version chunk.Version, form int) {
	if was, ok := x.forms[ChunkRef{id, version}]; ok && was != form {
		x.t.Fatalf("chunk %s at version %d stands for two contents", id, version)
	}
	x.forms[ChunkRef{id, version}] = form
}

func (x *stripeMachine) file(t *rapid.T) (inode.Ino, *mFile) {
	live := slices.DeleteFunc(slices.Sorted(maps.Keys(x.files)), func(ino inode.Ino) bool {
		return !x.kept.Within(ino, inode.Root)
	})
	if len(live) == 0 {
		t.Skip("no file")
	}
	ino := rapid.SampledFrom(live).Draw(t, "file")
	return ino, x.files[ino]
}

// chunk draws a chunk that fits.
func (x *stripeMachine) chunk(t *rapid.T, fits func(*mContent) bool) (inode.Ino, ChunkSlot, *mContent) {
	var list []filePosition
	for _, ino := range slices.Sorted(maps.Keys(x.files)) {
		for _, i := range slices.Sorted(maps.Keys(x.files[ino].places)) {
			if fits(x.files[ino].places[i].mContent) {
				list = append(list, filePosition{ino, i})
			}
		}
	}
	if len(list) == 0 {
		t.Skip("no such chunk")
	}
	at := rapid.SampledFrom(list).Draw(t, "chunk")
	return at.ino, x.slot(at.ino, at.index), x.files[at.ino].places[at.index].mContent
}

type filePosition struct {
	ino   inode.Ino
	index uint32
}

func drawBytes(t *rapid.T) uint32 {
	return rapid.SampledFrom([]uint32{0, 1, 5000, 1 << 20, 9 << 20, chunk.Size, chunk.Size}).Draw(t, "bytes")
}

func drawIndex(t *rapid.T) uint32 { return rapid.Uint32Range(0, 1).Draw(t, "index") }

// draw takes n reserved chunks, in any order.
func (x *stripeMachine) draw(t *rapid.T, n int) []chunk.ID {
	for _, k := range x.run(&ReserveParts{uint32(n + rapid.IntRange(0, 1).Draw(t, "spare"))}).Chunks {
		x.copies(k.ID, 1, x.next())
		x.reserved = append(x.reserved, k.ID)
	}
	all := rapid.Permutation(x.reserved).Draw(t, "order")
	x.reserved = slices.Clone(all[n:])
	return all[:n:n]
}

func (x *stripeMachine) newStripe(t *rapid.T, c *mContent, length uint32) NewStripe {
	k := rapid.Uint8Range(2, 3).Draw(t, "k")
	ids := x.draw(t, int(k)+rapid.IntRange(1, 2).Draw(t, "m"))
	own := slices.Clone(ids)
	c.parts, c.k, c.length, c.valid, c.hidden = &own, k, length, length, nil
	return NewStripe{k, length, ids}
}

func (x *stripeMachine) create(t *rapid.T) {
	if len(x.names("/d")) >= 3 {
		t.Skip("enough files")
	}
	ino := x.run(&Make{Parent: x.at("/d"), Name: fmt.Sprint("f", x.next()), What: inode.File}).Ino
	x.files[ino] = &mFile{places: map[uint32]mPlace{}}
}

// unshare does what the leader does before a lease.
func (x *stripeMachine) unshare(ino inode.Ino, index uint32) {
	for {
		clone, shared := x.kept.Shared(ino, index)
		switch {
		case !shared:
			return
		case clone.To == 0:
			x.run(&Keep{ino, index})
		default:
			p := x.files[ino].places[index]
			own := *p.mContent
			x.files[ino].places[index] = mPlace{&own, p.counts}
			x.run(&Unshare{ino, index, clone.To})
		}
	}
}

func (x *stripeMachine) lease(t *rapid.T) {
	ino, _ := x.file(t)
	x.leaseAt(ino, drawIndex(t))
}

func (x *stripeMachine) leaseAt(ino inode.Ino, index uint32) {
	f := x.files[ino]
	x.unshare(ino, index)
	k := x.run(&Lease{ino, index, 1}).Chunks[0]
	p := f.places[index]
	switch {
	case p.mContent == nil:
		p = mPlace{&mContent{fresh: true}, chunk.Size}
	case p.leased:
		return
	case p.bare:
		p.valid, p.counts, p.bare, p.fresh = min(p.valid, p.counts), chunk.Size, false, true
	}
	if p.leased = true; p.fresh {
		p.form = x.next()
		x.copies(k.ID, 1, p.form)
	}
	f.places[index] = p
}

func leased(c *mContent) bool   { return c.leased }
func unleased(c *mContent) bool { return !c.leased }

// ended is the end of a lease in a file that has its final size.
func (x *stripeMachine) ended(f *mFile, index uint32, written bool) {
	c := f.places[index].mContent
	switch {
	case f.reach(index) == 0, !written && c.fresh && c.parts == nil:
		delete(f.places, index)
	case !written && c.fresh:
		c.bare, c.valid, c.form = true, min(c.valid, f.reach(index)), x.next()
	case written && !c.fresh:
		c.form = x.next()
	}
	c.leased, c.fresh = false, false
}

func (x *stripeMachine) commit(t *rapid.T) {
	ino, k, c := x.chunk(t, leased)
	f, written := x.files[ino], rapid.Bool().Draw(t, "written")
	f.size = max(f.size, uint64(k.Index)*chunk.Size+uint64(drawBytes(t)))
	o := CommitFile{Ino: ino, Size: f.size, Mtime: x.now, Ended: []LeaseEnd{{k.Index, k.ID, k.Version, written}}}
	if written && rapid.Bool().Draw(t, "trimmed") {
		o.Trimmed = []uint32{k.Index}
		c.valid = min(c.valid, f.places[k.Index].counts)
		f.places[k.Index] = mPlace{c, chunk.Size}
	}
	if rapid.Bool().Draw(t, "has holes") {
		o.Ended = append(o.Ended, LeaseEnd{Index: k.Index, Version: 7})
	}
	x.run(&Commit{[]CommitFile{o}})
	x.ended(f, k.Index, written)
}

func (x *stripeMachine) dropLease(t *rapid.T) {
	ino, k, c := x.chunk(t, leased)
	f, written := x.files[ino], !c.fresh || rapid.Bool().Draw(t, "written")
	o := &LeaseDrop{Chunk: k.ID}
	if written {
		o.Version = k.Version + 1
		f.places[k.Index] = mPlace{c, min(f.places[k.Index].counts, f.reach(k.Index))}
	}
	x.run(o)
	x.ended(f, k.Index, written)
}

func (x *stripeMachine) seal(t *rapid.T) {
	ino, k, c := x.chunk(t, func(c *mContent) bool { return c.fresh })
	length := max(drawBytes(t), min(c.valid, k.Valid))
	x.run(&SealStripe{ino, k.Index, k.ID, x.newStripe(t, c, length)})
	x.files[ino].places[k.Index] = mPlace{c, chunk.Size}
}

func (x *stripeMachine) hide(t *rapid.T) {
	ino, k, c := x.chunk(t, func(c *mContent) bool { return c.leased && c.parts != nil })
	from := rapid.Uint32Range(0, stripe.Units-1).Draw(t, "from")
	to := rapid.Uint32Range(from+1, stripe.Units).Draw(t, "to")
	x.run(&Hide{ino, k.Index, k.ID, from, to})
	c.hidden = c.hidden.With(from, to)
}

func (x *stripeMachine) code(t *rapid.T) {
	_, k, c := x.chunk(t, unleased)
	x.run(&SetStripe{k.ID, k.Version, x.newStripe(t, c, drawBytes(t))})
	c.bare, c.form = true, x.next()
}

func (x *stripeMachine) uncode(t *rapid.T) {
	_, k, c := x.chunk(t, func(c *mContent) bool { return !c.leased && c.parts != nil })
	whole := x.draw(t, 1)[0]
	x.run(&Unstripe{k.ID, k.Version, whole})
	*c = mContent{form: x.forms[ChunkRef{whole, 1}]}
}

func (x *stripeMachine) dropOverlay(t *rapid.T) {
	_, k, c := x.chunk(t, func(c *mContent) bool { return !c.leased && c.parts != nil && !c.bare })
	x.run(&DropOverlay{k.ID, k.Version})
	c.bare, c.form = true, x.next()
}

func (x *stripeMachine) rebuild(t *rapid.T) {
	_, _, c := x.chunk(t, func(c *mContent) bool { return c.parts != nil })
	old := rapid.Permutation(*c.parts).Draw(t, "lost")[:rapid.IntRange(1, 2).Draw(t, "parts")]
	o := &ReplaceParts{slices.Clone(old), x.draw(t, len(old))}
	x.run(o)
	for i, id := range o.Old {
		(*c.parts)[slices.Index(*c.parts, id)] = o.New[i]
	}
}

func (x *stripeMachine) truncate(t *rapid.T) {
	ino, f := x.file(t)
	was := f.size
	f.size = uint64(drawIndex(t))*chunk.Size + uint64(drawBytes(t))
	x.run(&SetAttr{Ino: ino, Valid: inode.SetSize, Size: f.size})
	if last := f.places[uint32(f.size/chunk.Size)]; f.size <= was || last.mContent != nil && last.leased {
		f.clip()
	}
	maps.DeleteFunc(f.places, func(i uint32, _ mPlace) bool { return f.reach(i) == 0 })
}

func (x *stripeMachine) share(t *rapid.T) {
	from, k, c := x.chunk(t, unleased)
	to, f := x.file(t)
	at := drawIndex(t)
	if old := f.places[at]; from == to && at == k.Index || old.mContent != nil && old.leased {
		t.Skip("it cannot go there")
	}
	f.size = max(f.size, uint64(at)*chunk.Size+1<<20)
	x.run(&Share{from, k.Index, 1, to, at, f.size})
	f.places[at] = mPlace{c, k.Valid}
}

func (x *stripeMachine) remove(t *rapid.T) {
	ino, _ := x.file(t)
	var o Remove
	x.kept.Names(ino, func(parent inode.Ino, name string) { o = Remove{Parent: parent, Name: name} })
	if rapid.Bool().Draw(t, "for good") {
		x.run(&o)
	} else {
		x.run(&DiscardBy{o, x.by})
	}
}

// snapshot begins a copy of /d, or takes it one step further.
func (x *stripeMachine) snapshot(t *rapid.T) {
	k, running := x.kept.Copying()
	switch {
	case running && k.Whole:
		x.run(&SnapshotEnd{})
		for name, f := range x.frozen {
			x.files[x.at("/"+k.Name+"/"+name)] = f
		}
		x.frozen = nil
	case running:
		x.run(&SnapshotStep{rapid.Uint32Range(1, 3).Draw(t, "most")})
	case x.kept.Totals().Leases > 0 || len(x.files) > 8:
		t.Skip("somebody writes, or there are enough files")
	default:
		x.frozen = map[string]*mFile{}
		for _, name := range x.names("/d") {
			x.frozen[name] = x.files[x.at("/d/"+name)].clone()
		}
		x.run(&Snapshot{Source: x.at("/d"), Parent: inode.Root, Name: fmt.Sprint("s", x.next())})
	}
}

func (x *stripeMachine) actions() map[string]func(*rapid.T) {
	return map[string]func(*rapid.T){
		"": x.check, "create": x.create, "lease": x.lease, "commit": x.commit, "commit more": x.commit,
		"drop lease": x.dropLease, "seal": x.seal, "hide": x.hide, "code": x.code, "uncode": x.uncode,
		"drop overlay": x.dropOverlay, "rebuild": x.rebuild, "truncate": x.truncate, "share": x.share,
		"remove": x.remove, "snapshot": x.snapshot,
		"write": func(t *rapid.T) {
			x.lease(t)
			x.commit(t)
		},
		"punch": func(t *rapid.T) {
			ino, k, _ := x.chunk(t, func(c *mContent) bool { return c.parts != nil })
			x.leaseAt(ino, k.Index)
			x.hide(t)
			x.commit(t)
		},
		"clone": func(t *rapid.T) {
			ino, k, _ := x.chunk(t, func(c *mContent) bool { return c.parts != nil })
			x.unshare(ino, k.Index)
		},
		"drop parts": func(t *rapid.T) {
			x.run(&DropParts{x.reserved})
			x.reserved = nil
		},
		"class": func(t *rapid.T) {
			ino, _ := x.file(t)
			goal := rapid.SampledFrom([]uint8{2, 9, 10, 11}).Draw(t, "class")
			x.run(&SetMany{Inos: []inode.Ino{ino}, Valid: inode.SetGoal, Goal: goal})
			action := rapid.SampledFrom([]ArchiveAction{ArchiveSet, ArchiveClear}).Draw(t, "archive")
			x.run(&Archive{[]inode.Ino{ino}, action})
		},
		"expire": func(*rapid.T) { x.run(&Expire{Until: x.now + 1e12, Max: 1}) },
		"reload": func(t *rapid.T) {
			if x.frozen == nil {
				x.kept = loaded(t, saved(t, x.kept))
			}
		},
	}
}

// mUse is what all files together have of a chunk.
type mUse struct{ extent, counts uint32 }

func (x *stripeMachine) check(t *rapid.T) {
	maps.DeleteFunc(x.files, func(ino inode.Ino, _ *mFile) bool { return x.kept.slotOf(ino) == 0 })
	uses, parts := map[*mContent]mUse{}, map[chunk.ID]bool{}
	for _, f := range slices.AppendSeq(slices.Collect(maps.Values(x.files)), maps.Values(x.frozen)) {
		for i, p := range f.places {
			u := uses[p.mContent]
			uses[p.mContent] = mUse{max(u.extent, min(p.counts, f.reach(i))), max(u.counts, p.counts)}
			for i := 0; p.parts != nil && i < len(*p.parts); i++ {
				parts[(*p.parts)[i]] = true
			}
		}
	}
	for ino, f := range x.files {
		n := 0
		x.kept.FileChunks(ino, 0, 1<<31, func(k ChunkSlot) bool {
			n++
			x.checkChunk(t, ino, &k, f.places[k.Index], uses[f.places[k.Index].mContent])
			return true
		})
		if n != len(f.places) {
			t.Fatalf("inode %s has %d chunks, the model %d", ino, n, len(f.places))
		}
	}
	listed := map[chunk.ID]bool{}
	x.kept.Chunks(func(k ChunkInfo) bool {
		if k.Part != parts[k.ID] || k.Reserved != slices.Contains(x.reserved, k.ID) || !x.kept.Allocated(k.ID) {
			t.Fatalf("%+v; the model has the parts %v and has reserved %v", k, parts, x.reserved)
		}
		if !k.Bare {
			listed[k.ID] = true
		}
		return true
	})
	_, n := StripesOf(x.kept).Count()
	if !maps.Equal(listed, x.stored) || int(n) != len(parts) || int(x.kept.Totals().Chunks) != len(uses) {
		t.Fatalf("%d chunks, %d parts, %v; model: %d, %d, %v",
			x.kept.Totals().Chunks, n, listed, len(uses), len(parts), x.stored)
	}
}

func (x *stripeMachine) checkChunk(t *rapid.T, ino inode.Ino, k *ChunkSlot, p mPlace, use mUse) {
	all := StripesOf(x.kept)
	if p.mContent == nil || k.Valid != p.counts || k.Coded != (p.parts != nil) || k.Bare != p.bare ||
		k.Fresh != p.fresh || all.Extent(k.ID) != use.extent {
		t.Fatalf("inode %s has %+v with extent %d, the model %+v, %d, %+v",
			ino, k, all.Extent(k.ID), p.mContent, p.counts, use)
	}
	if !p.leased {
		x.copies(k.ID, k.Version, p.form)
	}
	if clone, _ := x.kept.Shared(ino, k.Index); clone.To != 0 {
		x.copies(clone.To, 1, p.form) // it may be made in vain
	}
	got, coded := all.At(k)
	if coded != k.Coded {
		t.Fatalf("%+v has a stripe: %v", k, coded)
	}
	if !coded {
		return
	}
	most, _ := all.Of(k.ID)
	byPart, _ := all.Of(got.IDs[0])
	if got.K != p.k || got.Length != p.length || got.Valid != min(p.valid, p.counts) ||
		most.Valid != min(p.valid, use.counts) || !bytes.Equal(got.Hidden, p.hidden) ||
		!slices.Equal(got.List(), *p.parts) || byPart.IDs != got.IDs {
		t.Fatalf("%+v has %+v, at most %d; the model %+v, %v, %+v", k, got, most.Valid, p.mContent, *p.parts, use)
	}
}

// TestStripesAtRandom compares with the model what each file sees of its stripes, and what is alive. The scene checks
// the state after each op, and that placement hears of each part with another rule.
func TestStripesAtRandom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := newStripeMachine(t)
		t.Repeat(x.actions())
		for x.frozen != nil {
			x.snapshot(t)
		}
		x.check(t)
		s := New(0)
		for i := range x.log {
			e, _, err := DecodeEntry(AppendEntry(nil, &x.log[i]))
			if err != nil {
				t.Fatal(err)
			}
			if r := s.Apply(&e); r.Code != status.OK {
				t.Fatalf("%s: %v", &e, r.Code)
			}
		}
		if !slices.EqualFunc(saved(t, s), saved(t, x.kept), sameBlock) {
			t.Fatal("the changelog gives another state")
		}
	})
}
