package master

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func (mt *mount) createClass(name string, u wire.ClassUpdate) {
	mt.t.Helper()
	mt.ask(wire.AskEditClass, wire.EditClassArgs{Action: wire.ClassCreate, Name: name, Update: u}, &wire.ClassInfo{})
}

// aboutTree asks about all of a tree.
func (mt *mount) aboutTree(what string, ino inode.Ino, args wire.ClassTreeArgs) (reply wire.GoalReply) {
	mt.t.Helper()
	args.Ino, args.Recursive = uint64(ino), true
	mt.ask(what, args, &reply)
	return reply
}

func (mt *mount) refuses(what string, args wire.ClassTreeArgs, want status.Code) {
	mt.t.Helper()
	text, err := json.Marshal(args)
	if err != nil {
		mt.t.Fatal(err)
	}
	mt.fails(&wire.Admin{What: what, Args: text}, want)
}

// storeFile makes a file of user 7 with 1000 bytes, and gives up all capabilities on it.
func (mt *mount) storeFile(dir inode.Ino, name string, servers ...*fakeChunkd) inode.Ino {
	mt.t.Helper()
	var made wire.EntryReply
	mt.must(&wire.Make{Parent: dir, Name: name, What: inode.File, Mode: 0o644, Uid: 7, Open: true, Lease: true}, &made)
	loc := made.Chunks[0]
	for _, s := range servers {
		if slices.ContainsFunc(loc.Replicas, func(r wire.Replica) bool { return r.Server == s.id }) {
			s.wrote(loc, "data")
		}
	}
	end := wire.LeaseEnd{Chunk: loc.Chunk, Version: loc.Version, Written: true}
	commit := wire.CommitFile{Ino: made.Attr.Ino, Size: 1000, Mtime: made.Attr.Mtime + 1, Ended: []wire.LeaseEnd{end}}
	mt.must(&wire.Commit{Files: []wire.CommitFile{commit}}, &wire.CommitReply{})
	return made.Attr.Ino
}

func TestSetClass(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	servers := []*fakeChunkd{newChunkd(t, m, 1), newChunkd(t, m, 2), newChunkd(t, m, 3)}
	mt, three, one := newMount(t, m).keepAlive(), "3", "1"
	mt.createClass("safe", wire.ClassUpdate{Keep: &three, Archive: &one})
	d := mt.mkdir(inode.Root, "d").Ino
	f := mt.storeFile(d, "f", servers...)
	copies := func(want int) {
		t.Helper()
		eventually(t, "the chunk has the copies of its class", func() bool {
			var info wire.FileInfo
			mt.ask(wire.AskFileInfo, wire.InoArgs{Ino: uint64(f)}, &info)
			return int(info.Goal) == want && len(info.Chunks[0].Copies) == want
		})
	}

	r := mt.aboutTree(wire.AskPlanClass, d, wire.ClassTreeArgs{Class: "safe"})
	if p := r.Plan; r.Changed != 2 || p.Size != 1000 || p.Copy != 1000 || p.Class.Unmet() != nil || p.Class.InUse() {
		t.Fatalf("%+v, plan %+v", r, p)
	}
	mt.limit(d, map[string]int64{"realsize": 2999})
	ofFile := wire.ClassTreeArgs{GoalArgs: wire.GoalArgs{Ino: uint64(f)}, Class: "safe"}
	mt.refuses(wire.AskSetClass, ofFile, status.QuotaExceeded)
	mt.limit(d, map[string]int64{"realsize": -1})
	if r := mt.aboutTree(wire.AskSetClass, d, wire.ClassTreeArgs{Class: "safe", Only: "1"}); r.Changed != 0 {
		t.Fatalf("an exchange of another class: %+v", r)
	}
	mt.aboutTree(wire.AskSetClass, d, wire.ClassTreeArgs{Class: "safe", Only: "2"})
	copies(3)
	if goal := mt.mkfile(d, "new").Goal; goal != 3 {
		t.Errorf("a new file has goal %d", goal)
	}
	if r := mt.aboutTree(wire.AskGetClass, inode.Root, wire.ClassTreeArgs{}); r.Files["safe"] != 2 ||
		!maps.Equal(r.Dirs, map[string]uint64{"2": 1, "safe": 1}) {
		t.Errorf("%+v", r)
	}

	r = mt.aboutTree(wire.AskSetArchive, d, wire.ClassTreeArgs{Archive: true})
	check := mt.aboutTree(wire.AskCheckArchive, d, wire.ClassTreeArgs{})
	if r.Changed != 2 || r.Chunks[wire.ChunksChanged] != 1 || check.Files[wire.StateArchive] != 2 {
		t.Errorf("archived %+v, checked %+v", r, check)
	}
	copies(1)
	if r := mt.aboutTree(wire.AskSetGoal, d, wire.ClassTreeArgs{GoalArgs: wire.GoalArgs{Goal: 3}}); r.Changed != 3 {
		t.Errorf("a goal of as many copies does not replace the class: %+v", r)
	}
	copies(3)
}

