package state

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
)

// codedClass has other labels for the parts in each state, and copies while it is written and in the trash.
var codedClass = ClassDef{
	Number: 10, Name: "coded", Rules: [class.States]string{"2W", "ec(2,1):A,B", "ec(2,1):C,D", "2T"},
	ArchiveBy: ByMtime,
}

const codedSize = 3 << 20

func (c *scene) doAs(session uint64, op Op) Result {
	c.t.Helper()
	r := c.tryAs(session, op)
	if r.Code != status.OK || r.Codes != nil {
		c.t.Fatalf("%s: %v %v", op, r.Code, r.Codes)
	}
	return r
}

func (c *scene) slot(ino inode.Ino, index uint32) (found ChunkSlot) {
	c.kept.FileChunks(ino, index, 1, func(k ChunkSlot) bool { found = k; return true })
	return found
}

func (c *scene) reserve(n uint32) (ids []chunk.ID) {
	for _, k := range c.do(&ReserveParts{n}).Chunks {
		ids = append(ids, k.ID)
	}
	return ids
}

// encode gives the first chunk of a file a stripe of ec(2,1).
func (c *scene) encode(ino inode.Ino) Result {
	c.t.Helper()
	k := c.slot(ino, 0)
	return c.do(&SetStripe{k.ID, k.Version, NewStripe{2, codedSize, c.reserve(3)}})
}

// stripe returns that of the first chunk of a file.
func (c *scene) stripe(ino inode.Ino) *Stripe {
	c.t.Helper()
	k := c.slot(ino, 0)
	t, coded := StripesOf(c.kept).At(&k)
	if !coded {
		c.t.Fatalf("%+v has no stripe", k)
	}
	return &t
}

// endLease ends that of the first chunk of a file.
func (c *scene) endLease(ino inode.Ino, size uint64, written bool, trimmed ...uint32) Result {
	c.t.Helper()
	k := c.slot(ino, 0)
	f := CommitFile{Ino: ino, Size: size, Trimmed: trimmed, Ended: []LeaseEnd{{0, k.ID, k.Version, written}}}
	return c.doAs(1, &Commit{[]CommitFile{f}})
}

// duplicate makes a file that shares the first chunk of another one.
func (c *scene) duplicate(from inode.Ino, path string) inode.Ino {
	c.make(path)
	c.do(&Share{From: from, Count: 1, To: c.at(path), Size: codedSize})
	return c.at(path)
}

func (c *scene) unshare(ino inode.Ino) Result {
	clone, _ := c.kept.Shared(ino, 0)
	return c.do(&Unshare{ino, 0, clone.To})
}

// codedScene has the file /d/f of codedClass, with one chunk that is bare.
func codedScene(t *testing.T) (*scene, inode.Ino) {
	c := classScene(t, codedClass)
	f := c.at("/d/f")
	c.write(f, codedSize)
	c.encode(f)
	return c, f
}

func wantFreed(t *testing.T, r Result, want ...chunk.ID) {
	t.Helper()
	var got []chunk.ID
	for _, f := range r.Effects.Freed {
		got = append(got, f.ID)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("freed %v, not %v", got, want)
	}
}

func TestFewOfManyClonesAreAskedWherePartsBelong(t *testing.T) {
	for clones, want := range map[int]uint8{maxRivals - 1: 9, maxRivals: codedClass.Number} {
		c, f := codedScene(t)
		for i := range clones { // each comes into the ring before the earlier ones
			clone := c.duplicate(f, fmt.Sprint("/d/clone", i))
			if c.unshare(clone); i == 0 {
				c.do(&SetAttr{Ino: clone, Valid: inode.SetGoal, Goal: 9})
			}
		}
		if part, _ := c.kept.Chunk(c.stripe(f).IDs[0]); part.Class != want {
			t.Errorf("with %d clones the parts follow class %d", clones, part.Class)
		}
	}
}

