package posix_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
)

// testMovedIntoContended moves a name that the kernel caches into a contended directory, where the master revokes no
// names.
func testMovedIntoContended(t *testing.T, p pair) {
	a, b := p.at("shared")
	must(t, os.Mkdir(a, 0o755))
	for i := range 10 {
		name := fmt.Sprint("file", i)
		own := filepath.Join(p.a, fmt.Sprint("own", i))
		must(t, os.Mkdir(own, 0o755))
		write(t, filepath.Join(own, name), "mine")
		write(t, filepath.Join(a, name), "old")
		write(t, filepath.Join(b, name+"-theirs"), "")
		flags := uint(i % 2 * unix.RENAME_EXCHANGE)
		must(t, renameat2(filepath.Join(own, name), filepath.Join(a, name), flags))
		must(t, os.Rename(filepath.Join(b, name), filepath.Join(b, name+"-taken")))
		exists(t, filepath.Join(a, name), false)
	}
}

// stages makes the directories of a job queue, and returns a function that gives the paths of a job in one of them.
func stages(t *testing.T, p pair) func(stage, job string) (a, b string) {
	for _, stage := range []string{"todo", "running", "done", "archive"} {
		must(t, os.Mkdir(filepath.Join(p.a, stage), 0o755))
	}
	return func(stage, job string) (a, b string) { return p.at(filepath.Join(stage, job)) }
}

func renameat2(from, to string, flags uint) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, flags)
}

// testMovedDirectory: mount a has seen a job in todo, b moves it to running, and a's next call about it finds it there.
// The test makes raw system calls, since os.Rename would stat first.
func testMovedDirectory(t *testing.T, p pair) {
	at := stages(t, p)
	a := func(stage, job string) string { path, _ := at(stage, job); return path }
	moved := func(job string) { // a job whose name begins with "empty" gets no contents
		todoA, todoB := at("todo", job)
		must(t, os.Mkdir(todoA, 0o755))
		if !strings.HasPrefix(job, "empty") {
			must(t, os.Mkdir(todoA+"/sub", 0o755))
			write(t, todoA+"/sub/file", job)
		}
		_, running := at("running", job)
		must(t, unix.Rename(todoB, running))
	}
	has := func(stage, name, job string) {
		t.Helper()
		pathA, pathB := at(stage, name)
		wantText(t, pathA+"/sub/file", job)
		wantText(t, pathB+"/sub/file", job)
	}

	moved("plain")
	must(t, unix.Rename(a("running", "plain")+"/", a("done", "plain")))
	exists(t, a("running", "plain"), false)
	exists(t, a("todo", "plain"), false)
	has("done", "plain", "plain")

	moved("back")
	must(t, renameat2(a("running", "back"), a("todo", "back"), unix.RENAME_NOREPLACE))
	has("todo", "back", "back")

	moved("aside")
	must(t, unix.Rename(a("running", "aside"), a("running", "aside2")))
	has("running", "aside2", "aside")

	moved("chain")
	must(t, unix.Rename(a("running", "chain"), a("done", "chain")))
	must(t, unix.Rename(a("done", "chain"), a("archive", "chain")))
	_, archive := at("archive", "chain")
	_, running := at("running", "chain")
	must(t, unix.Rename(archive, running))
	must(t, unix.Rename(a("running", "chain"), a("done", "chain")))
	has("done", "chain", "chain")

	moved("listed")
	_, err := os.ReadDir(a("running", ""))
	must(t, err)
	must(t, unix.Rename(a("running", "listed"), a("done", "listed")))
	has("done", "listed", "listed")

	moved("left")
	moved("right")
	_, running = at("running", "right")
	_, done := at("done", "right")
	must(t, unix.Rename(running, done))
	must(t, renameat2(a("running", "left"), a("done", "right"), unix.RENAME_EXCHANGE))
	has("running", "left", "right")
	has("done", "right", "left")

	moved("empty-target")
	err = renameat2(a("done", "plain"), a("running", "empty-target"), unix.RENAME_NOREPLACE)
	want(t, "rename onto it without replacing", err, error(unix.EEXIST))
	must(t, unix.Rename(a("done", "plain"), a("running", "empty-target")))
	has("running", "empty-target", "plain")

	moved("empty")
	must(t, unix.Rmdir(a("running", "empty")))
	exists(t, a("todo", "empty"), false)

	moved("inside")
	must(t, unix.Rename(a("running", "inside/sub/file"), a("running", "inside/file")))
	exists(t, a("running", "inside/sub/file"), false)
	want(t, "rename into itself", unix.Rename(a("running", "inside"), a("running", "inside/sub/x")), error(unix.EINVAL))

	fileA, fileB := at("todo", "file")
	write(t, fileA, "file")
	_, running = at("running", "file")
	must(t, unix.Rename(fileB, running))
	must(t, unix.Rename(a("running", "file"), a("done", "file")))
	wantText(t, a("done", "file"), "file")
}

