package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/pull"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/plan"
	"github.com/varvefs/varve/internal/moosefs/recorded"
	"github.com/varvefs/varve/internal/moosefs/source"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

func TestMain(m *testing.M) {
	shortPatience, longPatience = 0, 0 // moose logs at once
	rig.Main(m)
}

var bg = context.Background()

// move is an import into the top directory of a cluster.
type move struct {
	*moose
	cluster *rig.Cluster
	tool    *admin.Client
	config  Config
	last    *Result
	events  []string
}

func newMove(t *testing.T, seed uint64) *move {
	m := &move{moose: newMoose(t, seed), cluster: rig.Start(t, rig.Options{LocalMaster: true, LocalServers: true})}
	var err error
	m.tool, err = m.cluster.Admin()
	ok(t, err)
	t.Cleanup(m.tool.Close)
	ok(t, receive.Set(bg, mirror.Dir{Client: m.cluster.Client(t), Ino: inode.Root}, wire.MirrorSettings{}))
	m.config = Config{
		Metadata: source.Directory(m.dir), Source: m.moose, State: t.TempDir(), Planned: func(*plan.Plan) {},
		Passed:  func(r *Result) { m.last, m.events = r, append(m.events, "pass") },
		Writers: func(mounts []string) { m.events = append(m.events, mounts...) }, Comparing: func() {},
		Compared: func(_ uint64, differing int) { m.events = append(m.events, fmt.Sprint(differing, " differ")) },
		DefineClass: func(ctx context.Context, c manifest.Class, _ bool) error {
			args := wire.EditClassArgs{Action: wire.ClassCreate, Name: c.Name, Update: wire.ClassUpdate{Keep: new("1")}}
			_, _ = m.tool.Target(inode.Root).EditClass(ctx, args) // it may exist
			return nil
		},
	}
	return m
}

// with is one run of the command, which has a session of its own.
func (m *move) with(work func(*Import, *receive.Target) error) error {
	c, cfg := m.cluster.Client(m.T), m.config
	defer pull.Disconnect(c)
	cfg.Dir = mirror.Dir{Client: c, Ino: inode.Root}
	cfg.Site = &pull.Site{Client: c, Tool: func(context.Context) (*admin.Client, error) { return m.cluster.Admin() }}
	t, err := receive.Claim(bg, cfg.Dir, true)
	ok(m.T, err)
	im, err := Open(cfg)
	ok(m.T, err)
	defer im.Close()
	return work(im, t)
}

func (m *move) run(ctx context.Context) error {
	return m.with(func(im *Import, t *receive.Target) error { return im.Run(ctx, t) })
}

func (m *move) finish(o Ending) error {
	return m.with(func(im *Import, t *receive.Target) error { return im.Finish(bg, t, o) })
}

func (m *move) setOnRead(f func()) {
	m.Lock()
	defer m.Unlock()
	m.onRead = f
}

// busyPass is a pass during which the source may play a round, and which is interrupted up to twice.
func (m *move) busyPass(r recorded.Round) {
	sometimes := func(metadata.Ino) {
		if m.rand.IntN(200) == 0 {
			m.play(r)
		}
	}
	m.OnAsk = sometimes
	defer func() { m.OnAsk = nil }()
	for attempt := 0; ; attempt++ {
		ctx, cancel := context.WithCancel(bg)
		m.setOnRead(func() {
			if sometimes(0); attempt < 2 && m.rand.IntN(40) == 0 {
				cancel()
			}
		})
		err := m.run(ctx)
		m.setOnRead(func() {})
		interrupted := ctx.Err() != nil
		if cancel(); err == nil || !interrupted {
			ok(m.T, err)
			return
		}
	}
}

