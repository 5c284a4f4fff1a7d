package chunkd

import (
	"bytes"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const familySize = 1 << 20

// family is versions of a chunk, each a clone of the one before with one block changed. They have the numbers from 1 on.
type family struct {
	t        *testing.T
	m        *testMaster
	source   *Server
	copies   []wire.Copy
	contents [][]byte
}

func newFamily(t *testing.T, m *testMaster, s *Server, versions int) *family {
	f := &family{t: t, m: m, source: s, copies: []wire.Copy{{Chunk: 1, Version: 1, Length: chunk.Size}}}
	f.contents = [][]byte{data(familySize, 1)}
	u := use(t, s)
	u.write(wire.Write{Chunk: 1, Create: true, Sync: true, Disks: []uint64{s.shelf.all()[0].id}}, f.contents[0])
	for i := 1; i < versions; i++ {
		id, next, block := chunk.ID(i+1), bytes.Clone(f.contents[i-1]), data(4096, uint64(i+1))
		must(t, m.order(s, &wire.Clone{Epoch: 7, From: id - 1, Version: 1, To: id, ToVersion: 1}, nil))
		u.write(wire.Write{Chunk: id, Off: uint32(i) * 8192, Sync: true}, block)
		copy(next[i*8192:], block)
		f.copies, f.contents = append(f.copies, wire.Copy{Chunk: id, Version: 1, Length: chunk.Size}), append(f.contents, next)
	}
	return f
}

// copyTo has some versions copied in one order, which names bases as their kin.
func (f *family) copyTo(target *Server, copies, bases []wire.Copy) {
	f.t.Helper()
	var reply wire.ReplicateManyReply
	must(f.t, f.m.order(target, &wire.ReplicateMany{
		Epoch: 7, From: []wire.Replica{replicaOf(f.source)}, Copies: copies, Families: [][]wire.Copy{slices.Concat(bases, copies)},
	}, &reply))
	if !slices.Equal(reply.Codes, make([]status.Code, len(copies))) {
		f.t.Fatalf("results %v", reply.Codes)
	}
}

// want checks that a server has all versions, in little more than the space of one on some disks.
func (f *family) want(s *Server, disks ...*disk) {
	f.t.Helper()
	u, used := use(f.t, s), uint64(0)
	for i, k := range f.copies {
		u.want(k.Chunk, 1, 0, f.contents[i])
	}
	for _, d := range disks {
		used += d.store.Space().Used
	}
	if used < familySize || used > familySize*3/2 {
		f.t.Errorf("%d versions take %d bytes", len(f.copies), used)
	}
}

func TestFamilyIsCopiedOnce(t *testing.T) {
	m := newMaster(t)
	f, target := newFamily(t, m, start(t, m), 20), start(t, m, t.TempDir(), t.TempDir(), t.TempDir())
	var kin wire.KinReply
	must(t, m.order(f.source, &wire.FindKin{Epoch: 7, Chunks: []chunk.ID{99, 5, 6}}, &kin))
	if len(kin.Families) != 1 || len(kin.Families[0]) != 20 {
		t.Fatalf("%+v", kin)
	}
	f.copyTo(target, f.copies[5:15], nil)
	f.copyTo(target, f.copies[:5], f.copies[5:15])
	for _, k := range f.copies[15:] {
		loc := wire.ChunkLoc{Chunk: k.Chunk, Version: 1, Min: 1, Valid: chunk.Size, Replicas: []wire.Replica{replicaOf(f.source)}}
		must(t, m.order(target, &wire.Replicate{Epoch: 7, Version: 1, Loc: loc, Kin: f.copies[:k.Chunk-1]}, nil))
	}
	f.want(target, target.shelf.all()...)
	if sent := target.met.copyBytes.Get(); sent > familySize+40*4096 {
		t.Errorf("%d bytes were fetched", sent)
	}
}

// A copy takes from its kin only what is certain to be its own.
func TestKinWithOtherBytes(t *testing.T) {
	other := data(8192, 99)
	for name, spoil := range map[string]func(f *family, target *Server, dir string, base *wire.Copy){
		"written since": func(f *family, target *Server, _ string, _ *wire.Copy) {
			use(f.t, target).write(wire.Write{Chunk: 1, Min: 1, Version: 2, Off: 100_000}, other)
		},
		"behind Valid": func(f *family, target *Server, _ string, base *wire.Copy) {
			use(f.t, target).write(wire.Write{Chunk: 1, Off: 100_000}, other)
			base.Length = 100_000
		},
		"trimmed": func(f *family, target *Server, _ string, _ *wire.Copy) {
			must(f.t, f.m.order(target, &wire.TrimMany{Epoch: 7, Copies: []wire.Cut{{Chunk: 1, Version: 1, Off: 100_000}}}, nil))
		},
		"damaged": func(f *family, _ *Server, dir string, _ *wire.Copy) { damage(f.t, dir, f.contents[0][100_000:][:64]) },
	} {
		t.Run(name, func(t *testing.T) {
			m, dir := newMaster(t), t.TempDir()
			f, target := newFamily(t, m, start(t, m), 2), start(t, m, dir)
			f.copyTo(target, f.copies[:1], nil)
			spoil(f, target, dir, &f.copies[0])
			f.copyTo(target, f.copies[1:], f.copies[:1])
			use(t, target).want(2, 1, 0, f.contents[1])
		})
	}
}

func TestFamilyMovesToAnotherDisk(t *testing.T) {
	m := newMaster(t)
	s := start(t, m, t.TempDir(), t.TempDir())
	f, to := newFamily(t, m, s, 20), s.shelf.all()[1]
	must(t, m.order(s, &wire.MoveCopies{Epoch: 7, Disks: []uint64{to.id}, Copies: f.copies}, &wire.ReplicateManyReply{}))
	for _, k := range f.copies {
		onlyOn(t, s, k.Chunk, to)
	}
	f.want(s, to)
}

func TestFamilyLeavesADiskThatIsEmptied(t *testing.T) {
	m, a, b := newMaster(t), t.TempDir(), t.TempDir()
	m.noted = map[chunk.ID]chunk.Version{} // no lease is open
	cfg := testConfig(t, m, a)
	cfg.Rebalance = 100
	s := startWith(t, cfg)
	ready(t, s)
	f := newFamily(t, m, s, 40)
	must(t, s.Reload([]string{"<" + a, b}))
	eventually(t, "the disk is empty", func() bool { return s.Stats().Disks[0].Chunks == 0 })
	f.want(s, s.shelf.at(b))
}
