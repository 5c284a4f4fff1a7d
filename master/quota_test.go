package master

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// quotaMount is a mount that asks before it accepts.
func quotaMount(t *testing.T, m *Master) *mount {
	t.Helper()
	mt := dialMountWithout(t, m, 0)
	mt.must(&wire.SessionOpen{Host: "host", Mount: "/mnt"}, &mt.session)
	return mt
}

func (mt *mount) ask(what string, args, answer any) {
	mt.t.Helper()
	text, err := json.Marshal(args)
	if err != nil {
		mt.t.Fatal(err)
	}
	var reply wire.AdminReply
	mt.must(&wire.Admin{What: what, Args: text}, &reply)
	if err := json.Unmarshal(reply.JSON, answer); err != nil {
		mt.t.Fatal(err)
	}
}

// limit sets hard limits of a directory; negative: none.
func (mt *mount) limit(dir inode.Ino, limits map[string]int64) (info wire.QuotaInfo) {
	mt.t.Helper()
	args := wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(dir), Hard: map[string]*uint64{}}
	for name, n := range limits {
		args.Hard[name] = nil
		if limit := uint64(n); n >= 0 {
			args.Hard[name] = &limit
		}
	}
	mt.ask(wire.AskSetQuota, args, &info)
	return info
}

// TestQuotaRefuses: what a mount waits for is refused by the master, and nothing that is there already.
func TestQuotaRefuses(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a := newMount(t, m)
	d := a.mkdir(inode.Root, "d").Ino
	other := a.mkdir(inode.Root, "other").Ino
	f := a.mkfile(d, "f").Ino
	a.mkfile(other, "x")
	tree := a.mkdir(other, "tree").Ino
	a.mkfile(tree, "y")
	a.limit(d, map[string]int64{"inodes": 2, "length": 1000})
	if flags := a.getattr(f).Attr.Flags; flags&inode.HasQuota == 0 {
		t.Errorf("the file has flags %x", flags)
	}
	if flags := a.getattr(tree).Attr.Flags; flags&inode.HasQuota != 0 {
		t.Errorf("a file elsewhere has flags %x", flags)
	}
	a.fails(&wire.Rename{Parent: other, Name: "tree", NewParent: d, NewName: "tree"}, status.QuotaExceeded)
	a.must(&wire.Rename{Parent: other, Name: "x", NewParent: d, NewName: "x"}, &wire.RenameReply{})
	a.fails(&wire.Make{Parent: d, Name: "g", What: inode.File}, status.QuotaExceeded)
	a.fails(&wire.Make{Parent: d, Name: "f", What: inode.File}, status.QuotaExceeded)
	a.must(&wire.Make{Parent: d, Name: "early", What: inode.File, Early: wire.Early{Time: 1}}, &wire.EntryReply{}) // its program has the answer
	a.must(&wire.Link{Ino: f, Parent: d, Name: "another name"}, &wire.EntryReply{})
	a.must(&wire.Rename{Parent: d, Name: "x", NewParent: d, NewName: "z"}, &wire.RenameReply{})
	a.fails(&wire.SetAttr{Ino: f, Valid: wire.SetSize, Size: 1001}, status.QuotaExceeded)
	a.must(&wire.SetAttr{Ino: f, Valid: wire.SetSize, Size: 1000}, &wire.AttrReply{})
	a.must(&wire.SetAttr{Ino: f, Valid: wire.SetSize, Size: 1}, &wire.AttrReply{})
	a.must(&wire.Rename{Parent: d, Name: "z", NewParent: other, NewName: "z"}, &wire.RenameReply{})
	a.must(&wire.Remove{Parent: d, Name: "early", Ino: a.lookup(d, "early").Attr.Ino}, &wire.RemoveReply{})
	a.must(&wire.Make{Parent: d, Name: "g", What: inode.File}, &wire.EntryReply{})
	info := a.limit(d, map[string]int64{"inodes": -1, "length": -1})
	if info.Used["inodes"] != 2 || info.Used["length"] != 1 || len(info.Hard) != 0 || info.Path != "/d" {
		t.Errorf("%+v", info)
	}
	a.must(&wire.SetAttr{Ino: f, Valid: wire.SetSize, Size: 1 << 40}, &wire.AttrReply{})
	text, _ := json.Marshal(wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(f)})
	a.fails(&wire.Admin{What: wire.AskSetQuota, Args: text}, status.NotDir)
}