// A class counts with the copies of its archive if those are more, before a file is archived.
func TestQuotaCountsTheArchive(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	server, mt, two, three := newChunkd(t, m, 1), newMount(t, m).keepAlive(), "2", "3"
	mt.createClass("cold", wire.ClassUpdate{Keep: &two, Archive: &three})
	d, other := mt.mkdir(inode.Root, "d").Ino, mt.mkdir(inode.Root, "other").Ino
	f := mt.storeFile(d, "f", server)
	mt.limit(d, map[string]int64{"realsize": 2999})
	plan := mt.aboutTree(wire.AskPlanClass, d, wire.ClassTreeArgs{Class: "cold"}).Plan
	if want := []wire.QuotaDemand{{Of: "/d", Need: 1000, Left: 999}}; !slices.Equal(plan.Quotas, want) {
		t.Errorf("the plan has %+v, want %+v", plan.Quotas, want)
	}
	ofFile := wire.ClassTreeArgs{GoalArgs: wire.GoalArgs{Ino: uint64(f)}, Class: "cold"}
	mt.refuses(wire.AskSetClass, ofFile, status.QuotaExceeded)
	mt.limit(d, map[string]int64{"realsize": 6000})
	mt.limit(other, map[string]int64{"realsize": 3000})
	mt.aboutTree(wire.AskSetClass, d, wire.ClassTreeArgs{Class: "cold"})

	// 3000 are left in both. Mounts ask for two copies.
	borrow := func(dir inode.Ino, bytes uint64) *wire.Borrow {
		return &wire.Borrow{Ino: dir, Need: inode.Usage{inode.UsedReal: 2 * bytes}}
	}
	mt.fails(borrow(d, 1001), status.QuotaExceeded)
	mt.must(borrow(d, 1000), &wire.BorrowReply{})
	mt.must(borrow(other, 1500), &wire.BorrowReply{})
	var lent wire.BorrowReply
	if mt.must(borrow(d, 200), &lent); lent.Need[inode.UsedReal] != 400 || lent.Room[inode.UsedReal] != 200 {
		t.Errorf("%+v: an eighth of the rest is 100 bytes of files", lent)
	}
	var space wire.StatDirReply
	if mt.must(&wire.StatDir{Ino: d}, &space); space.Total != 2000 || space.Free != 1000 {
		t.Errorf("df shows %+v", space)
	}
}

func TestClassForAdminsOnly(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	server, mt, two, yes := newChunkd(t, m, 1), newMount(t, m).keepAlive(), "2", true
	mt.createClass("guarded", wire.ClassUpdate{Keep: &two, Archive: &two, AdminOnly: &yes})
	mt.createClass("open", wire.ClassUpdate{Keep: &two})
	f := mt.storeFile(inode.Root, "f", server)
	by := func(uid uint32, name string) wire.ClassTreeArgs {
		return wire.ClassTreeArgs{Class: name, GoalArgs: wire.GoalArgs{Ino: uint64(f), Goal: 1, User: &wire.Asker{Uid: uid}}}
	}
	mt.refuses(wire.AskSetClass, by(8, "open"), status.Perm)
	mt.refuses(wire.AskSetClass, by(7, "guarded"), status.Perm)
	mt.refuses(wire.AskSetClass, by(7, "none"), status.NotFound)
	mt.ask(wire.AskSetClass, by(7, "open"), &wire.GoalReply{})
	mt.ask(wire.AskSetClass, by(0, "guarded"), &wire.GoalReply{})
	mt.refuses(wire.AskSetClass, by(7, "open"), status.Perm)
	mt.refuses(wire.AskSetGoal, by(7, ""), status.Perm)
	archive := by(7, "")
	archive.Archive = true
	mt.refuses(wire.AskSetArchive, archive, status.Perm)

	// A snapshot is no way to get it.
	mt.must(&wire.SetAttr{Ino: inode.Root, Valid: inode.SetMode, Mode: 0o777}, &wire.AttrReply{})
	for uid, want := range map[uint32]string{0: "guarded", 7: "2"} {
		var made wire.CopyReply
		mt.ask(wire.AskCopyTree, wire.CopyArgs{
			Asker: wire.Asker{Uid: uid}, Source: uint64(f), Parent: uint64(inode.Root), Name: want, Time: 1,
		}, &made)
		if got := mt.aboutTree(wire.AskGetClass, inode.Ino(made.Ino), wire.ClassTreeArgs{}); got.Files[want] != 1 {
			t.Errorf("the snapshot of user %d has class %v, want %s", uid, got.Files, want)
		}
	}
}

// A file that is made right behind its directory, before that is applied, gets its first chunk by the class, too.
func TestFirstChunkInADirectoryOnItsWay(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	newChunkd(t, m, 1)
	newChunkd(t, m, 2)
	mt, one, two := newMount(t, m).keepAlive(), "1", "2"
	mt.createClass("c", wire.ClassUpdate{Write: &one, Keep: &two})
	mt.aboutTree(wire.AskSetClass, inode.Root, wire.ClassTreeArgs{Class: "c"})
	var numbers wire.ReserveReply
	mt.must(&wire.Reserve{Count: 1}, &numbers)
	dir := &wire.Make{Parent: inode.Root, Name: "d", What: inode.Dir, Ino: numbers.Inos[0]}
	onLoop(m, func(l *loop) {
		c := &change{}
		l.classes.Making(c, dir)
		if got := l.classes.Making(&change{}, &wire.Make{Parent: dir.Ino, Goal: 2}); got.Copies() != 1 {
			t.Errorf("the first chunk gets %d copies", got.Copies())
		}
		c.release()
		if got := l.classes.Making(&change{}, &wire.Make{Parent: dir.Ino, Goal: 2}); got.Rule() != nil {
			t.Error("the directory is remembered after its change has ended")
		}
	})
}