// wantSame compares the tree of the source with what a new client sees.
func (m *move) wantSame(finished bool) {
	c, twins := m.cluster.Client(m.T), map[metadata.Ino]inode.Ino{}
	defer pull.Disconnect(c)
	classes, err := m.tool.Target(inode.Root).Classes(bg)
	ok(m.T, err)
	classNames := map[uint8]string{}
	for _, class := range classes {
		classNames[class.Number] = class.Name
	}
	var walk func(path string, from metadata.Ino, to inode.Attr)
	walk = func(path string, from metadata.Ino, to inode.Attr) {
		a, kind := m.Tree.Attr(from), manifest.KindOf(m.Tree.Attr(from).Kind)
		if first, seen := twins[from]; seen && first != to.Ino || kind != inode.Dir && int(to.Nlink) != m.Tree.Links(from) {
			m.Fatalf("%q has other links", path)
		}
		twins[from] = to.Ino
		want := fmt.Sprint(kind, m.Tree.Mode(from), a.Uid, a.Gid, a.Flags.Of(kind), a.Mtime, m.Tree.Rdev(from))
		got := fmt.Sprint(to.Kind, to.Mode, to.Uid, to.Gid, to.Extra, to.Mtime/1e9, to.Rdev)
		if a.Kind.HasClass() {
			name := classNames[to.Class]
			if to.Class == 0 {
				name = fmt.Sprint(to.Goal)
			}
			want, got = fmt.Sprintln(want, manifest.ClassOf(m.Tree.Classes[a.Class]).Name, 3600*uint32(a.TrashHours)), fmt.Sprintln(got, name, to.Trash)
		}
		if got != want {
			m.Fatalf("%q is %s, want %s", path, got, want)
		}
		m.wantContent(c, path, from, &to)
		if q, has := m.Tree.Quotas[from]; has && finished {
			info, err := m.tool.Target(to.Ino).Quota(bg, admin.QuotaOf{})
			if err != nil || info.Soft["length"] != q.Soft[1] || info.Hard["inodes"] != q.Hard[0] || info.Grace != q.Grace {
				m.Fatalf("%q has the quota %+v, %v", path, info, err)
			}
		}
		names := uint64(0)
		for name, child := range m.Tree.Children(from) {
			n, err := c.Lookup(bg, to.Ino, string(name))
			ok(m.T, err)
			walk(path+"/"+string(name), child, n.Attr)
			names++
		}
		if kind == inode.Dir && to.Size != names {
			m.Fatalf("%q has %d names, want %d", path, to.Size, names)
		}
	}
	top, err := c.GetAttr(bg, inode.Root)
	ok(m.T, err)
	walk("", metadata.Root, top.Attr)
}

func (m *move) wantContent(c *client.Client, path string, from metadata.Ino, to *inode.Attr) {
	xattrs := m.Tree.Xattrs(from)
	if list, err := c.ListXattr(bg, to.Ino); err != nil || bytes.Count(list, []byte{0}) != len(xattrs) {
		m.Fatalf("%q has the attributes %q, %v", path, list, err)
	}
	for _, x := range xattrs {
		if value, err := c.GetXattr(bg, to.Ino, x.Name); err != nil || string(value) != x.Value {
			m.Fatalf("%q has another %s: %v", path, x.Name, err)
		}
	}
	if to.Kind == inode.Symlink {
		if target, err := c.Readlink(bg, to.Ino); err != nil || string(target) != m.Tree.Target(from) {
			m.Fatalf("%q has another target: %v", path, err)
		}
	}
	if to.Kind != inode.File {
		return
	}
	f, err := c.OpenFile(bg, to.Ino, uint32(os.O_RDONLY))
	ok(m.T, err)
	defer f.Close()
	size, chunks := m.Tree.Attr(from).Size, m.Tree.AppendChunks(nil, from)
	for index := uint32(0); manifest.Within(size, index) > 0; index++ {
		chunks = append(chunks, 0)
		want := m.head(chunks[index])[:min(headBytes, manifest.Within(size, index))]
		got := make([]byte, len(want))
		if _, err := f.ReadAt(bg, got, int64(index)*metadata.ChunkSize); err != nil && !errors.Is(err, io.EOF) || !bytes.Equal(got, want) {
			m.Fatalf("chunk %d of %q has %q, want %q: %v", index, path, got, want, err)
		}
	}
	if to.Size != size {
		m.Fatalf("%q has %d bytes, want %d", path, to.Size, size)
	}
}

