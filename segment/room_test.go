package segment

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
)

// TestHostIsFull lets the host refuse writes for want of space, as one that copies on write
// does, in long random runs with power cuts. That costs neither segments nor the disk, and
// nothing that was acknowledged.
func TestHostIsFull(t *testing.T) {
	t.Parallel()
	runs, steps := seeds.Count(5, 10), 400
	if testing.Short() {
		runs = 4
	}
	refused := uint64(0)
	for run := range runs {
		w := newWorld(t, fmt.Sprintf("seed %d", run), 2000+uint64(run), 512).eitherMedium(run)
		w.onStep = func() {
			if w.rnd.IntN(30) == 0 {
				w.crash(sim.Random(w.rnd.Uint64()), 1)
			}
		}
		for range steps {
			if w.rnd.IntN(20) == 0 {
				w.disk.Inject(sim.Fault{Effect: sim.Fail, Err: syscall.ENOSPC, Kinds: []engine.Kind{engine.WriteSync}, File: containerName(uint32(w.rnd.IntN(4))), Times: 1 + w.rnd.IntN(12)})
			}
			w.random()
			if w.rnd.IntN(4) == 0 {
				w.s.relieve()
			}
		}
		if w.s.frames.retired > 0 || w.s.failed != nil {
			t.Fatalf("%s: %d segments retired, failure: %v", w.name, w.s.frames.retired, w.s.failed)
		}
		refused += w.s.stat.failures.Get()
		w.check(w.s, true)
		w.restart(sim.Random(w.rnd.Uint64()))
	}
	t.Logf("%d writes were refused", refused)
	if refused == 0 {
		t.Error("no write was refused")
	}
}