// TestSoftQuotaBeginsAnew: a soft limit is a hard one when its time is over, until the use is below it. Then it may be passed again,
// at once.
func TestSoftQuotaBeginsAnew(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	a := newMount(t, m).keepAlive()
	d := a.mkdir(inode.Root, "d").Ino
	limit, grace := uint64(2), uint32(1)
	a.ask(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(d), Soft: map[string]*uint64{"inodes": &limit}, Grace: &grace}, &wire.QuotaInfo{})
	for i := range 3 {
		a.mkfile(d, fmt.Sprint(i))
	}
	made := 3
	eventually(t, "its time is over", func() bool {
		err := a.call(&wire.Make{Parent: d, Name: fmt.Sprint(made), What: inode.File}, &wire.EntryReply{})
		if err == nil {
			made++
		}
		return status.CodeOf(err) == status.QuotaExceeded
	})
	for i := range made - 1 {
		a.must(&wire.Remove{Parent: d, Name: fmt.Sprint(i)}, &wire.RemoveReply{})
	}
	for i := range 4 {
		a.mkfile(d, fmt.Sprint("again", i))
	}
}

// TestQuotaLends: mounts together never get more than the limit, whatever they borrow, use and give back.
func TestQuotaLends(t *testing.T) { seeds.Run(t, testQuotaLends) }

func testQuotaLends(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 1))
	const limit = 1 << 20
	m := startMaster(t, testConfig(t, t.TempDir()))
	mounts := []*mount{quotaMount(t, m), quotaMount(t, m), quotaMount(t, m)}
	d := mounts[0].mkdir(inode.Root, "d").Ino
	sub := mounts[0].mkdir(d, "sub").Ino
	mounts[0].limit(d, map[string]int64{"length": limit})
	held, room := make([]uint64, len(mounts)), make([]uint64, len(mounts))
	refused := 0
	for range 500 {
		i := rng.IntN(len(mounts))
		use := min(room[i], uint64(rng.IntN(limit/8)))
		held[i] += use // of what was borrowed
		need := uint64(rng.IntN(limit / 8))
		if rng.IntN(4) == 0 {
			held[i] /= 2 // it was removed again
		}
		var r wire.BorrowReply
		err := mounts[i].call(&wire.Borrow{Ino: sub, Held: inode.Usage{inode.UsedLength: held[i]}, Need: inode.Usage{inode.UsedLength: need}}, &r)
		switch status.CodeOf(err) {
		case status.OK:
			held[i] += need
			room[i] = r.Room[inode.UsedLength]
			if r.Dir != d || r.Room[inode.UsedInodes] != wire.NoLimit {
				t.Fatalf("%+v", r)
			}
		case status.Busy, status.QuotaExceeded:
			refused++
			room[i] = 0
		default:
			t.Fatal(err)
		}
		sum := uint64(0)
		for i := range mounts {
			sum += held[i] + room[i]
		}
		if sum > limit {
			t.Fatalf("%v are held and %v lent", held, room)
		}
	}
	if refused == 0 {
		t.Error("nothing was ever refused")
	}
	// What a mount has borrowed is free when it ends.
	for _, mt := range mounts[1:] {
		mt.must(&wire.SessionClose{}, &wire.Empty{})
	}
	mounts[0].must(&wire.Borrow{Ino: sub, Need: inode.Usage{inode.UsedLength: limit}}, &wire.BorrowReply{})
	mounts[0].fails(&wire.Borrow{Ino: sub, Need: inode.Usage{inode.UsedLength: limit + 1}}, status.QuotaExceeded)
}

