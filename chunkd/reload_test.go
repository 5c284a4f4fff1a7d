package chunkd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// serves waits until exactly these directories have disks that serve.
func serves(t *testing.T, s *Server, dirs ...string) {
	t.Helper()
	eventually(t, "the disks serve", func() bool {
		return slices.EqualFunc(s.Stats().Disks, dirs, func(d wire.Disk, dir string) bool { return d.Path == dir && !d.Failed })
	})
}

// TestReload: disks are added, taken out, moved and tried again while the others serve.
func TestReload(t *testing.T) {
	m, base := newMaster(t), t.TempDir()
	a, b, c := filepath.Join(base, "a"), filepath.Join(base, "b"), filepath.Join(base, "c")
	s := start(t, m, a)
	u := use(t, s)
	if s.Reload(nil) == nil {
		t.Error("a reload has taken all disks out")
	}
	must(t, s.Reload([]string{a, b}))
	serves(t, s, a, b)
	var onB chunk.ID
	for id := chunk.ID(1); id <= 2; id++ {
		u.write(wire.Write{Chunk: id, Create: true, Sync: true}, data(smallChunk, uint64(id)))
		if d, _, _ := s.shelf.find(id); d.path == b {
			onB = id
		}
	}
	gauges := func(dir string) bool {
		return slices.Contains(s.cfg.Metrics.ListMetricNames(), diskGauge("chunks", dir))
	}
	if onB == 0 || !gauges(b) {
		t.Fatalf("the new disk has chunk %v, and gauges: %t", onB, gauges(b))
	}

	must(t, s.Reload([]string{a}))
	eventually(t, "its copy is reported lost", func() bool { lost, _ := m.counts(onB); return lost == 1 })
	if _, err := u.read(onB, 1, 0, 1); status.CodeOf(err) != status.NoChunk || gauges(b) {
		t.Errorf("of a disk that was taken out: %v, gauges: %t", err, gauges(b))
	}
	u.want(3-onB, 1, 0, data(smallChunk, uint64(3-onB)))

	must(t, os.Symlink(b, c))
	must(t, s.Reload([]string{c, a}))
	serves(t, s, c, a)
	u.want(onB, 1, 0, data(smallChunk, uint64(onB)))

	s.shelf.at(c).fail(syscall.EIO)
	must(t, s.Reload([]string{c, a}))
	serves(t, s, c, a)
	u.want(onB, 1, 0, data(smallChunk, uint64(onB)))
}

// TestDiskOfDeadServer: it is taken in with its chunks, by a reload and by a start, and of chunks that the server has
// already the newer copy stays.
func TestDiskOfDeadServer(t *testing.T) {
	for _, reload := range []bool{true, false} {
		m, own, foreign, left := newMaster(t), t.TempDir(), t.TempDir(), t.TempDir()
		fill := func(s *Server, seed uint64, versions map[chunk.ID]chunk.Version) {
			for id, v := range versions {
				use(t, s).write(wire.Write{Chunk: id, Version: v, Create: true, Sync: true}, data(1000, seed+uint64(id)))
			}
		}
		dead := start(t, m, foreign)
		fill(dead, 100, map[chunk.ID]chunk.Version{1: 1, 2: 3, 3: 2, 4: 2})
		must(t, dead.Reload([]string{foreign, left}))
		serves(t, dead, foreign, left)
		eventually(t, "the list is written", func() bool { return dead.intake.running.Load() == 0 })
		must(t, dead.Close())
		s := start(t, m, own)
		id := s.ID()
		fill(s, 200, map[chunk.ID]chunk.Version{2: 2, 3: 3, 4: 2, 5: 1})
		if reload {
			must(t, s.Reload([]string{foreign, own}))
		} else {
			must(t, s.Close())
			s = start(t, m, foreign, own)
		}
		serves(t, s, foreign, own)
		u := use(t, s)
		u.want(1, 1, 0, data(1000, 101))
		u.want(2, 3, 0, data(1000, 102))
		u.want(3, 3, 0, data(1000, 203))
		for k, v := range map[chunk.ID]chunk.Version{1: 1, 2: 3, 3: 3, 4: 2, 5: 1} {
			eventually(t, "the copy is reported", func() bool { c, _ := m.reported(s, k); return c.Version == v })
		}
		must(t, s.Close())
		s = start(t, m, foreign, own)
		disks := s.Stats().Disks
		if s.ID() != id || disks[0].Chunks+disks[1].Chunks != 5 || s.shelf.at(foreign).label.Server != id {
			t.Errorf("server %v, was %v; disks %+v", s.ID(), id, disks)
		}
	}
}

// TestSoundDuplicateStays: the server's own copy has damage that no read has found yet. That of the disk which is taken in
// is not removed for it.
func TestSoundDuplicateStays(t *testing.T) {
	m, own, foreign, p := newMaster(t), t.TempDir(), t.TempDir(), data(100_000, 1)
	var s *Server
	for _, dir := range []string{foreign, own} {
		s = start(t, m, dir)
		use(t, s).write(wire.Write{Chunk: 1, Create: true, Sync: true}, p)
		must(t, s.Close())
	}
	damage(t, own, p[50_000:][:100])
	s = start(t, m, own)
	ready(t, s)
	must(t, s.Reload([]string{own, foreign}))
	serves(t, s, own, foreign)
	eventually(t, "one copy is left", func() bool { return s.intake.running.Load() == 0 })
	use(t, s).want(1, 1, 0, p)
}

