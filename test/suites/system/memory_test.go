package system

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/seeds"
)

// memoryGroup is a cgroup with a limit of memory.
type memoryGroup struct {
	dir string
	v2  bool
}

// limitMemory makes a cgroup of the given limit until the test ends, or skips the test.
func limitMemory(t *testing.T, limit int) *memoryGroup {
	t.Helper()
	g, root, file := &memoryGroup{}, "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
	if b, err := os.ReadFile("/sys/fs/cgroup/cgroup.subtree_control"); err == nil && strings.Contains(string(b), "memory") {
		g.v2, root, file = true, "/sys/fs/cgroup", "memory.max" // a group with processes cannot limit groups below it
	} else if own, err := os.ReadFile("/proc/self/cgroup"); err == nil {
		_, path, _ := strings.Cut(string(own), ":memory:")
		path, _, _ = strings.Cut(path, "\n")
		root = filepath.Join(root, path)
	}
	dir, err := os.MkdirTemp(root, "varve-test-")
	if err != nil {
		t.Skipf("a cgroup with a limit of memory cannot be made: %v", err)
	}
	g.dir = dir
	t.Cleanup(func() {
		err := os.Remove(dir)
		for end := time.Now().Add(latency.Hang); errors.Is(err, unix.EBUSY) && time.Now().Before(end); err = os.Remove(dir) {
			time.Sleep(10 * time.Millisecond) // the kernel may still be cleaning up an ended process
		}
		if err != nil {
			t.Errorf("the test's cgroup stays: %v", err)
		}
	})
	if err := os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(limit)), 0); err != nil {
		t.Skipf("the memory of a cgroup cannot be limited: %v", err)
	}
	return g
}

// command makes a command that starts in the group, with all its children.
func (g *memoryGroup) command(name string, args ...string) *exec.Cmd {
	return exec.Command("sh", append([]string{"-c", `echo $$ > "$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs"), name}, args...)...)
}

// peak is the most that the group has used, page cache and all, in bytes.
func (g *memoryGroup) peak(t *testing.T) int {
	t.Helper()
	file := "memory.max_usage_in_bytes"
	if g.v2 {
		file = "memory.peak" // from Linux 5.19 on
	}
	b, err := os.ReadFile(filepath.Join(g.dir, file))
	if err != nil {
		t.Log(err)
		return 0
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// residentPeak is the most memory that a process has had, in bytes.
func residentPeak(t *testing.T, pid int) int {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatalf("the process has ended: %v", err)
	}
	_, after, _ := strings.Cut(string(b), "VmHWM:")
	var kib int
	if _, err := fmt.Sscan(after, &kib); err != nil {
		t.Fatal(err)
	}
	return kib << 10
}

// pattern fills b with the test data of a file at off, a multiple of 8. Each word encodes the file and its offset.
func pattern(b []byte, file uint64, off int) {
	for i := 0; i < len(b); i += 8 {
		binary.LittleEndian.PutUint64(b[i:], file<<40|uint64(off+i))
	}
}

// writePattern writes a file of the given size.
func writePattern(name string, file uint64, size int) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	b := make([]byte, 1<<20)
	for off := 0; off < size; off += len(b) {
		pattern(b, file, off)
		if _, err := f.Write(b); err != nil {
			return errors.Join(err, f.Close())
		}
	}
	return f.Close()
}

// readPattern reads pieces of a file and compares them.
func readPattern(name string, file uint64, next func() (off, n int)) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	got, want := make([]byte, 1<<20), make([]byte, 1<<20)
	for {
		off, n := next()
		if n == 0 {
			return nil
		}
		if _, err := f.ReadAt(got[:n], int64(off)); err != nil {
			return err
		}
		if pattern(want[:n], file, off); !bytes.Equal(got[:n], want[:n]) {
			return fmt.Errorf("%s: wrong bytes in %d..%d", name, off, off+n)
		}
		_ = unix.Fadvise(int(f.Fd()), int64(off), int64(n), unix.FADV_DONTNEED) // the next read must reach the mount
	}
}

// fromStart returns the ranges for readPattern that cover a file of the given size in order.
func fromStart(size int) func() (off, n int) {
	at := 0
	return func() (int, int) {
		off := at
		at = min(at+1<<20, size)
		return off, at - off
	}
}

// together runs n functions at once.
func together(n int, f func(i int) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = f(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// TestLittleMemory: a mount with little memory survives workloads that each want more than it has, and every byte is
// right.
func TestLittleMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("loads larger than memory take minutes; -short leaves them out")
	}
	c := start(t)
	for _, way := range []struct {
		mib     int
		options string
	}{{seeds.Count(256, 512), "rw"}, {256, "noshortcircuit"}} {
		t.Run(fmt.Sprintf("%d MiB, %s", way.mib, way.options), func(t *testing.T) {
			outer := c.t
			c.t = t
			defer func() { c.t = outer }()
			littleMemory(t, c, way.mib<<20, way.options)
		})
	}
}

func littleMemory(t *testing.T, c *cluster, limit int, options string) {
	big, part := limit/5*6&^(1<<20-1), limit/5*seeds.Count(1, 2)&^(1<<20-1)
	group := limitMemory(t, limit)
	dir := t.TempDir()
	mount := group.command(program, "mount", dir, "--config", c.Config(), "-o", options)
	if out, err := mount.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { c.unmount(dir) })
	pid := c.mountOf(dir)
	step := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
		t.Logf("%s: the process had up to %d MiB, its group %d MiB", what, residentPeak(t, pid)>>20, group.peak(t)>>20)
	}
	name := func(i int) string { return filepath.Join(dir, fmt.Sprint("file", i)) }

	step("a large file", errors.Join(writePattern(name(0), 0, big), readPattern(name(0), 0, fromStart(big))))
	step("random readers", together(16, func(i int) error {
		r, left := rand.New(rand.NewPCG(1, uint64(i))), seeds.Count(50, 400)
		return readPattern(name(0), 0, func() (int, int) {
			if left--; left < 0 {
				return 0, 0
			}
			n := 8 << r.IntN(18)
			return r.IntN((big-n)/8) * 8, n
		})
	}))
	tree := goroot(t) + []string{"/src/cmd/go/internal", "/src"}[seeds.Count(0, 1)]
	c.sh("T=" + tree + " D=" + dir + "; mkdir $D/src; tar cf - -C $T . | tar xf - -C $D/src")
	step("many small files", nil)
	step("six writers", together(6, func(i int) error { return writePattern(name(i+1), uint64(i+1), part) }))
	step("six readers", together(6, func(i int) error { return readPattern(name(i+1), uint64(i+1), fromStart(part)) }))
	if peak := residentPeak(t, pid); peak > limit*3/4 {
		t.Errorf("the process had %d MiB of %d", peak>>20, limit>>20)
	}
	c.unmount(dir)
	c.sh("diff -r " + tree + " $M/src; rm -r $M/src")
	for i := range 7 {
		there := filepath.Join(c.mnt, fmt.Sprint("file", i))
		size := part
		if i == 0 {
			size = big
		}
		if err := errors.Join(readPattern(there, uint64(i), fromStart(size)), os.Remove(there)); err != nil {
			t.Error(err)
		}
	}
}