// TestQuotaIsHeardOf: who may write to a file or make names in a directory alone is asked to look again when they come under a
// quota, and a mount that does not ask for quotas makes no names alone there.
func TestQuotaIsHeardOf(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a, b := quotaMount(t, m), newMount(t, m)
	d := a.mkdir(inode.Root, "d").Ino
	f, free := a.mkfile(d, "f").Ino, a.mkfile(inode.Root, "free").Ino
	for _, ino := range []inode.Ino{f, free} {
		if got := a.acquire(ino, inode.R|inode.W); got&inode.W == 0 {
			t.Fatalf("%v on %d", got, ino)
		}
	}
	b.limit(d, map[string]int64{"inodes": 100})
	if a.recalled(f) != 1 || a.recalled(free) != 0 {
		t.Errorf("the file was revoked %d times, one elsewhere %d times", a.recalled(f), a.recalled(free))
	}
	const alone = inode.R | inode.D | inode.W
	if got := a.acquire(d, alone); got != alone {
		t.Errorf("a mount that asks has %v", got)
	}
	e := a.mkdir(inode.Root, "e").Ino
	if got := a.acquire(free, inode.R|inode.W); got&inode.W == 0 {
		t.Fatalf("%v on the file elsewhere", got)
	}
	g := a.mkfile(e, "g").Ino
	a.acquire(g, inode.R|inode.W)
	b.must(&wire.Rename{Parent: inode.Root, Name: "e", NewParent: d, NewName: "e"}, &wire.RenameReply{})
	eventually(t, "a file below a directory that was moved there is heard of", func() bool { return a.recalled(g) == 1 })
	if got := b.acquire(e, alone); got&inode.W != 0 {
		t.Errorf("a mount that does not ask has %v", got)
	}
}

// TestQuotaStatus: the status shows quotas, and says what to do about full ones.
func TestQuotaStatus(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a := newMount(t, m)
	if s := m.Status(); s.Quotas != nil {
		t.Errorf("without a quota: %+v", s.Quotas)
	}
	d, e := a.mkdir(inode.Root, "d").Ino, a.mkdir(inode.Root, "e").Ino
	a.mkfile(d, "f")
	a.limit(e, map[string]int64{"inodes": 10})
	a.limit(d, map[string]int64{"inodes": 1, "size": 1 << 30})
	s := m.Status()
	if s.Quotas == nil || s.Quotas.Total != 2 || len(s.Quotas.Worst) != 2 || s.Quotas.Worst[0].Path != "/d" {
		t.Fatalf("%+v", s.Quotas)
	}
	found := 0
	for _, p := range s.Problems {
		if strings.Contains(p, "quota of /d is used up: inodes 1 of 1") && strings.Contains(p, "varve quota set") {
			found++
		}
		if strings.Contains(p, "/e") {
			t.Error(p)
		}
	}
	if found != 1 {
		t.Errorf("the problems are %q", s.Problems)
	}
	var r wire.StatDirReply
	a.must(&wire.StatDir{Ino: d}, &r)
	if r.Total != 1<<30 || r.Free != 1<<30 || r.Avail != 0 || r.Inodes != 1 || r.FreeInodes != 0 {
		t.Errorf("the directory has %+v", r)
	}
}

