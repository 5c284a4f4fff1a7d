package state

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

var snapFiles = flag.Int("snap.files", 1_000_000, "files of BenchmarkSnaps, at least 100000")

const (
	benchDirFiles = 1000
	benchChanges  = 10_000
	benchReapStep = 2048 // the most that a leader asks for
)

// snapBench is a tree of files with one chunk each, two directories below the root.
type snapBench struct {
	*testing.B
	s    *State
	dirs []inode.Ino
	rng  *rand.Rand
}

// BenchmarkSnaps measures snapshots of a large tree. Each part builds its own, so that it finds no freed memory.
//
//	go test ./master/state -run '^$' -bench Snaps -benchtime 1x -snap.files 10000000
func BenchmarkSnaps(b *testing.B) {
	b.Run("directories", func(b *testing.B) { newSnapBench(b).replaceHundredth(1) })
	b.Run("scattered", func(b *testing.B) { newSnapBench(b).replaceHundredth(100) })
	b.Run("66", func(b *testing.B) { newSnapBench(b).history(66) })
}

func newSnapBench(b *testing.B) *snapBench {
	x := &snapBench{B: b, s: New(0), rng: rand.New(rand.NewPCG(1, 0))}
	x.do(&SessionOpen{})
	x.do(&UpgradeTrash{})
	var up inode.Ino
	for i := range *snapFiles {
		if i%(100*benchDirFiles) == 0 {
			up = x.do(&Make{Parent: inode.Root, Name: benchName(i), What: inode.Dir}).Ino
		}
		if i%benchDirFiles == 0 {
			x.dirs = append(x.dirs, x.do(&Make{Parent: up, Name: benchName(i), What: inode.Dir}).Ino)
		}
		x.create(i)
	}
	b.ReportMetric(0, "ns/op")
	return x
}

func (x *snapBench) do(op Op) Result {
	r := x.s.Apply(&Entry{Time: x.s.Time() + 1, Session: 1, Op: op})
	if r.Code != status.OK {
		x.Fatalf("%s: %v", op, r.Code)
	}
	return r
}

func (x *snapBench) create(i int) {
	r := x.do(&Make{Parent: x.dirs[i/benchDirFiles], Name: benchName(i), What: inode.File, Lease: true})
	x.do(&Commit{[]CommitFile{{Ino: r.Ino, Size: 4096, Ended: []LeaseEnd{{0, r.Chunks[0].ID, 1, true}}}}})
}

func (x *snapBench) replace(i int) {
	x.do(&Remove{Parent: x.dirs[i/benchDirFiles], Name: benchName(i)})
	x.create(i)
}

func (x *snapBench) take() inode.SnapID {
	return x.do(&CreateSnap{Root: inode.Root, Name: benchName(int(x.s.snaps.last))}).Ino.Snap()
}

// timed reports the mean time of n calls.
func (x *snapBench) timed(what string, n int, call func()) {
	began := time.Now()
	for range n {
		call()
	}
	x.ReportMetric(time.Since(began).Seconds()*1e6/float64(n), "µs/"+what)
}

// replaceHundredth replaces files that are so far apart. Notes come in nodes for 16 inodes, touched or not: what is
// empty in them counts for the untouched files.
func (x *snapBench) replaceHundredth(apart int) {
	before, replaced := x.s.Memory(), *snapFiles/100
	x.timed("create", 1, func() { x.take() })
	for i := range replaced {
		x.replace(i * apart)
	}
	notes := x.s.snaps.notes
	empty := 64*x.nodesOf(notes.root, notes.height) - 4*float64(notes.count)
	x.ReportMetric((float64(x.s.Memory()-before)-empty)/float64(replaced), "B/replaced")
	x.ReportMetric(empty/float64(*snapFiles-replaced), "B/untouched")
	from := x.take()
	for i := range benchChanges {
		x.replace(i * apart % (*snapFiles - 1))
	}
	d, found := Diff{Top: inode.Root, From: from, To: x.take()}, 0
	x.timed("diff", 1, func() { _, _ = SnapsOf(x.s).StepDiff(&d, func() bool { return true }, func(Difference) { found++ }) })
	if found < 2*benchChanges {
		x.Fatalf("%d differences", found)
	}
	x.removeAll()
}

func (x *snapBench) nodesOf(slot uint32, height uint8) (n float64) {
	if slot == 0 || height == 0 {
		return 0
	}
	for _, below := range x.s.nodes.at(slot) {
		n += x.nodesOf(below, height-1)
	}
	return n + 1
}

// history measures in a hundred directories that have a version for each of some snapshots.
func (x *snapBench) history(snaps int) {
	lookUp := func(id inode.SnapID) inode.Ino {
		i := x.rng.IntN(100 * benchDirFiles)
		dir := x.dirs[i/benchDirFiles]
		if id != Living {
			dir = dir.In(id)
		}
		ino, _ := x.s.Lookup(dir, benchName(i))
		if _, ok := x.s.Attr(ino); !ok {
			x.Fatalf("file %d is missing", i)
		}
		x.s.FileChunks(ino, 0, 1, func(ChunkSlot) bool { return true })
		return ino
	}
	measure := func(when string) {
		x.timed("lookup"+when, 100_000, func() { lookUp(Living) })
		x.timed("chmod"+when, benchChanges, func() { x.do(&SetAttr{Ino: lookUp(Living), Valid: inode.SetMode}) })
	}
	measure("-without")
	for range snaps {
		x.take()
		for dir := range 100 {
			x.replace(dir*benchDirFiles + x.rng.IntN(benchDirFiles))
		}
	}
	x.timed("lookup-in-oldest", benchChanges, func() { lookUp(1) })
	measure("")
	x.removeAll()
}

// removeAll begins with the newest snapshot, whose versions are passed on most often.
func (x *snapBench) removeAll() {
	var longest, sum time.Duration
	steps := 0
	for id := x.s.snaps.last; id > 0; id-- {
		for x.do(&RemoveSnaps{[]inode.SnapID{id}}); SnapsOf(x.s).Reaping(); steps++ {
			began := time.Now()
			x.do(&ReapSnaps{benchReapStep})
			longest, sum = max(longest, time.Since(began)), sum+time.Since(began)
		}
	}
	x.ReportMetric(sum.Seconds()*1e6/float64(steps), "µs/reap-step")
	x.ReportMetric(longest.Seconds()*1e6, "µs/longest-reap-step")
}
