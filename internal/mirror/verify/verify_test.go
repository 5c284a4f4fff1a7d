package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func TestMain(m *testing.M) { rig.Main(m) }

// tree is a root directory whose snapshots stand for the two sites. The source is read with a mirror's credential.
type tree struct {
	*testing.T
	cluster   *rig.Cluster
	near, far *client.Client
}

func newTree(t *testing.T) *tree {
	t.Parallel()
	x := &tree{T: t, cluster: rig.Start(t, rig.Options{Servers: 1, LocalMaster: true, SessionLease: time.Minute})}
	credential := x.cluster.AddCredential(t, wire.CredentialArgs{Name: "b", Path: new("/"), Mirror: true})
	x.near, x.far = x.cluster.Client(t), must(client.Connect(t.Context(), client.Config{Credential: credential}))
	t.Cleanup(func() { x.ok(x.far.Close(context.Background())) })
	return x
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (x *tree) ok(err error) {
	x.Helper()
	if err != nil {
		x.Fatal(err)
	}
}

func (x *tree) write(name string, off int64, data []byte) inode.Ino {
	x.Helper()
	n, f, err := x.near.Create(x.Context(), wire.Make{Parent: inode.Root, Name: name, What: inode.File}, uint32(os.O_RDWR))
	x.ok(err)
	must(f.WriteAt(x.Context(), data, off, client.WriteFlags{}))
	x.ok(f.Close())
	return n.Attr.Ino
}

func (x *tree) remove(name string) { x.ok(fsys.New(x.near, inode.Cred{}).Remove(x.Context(), name)) }

func (x *tree) snap(name string) inode.Ino {
	return inode.Root.In(must(mirror.Dir{Client: x.far, Ino: inode.Root}.CreateSnap(x.Context(), name)).ID)
}

func (x *tree) compare(a, b inode.Ino, o Options) (v wire.Verification, lines []string, err error) {
	v, err = Compare(x.Context(), mirror.Dir{Client: x.far, Ino: a}, mirror.Dir{Client: x.near, Ino: b}, o,
		func(d Difference) { lines = append(lines, d.Path+": "+d.What) })
	return v, lines, err
}

func TestEachKindOfDifference(t *testing.T) {
	x, ctx, one := newTree(t), t.Context(), []byte("1")
	c := x.near
	add := func(m wire.Make) inode.Ino {
		m.Parent = max(m.Parent, inode.Root)
		return must(c.Make(ctx, m)).Attr.Ino
	}
	many := add(wire.Make{Name: "many", What: inode.Dir})
	for i := range 9 * listPage {
		add(wire.Make{Parent: many, Name: fmt.Sprint(i), What: inode.File})
	}
	for _, name := range []string{"gone", "kind", "size", "merged2"} {
		x.write(name, 0, one)
	}
	attrs, merged := x.write("attrs", 0, one), x.write("merged1", 0, one)
	must(c.Link(ctx, x.write("split1", 0, one), inode.Root, "split2"))
	x.write("far", 1<<50, one)
	x.write("hole", 1<<20, one)
	add(wire.Make{Name: "link", What: inode.Symlink, Target: "a"})
	add(wire.Make{Name: "dev", What: inode.CharDev, Rdev: 1})
	x.ok(c.SetXattr(ctx, attrs, "trusted.a", one, 0, false))
	before := x.snap("before")
	if v, lines, err := x.compare(before, before, Options{Sample: 1}); err != nil || len(lines) > 0 || v.Inodes != 9*listPage+13 {
		t.Fatalf("with itself: %+v, %q, %v", v, lines, err)
	}

	for _, name := range []string{"gone", "kind", "merged2", "split2", "link", "dev"} {
		x.remove(name)
	}
	add(wire.Make{Parent: many, Name: "\xff", What: inode.File})
	add(wire.Make{Name: "kind", What: inode.Dir})
	add(wire.Make{Name: "link", What: inode.Symlink, Target: "b"})
	add(wire.Make{Name: "dev", What: inode.CharDev, Rdev: 2})
	must(c.Link(ctx, merged, inode.Root, "merged2"))
	x.write("split2", 0, one)
	x.write("size", 1, one)
	x.write("far", 1<<40, one)
	x.write("hole", grain, make([]byte, grain))
	must(c.SetAttr(ctx, attrs, wire.SetAttr{Valid: inode.SetMode | inode.SetUid | inode.SetGid, Mode: 0o7, Uid: 1, Gid: 1}))
	x.ok(errors.Join(c.SetXattr(ctx, attrs, "trusted.a", nil, 0, false), c.SetXattr(ctx, attrs, "user.b", one, 0, false),
		c.SetExtra(ctx, attrs, inode.Immutable, 0)))
	v, lines, err := x.compare(before, x.snap("after"), Options{Sample: 1})
	if err != nil || v.Differences != uint64(len(lines)) || v.First != lines[0] {
		t.Fatalf("%+v, %v", v, err)
	}
	for _, want := range []string{
		"gone: exists only at the source", "many/\xff: exists only at the target", "kind: kind", "link: symbolic link",
		"dev: device", "dev: btime", "hard link only at the source", "hard link only at the target", "size: size", ".: mtime",
		"far: byte 1099511627776 differs", "hole: has a hole at byte 65536 only at the source", "attrs: mode", "attrs: owner",
		"attrs: group", "attrs: ctime", "attrs: the set of flags", `"trusted.a" differs`, `"user.b" only at the target`,
	} {
		if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, want) }) {
			t.Errorf("%q is not among %q", want, lines)
		}
	}
}

func TestUnreadableFileIsNamed(t *testing.T) {
	x := newTree(t)
	x.write("f", chunk.Size, bytes.Repeat([]byte("x"), 100))
	snap := x.snap("s")
	x.cluster.KillServer(0)
	rig.Eventually(t, "the master answers in time, and the file is named", func() bool {
		_, lines, err := x.compare(snap, snap, Options{Sample: 1, Patience: time.Second})
		return err == nil && len(lines) == 1 && strings.HasPrefix(lines[0], "f: cannot be read at the source")
	})
	if _, lines, err := x.compare(snap, snap, Options{}); err != nil || len(lines) > 0 {
		t.Errorf("without data: %q, %v", lines, err)
	}
	if _, lines, err := x.compare(snap.In(99), snap, Options{}); err == nil || len(lines) > 0 {
		t.Errorf("without a snapshot: %q, %v", lines, err)
	}
}

func TestSeedsChooseOtherChunks(t *testing.T) {
	a, b := &comparison{Options: Options{Sample: .1, Seed: 1}}, &comparison{Options: Options{Sample: .1, Seed: 2}}
	var first, common int
	for i := range uint64(10_000) {
		if a.sampled(&entry{}, i) {
			if first++; b.sampled(&entry{}, i) {
				common++
			}
		}
	}
	if first < 900 || first > 1100 || common > 150 {
		t.Errorf("%d chunks are chosen, %d of them twice", first, common)
	}
}

func TestLinksBeyondMemory(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	l := links{limit: 5}
	defer l.close()
	for _, round := range []struct {
		from, to uint32
		again    bool
		odd      string
	}{{1, 1e9, false, ""}, {1, 1e9, true, ""}, {1, 500, false, "source"}, {500, 1e9, false, "target"}} {
		for i := range uint32(100) {
			again, odd, err := l.meet(pair[uint32]{round.from + i, round.to + i})
			if err != nil || again != round.again || odd != round.odd || len(l.cells) > l.limit {
				t.Fatalf("%+v, link %d: %v, %q, %v", round, i, again, odd, err)
			}
		}
	}
}