// TestRecordedUsers has passes before and after the recorded rounds, and some that a round overtakes.
func TestRecordedUsers(t *testing.T) {
	for seed := range seeds.Of(t, len(recorded.Majors)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newMove(t, seed)
			for i, r := range recorded.Rounds(recorded.Majors[seed%2]) {
				if m.restart(r.Before, m.rand.IntN(2) == 0); i > 0 && m.rand.IntN(3) > 0 {
					m.busyPass(r)
				}
				if m.play(r); i < 2 && m.rand.IntN(3) == 0 { // the next pass may find no lines of this round
					continue
				}
				m.busyPass(r)
			}
			ok(t, m.finish(Ending{}))
			m.wantSame(true)
			if snaps, err := m.tool.Target(inode.Root).Snaps(bg, false); err != nil || len(snaps.Snaps) > 0 {
				t.Error("snapshots are left:", snaps, err)
			}
		})
	}
}

// newLoneMove has the file f with chunk 1, which a mount has open.
func newLoneMove(t *testing.T) *move {
	m := newMove(t, 1)
	m.restart([]byte("MFSM NEW"), false)
	m.do("SETMETAID(1)", "SESADD(#1,1,8,0000,0,0,999,999,1,9,0,4294967295,0x00000000,167772161,/mnt/work):1",
		"CREATE(1,f,1,438,18,7,7,0):2", "ACQUIRE(1,2)", "WRITE(2,0,1,0):1", "LENGTH(2,100,0)", "UNLOCK(1)")
	return m
}

const snapshotOfF = "SNAPSHOT(2,1,g,0,72,0,[0],18):3,0,0,0,0,1"

// newSmallMove has its snapshot g, too.
func newSmallMove(t *testing.T) *move {
	m := newLoneMove(t)
	m.do(snapshotOfF)
	return m
}

func (m *move) fails(err error, want string) {
	if m.Helper(); err == nil || !strings.Contains(err.Error(), want) {
		m.Fatalf("got %v, want %q", err, want)
	}
}

func TestSharedChunkIsReadOnce(t *testing.T) {
	m := newSmallMove(t)
	ok(t, m.run(bg))
	m.do("SNAPSHOT(2,1,h,0,72,0,[0],18):4,0,0,0,0,1")
	if ok(t, m.run(bg)); m.reads[1] != 1 || m.last.Shared != 100 {
		t.Error(m.reads, m.last)
	}
	m.wantSame(false)
}

// The snapshot g never changes, so no later pass would mend it.
func TestOverwrittenOriginIsNotShared(t *testing.T) {
	m := newSmallMove(t)
	m.setOnRead(func() { m.do("WRITE(2,0,1,0):2", "UNLOCK(2)") })
	ok(t, m.run(bg))
	m.setOnRead(func() {})
	ok(t, m.finish(Ending{}))
	m.wantSame(true)
}

// The pass reads another chunk than its manifest has, and then the file gets its own back from a snapshot.
func TestChunkThatReturnsIsCopiedAgain(t *testing.T) {
	copied := []string{snapshotOfF, "WRITE(2,0,1,1):2", "UNLOCK(2)"}
	removed := []string{"RELEASE(1,2)", "UNLINK(1,f):2", "PURGE(2)", "FREEINODES(0):1,0,2"} // its number is free again
	for name, c := range map[string]struct{ meanwhile, later []string }{
		"by appending": {copied, []string{"LENGTH(2,0,1)", "APPEND(2,3,0,0)"}},
		"by a snapshot": {
			slices.Concat([]string{snapshotOfF, "CREATE(1,e,1,438,18,7,7,0):4"}, removed, []string{"SNAPSHOT(4,1,f,0,72,0,[0],18):2,0,0,0,0,1"}),
			slices.Concat(removed[1:], []string{"SNAPSHOT(3,1,f,0,72,0,[0],18):2,0,0,0,0,1"}),
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newLoneMove(t)
			m.setOnRead(func() { m.do(c.meanwhile...) })
			if ok(t, m.run(bg)); m.last.Again != 0 {
				t.Error("the master was asked for the chunk of a small file")
			}
			m.setOnRead(func() {})
			m.do(c.later...)
			ok(t, m.run(bg))
			m.wantSame(false)
		})
	}
}