// TestDisksServeOneByOne: while one disk is still being opened the others serve and are reported, and the server
// neither says that its list is complete nor that it lacks a chunk.
func TestDisksServeOneByOne(t *testing.T) {
	m, dirs := newMaster(t), []string{t.TempDir(), t.TempDir()}
	s := start(t, m, dirs...)
	on := map[string]chunk.ID{}
	for id := chunk.ID(1); id <= 2; id++ {
		use(t, s).write(wire.Write{Chunk: id, Create: true, Sync: true}, data(smallChunk, uint64(id)))
		d, _, _ := s.shelf.find(id)
		on[d.path] = id
	}
	must(t, s.Close())

	m = newMaster(t)
	cfg, held := testConfig(t, m, dirs...), make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	defer release()
	cfg.StartWait, cfg.opening = time.Millisecond, func(dir string) {
		if dir == dirs[0] {
			<-held
		}
	}
	s = startWith(t, cfg)
	early, late, u := on[dirs[1]], on[dirs[0]], use(t, s)
	eventually(t, "the open disk is reported", func() bool {
		_, ok := m.reported(s, early)
		m.mu.Lock()
		defer m.mu.Unlock()
		return ok && m.beats[s.ID()] > 2
	})
	u.want(early, 1, 0, data(smallChunk, uint64(early)))
	u.write(wire.Write{Chunk: 3, Create: true, Sync: true}, data(10, 3))
	_, err := u.read(late, 1, 0, 1)
	wantCode(t, err, status.Again)
	wantCode(t, m.order(s, &wire.Digest{Epoch: 7, Chunk: late}, new(wire.DigestReply)), status.Again)
	m.mu.Lock()
	whole, disk := m.whole[s.ID()], m.last[s.ID()].Disks[0]
	m.mu.Unlock()
	if whole || !disk.Opening || disk.ID == 0 || s.Ready() == nil {
		t.Errorf("the list is complete: %t; the disk: %+v", whole, disk)
	}
	release()
	ready(t, s)
	if _, ok := m.reported(s, late); !ok {
		t.Error("the list is complete without the late disk")
	}
	_, err = u.read(4, 1, 0, 1)
	wantCode(t, err, status.NoChunk)
}

// TestReplacementIsRemembered: a disk that has replaced another is in the list before it serves.
func TestReplacementIsRemembered(t *testing.T) {
	m, a, b := newMaster(t), t.TempDir(), t.TempDir()
	must(t, start(t, m, a, b).Close())
	must(t, os.RemoveAll(b))
	s := start(t, m, a, b)
	if d := s.Stats().Disks[1]; !strings.Contains(d.Error, "is it mounted?") {
		t.Fatalf("%+v", d)
	}
	must(t, os.Mkdir(b, 0o700))
	must(t, os.WriteFile(filepath.Join(b, newDiskName), nil, 0o600))
	eventually(t, "it serves", func() bool { return s.shelf.at(b).ok() })
	var list known
	if must(t, list.learn(s.shelf.at(a).eng)); list.Disks[b] != s.shelf.at(b).id {
		t.Errorf("the list is %+v", list)
	}
}

func TestIDFilter(t *testing.T) {
	f := new(idFilter)
	for _, want := range []bool{false, true} {
		for id := chunk.ID(1); id < 1<<20; id += 7 {
			if f.add(id) != want {
				t.Fatalf("chunk %v was there: %t", id, !want)
			}
		}
	}
}

// TestNoCopyWithAHole: a chunk whose disk leaves between two writes is made anew only under a higher version.
func TestNoCopyWithAHole(t *testing.T) {
	s := start(t, newMaster(t), t.TempDir(), t.TempDir(), t.TempDir())
	u := use(t, s)
	for i, leave := range []func(*disk){
		func(d *disk) {
			must(t, s.Reload(slices.DeleteFunc(slices.Clone(s.cfg.Dirs), func(dir string) bool { return dir == d.path })))
		},
		func(d *disk) { d.fail(syscall.EIO) },
	} {
		id := chunk.ID(i + 1)
		u.write(wire.Write{Chunk: id, Create: true}, data(4096, 1))
		d, _, err := s.shelf.find(id)
		must(t, err)
		leave(d)
		_, err = u.send(wire.Write{Chunk: id, Create: true, Off: 4096}, data(4096, 2))
		wantCode(t, err, status.DiskFailed)
		u.write(wire.Write{Chunk: id, Version: 2, Create: true}, data(8192, 3))
	}
	if s.forgetDeparted(time.Now().Add(2 * departedFor)); len(s.shelf.lookup.Load().departed) > 0 {
		t.Error("a disk that was taken out stays in memory")
	}
	if u.c.Call(bg, &wire.Sync{Chunks: []chunk.ID{2}}, nil, nil) == nil {
		t.Error("a writer that was paused can go on as if the disk had not left")
	}
}

// TestWritersResendToAFailedDisk: before a disk serves again that has lost accepted writes, writers lose their connection.
func TestWritersResendToAFailedDisk(t *testing.T) {
	dir := t.TempDir()
	s := start(t, newMaster(t), dir)
	u, d := use(t, s), s.shelf.at(dir)
	u.write(wire.Write{Chunk: 1, Create: true}, data(10, 1))
	d.fail(syscall.EIO)
	d.retire()
	d.unclean.Store(true)
	must(t, s.Reload([]string{dir}))
	serves(t, s, dir)
	if u.c.Call(bg, &wire.Sync{Chunks: []chunk.ID{1}}, nil, nil) == nil {
		t.Error("the writer can sync as if nothing had happened")
	}
}
