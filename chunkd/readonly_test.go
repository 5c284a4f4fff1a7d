package chunkd

import (
	"strings"
	"syscall"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// mountReadOnly makes a directory read-only for those who open it, until undo.
func mountReadOnly(t *testing.T, dir string) (undo func()) {
	t.Helper()
	if err := syscall.Mount(dir, dir, "", syscall.MS_BIND, ""); err != nil {
		t.Skip("no bind mount: ", err)
	}
	undo = func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) }
	t.Cleanup(undo)
	must(t, syscall.Mount("", dir, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	return undo
}

const readOnlySize = 3 << 20

// readOnlyStore makes a store with the chunks 1 to 4, and mounts it read-only.
func readOnlyStore(t *testing.T, m *testMaster, dir string) (undo func()) {
	s := start(t, m, dir)
	for k := range chunk.ID(4) {
		for off := 0; off < readOnlySize; off += 1 << 20 {
			w := wire.Write{Chunk: k + 1, Off: uint32(off), Create: true, Sync: true}
			use(t, s).write(w, data(1<<20, uint64(k+1)))
		}
	}
	must(t, s.Close())
	return mountReadOnly(t, dir)
}

func TestReadOnlyDisk(t *testing.T) {
	for _, kind := range []string{"ssd", "hdd"} {
		t.Run(kind, func(t *testing.T) {
			m, dir := newMaster(t), t.TempDir()
			undo := readOnlyStore(t, m, dir)
			_, err := Start(testConfig(t, m, dir))
			if err == nil || !strings.Contains(err.Error(), "put a * before it") {
				t.Fatalf("without a *: %v", err)
			}
			cfg := testConfig(t, m, "*"+dir)
			cfg.DiskKind = kind
			s := startWith(t, cfg)
			ready(t, s)
			u := use(t, s)
			u.want(1, 1, 2<<20, data(1<<20, 1))
			_, err = u.send(wire.Write{Chunk: 1}, data(100, 9))
			wantCode(t, err, status.ReadOnly)
			for _, order := range []wire.Message{
				&wire.SetVersion{Epoch: 7, Chunk: 1, Min: 1, Max: 1, Version: 2},
				&wire.Clone{Epoch: 7, From: 1, Version: 1, To: 9, ToVersion: 1},
			} {
				wantCode(t, m.order(s, order, nil), status.ReadOnly)
			}

			other := start(t, m)
			must(t, m.order(other, &wire.Replicate{Epoch: 7, Version: 1, Loc: loc(2, 1, s)}, nil))
			use(t, other).want(2, 1, 1<<20, data(1<<20, 2))
			must(t, m.order(s, &wire.Delete{Epoch: 8, Copies: []wire.Copy{{Chunk: 2, Version: 1}}}, nil))
			_, err = u.read(2, 1, 0, 100)
			wantCode(t, err, status.NoChunk)
			d := s.Stats().Disks[0]
			if d.Failed || !d.ReadOnly || !d.Draining || d.Chunks != 3 || d.Used >= 4*readOnlySize {
				t.Errorf("%+v", d)
			}

			undo()
			must(t, s.Reload([]string{dir}))
			eventually(t, "it is written again", func() bool {
				d := s.Stats().Disks[0]
				return !d.Failed && !d.ReadOnly && !d.Draining && d.Chunks == 4
			})
		})
	}
}

// TestChunksLeaveReadOnlyDisk: by a move, and by a copy at a new version. They stay on the new disk when the old one is
// first to serve after a restart.
func TestChunksLeaveReadOnlyDisk(t *testing.T) {
	m, old, good := newMaster(t), t.TempDir(), t.TempDir()
	readOnlyStore(t, m, old)
	s := start(t, m, "*"+old, good)
	to := diskIDs(s)[1]
	move := &wire.MoveCopies{Epoch: 7, Copies: []wire.Copy{{Chunk: 1, Version: 1}}, Disks: []uint64{to}}
	must(t, m.order(s, move, &wire.ReplicateManyReply{}))
	must(t, m.order(s, &wire.Replicate{Epoch: 7, Version: 2, Loc: loc(2, 1, s)}, nil))
	check := func(s *Server) {
		t.Helper()
		eventually(t, "each disk has two chunks", func() bool {
			d := s.Stats().Disks
			return d[0].Chunks == 2 && d[1].Chunks == 2
		})
		if diskWith(t, s, 1) != to || diskWith(t, s, 2) != to {
			t.Error("a chunk is on the read-only disk")
		}
		use(t, s).want(2, 2, 0, data(1<<20, 2))
	}
	check(s)
	must(t, s.Close())
	s = start(t, m, "*"+old)
	must(t, s.Reload([]string{"*" + old, good}))
	check(s)
}

// TestReadOnlyDiskOfAnotherServer: it cannot take its new server's identity, and does not give it its own.
func TestReadOnlyDiskOfAnotherServer(t *testing.T) {
	m, foreign, own := newMaster(t), t.TempDir(), t.TempDir()
	readOnlyStore(t, m, foreign)
	first := start(t, m, own)
	must(t, first.Close())
	for range 2 {
		s := start(t, m, "*"+foreign, own)
		if s.shelf.server != first.shelf.server {
			t.Fatal("the chunkserver has another identity")
		}
		use(t, s).want(3, 1, 0, data(1<<20, 3))
		must(t, s.Close())
	}
}