func TestSetStripe(t *testing.T) {
	c := classScene(t, codedClass)
	f := c.at("/d/f")
	c.doAs(1, &Commit{[]CommitFile{{Ino: f, Size: codedSize, Ended: []LeaseEnd{{Version: 5}}}}})
	old, ids := c.slot(f, 0), c.reserve(3)
	before, _ := c.kept.Attr(f)
	if k, _ := c.kept.Chunk(ids[0]); !k.Reserved || k.Part || k.Goal != 1 || k.Version != 1 ||
		!slices.Equal(StripesOf(c.kept).Reserved(), ids) {
		t.Fatalf("a reserved chunk is %+v", k)
	}
	r := c.do(&SetStripe{old.ID, old.Version, NewStripe{2, codedSize, ids}})
	wantFreed(t, r, old.ID)
	k := c.slot(f, 0)
	if _, known := c.kept.Chunk(old.ID); known || !c.kept.Allocated(old.ID) || !k.Bare || !k.Coded || r.Chunks[0] != k {
		t.Fatalf("%+v has become %+v, and is known: %v", old, k, known)
	}
	if after, _ := c.kept.Attr(f); after != before {
		t.Fatalf("the file was %+v and is %+v", before, after)
	}
	for i, label := range []string{"A", "A", "B"} {
		part, _ := c.kept.Chunk(ids[i])
		of, _ := StripesOf(c.kept).Of(ids[i])
		if !part.Part || part.Reserved || part.Ino != f || part.Goal != 1 || part.Class != 10 ||
			part.Rule.String() != label || of.Chunk != k.ID ||
			of.Geometry != (stripe.Geometry{K: 2, M: 1}) || !slices.Equal(of.List(), ids) {
			t.Fatalf("part %d is %+v of %+v", i, part, of)
		}
	}
	if coded, parts := StripesOf(c.kept).Count(); coded != 1 || parts != 3 || c.kept.Totals().Chunks != 1 {
		t.Fatalf("%d coded, %d parts, %+v", coded, parts, c.kept.Totals())
	}
	wantFreed(t, c.do(&DropParts{append(ids, k.ID)}))
	wantFreed(t, c.encode(f), ids...)
	last := c.stripe(f).List()
	wantFreed(t, c.do(&Punch{c.slot(f, 0).ID}), last...)
	for _, b := range saved(t, c.kept) {
		if bytes.Contains(b.bytes, []byte(tableStripes)) || strings.HasPrefix(b.section, tableStripes) {
			t.Fatalf("section %s speaks of stripes, and there are none", b.section)
		}
	}
}

func TestStripeRefusals(t *testing.T) {
	c, f := codedScene(t)
	c.make("/plain", "/fresh", "/overlaid")
	plain, fresh, overlaid := c.at("/plain"), c.at("/fresh"), c.at("/overlaid")
	c.write(plain, codedSize)
	c.write(overlaid, codedSize)
	c.encode(overlaid)
	c.write(overlaid, codedSize)
	again := c.doAs(1, &Lease{overlaid, 0, 1}).Chunks[0]
	open := c.doAs(1, &Lease{fresh, 0, 2}).Chunks
	c.doAs(1, &SealStripe{fresh, 0, open[0].ID, NewStripe{2, 100, c.reserve(3)}})
	bare, whole := c.slot(f, 0).ID, c.slot(plain, 0).ID
	parts, other, free := c.stripe(f).List(), c.stripe(fresh).List(), c.reserve(3)
	good := NewStripe{2, 100, free}
	for code, ops := range map[status.Code][]Op{
		status.Invalid: {
			&ReserveParts{0}, &ReserveParts{maxReserved + 1},
			&SetStripe{whole, 1, NewStripe{3, 100, free}}, &SetStripe{whole, 1, NewStripe{1, 100, free}},
			&SetStripe{whole, 1, NewStripe{2, chunk.Size + 1, free}},
			&SetStripe{whole, 1, NewStripe{2, 1, append(free[:2:2], free[0])}},
			&SealStripe{fresh, 1, open[0].ID, good}, &SealStripe{plain, 0, open[0].ID, good},
			&SealStripe{overlaid, 0, again.ID, NewStripe{2, chunk.Size, free}},
			&SealStripe{fresh, 0, open[0].ID, NewStripe{2, 99, free}},
			&ReplaceParts{}, &ReplaceParts{parts[:1], free[:2]},
			&ReplaceParts{[]chunk.ID{parts[0], parts[0]}, free[:2]},
			&ReplaceParts{[]chunk.ID{parts[0], other[0]}, free[:2]},
			&ReplaceParts{parts[:2], []chunk.ID{free[0], free[0]}},
			&Unstripe{whole, 1, free[0]}, &DropOverlay{whole, 1}, &DropOverlay{bare, 1}, &Adopt{bare, 2},
			&Hide{fresh, 1, open[1].ID, 0, 1}, &Hide{fresh, 0, open[0].ID, 1, 1},
			&Hide{fresh, 0, open[0].ID, 0, stripe.Units + 1},
		},
		status.NoChunk: {
			&SetStripe{parts[0], 1, good}, &SetStripe{free[0], 1, good}, &SetStripe{whole, 1, NewStripe{2, 100, parts}},
			&SetStripe{whole, 1, NewStripe{2, 100, []chunk.ID{free[0], free[1], free[2] + 1<<32}}},
			&SealStripe{fresh, 0, open[0].ID, NewStripe{2, 100, other}},
			&ReplaceParts{free[:1], free[1:2]}, &ReplaceParts{parts[:1], parts[1:2]},
			&ReplaceParts{[]chunk.ID{bare}, free[:1]},
			&Unstripe{bare, 1, whole}, &Unstripe{bare, 1, parts[0]},
			&Punch{parts[0]}, &Punch{free[0]}, &Adopt{parts[0], 2}, &LeaseDrop{parts[0], 1},
			&LeaseFail{f, 0, parts[0], 2},
			&Unshare{f, 0, parts[0]}, &Unshare{f, 0, free[1]},
		},
		status.Busy: {
			&SetStripe{open[0].ID, 1, good}, &Unstripe{open[0].ID, 1, free[0]}, &DropOverlay{again.ID, 2},
		},
		status.StaleVersion: {&SetStripe{whole, 2, good}, &Unstripe{bare, 2, free[0]}, &DropOverlay{bare, 2}},
		status.NoLease:      {&SealStripe{f, 0, bare, good}, &Hide{f, 0, bare, 0, 1}},
	} {
		for _, op := range ops {
			before := saved(t, c.kept)
			if r := c.kept.Apply(&Entry{Time: c.now, Session: 1, Op: op}); r.Code != code {
				t.Errorf("%s: %v, not %v", op, r.Code, code)
			}
			if !slices.EqualFunc(before, saved(t, c.kept), sameBlock) {
				t.Fatalf("%s has changed the state", op)
			}
		}
	}
}