// TestQuotaAndTrash: what is removed frees its room at once, though it is kept, and needs room to come back.
func TestQuotaAndTrash(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a := quotaMount(t, m)
	a.must(&wire.SetAttr{Ino: inode.Root, Valid: wire.SetTrash, Trash: 3600}, &wire.AttrReply{})
	d := a.mkdir(inode.Root, "d").Ino
	one := uint64(1)
	for _, args := range []wire.QuotaArgs{
		{Of: wire.QuotaOfDir, Ino: uint64(d), Hard: map[string]*uint64{"inodes": &one}},
		{Of: wire.QuotaOfUser, ID: 7, Hard: map[string]*uint64{"inodes": &one}},
	} {
		a.ask(wire.AskSetQuota, args, &wire.QuotaInfo{})
	}
	his := func(parent inode.Ino, name string) *wire.Make {
		return &wire.Make{Parent: parent, Name: name, What: inode.File, Mode: 0o644, Uid: 7}
	}
	a.must(his(d, "f"), &wire.EntryReply{})
	a.fails(his(inode.Root, "g"), status.QuotaExceeded)
	a.must(&wire.Remove{Parent: d, Name: "f", Ino: a.lookup(d, "f").Attr.Ino}, &wire.RemoveReply{})
	a.must(his(inode.Root, "g"), &wire.EntryReply{})
	restore := func() (r wire.TrashWorkReply) {
		t.Helper()
		a.ask(wire.AskTrashRestore, wire.TrashWorkArgs{Ino: uint64(inode.Root), Paths: []string{"d/f"}}, &r)
		return r
	}
	if r := restore(); r.Inodes != 0 || len(r.Items) != 1 || !strings.Contains(r.Items[0].Error, "inodes of user 7") {
		t.Errorf("with another file of the user: %+v", r)
	}
	a.must(&wire.SetAttr{Ino: a.lookup(inode.Root, "g").Attr.Ino, Valid: wire.SetTrash}, &wire.AttrReply{})
	a.must(&wire.Remove{Parent: inode.Root, Name: "g", Ino: a.lookup(inode.Root, "g").Attr.Ino}, &wire.RemoveReply{})
	if r := restore(); r.Inodes != 1 || len(r.Items) != 1 || r.Items[0].Error != "" {
		t.Errorf("with room: %+v", r)
	}
}

// TestQuotaCountsHeldFile: a file that a mount begins to hold in the trash can grow, and so counts where it was.
func TestQuotaCountsHeldFile(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	a := quotaMount(t, m)
	a.must(&wire.SetAttr{Ino: inode.Root, Valid: wire.SetTrash, Trash: 3600}, &wire.AttrReply{})
	d, limit := a.mkdir(inode.Root, "d").Ino, uint64(1000)
	sub := a.mkdir(d, "sub").Ino
	a.ask(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(d), Hard: map[string]*uint64{"length": &limit}},
		&wire.QuotaInfo{})
	var made wire.EntryReply
	a.must(&wire.Make{Parent: sub, Name: "f", What: inode.File, Mode: 0o644}, &made)
	f := made.Attr.Ino
	a.must(&wire.Remove{Parent: sub, Name: "f", Ino: f}, &wire.RemoveReply{})
	a.must(&wire.Remove{Parent: d, Name: "sub", Dir: true, Ino: sub}, &wire.RemoveReply{})
	grow := func(size uint64) *wire.SetAttr { return &wire.SetAttr{Ino: f, Valid: wire.SetSize, Size: size} }
	a.fails(grow(limit), status.ReadOnly)
	a.must(&wire.Hold{Ino: f}, &wire.AttrReply{})
	a.must(grow(limit), &wire.AttrReply{})
	if used := a.limit(d, map[string]int64{"length": 2000}).Used["length"]; used != limit {
		t.Errorf("%d bytes in use", used)
	}
	a.must(&wire.Release{Rights: []wire.Held{{Ino: f, Open: true}}}, &wire.Empty{})
	a.fails(grow(1), status.ReadOnly)
	a.must(&wire.Remove{Parent: inode.Root, Name: "d", Dir: true, Ino: d, Open: true}, &wire.RemoveReply{})
	var list wire.QuotaList
	if a.ask(wire.AskListQuotas, wire.QuotaListArgs{}, &list); len(list.Quotas) > 0 {
		t.Errorf("the quota of a removed directory is listed: %+v", list)
	}
}