func TestSpaceOfADirectory(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	for _, s := range []*fakeChunkd{newFake(t, 1), newFake(t, 2), newFake(t, 3)} {
		s.full = s.id < 3
		s.register(m)
	}
	mt := newMount(t, m).keepAlive()
	d := mt.mkdir(inode.Root, "d").Ino
	mt.aboutTree(wire.AskSetClass, d, wire.ClassTreeArgs{Class: "1"})
	eventually(t, "one copy has room, and two have none", func() bool {
		var single, double wire.StatDirReply
		mt.must(&wire.StatDir{Ino: d}, &single)
		mt.must(&wire.StatDir{Ino: inode.Root}, &double)
		return single.Avail > 99<<30 && single.Total-single.Free == 500<<30 && double.Avail == 0 && double.Total == 250<<30
	})
}

func TestSpaceWhileChunkserversAreAway(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	mt := newMount(t, m).keepAlive()
	free := func(dir inode.Ino) uint64 {
		var space wire.StatDirReply
		mt.must(&wire.StatDir{Ino: dir}, &space)
		return space.Avail
	}
	if got := free(inode.Root); got != 0 {
		t.Fatalf("a cluster that never had a chunkserver has %d bytes free", got)
	}
	servers := []*fakeChunkd{newChunkd(t, m, 1), newChunkd(t, m, 2), newChunkd(t, m, 3)}
	mt.createClass("all", wire.ClassUpdate{Keep: new("3"), Mode: new("strict")})
	strict, limited := mt.mkdir(inode.Root, "strict").Ino, mt.mkdir(inode.Root, "limited").Ino
	mt.aboutTree(wire.AskSetClass, strict, wire.ClassTreeArgs{Class: "all"})
	mt.limit(limited, map[string]int64{"size": 1 << 20})
	whole := free(inode.Root)

	servers[0].die()
	eventually(t, "the strict class has no figure", func() bool { return free(strict) == wire.UnknownRoom })
	if got := free(inode.Root); got == 0 || got >= whole {
		t.Errorf("two chunkservers have %d bytes free, and three %d", got, whole)
	}
	servers[1].die()
	eventually(t, "no class has a figure", func() bool { return free(inode.Root) == wire.UnknownRoom })
	servers[2].die()
	if got := free(limited); got != 1<<20 {
		t.Errorf("a quota leaves %d bytes", got)
	}

	for _, s := range servers { // no answer from the time of their absence may show through
		s.register(m)
		if free(inode.Root) == 0 || free(strict) == 0 {
			t.Errorf("nothing is free when chunkserver %v is back", s.id)
		}
	}
	if got := free(inode.Root); got != whole {
		t.Errorf("%d bytes are free, and before %d", got, whole)
	}

	mt.createClass("many", wire.ClassUpdate{Keep: new("4"), Mode: new("strict")})
	unmet := mt.mkdir(inode.Root, "unmet").Ino
	mt.aboutTree(wire.AskSetClass, unmet, wire.ClassTreeArgs{Class: "many"})
	if got := free(unmet); got != wire.UnknownRoom {
		t.Errorf("%d bytes are free under a class that cannot be met", got)
	}

	failed := otherDisk("/failed")
	failed.Failed = true
	servers[0].restartWith(m, failed)
	if got := free(strict); got != wire.UnknownRoom {
		t.Errorf("%d bytes are free beside a chunkserver without a disk", got)
	}
}

// A chunkserver without a working disk counts like one that is away: the others' room is shown, also if it is none.
func TestSpaceBesideDisklessChunkserver(t *testing.T) {
	for _, c := range []struct {
		copies string
		full   bool
	}{{"2", false}, {"3", false}, {"2", true}, {"3", true}} {
		m := startMaster(t, testConfig(t, t.TempDir()))
		failed := otherDisk("/failed")
		failed.Failed = true
		newChunkd(t, m, 1).restartWith(m, failed)
		for _, s := range []*fakeChunkd{newFake(t, 2), newFake(t, 3)} {
			s.full = c.full
			s.register(m)
		}
		mt := newMount(t, m).keepAlive()
		mt.aboutTree(wire.AskSetClass, inode.Root, wire.ClassTreeArgs{Class: c.copies})
		eventually(t, fmt.Sprintf("the space is known for %+v", c), func() bool {
			var space wire.StatDirReply
			mt.must(&wire.StatDir{Ino: inode.Root}, &space)
			return space.Avail != wire.UnknownRoom && (space.Avail == 0) == c.full
		})
	}
}