// A stripe that was made before a lease lacks what was written under it, although the chunk has version 1 again.
func TestLeaseOutdatesAStripeInTheMaking(t *testing.T) {
	c, f := codedScene(t)
	late := &SetStripe{c.slot(f, 0).ID, 1, NewStripe{2, codedSize, c.reserve(3)}}
	c.write(f, codedSize)
	if k := c.slot(f, 0); k.Bare || !k.Coded || k.Version != 1 || c.try(late).Code != status.NoChunk {
		t.Fatalf("%s was taken for %+v", late, k)
	}
}

// The clone of an overlay must not pass for all of a chunk.
func TestUnstripeOutdatesAClone(t *testing.T) {
	c, f := codedScene(t)
	c.write(f, codedSize)
	g, old, parts := c.duplicate(f, "/g"), c.slot(f, 0), c.stripe(f).List()
	clone, _ := c.kept.Shared(g, 0)
	whole := c.reserve(1)[0]
	wantFreed(t, c.do(&Unstripe{old.ID, old.Version, whole}), append([]chunk.ID{old.ID}, parts...)...)
	if k := c.slot(g, 0); k.ID != whole || k.Coded || !k.Shared {
		t.Fatalf("the other file has %+v", k)
	}
	if r := c.try(&Unshare{g, 0, clone.To}); r.Code != status.NoChunk || !c.kept.Allocated(clone.To) {
		t.Fatalf("the old clone gives %v, or its copies would be kept", r.Code)
	}
}