// TestNoSpaceIsSaid: who waits for a write that the host has no space for is told so after a
// while, new data is refused at once, and when there is space all goes on by itself.
func TestNoSpaceIsSaid(t *testing.T) {
	d := sim.New(sim.Config{})
	cfg := smallConfig(d)
	s := mustOpen(t, cfg)
	data := fill(50000, 1)
	full := d.Inject(sim.Fault{Effect: sim.Fail, Err: syscall.EDQUOT, Kinds: []engine.Kind{engine.WriteSync}})
	tk, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Data: data})
	if err != nil {
		t.Fatal(err)
	}
	told := make(chan error, 1)
	go func() { told <- tk.Wait() }()
	for _, short := s.Short(); !short; _, short = s.Short() {
		time.Sleep(time.Millisecond)
	}
	if _, err := s.Write(Write{Chunk: 2, Version: 1, Create: true, Data: data}); !errors.Is(err, status.NoSpace) {
		t.Errorf("new data on a full host: %v", err)
	}
	if sp := s.Space(); sp.Free != 0 {
		t.Errorf("a full host has space: %+v", sp)
	}
	s.mu.Lock()
	s.short.since = time.Now().Add(-2 * roomPatience)
	s.unlock()
	if err := <-told; !errors.Is(err, status.NoSpace) {
		t.Errorf("who waits is told: %v", err)
	}
	full.Lift()
	if err := s.Sync([]chunk.ID{1}); err != nil && !errors.Is(err, status.NoSpace) {
		t.Error(err)
	}
	for _, short := s.Short(); short; _, short = s.Short() {
		time.Sleep(time.Millisecond)
	}
	if _, err := s.Write(Write{Chunk: 2, Version: 1, Create: true, Data: data}); err != nil {
		t.Errorf("new data when there is space again: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, cfg)
	got := make([]byte, len(data))
	for id := chunk.ID(1); id <= 2; id++ {
		if _, err := s.Read(id, 1, 1, 0, got, nil); err != nil || string(got) != string(data) {
			t.Errorf("chunk %v after a restart: %v", id, err)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestCloseWhileFull: a store whose host has no space closes.
func TestCloseWhileFull(t *testing.T) {
	d := sim.New(sim.Config{})
	s := mustOpen(t, smallConfig(d))
	d.Inject(sim.Fault{Effect: sim.Fail, Err: syscall.ENOSPC, Kinds: []engine.Kind{engine.WriteSync}})
	tk, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Data: fill(5000, 1)})
	if err != nil {
		t.Fatal(err)
	}
	tk.Then(func(error) {})
	for _, short := s.Short(); !short; _, short = s.Short() {
		time.Sleep(time.Millisecond)
	}
	if err := s.Close(); !errors.Is(err, status.NoSpace) {
		t.Errorf("what cannot be written any more is: %v", err)
	}
}

// TestOpenWhileFull: a store opens on a host that has no space for its superblock, with what a
// checkpoint gives back.
func TestOpenWhileFull(t *testing.T) {
	d := sim.New(sim.Config{})
	s := mustOpen(t, smallConfig(d))
	if _, err := s.Write(Write{Chunk: 1, Version: 1, Create: true, Data: fill(5000, 1)}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.checkpoints.take(false), s.Close()); err != nil {
		t.Fatal(err)
	}
	d.Inject(sim.Fault{Effect: sim.Fail, Err: syscall.ENOSPC, Kinds: []engine.Kind{engine.WriteSync}, File: superName, Times: 1})
	s = mustOpen(t, smallConfig(d))
	got := make([]byte, 5000)
	if _, err := s.Read(1, 1, 1, 0, got, nil); err != nil || string(got) != string(fill(5000, 1)) {
		t.Errorf("the chunk after it: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// mountImage makes a file system of the given kind in a file in memory and returns where it is
// mounted.
func mountImage(t *testing.T, size int64, mkfs ...string) string {
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	process.Need(t, mkfs[0], "mount")
	dir, err := os.MkdirTemp("/dev/shm", "varve-test-")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	image, at := filepath.Join(dir, "image"), filepath.Join(dir, "mnt")
	if err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, size), os.Mkdir(at, 0o700)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(mkfs[0], append(mkfs[1:], image)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", mkfs, err, out)
	}
	if out, err := exec.Command("mount", "-o", "loop", image, at).CombinedOutput(); err != nil {
		t.Skipf("the kernel does not mount it: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", at).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return at
}

// TestBtrfs fills a store on btrfs, deletes half, and writes again, several times.
func TestBtrfs(t *testing.T) {
	t.Parallel()
	at := mountImage(t, 256<<20, "mkfs.btrfs", "-q")
	d, err := open.Open(at, open.POSIX, testLog)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	cfg := Config{Disk: d, SegmentSize: 1 << 20, ContainerSegments: 8, Create: &testIdentity, Log: testLog}
	s := mustOpen(t, cfg)
	data := fill(700_000, 3)
	next := chunk.ID(1)
	var ids []chunk.ID
	fillUp := func() (written int) {
		for {
			tk, err := s.Write(Write{Chunk: next, Version: 1, Create: true, Data: data})
			if err == nil {
				err = tk.Wait()
			}
			if errors.Is(err, status.NoSpace) {
				return written
			}
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, next)
			next++
			written++
		}
	}
	halve := func() {
		t.Helper()
		var gone, kept []chunk.ID
		for i, id := range ids {
			if i%2 == 0 {
				gone = append(gone, id)
			} else {
				kept = append(kept, id)
			}
		}
		if err := s.Delete(gone); err != nil {
			t.Fatalf("delete: %v", err)
		}
		ids = kept
	}
	check := func() {
		t.Helper()
		got := make([]byte, len(data))
		for _, id := range ids {
			if _, err := s.Read(id, 1, 1, 0, got, nil); err != nil || string(got) != string(data) {
				t.Fatalf("chunk %v: %v", id, err)
			}
		}
	}
	first := fillUp()
	for range 3 {
		halve()
		if n := fillUp(); n < first/3 {
			t.Errorf("%d chunks found room, and %d when half of them were deleted", first, n)
		}
	}
	if n := s.stat.failures.Get(); n > 0 {
		t.Errorf("%d writes to reserved space were refused", n)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, cfg)
	check()
	if s.frames.retired > 0 || s.failed != nil {
		t.Errorf("%d segments retired, failure: %v", s.frames.retired, s.failed)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}
