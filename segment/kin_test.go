package segment

import (
	"errors"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/status"
)

// copyBeside replaces a chunk by a copy that has some data of its own, and shares the rest with another chunk, or with a
// copy of that in the making which is then given up.
func (w *world) copyBeside(from, to chunk.ID) error {
	last := *w.history(from).last()
	ranges, err := w.s.Map(from)
	if !last.exists || last.data == nil || err != nil {
		return nil
	}
	next := state{exists: true, version: w.history(to).last().version + 1, data: make([]byte, modelSize)}
	imp, err := w.s.Begin(to, next.version)
	if err != nil {
		return err
	}
	defer imp.Abort()
	share := func(g Range) error { return imp.Share(Ref{from, last.version}, g) }
	if w.rnd.IntN(2) == 0 {
		staged, err := w.s.Begin(from, last.version)
		if err != nil {
			return err
		}
		defer staged.Abort()
		if err := staged.Write(0, last.data, nil); err != nil {
			return err
		}
		share = func(g Range) error { return imp.ShareStaged(staged, g) }
	}
	own := Range{uint32(w.rnd.IntN(modelSize - 9000)), uint32(1 + w.rnd.IntN(9000))}
	copy(next.data[own.Off:], w.fill(int(own.Len)))
	if err := imp.Write(own.Off, next.data[own.Off:][:own.Len], nil); err != nil {
		return err
	}
	for _, g := range chunk.Without(ranges, []Range{own, {modelSize, chunk.Size - modelSize}}) {
		if err := share(g); w.damaged && errors.Is(err, status.Corrupt) {
			return nil
		} else if err != nil {
			return err
		}
		copy(next.data[g.Off:], last.data[g.Off:][:g.Len])
	}
	return w.commit(imp, next)
}

// versions makes so many versions of a chunk, each a clone of the one before with one block changed.
func versions(t *testing.T, s *Store, first chunk.ID, n int) []*sample {
	const size = 40 * blockSize
	list := []*sample{{t, first, make([]byte, size)}}
	list[0].write(s, 0, fill(size, 1)) // the same bytes in each family
	for i := 1; i < n; i++ {
		list = append(list, list[i-1].clone(s, first+chunk.ID(i)))
		list[i].write(s, uint32(i)*blockSize+7, fill(blockSize, uint64(i)))
	}
	return list
}

func TestKin(t *testing.T) {
	cfg := smallConfig(sim.New(sim.Config{Seed: 1}))
	s := mustOpen(t, cfg)
	versions(t, s, 10, 5)
	versions(t, s, 20, 3)
	versions(t, s, 30, 1)
	check := func(when string) {
		for id, want := range map[chunk.ID][]chunk.ID{
			10: {10, 11, 12, 13, 14}, 14: {10, 11, 12, 13, 14}, 21: {20, 21, 22}, 30: nil, 40: nil,
		} {
			var got []chunk.ID
			bytes, kin := 0, Repair{s}.Kin(id, func() bool { return false })
			for _, k := range kin {
				got, bytes = append(got, k.Chunk), bytes+int(k.Bytes)
			}
			if slices.Sort(got); !slices.Equal(got, want) || want != nil && kin[0].Chunk != id {
				t.Errorf("%s: the kin of %v are %v", when, id, kin)
			}
			if stored := (39 + len(want)) * blockSize; want != nil && (bytes > stored || bytes < stored-100) {
				t.Errorf("%s: the kin of %v weigh %d bytes, and have %d", when, id, bytes, stored)
			}
		}
	}
	check("as written")
	if kin := (Repair{s}).Kin(10, func() bool { return true }); len(kin) != 2 {
		t.Errorf("a search that is late goes on to %v", kin)
	}
	s.evictAll()
	check("cleaned")
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, cfg)
	defer s.Close()
	check("opened again")
}

// Equal bytes in other places are not in common, nor are those of another version.
func TestCommonGoesByPlaceAndVersion(t *testing.T) {
	s := mustOpen(t, smallConfig(sim.New(sim.Config{Seed: 1})))
	defer s.Close()
	versions(t, s, 10, 3)
	versions(t, s, 20, 3)
	got := Repair{s}.Common(Ref{11, 2}, []Ref{{21, 2}, {10, 9}, {99, 1}, {10, 1}, {12, 2}})
	const changed = blockSize + 7
	want := []CommonRun{
		{Range{0, changed}, 3}, {Range{changed + blockSize, 38*blockSize - 7}, 3}, {Range{changed, blockSize}, 4},
	}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	if got := (Repair{s}).Common(Ref{11, 1}, []Ref{{10, 1}}); got != nil {
		t.Errorf("a version that is not there has %v in common", got)
	}
}

func TestImportShares(t *testing.T) { onDisks(t, testImportShares) }

func testImportShares(t *testing.T, d engine.Disk) {
	s := mustOpen(t, smallConfig(d))
	a, b := &sample{t, 1, make([]byte, 300000)}, &sample{t, 2, make([]byte, 300000)}
	a.write(s, 0, fill(200000, 1))
	before := s.Space().Used
	imp, _ := s.Begin(2, 1)
	for from, want := range map[Ref]status.Code{{1, 2}: status.StaleVersion, {3, 1}: status.NoChunk} {
		if err := imp.Share(from, Range{0, 10}); status.CodeOf(err) != want {
			t.Errorf("bytes of %v: %v", from, err)
		}
	}
	if err := imp.Share(Ref{1, 1}, Range{199000, 2000}); !errors.Is(err, status.NoChunk) {
		t.Errorf("a hole: %v", err)
	}
	copy(b.bytes[100:], a.bytes[100:150000])
	copy(b.bytes[199000:], fill(2000, 2))
	err := errors.Join(imp.Share(Ref{1, 1}, Range{100, 149900}), imp.Write(199000, fill(2000, 2), nil), imp.Commit())
	if used := s.Space().Used - before; err != nil || used > 2*blockSize {
		t.Fatalf("the copy takes %d bytes: %v", used, err)
	}
	if err := errors.Join(s.Delete([]chunk.ID{1}), s.Close()); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, smallConfig(d))
	defer s.Close()
	b.check(s)
	checkBooks(t, "shared", s)
}