func TestCutBytesOfAStripeStayAway(t *testing.T) {
	for name, cut := range map[string]func(*scene, inode.Ino){
		"bare": func(c *scene, f inode.Ino) {
			r := c.do(&SetAttr{Ino: f, Valid: inode.SetSize, Size: 70})
			if !slices.Contains(r.Effects.Goal, c.slot(f, 0).ID) {
				t.Fatal("the cut is not announced")
			}
			c.doAs(1, &Lease{f, 0, 1})
		},
		"with an overlay": func(c *scene, f inode.Ino) {
			c.write(f, codedSize)
			c.do(&SetAttr{Ino: f, Valid: inode.SetSize, Size: 70})
			c.doAs(1, &Lease{f, 0, 1})
		},
		"by a commit": func(c *scene, f inode.Ino) {
			c.doAs(1, &Lease{f, 0, 1})
			c.doAs(1, &Commit{[]CommitFile{{Ino: f, Size: 70}}})
		},
		"sealed behind the end": func(c *scene, f inode.Ino) {
			c.do(&SetAttr{Ino: f, Valid: inode.SetSize, Size: 70})
			k := c.doAs(1, &Lease{f, 0, 1}).Chunks[0]
			c.doAs(1, &SealStripe{f, 0, k.ID, NewStripe{2, codedSize, c.reserve(3)}})
			wantFreed(t, c.do(&LeaseDrop{Chunk: k.ID}), k.ID)
			c.doAs(1, &Lease{f, 0, 1})
		},
	} {
		c, f := codedScene(t)
		cut(c, f)
		c.endLease(f, codedSize, true, 0)
		if k, got := c.slot(f, 0), c.stripe(f); k.Valid != chunk.Size || got.Valid != 70 || got.Length != codedSize {
			t.Errorf("%s: %+v has %+v", name, k, got)
		}
	}
	c, f := codedScene(t)
	c.doAs(1, &Lease{f, 0, 1})
	c.doAs(1, &Commit{[]CommitFile{{Ino: f}}})
	if c.endLease(f, codedSize, true); c.stripe(f).Valid != 0 {
		t.Errorf("a leased chunk that was behind the end has %+v", c.stripe(f))
	}
}

func TestCloneOfAStripeHasItsOwnHiddenUnits(t *testing.T) {
	c, f := codedScene(t)
	punch := func(ino inode.Ino, unit uint32) {
		c.doAs(1, &Hide{ino, 0, c.doAs(1, &Lease{ino, 0, 1}).Chunks[0].ID, unit, unit + 1})
		c.endLease(ino, codedSize, true)
	}
	punch(f, 0)
	g := c.duplicate(f, "/g")
	c.unshare(g)
	punch(g, 2)
	if a, b := c.stripe(f), c.stripe(g); a.IDs != b.IDs || !bytes.Equal(a.Hidden, stripe.Hidden{}.With(0, 1)) ||
		!bytes.Equal(b.Hidden, a.Hidden.With(2, 3)) {
		t.Fatalf("the chunk has %+v, its clone %+v", a, b)
	}
}

func TestSealedChunkOfASparseFileTakesSpace(t *testing.T) {
	c := newScene(t, true)
	c.make("/f")
	f := c.at("/f")
	c.do(&SetAttr{Ino: f, Valid: inode.SetSize, Size: chunk.Size})
	k := c.doAs(1, &SparseLease{Lease{f, 0, 1}}).Chunks[0]
	c.doAs(1, &SealStripe{f, 0, k.ID, NewStripe{2, codedSize, c.reserve(3)}})
	wantFreed(t, c.endLease(f, chunk.Size, false), k.ID)
	if a, _ := c.kept.Attr(f); a.Blocks != codedSize/statBlock || !c.slot(f, 0).Bare {
		t.Fatalf("%d blocks in %+v", a.Blocks, c.slot(f, 0))
	}
}

func TestPartsFollowTheChunkThatPrevails(t *testing.T) {
	c, f := codedScene(t)
	parts := c.stripe(f).List()
	want := func(ino inode.Ino, rule string) {
		t.Helper()
		k, _ := c.kept.Chunk(parts[2])
		of, _ := StripesOf(c.kept).Of(parts[2])
		if k.Ino != ino || of.Chunk != c.slot(ino, 0).ID || (k.Rule == nil) != (rule == "") ||
			rule != "" && k.Rule.String() != rule {
			t.Fatalf("the parity part is %+v of %s, not of inode %s under %q", k, of.Chunk, ino, rule)
		}
	}
	c.doAs(1, &Lease{f, 0, 1})
	want(f, "B")
	c.endLease(f, codedSize, false)
	c.do(&Archive{[]inode.Ino{f}, ArchiveSet})
	want(f, "D")
	g := c.duplicate(f, "/g")
	if k := c.unshare(g).Chunks[0]; !k.Bare {
		t.Fatalf("the clone is %+v", k)
	}
	c.do(&SetAttr{Ino: g, Valid: inode.SetGoal, Goal: 9})
	want(g, "D") // only a chunk that stays coded says where the parts belong
	wantFreed(t, c.do(&Remove{Parent: inode.Root, Name: "g"}))
	want(f, "D")
	c.rm("/d/f")
	want(f, "")
	wantFreed(t, c.do(&Expire{Until: c.now + 1e12, Max: 9}), parts...)
}