// A master that stops may drop the last lines of its changelog. Its image has their changes.
func TestLinesLostAtARestart(t *testing.T) {
	m, rounds := newMove(t, 1), recorded.Rounds(3)
	m.restart(rounds[0].Before, false)
	m.play(rounds[0])
	ok(t, m.run(bg))
	m.restart(rounds[1].Before, true)
	m.play(rounds[1])
	ok(t, os.Truncate(m.dir+"/changelog.0.mfs", 0))
	m.restart(rounds[2].Before, true)
	for ino := range m.Tree.Highest() { // some of these writes have moved no ctime
		if chunks := m.Tree.AppendChunks(nil, ino); len(chunks) > 0 {
			m.writes[chunks[0]]++
		}
	}
	if ok(t, m.run(bg)); !m.last.Gap || m.last.Proven {
		t.Error("the gap was not noticed")
	}
	if ok(t, m.run(bg)); m.last.Proven {
		t.Error("the gap was forgotten")
	}
	ctx, cancel := context.WithCancel(bg)
	m.setOnRead(cancel)
	m.fails(m.with(func(im *Import, target *receive.Target) error { return im.Finish(ctx, target, Ending{}) }), "canceled")
	ok(t, m.finish(Ending{}))
	m.wantSame(true)
}

func TestCompareMendsBytesAndAttributes(t *testing.T) {
	m := newSmallMove(t)
	ok(t, m.run(bg))
	m.writes[1]++
	recorded.Edit(m.Tree, 2, func(in *metadata.Inode) { in.TrashHours = 5 })
	m.config.Compare, m.lost = true, 1
	if ok(t, m.run(bg)); fmt.Sprint(m.last.Uncompared, m.last.Unreadable) != "[f g] []" {
		t.Error(m.last)
	}
	m.lost, m.events = 0, nil
	if ok(t, m.run(bg)); m.last.Uncompared != nil {
		t.Error(m.last)
	}
	m.wantSame(false)
	m.writes[1]++
	m.events = nil
	if ok(t, m.run(bg)); fmt.Sprint(m.events) != "[pass 2 differ pass]" {
		t.Error(m.events)
	}
	m.wantSame(false)
}

// A write is hidden in a gap, and its chunk is away during the comparison. Then it goes over to another file.
func TestChunkThatCannotBeCompared(t *testing.T) {
	for _, returns := range []bool{false, true} {
		m := newLoneMove(t)
		m.do("ACCESS(1)", "ACCESS(1)")
		ok(t, m.run(bg))
		m.do("NEWOP(1)")
		m.writes[1]++
		m.lost = 1
		for _, c := range []struct {
			want string
			then []string
		}{{"[f] []", []string{"MOVE(1,f,1,e):2"}}, {"[e] []", []string{snapshotOfF}}, {"[e g] []", nil}} {
			if err := m.finish(Ending{}); !errors.Is(err, ErrUnreadable) || fmt.Sprint(m.last.Uncompared, m.last.Unreadable) != c.want {
				t.Fatal(err, m.last, c.want)
			}
			m.do(c.then...)
		}
		if returns {
			m.lost = 0
		} else {
			m.writes[1]-- // the copy stays
		}
		if ok(t, m.finish(Ending{SkipUnreadable: !returns})); len(m.last.Uncompared) == 0 != returns {
			t.Error(m.last)
		}
		m.wantSame(true)
	}
}

// Version 0.5.0 may have misread a line, and has not stored whether there were gaps.
func TestImportThatAnOlderVersionHasBegun(t *testing.T) {
	m := newLoneMove(t)
	ok(t, m.run(bg))
	path, _ := filepath.Glob(m.config.State + "/*" + manifestSuffix)
	b, err := os.ReadFile(path[0])
	ok(t, err)
	old, err := manifest.Open(b)
	ok(t, err)
	var rewritten bytes.Buffer
	ok(t, manifest.Write(&rewritten, m.Tree, metadata.Root, manifest.Header{Snap: old.Snap}))
	ok(t, os.WriteFile(path[0], rewritten.Bytes(), 0o600))
	m.writes[1]++
	recorded.Edit(m.Tree, 2, func(in *metadata.Inode) { in.TrashHours = 5 })
	ok(t, m.finish(Ending{}))
	m.wantSame(true)
}