// testMovedWhileInUse: a program keeps working in a directory that another mount has moved.
func testMovedWhileInUse(t *testing.T, p pair) {
	at := stages(t, p)
	todoA, todoB := at("todo", "job")
	_, runningB := at("running", "job")
	doneA, doneB := at("done", "job")
	must(t, os.Mkdir(todoA, 0o755))
	cwd := int(open(t, todoA, os.O_RDONLY).Fd())
	must(t, unix.Rename(todoB, runningB))
	must(t, unix.Renameat(cwd, "../../running/job", cwd, "../../done/job"))
	must(t, unix.Mkdirat(cwd, "result", 0o755))
	exists(t, doneB+"/result", true)
	exists(t, doneA+"/result", true)
	path, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", cwd))
	must(t, err)
	want(t, "working directory", path, doneA)
}

// testMovedBesideRename: the kernel cannot move the dentry of a directory in use while other threads rename.
func testMovedBesideRename(t *testing.T, p pair) {
	at := stages(t, p)
	_, watched := at("done", "")
	there, _ := at("done", "other")
	back, _ := at("archive", "other")
	write(t, there, "")
	var over atomic.Bool
	var renamer sync.WaitGroup
	renamer.Go(func() {
		for ; !over.Load(); there, back = back, there {
			// After this listing the rename waits for the master, and holds the kernel's rename mutex meanwhile.
			_, err := os.ReadDir(watched)
			if err := cmp.Or(err, unix.Rename(there, back)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	stop := func() { over.Store(true); renamer.Wait() }
	defer stop()
	inUse := map[string]uintptr{}
	for i := range 8 {
		todoA, todoB := at("todo", fmt.Sprint(i))
		runningA, runningB := at("running", fmt.Sprint(i))
		must(t, os.MkdirAll(todoA+"/sub", 0o755))
		inUse[runningA+"/sub"] = open(t, todoA+"/sub", os.O_RDONLY).Fd()
		must(t, unix.Rename(todoB, runningB))
		if i%2 == 0 {
			exists(t, todoA, false) // the dentry loses its name, and stays
		}
		write(t, runningA+"/sub/file", "text")
		must(t, unix.Mkdir(runningA+"/sub/new", 0o755))
		must(t, unix.Rename(runningA+"/sub/file", runningA+"/sub/new/file"))
		wantText(t, runningA+"/sub/new/file", "text")
	}
	stop()
	for path, fd := range inUse {
		rig.Eventually(t, "the working directory is "+path, func() bool {
			_ = openAnd(path, os.O_RDONLY, func(*os.File) error { return nil })
			got, _ := os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
			return got == path
		})
	}
}

// testJobQueue: several workers of one mount take what the other has moved, and are in each other's way in the kernel.
func testJobQueue(t *testing.T, p pair) {
	const workers, each = 4, 12
	at := stages(t, p)
	for i := range workers * each {
		todoA, _ := at("todo", fmt.Sprint(i))
		must(t, os.Mkdir(todoA, 0o755))
		write(t, todoA+"/input", "input")
	}
	for i := range workers * each {
		_, todo := at("todo", fmt.Sprint(i))
		_, running := at("running", fmt.Sprint(i))
		must(t, unix.Rename(todo, running))
	}
	var all sync.WaitGroup
	for w := range workers {
		all.Go(func() {
			for i := w * each; i < (w+1)*each; i++ {
				running, _ := at("running", fmt.Sprint(i))
				next, _ := at([]string{"done", "todo"}[i%2], fmt.Sprint(i))
				if i%3 != 0 {
					if _, err := os.ReadFile(running + "/input"); err != nil {
						t.Error(err)
					}
				}
				if err := unix.Rename(running, next); err != nil {
					t.Errorf("rename %s: %v", running, err)
				}
				if _, err := os.Stat(next + "/input"); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}
