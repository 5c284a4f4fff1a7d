package statino

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

// near draws from 1 to most, close to one of some edges. So draws often agree in all but a few bits.
func near(r *rand.Rand, most uint64, edges ...uint64) uint64 {
	edges = append(edges, 0, most, 1<<r.IntN(32))
	return uint64(min(max(int64(edges[r.IntN(len(edges))])+r.Int64N(7)-3, 1), int64(most)))
}

// mayCollide is the bound of docs/reference/limits.md. Living inodes of one slot do not exist at the same time.
func mayCollide(a, b inode.Ino) bool {
	period := inode.SnapID(13_500_001)
	if uint32(a) >= 1<<27 {
		period = 1_267_001
	}
	if uint32(a) != uint32(b) || a.ReadOnly() != b.ReadOnly() || a.IsSnapDir() != b.IsSnapDir() {
		return false
	}
	return a.Snap()%period == b.Snap()%period
}

func TestNumbersAreSmallAndDistinct(t *testing.T) {
	for seed := range seeds.Of(t, 4) {
		r, n := rand.New(rand.NewPCG(seed, 0)), Numbering{Narrow: seed%2 == 0}
		shown := map[uint64]inode.Ino{}
		for range 20_000 {
			living := inode.Ino(near(r, 1<<31-1)<<32 | near(r, 1<<31-1, lowSlots, 1<<narrowSlotBits))
			id := inode.SnapID(near(r, uint64(inode.MaxSnapID), lowPeriod, highPeriod, narrowVersions))
			for _, ino := range []inode.Ino{living, living.SnapDir(), living.In(id)} {
				st := n.OfIno(ino)
				if st == 0 || st >= 1<<53 || n.Narrow && ino == living && st >= 1<<31 {
					t.Fatalf("%+v: %#x shows as %#x", n, uint64(ino), st)
				}
				if other, ok := shown[st]; ok && !mayCollide(ino, other) {
					t.Fatalf("%+v: %#x and %#x both show as %#x", n, uint64(ino), uint64(other), st)
				}
				shown[st] = ino
				if slices.Contains(slices.Collect(InSnapshots(st)), ino) != (ino.Snap() != 0) {
					t.Fatalf("%+v: %#x shows as %#x, which does not lead back", n, uint64(ino), st)
				}
				if !n.MayShow(ino, st) || !n.MayShow(ino, uint64(ino)) || n.MayShow(ino^1, st) {
					t.Fatalf("%+v: MayShow is wrong about %#x and %#x", n, uint64(ino), st)
				}
			}
		}
	}
}

// Backup programs store these numbers, so they must not change between releases.
func TestKnownNumbers(t *testing.T) {
	const file = inode.Ino(3<<32 | 7)
	for _, c := range []struct {
		attr         inode.Attr
		wide, narrow uint64
	}{
		{inode.Attr{Ino: inode.Root}, 1, 1},
		{inode.Attr{Ino: file}, 3<<32 | 7, 7},
		{inode.Attr{Ino: 1<<53 - 1<<31 - 1}, 1<<53 - 1<<31 - 1, 1<<31 - 1},
		{inode.Attr{Ino: file + 1<<59}, (3+1<<17)<<32 | 7, 7}, // after a recovery
		{inode.Attr{Ino: file.SnapDir(), Kind: inode.Dir}, 3<<31 + 7*13_500_002, 1<<31 | 7},
		{inode.Attr{Ino: file.In(9), Kind: inode.Dir, Gen: 2}, 3<<31 + 7*13_500_002 + 9, 1<<31 | 9<<20 | 7},
		{inode.Attr{Ino: file.In(9), Kind: inode.File, Gen: 2}, 3<<31 + 7*13_500_002 + 2, 1<<31 | 2<<20 | 7},
	} {
		wide, narrow := Numbering{}.Of(&c.attr), Numbering{Narrow: true}.Of(&c.attr)
		if wide != c.wide || narrow != c.narrow {
			t.Errorf("%#x shows as %#x and %#x, want %#x and %#x", uint64(c.attr.Ino), wide, narrow, c.wide, c.narrow)
		}
	}
}
