package main

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/test/stress/calls"
	"github.com/varvefs/varve/test/stress/torment/model"
)

func TestMain(m *testing.M) { os.Exit(testbed.Main(m)) }

// TestMinute does briefly, and in a soak for a minute, what "make torment" does for hours.
func TestMinute(t *testing.T) { seeds.Run(t, testMinute) }

func testMinute(t *testing.T, seed uint64) {
	process.NeedFuse(t)
	o := options{length: time.Duration(seeds.Count(25, 60)) * time.Second, files: 4, shared: allWorkloads, program: testbed.Program(), seed: seed}
	// Outside a soak use only root's setting: the others have rare known faults, which could change the verdict.
	if os.Getenv("VARVE_SEED") == "" {
		o.settings = testbed.Root.Name
	}
	if err := run(t.Context(), o, t.Output()); err != nil {
		t.Error(err)
	}
}

// local returns a temporary directory on a local disk, whose behaviour the model describes.
func local(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/var/tmp", "varve-torment-test-")
	if err = errors.Join(err, os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// Torment finds no difference on a local file system.
func TestLocal(t *testing.T) {
	if err := run(t.Context(), options{length: 3 * time.Second, seed: 1, files: 4, shared: allWorkloads, dirs: []string{local(t)}}, t.Output()); err != nil {
		t.Error(err)
	}
}

// Torment finds a single wrong byte at either end of a file, and in the middle, which in some files is a long hole.
func TestNotices(t *testing.T) {
	a := &arena{rows: calls.All().Without(calls.Direct | calls.BadBuffer), files: map[*file]bool{}, mounts: []*mount{{dir: local(t)}}, only: []model.Op{model.Write, model.Resize}}
	var short, sparse int
	for seed := uint64(1); short < 3 || sparse < 3; seed++ {
		f := lived(t, a, seed)
		size := f.history.Now().Size()
		switch {
		case size == 0:
			continue
		case size < 32<<20:
			short++
		default:
			sparse++
		}
		for _, off := range []int64{0, size / 2, size - 1} {
			flip(t, f.on[0].Path, off)
			if err, d := f.finish(), new(difference); !errors.As(err, &d) || d.off != off || d.n != 1 {
				t.Fatalf("seed %d, byte %#x of %#x: %v", seed, off, size, err)
			}
			flip(t, f.on[0].Path, off)
		}
		if err := f.finish(); err != nil {
			t.Fatalf("seed %d, with all bytes right again: %v", seed, err)
		}
	}
}

// Torment notices a write that is lost although fsync succeeds.
func TestNoticesUnreportedLoss(t *testing.T) {
	f, err := (&arena{rows: calls.All().Without(calls.Direct | calls.BadBuffer), files: map[*file]bool{}, mounts: []*mount{{dir: local(t)}}}).newFile(1)
	if err = errors.Join(err, f.do(model.Step{Op: model.Write, N: 1, Data: []byte{1}}), os.Truncate(f.on[0].Path, 0)); err != nil {
		t.Fatal(err)
	}
	if err := f.survive(0, true); !errors.As(err, new(*difference)) {
		t.Errorf("want a difference, got %v", err)
	}
}

// A difference fails the run and is reported. The test passes two unrelated directories as mounts of one file system.
func TestReports(t *testing.T) {
	out := new(strings.Builder)
	err := run(t.Context(), options{length: time.Minute, seed: 1, files: 20, only: "write", dirs: []string{local(t), local(t)}}, out)
	if !errors.Is(err, errFound) || !strings.Contains(out.String(), "the last steps:") {
		t.Errorf("%v\n%s", err, out)
	}
}

// lived creates a test file, runs all its steps, and returns it.
func lived(t *testing.T, a *arena, seed uint64) *file {
	t.Helper()
	f, err := a.newFile(seed)
	for err == nil && !f.plan.Over() {
		err = f.next()
	}
	if err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	return f
}

// flip inverts one byte of a file.
func flip(t *testing.T, path string, off int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1)
	if _, err = f.ReadAt(b, off); err == nil {
		_, err = f.WriteAt([]byte{^b[0]}, off)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// judge finds steady growth under the sawtooth of garbage collection. The sawtooth alone is no leak, nor is the growth
// of a restarted process.
func TestNoticesGrowth(t *testing.T) {
	for name, c := range map[string]struct {
		at    func(n int) (pid, mib int)
		grows bool
	}{
		"level":     {func(n int) (int, int) { return 1, min(n, 100) + n%7*10 }, false},
		"dip":       {func(n int) (int, int) { return 1, []int{171, 174, 161, 174}[4*n/sampleCount] }, false},
		"late":      {func(n int) (int, int) { return 1, []int{171, 174, 161, 190}[4*n/sampleCount] }, true},
		"restarted": {func(n int) (int, int) { return 1 + n/110, 10 + n%110 }, false},
		"growing":   {func(n int) (int, int) { return 1, 100 + n/3 + n%7*10 }, true},
	} {
		quarters := new([4][]size)
		for n := range sampleCount {
			pid, mib := c.at(n)
			quarters[4*n/sampleCount] = append(quarters[4*n/sampleCount], size{pid: pid, of: [3]float64{float64(mib)}})
		}
		if err := (history{name: quarters}).judge(t.Output(), true); (err != nil) != c.grows {
			t.Errorf("%s: %v", name, err)
		}
	}
}
