package receive

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/internal/data/delta/zip"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

func TestMain(m *testing.M) { rig.Main(m) }

var bg = context.Background()

// site is a cluster with the claimed mirror /m.
type site struct {
	testing.TB
	*Target
	cluster *rig.Cluster
	other   mirror.Dir // in another session
}

func newSite(t testing.TB, o rig.Options) *site {
	s := &site{TB: t, cluster: rig.Start(t, o)}
	c := s.cluster.Client(t)
	n, err := c.Make(bg, wire.Make{Parent: inode.Root, Name: "m", What: inode.Dir, Mode: 0o755})
	s.ok(err)
	s.other = mirror.Dir{Client: c, Ino: n.Attr.Ino}
	s.ok(Set(bg, s.other, wire.MirrorSettings{}))
	s.Target, err = Claim(bg, mirror.Dir{Client: s.cluster.Client(t), Ino: n.Attr.Ino}, false)
	s.ok(err)
	return s
}

func (s *site) ok(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *site) fails(err error, code status.Code, text string) {
	if s.Helper(); status.CodeOf(err) != code || !strings.Contains(err.Error(), text) {
		s.Fatalf("got %v, want %v with %q", err, code, text)
	}
}

func (s *site) status() *wire.Mirror {
	m, err := Get(bg, s.other)
	s.ok(err)
	return m
}

// has checks a file in the newest snapshot, or in a promoted directory.
func (s *site) has(name, want string) {
	s.Helper()
	dir := s.other.Ino
	if m := s.status(); m != nil {
		dir = dir.In(m.Newest.ID)
	}
	n, err := s.other.Client.Lookup(bg, dir, name)
	s.ok(err)
	f, err := s.other.Client.OpenFile(bg, n.Attr.Ino, 0)
	s.ok(err)
	defer f.Close()
	got := make([]byte, n.Attr.Size)
	if _, err = f.ReadAt(bg, got, 0); err != nil && err != io.EOF || string(got) != want || n.Attr.Mtime != 2 || n.Attr.Ctime != 3 {
		s.Fatalf("%s has %.40q, %+v: %v", name, got, n.Attr, err)
	}
}

// script is the calls of a sender.
type script struct {
	at    delta.Position
	calls []func(delta.Sink) error
}

func header(base, snap byte) delta.Header {
	named := func(n byte) delta.Snap { return delta.Snap{UUID: delta.UUID{n}, Name: fmt.Sprint("s", n)} }
	return delta.Header{Base: named(base), Snap: named(snap), Start: delta.Position{Delta: delta.UUID{base, snap}}}
}

func begin(h delta.Header) *script {
	return (&script{at: h.Start}).add(func(s delta.Sink) error { return s.Begin(h) })
}

func (c *script) add(call func(delta.Sink) error) *script {
	c.calls = append(c.calls, call)
	return c
}

func (c *script) record(r delta.Record) *script {
	if r.Op.Counts() {
		c.at.Records++
	}
	return c.add(func(s delta.Sink) error { return s.Record(r) })
}

func (c *script) extent(id delta.ID, off uint64, e delta.Extent) *script {
	e.ID, e.Off = id, off
	return c.add(func(s delta.Sink) error { return s.Extent(e) })
}

func (c *script) checkpoint() *script {
	at := c.at
	return c.add(func(s delta.Sink) error { return s.Checkpoint(at) })
}

func (c *script) set(id delta.ID, size uint64) *script {
	attr := delta.Attr{Mode: 0o644, Mtime: 2, Ctime: 3, Extra: inode.Immutable}
	return c.record(delta.Record{Op: delta.Set, ID: id, Size: size, Attr: attr}).checkpoint()
}

// write makes or binds the file that is named after its ID, and writes to it.
func (c *script) write(op delta.Op, id delta.ID, text string) *script {
	c.record(delta.Record{Op: op, ID: id, Name: fmt.Sprint(id), Kind: inode.File})
	c.record(delta.Record{Op: delta.Chunk, ID: id, Size: uint64(len(text))})
	return c.extent(id, 0, zip.Pack([]byte(text)))
}

func (c *script) file(op delta.Op, id delta.ID, text string) *script {
	return c.write(op, id, text).set(id, uint64(len(text)))
}

func (c *script) end() *script { return c.add(func(s delta.Sink) error { return s.End(c.at.Records) }) }

func (c *script) then(f func()) *script { return c.add(func(delta.Sink) error { f(); return nil }) }

func (s *site) play(c *script) error { return s.playWith(Options{}, c) }