// A snapshot under way gets the bytes that its files had when it began, so a new stripe must have them.
func TestExtentCountsWhatASnapshotStillNeeds(t *testing.T) {
	c, f := codedScene(t)
	c.do(&Snapshot{Source: c.at("/d"), Parent: inode.Root, Name: "s"})
	id := c.slot(f, 0).ID
	for _, size := range []uint64{70, 0} {
		c.do(&SetAttr{Ino: f, Valid: inode.SetSize, Size: size})
		if of, _ := StripesOf(c.kept).Of(id); StripesOf(c.kept).Extent(id) != codedSize || of.Valid != codedSize {
			t.Fatalf("at size %d the extent is %d, and %d are valid", size, StripesOf(c.kept).Extent(id), of.Valid)
		}
	}
	c.do(&SetStripe{id, 1, NewStripe{3, codedSize, c.reserve(4)}})
	c.do(&SnapshotStep{100})
	c.do(&SnapshotEnd{})
	if got := c.stripe(c.at("/s/f")); got.K != 3 || got.Valid != codedSize {
		t.Fatalf("the copy has %+v", got)
	}
}

func TestStripesGiveNoNumberOfALostHistory(t *testing.T) {
	c, f := codedScene(t)
	c.do(&Leap{1})
	k := c.doAs(1, &Lease{f, 0, 1}).Chunks[0]
	c.endLease(f, codedSize, false)
	for _, id := range []chunk.ID{k.ID, c.slot(f, 0).ID, c.encode(f).Chunks[0].ID, c.stripe(f).IDs[0]} {
		if id>>32 < leapUses {
			t.Errorf("chunk %s may have been given before", id)
		}
	}
}

func TestStripesRetireWornOutSlots(t *testing.T) {
	c, f := codedScene(t)
	worn := []uint32{uint32(c.slot(f, 0).ID), uint32(c.stripe(f).IDs[0])}
	for _, slot := range worn {
		c.kept.chunks.mut(slot).uses = maxUses
	}
	now := c.encode(f).Chunks[0].ID
	for _, id := range append(c.reserve(9), now) {
		if slices.Contains(worn, uint32(id)) {
			t.Errorf("chunk %s has a slot that is worn out", id)
		}
	}
}

// allOfStripes makes a state that has records in all tables of stripes.
func allOfStripes(t *testing.T) (*scene, inode.Ino) {
	c, f := codedScene(t)
	c.unshare(c.duplicate(f, "/g"))
	c.duplicate(c.at("/g"), "/h")
	c.doAs(1, &Hide{f, 0, c.doAs(1, &Lease{f, 0, 1}).Chunks[0].ID, 1, 3})
	c.unshare(c.duplicate(c.at("/g"), "/gone"))
	c.do(&Remove{Parent: inode.Root, Name: "gone"})
	c.reserve(2)
	return c, f
}

func TestViewKeepsItsStripes(t *testing.T) {
	c, f := allOfStripes(t)
	v := c.kept.Freeze()
	defer v.Release()
	before := images(t, v)
	c.doAs(1, &Hide{f, 0, c.slot(f, 0).ID, 7, 9})
	c.do(&ReplaceParts{c.stripe(f).List()[:2], StripesOf(c.kept).Reserved()})
	c.endLease(f, codedSize, false)
	c.encode(f)
	c.encode(c.at("/g"))
	if !bytes.Equal(before, images(t, v)) {
		t.Fatal("a view has changed")
	}
}

// An image that passed its checksums and is wrong all the same is refused, or can be read without a panic or a circle.
func TestDamagedStripesAreRefusedOrReadable(t *testing.T) {
	c, _ := allOfStripes(t)
	list, refused := saved(t, c.kept), 0
	for _, b := range list {
		if !strings.HasPrefix(b.section, tableStripes) && b.section != "chunks" {
			continue
		}
		for at := range b.bytes {
			if b.section == "chunks" && !StripesOf(c.kept).isPart(uint32(at)/uint32(unsafe.Sizeof(chunkRec{}))) {
				continue
			}
			for _, flip := range []byte{1, 2, 7, 0xc0} {
				b.bytes[at] ^= flip
				if !readDamaged(list) {
					refused++
				}
				b.bytes[at] ^= flip
			}
		}
	}
	if refused == 0 || !readDamaged(list) {
		t.Fatalf("%d damaged images were refused, or the whole one", refused)
	}
}

