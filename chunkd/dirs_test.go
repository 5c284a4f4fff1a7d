package chunkd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestEntriesOfDirs(t *testing.T) {
	for text, want := range map[string]dirEntry{
		"/srv/my disk":           {path: "/srv/my disk"},
		"/srv/a[1]":              {path: "/srv/a[1]"},
		"/srv/a [1]/":            {path: "/srv/a [1]/"},
		"* /srv/a":               {path: "/srv/a", drain: true},
		"<*/srv/a":               {path: "/srv/a", drain: true, empty: true},
		">/srv/a  [ Fast, a ] ":  {path: "/srv/a", fill: true, labels: class.LabelsOf("A,fast")},
		"/srv/my disk\t[hdd;AB]": {path: "/srv/my disk", labels: class.LabelsOf("A,B,hdd")},
	} {
		if got, err := parseDir(text); err != nil || got != want {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"*": "no directory", "/a [fast": "by spaces", "/a [1]": "end it with /", "<>/a": "keep one",
		"/a [hdd ssd]": "not both", "/a|*/a/": "twice",
	} {
		if _, err := parseDirs(strings.Split(text, "|")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// A release took every entry for a path. Its stores stay where they are.
func TestStoreWithBracketsInItsName(t *testing.T) {
	for _, name := range []string{"chunks [old]", "disk [2]", "a [x"} {
		dir := filepath.Join(t.TempDir(), name)
		superblock := filepath.Join(dir, segment.SuperblockName)
		if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(superblock, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if got, err := parseDir(dir); err != nil || got != (dirEntry{path: dir}) {
			t.Errorf("%q: %+v, %v", name, got, err)
		}
	}
}

// diskIDs lists the identities of a server's disks in the order of their directories.
func diskIDs(s *Server) (ids []uint64) {
	for _, d := range s.Stats().Disks {
		ids = append(ids, d.ID)
	}
	return ids
}

// diskWith is the identity of the disk that has a chunk.
func diskWith(t *testing.T, s *Server, id chunk.ID) uint64 {
	t.Helper()
	d, _, err := s.shelf.find(id)
	must(t, err)
	return d.id
}

func TestLabelsAndMarksAreReloaded(t *testing.T) {
	m, a, b := newMaster(t), t.TempDir(), t.TempDir()
	cfg := testConfig(t, m, a+" [fast]", b+" [hdd]")
	cfg.DiskKind = "ssd"
	s := startWith(t, cfg)
	if d := s.Stats().Disks; d[0].Labels != "fast,ssd" || d[1].Labels != "hdd" || d[0].Path != a || d[0].Marked {
		t.Fatalf("%+v", d)
	}
	before := s.shelf.at(a)
	if s.Reload([]string{a + " [no!]", b}) == nil {
		t.Error("a wrong label is taken")
	}
	must(t, s.Reload([]string{"*" + a, b + " [A]"}))
	if d := s.Stats().Disks; d[0].Labels != "ssd" || d[1].Labels != "A,ssd" || !d[0].Marked || !d[0].Draining {
		t.Fatalf("%+v", d)
	}
	if s.shelf.at(a) != before {
		t.Error("a mark has closed the disk")
	}
}

func TestNewChunksGoWhereTheMasterSays(t *testing.T) {
	m := newMaster(t)
	s, source := start(t, m, t.TempDir(), t.TempDir(), t.TempDir()), start(t, m)
	u, disks, next := use(t, s), diskIDs(s), chunk.ID(0)
	written := func(size int, among ...uint64) uint64 {
		next++
		u.write(wire.Write{Chunk: next, Create: true, Disks: among}, data(size, 1))
		return diskWith(t, s, next)
	}
	seen := map[uint64]int{}
	for range 4 {
		seen[written(smallChunk, disks[0], disks[1], 99)]++
		seen[written(smallChunk, disks[2])]++
	}
	if seen[disks[0]] == 0 || seen[disks[1]] == 0 || seen[disks[2]] != 4 {
		t.Errorf("disks %x have got %v", disks, seen)
	}
	for _, d := range disks {
		if written(100, d) != d {
			t.Error("a small file goes to another disk")
		}
	}

	must(t, m.order(s, &wire.DrainDisks{Epoch: 7, Disks: disks[:2]}, nil))
	if written(100) != disks[2] || written(smallChunk, disks[0]) != disks[2] || !s.Stats().Disks[0].Draining {
		t.Error("a disk that drains takes chunks")
	}
	u.write(wire.Write{Chunk: 1, Sync: true}, data(100, 2)) // but writes to those that it has

	use(t, source).write(wire.Write{Chunk: 100, Create: true, Sync: true}, data(100, 3))
	order := &wire.Replicate{Epoch: 7, Version: 1, Loc: loc(100, 1, source), NameDisk: true}
	order.Loc.Disks = disks[1:2]
	wantCode(t, m.order(s, order, nil), status.DiskFailed)
	must(t, m.order(s, &wire.DrainDisks{Epoch: 7}, nil))
	var where wire.DiskOfReply
	if must(t, m.order(s, order, &where)); where.Disk != disks[1] || diskWith(t, s, 100) != disks[1] {
		t.Errorf("the copy is said to be on %x, want %x", where.Disk, disks[1])
	}
	use(t, source).write(wire.Write{Chunk: 101, Create: true, Sync: true}, data(100, 4))
	var reply wire.ReplicateManyReply
	must(t, m.order(s, &wire.ReplicateMany{
		Epoch: 7, From: order.Loc.Replicas, Copies: []wire.Copy{{Chunk: 101, Version: 1}}, Disks: disks[:1],
	}, &reply))
	if !slices.Equal(reply.Disks, disks[:1]) || diskWith(t, s, 101) != disks[0] {
		t.Errorf("the batch has gone to %x, want %x", reply.Disks, disks[0])
	}
}

// TestDrainOutlastsRestart: a disk that can be removed takes no chunk before the master has repeated its order.
func TestDrainOutlastsRestart(t *testing.T) {
	m, a, b := newMaster(t), t.TempDir(), t.TempDir()
	s := start(t, m, a, b)
	disks := diskIDs(s)
	for id, draining := range [][]uint64{disks[:1], nil} {
		must(t, m.order(s, &wire.DrainDisks{Epoch: 7, Disks: draining}, nil))
		must(t, s.Close())
		s = start(t, m, a, b)
		k := chunk.ID(id + 1)
		use(t, s).write(wire.Write{Chunk: k, Create: true, Disks: disks[:1]}, data(100, 1))
		if on, want := diskWith(t, s, k), disks[len(draining)]; on != want {
			t.Errorf("while %x drain, a chunk has gone to %x, want %x", draining, on, want)
		}
	}
}