func (s *site) playWith(o Options, c *script) error {
	r := s.Receiver(bg, o)
	defer r.Close()
	for _, call := range c.calls {
		if err := call(r); err != nil {
			return err
		}
	}
	return nil
}

func TestResumeAndRollBack(t *testing.T) {
	s, long := newSite(t, rig.Options{Servers: 1}), strings.Repeat("long", 4096)
	s.fails(s.play(begin(header(1, 2))), status.Invalid, "no snapshot yet")
	s.ok(s.play(begin(header(0, 9)).file(delta.Make, 1, "of another delta")))
	s.ok(s.play(begin(header(0, 1)).file(delta.Make, 1, "one").write(delta.Make, 2, long)))
	later := s.status().Receipt.Header
	later.Start.Records++
	s.fails(s.play(begin(later)), status.Invalid, "has only 3")
	c := begin(header(0, 1)).file(delta.Make, 1, "not").write(delta.Make, 2, long)
	s.ok(s.play(c.then(s.cluster.KillMaster).then(s.cluster.StartMaster).set(2, 16384).end().end()))
	s.has("1", "one")
	s.has("2", long)
	first := s.status().Newest.ID
	s.fails(s.play(begin(header(0, 1))), status.Exists, `"s1"`)
	s.fails(s.play(begin(header(0, 2))), status.Invalid, "--rollback")

	s.ok(s.play(begin(header(1, 8)).record(delta.Record{Op: delta.Remove, Name: "2"}).file(delta.Bind, 1, "dropped")))
	c = begin(header(1, 2)).record(delta.Record{Op: delta.Bind, ID: 2, Name: "2"})
	c.record(delta.Record{Op: delta.Chunk, ID: 2, Size: 16390, Common: 16384}).extent(2, 4, delta.Extent{Len: 16380})
	s.ok(s.play(c.set(2, 16390).end()))
	s.has("1", "one")
	s.has("2", "long"+strings.Repeat("\x00", 16386))

	c = begin(header(1, 3)).file(delta.Bind, 1, "three").end()
	s.fails(s.play(c), status.Invalid, `since "s1", but the mirror is at "s2"`)
	s.ok(s.playWith(Options{Rollback: true}, c))
	s.has("1", "three")
	s.has("2", long)
	s.ok(s.Promote(bg, first))
	s.has("1", "one")
	s.ok(fsys.New(s.other.Client, inode.Cred{}).WriteFile(bg, "m/new", []byte("x"), 0o644))
	s.ok(Set(bg, s.other, wire.MirrorSettings{}))
	n, err := s.other.Client.Lookup(bg, s.other.Ino.In(s.status().Newest.ID), "new")
	if err != nil || n.Attr.Size != 1 || len(s.status().Newest.Holds) != 1 {
		t.Errorf("what the directory had is not kept: %+v, %v", n, err)
	}
}

func TestFencedReceiverWritesNothing(t *testing.T) {
	s := newSite(t, rig.Options{Servers: 1})
	c := begin(header(0, 1)).write(delta.Make, 1, "one")
	s.ok(s.play(c.record(delta.Record{Op: delta.Set, ID: 1, Size: 3, Attr: delta.Attr{Mtime: 2, Ctime: 3}}).end()))
	_, err := Claim(bg, s.other, false)
	s.fails(err, status.Busy, "is receiving")
	c = begin(header(1, 2)).write(delta.Bind, 1, "longer").then(func() {
		rig.Eventually(t, "the write is buffered", func() bool {
			n, err := s.dir.Client.Lookup(bg, s.other.Ino.In(s.status().Newest.ID), "1")
			s.ok(err)
			n, _ = s.dir.Client.GetAttr(bg, inode.Ino(uint32(n.Attr.Ino)))
			return n.Attr.Size == 6
		})
		rival, err := Claim(bg, s.other, true)
		s.ok(err)
		s.ok(rival.Promote(bg, 0))
	})
	s.fails(s.play(c.extent(1, 0, zip.Pack([]byte("late"))).set(1, 6).end()), status.Perm, "lost the mirror")
	s.has("1", "one")
}