func readDamaged(list []savedBlock) bool {
	l := NewLoader()
	for _, b := range list {
		if l.Block(b.section, b.bytes) != nil {
			return false
		}
	}
	s, err := l.Done(inTurn)
	if err != nil {
		return false
	}
	for _, id := range StripesOf(s).Reserved() {
		s.Chunk(id)
	}
	s.Chunks(func(k ChunkInfo) bool { StripesOf(s).Of(k.ID); return true })
	return true
}

// Placement takes 24 of the 40 bytes that the master may need for a part.
func TestMemoryOfAPart(t *testing.T) {
	const files, limit = 16000, 16
	c := newScene(t, true)
	c.trusted = true
	var inos []inode.Ino
	for i := range files {
		inos = append(inos, c.do(&Make{Parent: inode.Root, Name: benchName(i), What: inode.File}).Ino)
		c.write(inos[i], codedSize)
	}
	before := c.kept.Memory()
	for _, ino := range inos {
		c.do(&SetStripe{c.slot(ino, 0).ID, 1, NewStripe{4, codedSize, c.reserve(6)}})
	}
	each := float64(c.kept.Memory()-before) / files / 6
	if t.Logf("%.2f bytes for a part of ec(4,2)", each); each > limit {
		t.Errorf("that is more than %d", limit)
	}
	part := c.stripe(inos[0]).IDs[5]
	if n := testing.AllocsPerRun(10, func() { StripesOf(c.kept).Of(part); c.kept.Chunk(part) }); n != 0 {
		t.Errorf("%v allocations to look at a part", n)
	}
	checked(t, c.kept)
}

// TestGoldenStripeOps holds the bytes and the lines of the ops of stripes.
func TestGoldenStripeOps(t *testing.T) {
	const who = "0000000000000000000000000000000000000000000000000000000000000000"
	for _, c := range []struct {
		op                 Op
		line, code, fields string
	}{
		{&ReserveParts{6}, "RESERVEPARTS(6)", "c800", "06000000"},
		{&DropParts{[]chunk.ID{2}}, "DROPPARTS([@2])", "c900", "01000000 0200000000000000"},
		{&SetStripe{1, 2, NewStripe{2, 3, []chunk.ID{4, 5, 6}}}, "STRIPE(@1,2,ec(2,1),3,[@4 @5 @6])", "ca00",
			"0100000000000000 02000000 02 03000000 03000000 0400000000000000 0500000000000000 0600000000000000"},
		{&SealStripe{7, 8, 1, NewStripe{2, 3, []chunk.ID{4, 5, 6}}}, "SEAL(7,8,@1,ec(2,1),3,[@4 @5 @6])", "cb00",
			"0700000000000000 08000000 0100000000000000 02 03000000 " +
				"03000000 0400000000000000 0500000000000000 0600000000000000"},
		{&ReplaceParts{[]chunk.ID{1}, []chunk.ID{2}}, "REPLACEPARTS([@1],[@2])", "cc00",
			"01000000 0100000000000000 01000000 0200000000000000"},
		{&Unstripe{1, 2, 3}, "UNSTRIPE(@1,2,@3)", "cd00", "0100000000000000 02000000 0300000000000000"},
		{&Hide{1, 2, 3, 4, 5}, "HIDE(1,2,@3,4,5)", "ce00",
			"0100000000000000 02000000 0300000000000000 04000000 05000000"},
		{&DropOverlay{1, 2}, "DROPOVERLAY(@1,2)", "cf00", "0100000000000000 02000000"},
		{&Substitute{1, 2, 3, 4, 5, true}, "SUBSTITUTE(1,2,@3,4,@5,s)", "5100",
			"0100000000000000 02000000 0300000000000000 04000000 0500000000000000 01"},
	} {
		line, got := c.op.String(), hex.EncodeToString(AppendEntry(nil, &Entry{Op: c.op}))
		if line != strings.ReplaceAll(c.line, "@", "000000000000000") ||
			got != c.code+who+strings.ReplaceAll(c.fields, " ", "") {
			t.Errorf("got %s %s", line, got)
		}
	}
}
