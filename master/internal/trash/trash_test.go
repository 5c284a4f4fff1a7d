package trash

import (
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// tree is a state that is changed by path, by one user; each call of rm is another process.
type tree struct {
	t   *testing.T
	st  *state.State
	now int64
	uid uint32
	pid uint32
}

func newTree(t *testing.T) *tree {
	x := &tree{t: t, st: state.New(0)}
	x.do(&state.UpgradeTrash{})
	x.do(&state.SessionOpen{})
	x.do(&state.SetAttr{Ino: inode.Root, Valid: inode.SetTrash | inode.SetMode, Trash: 3600, Mode: 0o777})
	return x
}

func (x *tree) do(op state.Op) state.Result {
	x.t.Helper()
	x.now += 1e6
	r := x.st.Apply(&state.Entry{Time: x.now, Session: 1, Op: op})
	if r.Code != status.OK {
		x.t.Fatalf("%s: %v", op, r.Code)
	}
	return r
}

func (x *tree) at(p string) inode.Ino {
	ino := inode.Root
	for _, name := range strings.FieldsFunc(p, func(r rune) bool { return r == '/' }) {
		ino, _ = x.st.Lookup(ino, name)
	}
	return ino
}

// make makes files, and directories that all may write of the paths that end with a slash.
func (x *tree) make(paths ...string) {
	for _, p := range paths {
		op := &state.Make{Parent: x.at(path.Dir(path.Clean(p))), Name: path.Base(p), What: inode.File, Mode: 0o777, Uid: x.uid}
		if strings.HasSuffix(p, "/") {
			op.What = inode.Dir
		}
		x.do(op)
	}
}

// fill makes a file with so many bytes.
func (x *tree) fill(p string, size uint64) {
	r := x.do(&state.Make{Parent: x.at(path.Dir(p)), Name: path.Base(p), What: inode.File, Uid: x.uid, Lease: true})
	x.do(&state.Commit{Files: []state.CommitFile{{Ino: r.Ino, Size: size}}})
}

func (x *tree) chmod(p string, mode uint32) {
	x.do(&state.SetAttr{Ino: x.at(p), Valid: inode.SetMode, Mode: mode})
}

func (x *tree) rm(paths ...string) {
	x.pid++
	var remove func(p string)
	remove = func(p string) {
		var names []string
		isDir := x.st.ReadDir(x.at(p), 0, 0, func(name string, _ uint64, _ inode.Ino) bool { names = append(names, name); return true })
		for _, name := range slices.Backward(names) {
			remove(p + "/" + name)
		}
		x.do(&state.DiscardBy{
			Remove: state.Remove{Parent: x.at(path.Dir(p)), Name: path.Base(p), Dir: isDir}, By: state.Remover{Known: true, Uid: x.uid, Pid: x.pid},
		})
	}
	for _, p := range paths {
		remove(p)
	}
}

func (x *tree) mv(from, to string) {
	x.do(&state.ReplaceBy{Rename: state.Rename{Parent: x.at(path.Dir(from)), Name: path.Base(from), NewParent: x.at(path.Dir(to)), NewName: path.Base(to)}})
}

// query asks about a path below the root, as the present user.
func (x *tree) query(p string) Query {
	return Query{State: x.st, Caller: &access.Caller{Tree: x.st, Actor: access.Actor{Cred: inode.Cred{Uid: x.uid, Gid: 99}}}, Dir: inode.Root, Path: p}
}

// plans wants a plan to have these entries, by the names that they had, and errors; +N are those that it leaves.
func (x *tree) plans(steps iter.Seq[Step], want string) {
	x.t.Helper()
	var got []string
	left := uint64(0)
	for s := range steps {
		switch left += s.Left; {
		case s.Err != nil:
			got = append(got, fmt.Sprintf("%s:%s", s.Path, status.CodeOf(s.Err).String()))
		case s.Entry.Ino != 0 && s.Entry.Role != state.LiveMirror:
			got = append(got, s.Entry.Was)
		}
	}
	if left > 0 {
		got = append(got, fmt.Sprint("+", left))
	}
	if text := strings.Join(got, " "); text != want {
		x.t.Errorf("planned %q, want %q", text, want)
	}
}

func refused(p string, code status.Code) string { return p + ":" + code.String() }

func TestFoundByPlaceAndByPath(t *testing.T) {
	x := newTree(t)
	x.make("/a/", "/a/out/", "/a/out/first")
	x.rm("/a/out")
	x.make("/a/out/", "/a/out/second", "/a/out/third")
	x.rm("/a/out/second")
	x.mv("/a", "/b")
	x.rm("/b/out/third")
	x.make("/a/")
	x.plans(List(x.query("b/out"), false), "second third first")
	x.plans(List(x.query("a/out/first"), false), "first")
	x.plans(List(x.query("a/out/second"), false), "second")
	x.plans(List(x.query("a/out/third"), false), refused("a/out/third", status.NotFound))
	x.plans(List(x.query("a"), false), "out second")
	x.plans(Restore(x.query("b/out")), "second third +2")
	x.plans(List(x.query("never"), false), refused("never", status.NotFound))
}

func TestVersions(t *testing.T) {
	x := newTree(t)
	x.make("/d/")
	var times []int64
	for range 3 {
		x.make("/d/f")
		times = append(times, x.now)
		x.rm("/d/f")
	}
	x.make("/d/g", "/d/g~")
	x.mv("/d/g~", "/d/g")
	x.plans(List(x.query("d/f"), false), "f f f")
	x.plans(Restore(x.query("d/f")), "f +2")
	x.plans(Purge(x.query("d/f")), "f +2")
	x.plans(Restore(x.query("d")), "f +3")
	q := x.query("d")
	q.All = true
	x.plans(Restore(q), "f f f g")
	q.All, q.At = false, times[1]
	for s := range Restore(q) {
		if e := s.Entry; e.Ino != 0 && e.Removed != times[1]+1e6 {
			t.Errorf("%+v is not of that time", e)
		}
	}
	x.plans(Restore(q), "f +3")
}

func TestOnlyOneUsersFiles(t *testing.T) {
	x := newTree(t)
	x.uid = 1
	x.make("/p/", "/p/mine")
	x.uid = 2
	x.make("/p/other")
	x.uid = 0
	x.rm("/p")
	q := x.query("")
	q.Owner = new(uint32(1))
	x.plans(Purge(q), "mine p") // p stays, since it is not empty
	x.plans(Restore(q), "p")
}

func TestRightsAsTheyAreNow(t *testing.T) {
	x := newTree(t)
	x.make("/pub/", "/pub/d/", "/pub/d/f", "/private/", "/sub/", "/sticky/", "/sticky/f", "/tree/", "/tree/closed/", "/tree/closed/f")
	file := x.at("/pub/d/f")
	x.chmod("/private", 0o700)
	x.chmod("/sticky", 0o1777)
	x.chmod("/tree/closed", 0o755)
	x.rm("/pub/d/f", "/sticky/f", "/tree")
	x.mv("/pub/d", "/private/d")
	x.uid = 7
	x.plans(Restore(x.query("pub/d/f")), refused("pub/d/f", status.NotFound))
	x.plans(List(x.query("private/d/f"), false), refused("private/d/f", status.Access))
	x.plans(Restore(x.query("sticky/f")), refused("sticky/f", status.Perm))
	x.plans(Purge(x.query("tree")), refused("tree/closed/f", status.Access)+" closed tree")
	x.plans(Restore(x.query("tree/closed/f")), refused("tree/closed/f", status.Access))
	x.plans(Restore(x.query("tree")), "tree")
	q := x.query("")
	q.Ino = file
	x.plans(Purge(q), refused("", status.Access))
	x.uid = 0
	x.do(&state.Mirror{Of: x.at("/sub")})
	q.Caller = &access.Caller{Tree: x.st, Root: x.at("/sub")}
	x.plans(Restore(q), refused("", status.NotFound))
}

// TestCost: a file with two names counts once, whichever of them comes back, and what stays does not count.
func TestCost(t *testing.T) {
	x := newTree(t)
	x.uid = 7
	x.make("/x/", "/y/")
	x.fill("/x/old", 1<<20)
	x.rm("/x/old")
	x.fill("/y/f", 1<<20)
	x.do(&state.Link{Ino: x.at("/y/f"), Parent: x.at("/x"), Name: "1"})
	x.do(&state.Link{Ino: x.at("/y/f"), Parent: x.at("/x"), Name: "2"})
	x.rm("/x", "/y")
	e, _ := x.st.Trash().Newest(x.st.TrashTop(), "x")
	var cost *Cost
	for s := range Measure(x.st, nil, e) {
		cost = s.Cost
	}
	own := cost.Owners[state.QuotaOf{Kind: state.UserQuota, ID: 7}]
	if own != cost.Total || own[inode.UsedInodes] != 2 || own[inode.UsedLength] != 1<<20 {
		t.Errorf("%+v", cost)
	}
}

func TestCostOfDirectoriesOnTheWay(t *testing.T) {
	x := newTree(t)
	x.make("/d/", "/d/e/", "/d/e/f")
	x.rm("/d")
	x.do(&state.SetQuota{Of: state.QuotaOf{Kind: state.UserQuota}, Limits: state.HardLimit(inode.UsedInodes)})
	var inodes uint64
	for s := range Restore(x.query("d/e/f")) {
		if s.Cost != nil {
			inodes += s.Cost.Total[inode.UsedInodes]
		}
	}
	if inodes != 3 {
		t.Errorf("%d inodes", inodes)
	}
}

func (x *tree) names(places []state.TrashPlace) string {
	var list []string
	for _, p := range places {
		e, _ := x.st.Trash().At(p)
		list = append(list, e.Was)
	}
	return strings.Join(list, " ")
}

// TestEviction: a user who fills the trash displaces his own files, the oldest first, and only what frees space.
func TestEviction(t *testing.T) {
	const mib = 1 << 20
	x := newTree(t)
	x.uid = 1
	x.fill("/thesis", mib)
	x.rm("/thesis")
	x.uid = 2
	for i := range 4 {
		x.make(fmt.Sprint("/empty", i))
		x.fill(fmt.Sprint("/", i), 2*mib)
		x.do(&state.SetAttr{Ino: x.at(fmt.Sprint("/", i)), Valid: inode.SetTrash, Trash: 1 << 30})
		x.rm(fmt.Sprint("/empty", i), fmt.Sprint("/", i))
	}
	evict := func(wanted uint64, helps func(inode.Ino) bool) string {
		var v Eviction
		list, _, _ := v.Next(x.st, wanted, 100, helps)
		return x.names(list)
	}
	if got := evict(5*mib, func(inode.Ino) bool { return true }); got != "empty0 0 empty1 1" {
		t.Errorf("given up: %s", got)
	}
	if got := evict(mib, func(inode.Ino) bool { return false }); got != "" {
		t.Errorf("given up for nothing: %s", got)
	}
	x.do(&state.SetQuota{
		Of: state.QuotaOf{Kind: state.UserQuota, ID: 2}, Limits: state.HardLimit(inode.UsedSize), Hard: inode.Usage{inode.UsedSize: 5 * mib},
	})
	if got := x.names(x.excess(2)); got != "empty0 0 empty1 1" {
		t.Errorf("above the quota: %s", got)
	}
}

// TestExcessSparesWhatWasThere: a user who is above a quota that was lowered can still undo a removal.
func TestExcessSparesWhatWasThere(t *testing.T) {
	x := newTree(t)
	x.uid = 1
	x.fill("/a", 1<<20)
	x.fill("/b", 1<<20)
	x.do(&state.SetQuota{Of: state.QuotaOf{Kind: state.UserQuota, ID: 1}, Limits: state.HardLimit(inode.UsedSize)})
	if x.rm("/a", "/b"); len(x.excess(1)) > 0 {
		t.Error("it is given up")
	}
}

func (x *tree) excess(uid uint32) []state.TrashPlace {
	a, _ := x.st.Trash().Account(uid)
	return Excess(x.st, a.ID, 100)
}

func TestRestoredLinksCost(t *testing.T) {
	x := newTree(t)
	x.fill("/f", 1)
	x.do(&state.Make{Parent: inode.Root, Name: "d", What: inode.Dir})
	file, _ := x.st.Lookup(inode.Root, "f")
	dir, _ := x.st.Lookup(inode.Root, "d")
	for i := range 2 * inode.LinksPerInode {
		x.do(&state.Link{Ino: file, Parent: dir, Name: fmt.Sprint(i)})
		x.rm(fmt.Sprint("/d/", i))
	}
	e, _ := x.st.Trash().Entry(x.st.TrashOf(dir))
	if got := (Query{State: x.st}).walk(func(Step) bool { return true }).measure(&e).Total[inode.UsedInodes]; got != 3 {
		t.Errorf("the directory and its links cost %d inodes", got)
	}
}