func TestLostFilesAndRetention(t *testing.T) {
	s := newSite(t, rig.Options{Servers: 1})
	s.ok(Set(bg, s.other, wire.MirrorSettings{Source: "a", Credential: "secret", Every: 60, Keep: "1"}))
	s.ok(s.play(begin(header(0, 1)).file(delta.Make, 1, "one").end()))
	s.ok(s.play(begin(header(1, 2)).file(delta.Bind, 1, "two")))
	s.ok(s.play(begin(header(1, 2)).write(delta.Bind, 1, "two").record(delta.Record{Op: delta.Lose, ID: 1}).set(1, 3).end()))
	again := func(base, snap byte) *script {
		c := begin(header(base, snap)).record(delta.Record{Op: delta.Bind, ID: 1, Name: "1"})
		return c.record(delta.Record{Op: delta.Truncate, ID: 1})
	}
	s.ok(s.play(again(2, 9)))
	s.ok(s.playWith(Options{Age: time.Hour}, begin(header(2, 3)).file(delta.Bind, 1, "three").end()))
	s.has("1", "")
	claimed, err := s.Mirror(bg)
	s.ok(err)
	if m := s.status(); !slices.Equal(m.Lost, []string{"1"}) || !m.Late || m.Credential != "" || claimed.Credential != "secret" {
		t.Errorf("the mirror is %+v", m)
	}
	rig.Eventually(t, "only the last whole one and the newest two are left", func() bool {
		snaps, _ := s.other.Snaps(bg)
		return len(snaps) == 3 && snaps[0].Name == "s1"
	})
	s.fails(order(bg, s.other, wire.AskSnapRemove, &wire.SnapRemoveArgs{IDs: []inode.SnapID{claimed.Newest.ID}}), status.Busy, "newest")
	_, err = s.other.CreateSnap(bg, "own")
	s.fails(err, status.ReadOnly, "mirror")
	s.ok(s.play(again(3, 4).file(delta.Bind, 1, "four").end()))
	s.has("1", "four")
}

func TestSourceForgesNoHistory(t *testing.T) {
	s := newSite(t, rig.Options{Servers: 1})
	s.ok(s.play(begin(header(0, 1)).file(delta.Make, 1, "good").end()))
	good, forged := s.status().Newest.ID, delta.Record{Op: delta.Make, ID: 2, Name: inode.SnapDirName, Kind: inode.Dir}
	s.ok(s.playWith(Options{Rollback: true}, begin(header(1, 1)).file(delta.Bind, 1, "evil").record(forged).end()))
	dir, err := s.other.Client.OpenDir(bg, s.other.Ino)
	s.ok(err)
	defer dir.Close()
	s.ok(dir.Read(bg, 0, func(client.DirEntry) bool { return true }))
	if n, err := s.other.Client.Lookup(bg, s.other.Ino, inode.SnapDirName); !n.Attr.Ino.IsSnapDir() {
		t.Errorf(".snapshot is %+v, %v", n, err)
	}
	s.ok(s.Promote(bg, good))
	s.has("1", "good")
}

func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// large makes a file of some MiB.
func (c *script) large(id delta.ID, mebibytes int) *script {
	size, e := uint64(mebibytes)<<20, zip.Pack(noise(1<<20))
	c.record(delta.Record{Op: delta.Make, ID: id, Name: fmt.Sprint(id), Kind: inode.File})
	for off := uint64(0); off < size; off += 1 << 20 {
		if off%chunk.Size == 0 {
			c.checkpoint().record(delta.Record{Op: delta.Chunk, ID: id, Index: uint32(off / chunk.Size), Size: size})
		}
		c.extent(id, off, e)
	}
	return c.set(id, size)
}

func TestQuotasAndFullDisks(t *testing.T) {
	s := newSite(t, rig.Options{Servers: 1, Limit: 128 << 20})
	limit := func(what int, most *uint64) {
		args, _ := json.Marshal(wire.QuotaArgs{Ino: uint64(s.other.Ino), Of: "dir", Hard: map[string]*uint64{inode.UsageNames[what]: most}})
		_, err := s.other.Client.Ask(bg, s.other.Ino, wire.AskSetQuota, args)
		s.ok(err)
	}
	c := begin(header(0, 1)).large(1, 3).file(delta.Make, 2, "two").end()
	for _, what := range []int{inode.UsedSize, inode.UsedInodes} {
		s.ok(s.Abort(bg))
		limit(what, new(uint64(1)))
		s.fails(s.play(c), status.QuotaExceeded, "raise it")
		limit(what, nil)
	}
	s.ok(s.play(c))
	s.has("1", string(bytes.Repeat(noise(1<<20), 3)))
	s.fails(s.play(begin(header(1, 2)).file(delta.Bind, 2, "other").large(3, 150).end()), status.NoSpace, "target is full")
	s.ok(s.Promote(bg, 0))
	s.has("2", "two")
}

func BenchmarkSmallFiles(b *testing.B) {
	s, c, text := newSite(b, rig.Options{}), begin(header(0, 1)), string(noise(4096))
	for id := range delta.ID(b.N) {
		c.file(delta.Make, id+1, text)
	}
	b.ResetTimer()
	s.ok(s.play(c.end()))
	b.StopTimer()
}
