package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

// mirrorMachine takes the steps of a leader and a receiver.
type mirrorMachine struct {
	*snapMachine
	attempt Attempt
}

func (y *mirrorMachine) info() *MirrorInfo { return y.kept.snaps.mirror(y.attempt.Root) }

func (y *mirrorMachine) must(op Op) Result {
	y.t.Helper()
	r := y.run(op)
	if r.Code != status.OK || r.Stop != nil {
		y.t.Fatalf("%s: %v, %v", op, r.Code, r.Stop)
	}
	return r
}

func (x *snapMachine) rest() {
	for x.kept.copying != nil {
		x.clone()
	}
	for x.kept.Totals().Leases > 0 {
		x.commit(oneOf(x, x.kept.LeasesOf(1)...))
	}
}

func (y *mirrorMachine) close(root inode.Ino) {
	y.rest()
	y.attempt = Attempt{root, uint64(y.next())}
	y.must(&SetMirror{Own: CreateSnap{Root: root, Name: fmt.Sprint("own", y.next())}})
	y.must(&ClaimMirror{y.attempt, 1})
}

func (y *mirrorMachine) sweep(what Sweep, done func() bool) {
	for !done() {
		y.must(&SweepMirror{y.attempt, what, oneOf[uint32](y.snapMachine, 1, 3, 100)})
	}
}

func (y *mirrorMachine) begin(from, to inode.SnapID) {
	y.sweep(SweepReceipt, func() bool { return y.info().Idle() })
	y.must(&BeginReceipt{y.attempt, Receipt{From: from, To: to, Holding: fmt.Sprint("holding", y.next())}})
}

func (y *mirrorMachine) end() inode.SnapID {
	y.sweep(SweepRemoved, func() bool { return MirrorsOf(y.kept).Swept(y.info()) })
	return y.must(&CommitReceipt{Attempt: y.attempt, Name: fmt.Sprint("got", y.next())}).Ino.Snap()
}

// rollBack may begin several times. It lists while the tree changes.
func (y *mirrorMachine) rollBack(to inode.SnapID) inode.SnapID {
	if to == 0 {
		y.sweep(SweepAll, func() bool { return y.info().Idle() && MirrorsOf(y.kept).Equals(y.attempt.Root, 0) })
		return 0
	}
	y.begin(0, to)
	for d := (Delta{From: y.info().Receipt.From, To: to}); !y.info().Receipt.Complete; y.reap() {
		op := &Receive{Attempt: y.attempt}
		op.Last, _ = y.snaps().StepDelta(&d, func() bool { return !y.one(20) }, func(r delta.Record) { op.Records = append(op.Records, r) })
		if y.must(op); y.one(20) {
			return y.rollBack(to)
		}
	}
	return y.end()
}

// feed applies records, with restarts and replays, and writes the chunks that the snapshot of a source has.
func (y *mirrorMachine) feed(records []delta.Record, x *snapMachine, id inode.SnapID) {
	for i := 0; i < len(records); {
		r := records[i]
		if ino := y.must(&Receive{Attempt: y.attempt, Records: records[i : i+1]}).Inos[0]; ino != 0 {
			y.must(&Share{From: ino, First: 99, Count: 1, To: ino, At: r.Index}) // a hole
			if from := x.slot(inode.Ino(r.ID).In(id), r.Index); from.ID != 0 {
				k := y.must(&Lease{ino, r.Index, 1}).Chunks[0]
				y.contents[k.ID] = -x.content(from.ID)
				y.must(&Commit{[]CommitFile{{Ino: ino, Size: r.Size, Mtime: y.now, Ended: []LeaseEnd{{k.Index, k.ID, k.Version, true}}}}})
			}
		}
		if i++; y.one(2 * len(records)) {
			y.saveImage()
			i = y.rng.IntN(i)
		}
	}
}

// garble applies records that are mixed of others.
func (y *mirrorMachine) garble(records []delta.Record) {
	x := y.snapMachine
	for range 20 {
		r := oneOf(x, records...)
		r.Op = oneOf(x, r.Op, delta.Link, delta.Bind+delta.Op(y.rng.IntN(int(delta.Share))))
		r.ID, r.Dir = oneOf(x, records...).ID, oneOf(x, r.Dir, oneOf(x, records...).ID)
		r.From = delta.Origin{ID: oneOf(x, records...).ID, Index: r.From.Index, New: y.one(2)}
		r.Name = oneOf(x, r.Name, y.name(), y.name(), y.info().Receipt.Holding, "..")
		e, _, err := DecodeEntry(AppendEntry(nil, &Entry{Op: &Receive{Attempt: y.attempt, Records: []delta.Record{r}}}))
		if err == nil {
			y.run(e.Op)
		}
	}
}