var acquire, release = fmt.Sprintf("ACQUIRE(%d,2)", ownSession), fmt.Sprintf("RELEASE(%d,2)", ownSession)

// The mount has the file open from before a pass, which may be dropped, and misses what happens to it.
func TestMountThatMayHaveFormerChunks(t *testing.T) {
	for name, read := range map[string]func(*move){
		"no pass":        func(*move) {},
		"a pass":         func(m *move) { ok(m.T, m.run(bg)) },
		"a dropped pass": func(m *move) { m.interrupt(); m.config.Restart = true },
	} {
		t.Run(name, func(t *testing.T) {
			m := newSmallMove(t)
			m.do(acquire)
			read(m)
			m.do("LENGTH(2,0,1)", "APPEND(2,3,0,0)")
			m.fails(m.finish(Ending{}), "mount it again")
			m.do(release, acquire)
			ok(t, m.finish(Ending{}))
			m.wantSame(true)
		})
	}
}

func TestMountCache(t *testing.T) {
	const lost, appended = "lost", "APPEND(2,2,0,0)"
	for name, c := range map[string]struct {
		checked bool // for the base, which is before the operations
		before  bool // the file was acquired then
		ops     []string
		stale   bool
	}{
		"acquired since":                {ops: []string{acquire, "WRITE(2,0,0,0):1"}},
		"acquired before":               {before: true, stale: true},
		"acquired before a check":       {before: true, checked: true, ops: []string{"ACCESS(2)"}},
		"appended after a check":        {before: true, checked: true, ops: []string{appended}, stale: true},
		"appended before":               {ops: []string{appended, acquire}},
		"released":                      {ops: []string{acquire, appended, release}},
		"acquired by another mount":     {ops: []string{acquire, appended, "ACQUIRE(1,2)"}, stale: true},
		"held in a gap":                 {before: true, checked: true, ops: []string{lost, "ACCESS(2)"}, stale: true},
		"held in a gap at the end":      {checked: true, ops: []string{acquire, lost}, stale: true},
		"held during an unknown change": {checked: true, ops: []string{acquire, "NEWOP(2)"}, stale: true},
		"acquired after a gap":          {ops: []string{lost, acquire}},
		"a working directory":           {ops: []string{fmt.Sprintf("ACQUIRE(%d,1)", ownSession), lost}},
	} {
		tree, base := recorded.Tree("CREATE(1,f,1,438,18,7,7,0):2"), noPass()
		if c.before {
			recorded.Do(tree, acquire)
		}
		if base.Version = tree.Version; c.checked {
			base.Session = ownSession
		}
		cache := newMountCache(ownSession, base)
		for _, op := range c.ops {
			if op == lost {
				recorded.Do(tree, "ACCESS(1)")
				continue
			}
			for l := range recorded.Lines(recorded.Do(tree, op)) {
				cache.see(l)
			}
		}
		if err := cache.check(tree); err != nil != c.stale {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Nobody has checked what an older mount has cached.
func TestPassIsResumedOnlyWithItsMountOrANewOne(t *testing.T) {
	m := newLoneMove(t)
	m.interrupt()
	m.session = 1
	m.fails(m.run(bg), "mount it again")
	m.session = ownSession + 1
	if ok(t, m.run(bg)); !m.last.Resumed {
		t.Error("the pass has begun again")
	}
}

// The pass has read other bytes than those of the chunk, and has shared them.
func TestFileThatWasAppendedToDuringAPass(t *testing.T) {
	m := newSmallMove(t)
	m.writes[1]++
	m.setOnRead(func() { m.do("LENGTH(2,0,1)", "APPEND(2,3,0,0)") })
	ok(t, m.run(bg))
	m.setOnRead(func() {})
	m.writes[1]--
	ok(t, m.finish(Ending{}))
	m.wantSame(true)
}

func TestOnlyTheNamesOfPassesAreOwn(t *testing.T) {
	for name, want := range map[string]bool{
		"import-20270104-025411": true, emptySnap + ".2": true, "import-done": false, "import-2027-01-04": false, "import-emptying": false,
	} {
		if IsOwn(name) != want {
			t.Errorf("%q: want %v", name, want)
		}
	}
}

func TestNamesThatAreHidden(t *testing.T) {
	m := newLoneMove(t)
	m.hidden = "f"
	m.fails(m.run(bg), `in place of "f"`)
	m.hidden = ""
	ok(t, m.run(bg))
	m.do("CREATE(1,.snapshot,2,511,18,0,0,0):3", "SETTRASHTIME(3,0,0,0):1,0,0")
	ok(t, m.finish(Ending{}))
	m.wantSame(true)
}

// interrupt leaves a pass that has begun.
func (m *move) interrupt() {
	ctx, cancel := context.WithCancel(bg)
	m.setOnRead(cancel)
	m.fails(m.run(ctx), "canceled")
}

func TestRestartDropsAPass(t *testing.T) {
	m := newLoneMove(t)
	m.interrupt()
	m.do("MOVE(1,f,1,g):2")
	m.config.Restart = true
	if ok(t, m.run(bg)); m.last.Resumed {
		t.Error("the pass was resumed")
	}
	m.wantSame(false)
}

func (m *move) wantSnaps(want string) {
	m.Helper()
	list, err := m.tool.Target(inode.Root).Snaps(bg, false)
	ok(m.T, err)
	var names []string
	for _, s := range list.Snaps {
		names = append(names, s.Name)
	}
	if got := strings.Join(names, " "); got != want {
		m.Fatalf("the snapshots are %q, want %q", got, want)
	}
}

func TestAnewRemovesTheCopyFirst(t *testing.T) {
	m := newLoneMove(t)
	ok(t, m.run(bg))
	m.config.State, m.config.Anew = t.TempDir(), true
	m.interrupt()
	m.wantSnaps(emptySnap)
	if ok(t, m.run(bg)); !m.last.Resumed {
		t.Error("the pass has begun again")
	}
	m.wantSame(false)
}

func TestCancel(t *testing.T) {
	for _, passes := range []int{0, 1} {
		m := newLoneMove(t)
		for range passes {
			ok(t, m.run(bg))
		}
		m.do("WRITE(2,0,0,0):1", "UNLOCK(1)")
		m.interrupt()
		ok(t, m.with(func(im *Import, _ *receive.Target) error { return Cancel(bg, im.Site, im.Dir, true, im.State) }))
		m.wantSnaps("")
		_, err := m.cluster.Client(t).Make(bg, wire.Make{Parent: inode.Root, Name: "f", What: inode.Dir})
		if _, left := os.Stat(m.config.State); err != nil || left == nil {
			t.Errorf("the directory is not empty and writable (%v), or the state is left", err)
		}
	}
}

func TestFinishRefuses(t *testing.T) {
	m := newSmallMove(t)
	m.lost = 1
	if err := m.finish(Ending{}); !errors.Is(err, ErrUnreadable) || fmt.Sprint(m.last.Unreadable) != "[f g]" {
		t.Fatal(err, m.last)
	}
	if n, err := m.cluster.Client(t).Lookup(bg, inode.Root, "g"); err != nil || n.Attr.Size != 0 || n.Attr.Mode != 0 {
		t.Fatal(n.Attr, err)
	}
	m.lost = 0
	m.setOnRead(func() { m.do("WRITE(2,0,0,0):1", "UNLOCK(1)") })
	m.fails(m.finish(Ending{}), `"f" (user 7), "g" (user 7); changes in all: 2`+"\n"+`these mounts have them open: 10.0.0.1 "/mnt/work"`)
	m.events = nil
	m.setOnRead(func() { m.do("ACCESS(1)", fmt.Sprintf("AMTIME(2,99,0,%d)", m.Tree.Attr(2).Ctime), "UNLOCK(99)") })
	ok(t, m.finish(Ending{}))
	if got := fmt.Sprint(m.events); got != `[10.0.0.1 "/mnt/work" pass]` {
		t.Errorf("the idle writers were not named first: %s", got)
	}
	m.wantSame(true)
}

// The clients have unmounted by then.
func TestFinishAsksAboutTheClientsOfAllPasses(t *testing.T) {
	m := newSmallMove(t)
	ok(t, m.run(bg))
	m.do("SESDEL(1)", "SESADD(#1,1,8,0000,0,0,999,999,1,9,0,4294967295,0x00000000,167772170,/mnt/late):2")
	ok(t, m.run(bg))
	m.do("SESDEL(2)")
	m.events = nil
	m.fails(m.finish(Ending{Confirm: func(clients []netip.Addr) error { return fmt.Errorf("not %v", clients) }}), "not [10.0.0.1 10.0.0.10]")
	if len(m.events) > 0 {
		t.Errorf("after a refusal: %v", m.events)
	}
	ok(t, m.finish(Ending{Confirm: func([]netip.Addr) error { return nil }}))
	m.wantSame(true)
}

// Each step behind the promotion connects to the master anew.
func TestFinishThatFailsAfterThePromotion(t *testing.T) {
	for steps := range 3 {
		m := newLoneMove(t)
		err := m.with(func(im *Import, target *receive.Target) error {
			im.Site.Tool = func(context.Context) (*admin.Client, error) {
				if steps--; steps < 0 {
					return nil, io.ErrClosedPipe
				}
				return m.cluster.Admin()
			}
			err := im.Finish(bg, target, Ending{})
			steps = 3
			ok(t, im.Complete(bg))
			return err
		})
		if !errors.Is(err, ErrEnding) || !errors.Is(err, io.ErrClosedPipe) {
			t.Error(err)
		}
		m.wantSnaps("")
	}
}

func TestPromotionIsNoFinish(t *testing.T) {
	m := newSmallMove(t)
	ok(t, m.run(bg))
	m.fails(m.with(func(im *Import, target *receive.Target) error {
		ok(t, target.Promote(bg, 0))
		return im.Complete(bg)
	}), "without a last pass")
}

func TestSourceThatWasSetBack(t *testing.T) {
	m := newSmallMove(t)
	ok(t, m.run(bg))
	m.restart([]byte("MFSM NEW"), false)
	m.Tree.Time = 500
	for m.do("SETMETAID(1)"); m.Tree.Version < 20; {
		m.do("ACCESS(1)")
	}
	m.fails(m.run(bg), "was set back")
}

func TestWrongMetadataAndLostState(t *testing.T) {
	m, other := newSmallMove(t), newMoose(t, 1)
	other.restart([]byte("MFSM NEW"), false)
	other.Tree.Time = 500
	other.do("SETMETAID(2)", "CREATE(1,f,1,438,18,7,7,0):2")
	m.config.Metadata = source.Directory(other.dir)
	m.fails(m.run(bg), "another cluster than the mount")

	m.config.Metadata = source.Directory(m.dir)
	stale := t.TempDir()
	ok(t, os.CopyFS(stale, os.DirFS(m.dir)))
	m.do("ACCESS(1)")
	for _, dir := range []string{stale, m.dir} {
		m.config.Metadata = source.Directory(dir)
		if ok(t, m.run(bg)); m.last.Behind != (dir == stale) {
			t.Errorf("behind: %v", m.last.Behind)
		}
	}
	m.config.Metadata = source.Directory(other.dir)
	m.fails(m.run(bg), "is of cluster 0000000000000002")
	m.config.Metadata = source.Directory(stale)
	m.fails(m.run(bg), "copy it again")

	m.config.Metadata, m.config.State = source.Directory(m.dir), t.TempDir()
	m.fails(m.run(bg), "--anew")
	m.config.Anew = true
	m.config.Metadata, m.config.Source = source.Directory(other.dir), other
	m.fails(m.run(bg), "earlier passes were of another directory")
	m.config.Metadata, m.config.Source = source.Directory(m.dir), m.moose
	ok(t, m.run(bg))
	m.wantSame(false)
}