// travelling describes what a delta carries of a tree.
func (x *snapMachine) travelling(top inode.Ino) (lines []string) {
	tree, paths := x.read(top, deepCopy{}), map[uint32][]string{}
	for link, p := range tree.links(uint32(top)) {
		paths[link.child] = append(paths[link.child], p)
	}
	for slot, n := range tree {
		a := n.attr
		a.Blocks, a.Goal, a.Class, a.Trash = 0, 0, 0, 0
		slices.Sort(paths[slot])
		line := fmt.Sprintf("%v %+v %q", paths[slot], a, n.text)
		for _, k := range n.chunks {
			line += fmt.Sprintf(" %d:%d", k.index, max(k.content, -k.content))
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}

func TestMirrorsAtRandom(t *testing.T) {
	for seed := range seeds.Of(t, seeds.Count(20, 600)) {
		x, y := newSnapMachine(t, seed), &mirrorMachine{snapMachine: newSnapMachine(t, ^seed)}
		x.trusted = true
		root := oneOf(x, inode.Root, y.at("/b"))
		y.do(&SetXattr{Ino: root, Name: inode.XattrDefault, Value: y.acl})
		y.close(root)
		sent, got, want := inode.SnapID(0), y.rollBack(0), map[inode.SnapID][]string{}
		for range 5 {
			next, records := x.nextDelta(sent)
			old := want[got]
			if y.one(2) {
				y.begin(got, 0)
				y.feed(records[:y.rng.IntN(len(records)+1)], x, next)
				y.garble(records)
				got = y.rollBack(got)
			} else if root == inode.Root && got != 0 {
				y.must(&PromoteMirror{y.attempt})
				for range 20 {
					y.change()
				}
				for ; len(y.taken) > 0; y.taken = y.taken[1:] { // their roots could not move
					y.must(&RemoveSnaps{[]inode.SnapID{y.taken[0].ID}})
				}
				y.close(root)
				got = y.rollBack(got)
			}
			want[got] = old
			y.begin(got, 0)
			y.feed(records, x, next)
			sent, got = next, y.end()
			want[got] = x.travelling(inode.Root.In(next))
		}
		delete(want, 0)
		for _, id := range slices.Sorted(maps.Keys(want)) {
			if has := y.travelling(root.In(id)); !slices.Equal(has, want[id]) {
				t.Fatalf("snapshot %d has\n%s\nand not\n%s", id, strings.Join(has, "\n"), strings.Join(want[id], "\n"))
			}
		}
	}
}

// nextDelta changes the tree, takes a snapshot, and lists the records that lead to it.
func (x *snapMachine) nextDelta(from inode.SnapID) (to inode.SnapID, records []delta.Record) {
	for range 30 {
		x.change()
	}
	x.rest()
	guarded := []inode.Ino{x.ino(), x.file()}
	x.do(&SetExtra{Inos: guarded, Set: inode.Immutable})
	to = x.do(&CreateSnap{Root: inode.Root, Name: fmt.Sprint("s", x.next())}).Ino.Snap()
	x.do(&SetExtra{Inos: guarded, Clear: inode.Immutable})
	_, _ = x.snaps().StepDelta(&Delta{From: from, To: to, Shares: true}, func() bool { return true }, func(r delta.Record) { records = append(records, r) })
	return to, records
}

func TestRecordsAreRefusedWithTheCause(t *testing.T) {
	y := &mirrorMachine{snapMachine: newSnapMachine(t, 1)}
	y.make("/a/root/", "/a/a/sub/")
	y.link("/a/b", "/b/outside")
	y.do(&CreateSnap{Root: y.at("/a/root"), Name: "s"})
	y.close(y.at("/a"))
	y.begin(y.info().Newest, 0)
	for _, c := range []struct {
		delta.Record
		cause string
	}{
		{delta.Record{Op: delta.Bind, ID: 1, Name: "a"}, ""},
		{delta.Record{Op: delta.Bind, ID: 2, Dir: 1, Name: "sub"}, ""},
		{delta.Record{Op: delta.Bind, ID: 3, Name: "b"}, `"outside" in "/b"`},
		{delta.Record{Op: delta.Bind, ID: 3, Name: "x"}, "base lacks"},
		{delta.Record{Op: delta.Bind, ID: 2, Name: "a"}, "another inode"},
		{delta.Record{Op: delta.Remove, Name: "root"}, "snapshots"},
		{delta.Record{Op: delta.Link, ID: 1, Name: "x"}, "second name"},
		{delta.Record{Op: delta.Make, ID: 3, Name: "b", Kind: inode.File}, "taken"},
		{delta.Record{Op: delta.Make, ID: 3, Dir: 9, Name: "x", Kind: inode.File}, "no known directory"},
		{delta.Record{Op: delta.Truncate, ID: 1}, "no file"},
		{delta.Record{Op: delta.Set, ID: 9}, "unknown ID"},
		{delta.Record{Op: delta.Xattr, Name: "system.x"}, "cannot take"},
		{delta.Record{Op: delta.Remove, Name: "a"}, ""},
		{delta.Record{Op: delta.Link, ID: 1, Dir: 2, Name: "x"}, "below itself"},
	} {
		err := y.do(&Receive{Attempt: y.attempt, Records: []delta.Record{c.Record}}).Stop
		if (err == nil) != (c.cause == "") || !strings.Contains(fmt.Sprint(err), c.cause) {
			t.Errorf("%v: %v", &c.Record, err)
		}
	}
	flood := &Receive{Attempt: y.attempt}
	for id := range delta.ID(20) {
		flood.Records = append(flood.Records, delta.Record{Op: delta.Bind, ID: 10 + id, Name: "a"})
	}
	if y.do(flood).Stop == nil {
		t.Error("one inode takes any number of IDs")
	}
	for op, want := range map[Op]status.Code{
		&Receive{Attempt: Attempt{y.attempt.Root, 999}}:          status.Stale,
		&CreateSnap{Root: y.at("/a/root"), Name: "t"}:            status.ReadOnly,
		&SetMirror{Own: CreateSnap{Root: inode.Root, Name: "t"}}: status.Invalid,
		&PromoteMirror{y.attempt}:                                status.Again,
	} {
		if code := y.try(op).Code; code != want {
			t.Errorf("%s: %v", op, code)
		}
	}
}

func TestNoMirrorReleasesTheWayBack(t *testing.T) {
	y := &mirrorMachine{snapMachine: newSnapMachine(t, 1)}
	y.close(y.at("/b"))
	if code := y.try(&Remove{Parent: inode.Root, Name: "b", Dir: true}).Code; code != status.NotEmpty {
		t.Errorf("rmdir of an empty mirror: %v", code)
	}
	y.begin(0, 0)
	y.do(&AddCredential{Name: "a", Key: auth.PublicKey{1}})
	common, hold := y.end(), MirrorHold("a")
	y.must(&PromoteMirror{y.attempt})
	later := y.must(&CreateSnap{Root: y.at("/b"), Name: "later", UUID: delta.UUID{1}}).Ino.Snap()
	for range 2 {
		y.must(&HoldSnap{common, hold, false})
		y.must(&HoldSnap{common, hold, true})
		if code := y.try(&RemoveSnaps{[]inode.SnapID{common}}).Code; code != status.Busy {
			t.Fatalf("its removal: %v", code)
		}
		y.must(&HoldSnap{later, hold, false})
	}
}

// TestHealingAtRandom replaces chunks of snapshots by equal ones. No tree may change, and none keep a chunk that it needs.
func TestHealingAtRandom(t *testing.T) {
	for seed := range seeds.Of(t, seeds.Count(10, 300)) {
		y := &mirrorMachine{snapMachine: newSnapMachine(t, seed)}
		y.trusted = true
		want := map[inode.SnapID][]string{}
		for range 4 {
			id, records := y.nextDelta(0)
			want[id] = y.travelling(inode.Root.In(id))
			for _, r := range records {
				if r.Op == delta.Chunk && y.one(2) {
					y.heal(inode.Ino(r.ID).In(id), r.Index)
				}
			}
			for id, lines := range want {
				if !slices.Equal(y.travelling(inode.Root.In(id)), lines) {
					t.Fatalf("snapshot %d has changed", id)
				}
			}
		}
	}
}

func (y *mirrorMachine) heal(file inode.Ino, index uint32) {
	lost, donor := y.slot(file, index), y.must(&Make{Parent: inode.Root, What: inode.File, Hold: true}).Ino
	k := y.must(&Lease{donor, 0, 1}).Chunks[0]
	y.contents[k.ID] = y.content(lost.ID)
	y.must(&Commit{[]CommitFile{{Ino: donor, Size: 1, Ended: []LeaseEnd{{0, k.ID, k.Version, true}}}}})
	outside := y.one(2)
	y.must(&HealChunk{lost.ID, file, index, donor, outside})
	if y.slot(file, index).ID == lost.ID {
		y.t.Fatalf("inode %d is not healed", file)
	}
	for ino, left := range FilesWith(y.kept, lost.ID) {
		if outside && ino != donor && left.Valid <= lost.Valid {
			y.t.Fatalf("inode %d keeps chunk %v", ino, lost.ID)
		}
	}
}
