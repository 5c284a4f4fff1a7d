package testbed

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
)

// Source is the relative path from a test's directory to the top of this version's sources.
var Source = func() string {
	if _, err := os.Stat("../../Makefile"); err == nil {
		return "../.."
	}
	return "../../.."
}()

// Releases maps each released version to its commit.
var Releases = map[string]string{
	"0.1.0": "79757e4", "0.2.0": "ff58a91", "0.3.0": "55a8a8e7", "0.4.0": "3b9d5c80", "0.5.0": "867e974a",
	"0.6.0": "2c9add49",
}

// ReleasesSince lists the releases whose programs a test runs: the last one, and in a long run all from first on.
func ReleasesSince(first string) []string {
	all := slices.Sorted(maps.Keys(Releases))
	return all[seeds.Count(len(all)-1, slices.Index(all, first)):]
}

// programVariable is the environment variable with the path of the varve binary under test.
const programVariable = "VARVE_PROGRAM"

// Main replaces m.Run in a package that calls Program. It runs 'make build' unless VARVE_PROGRAM is set, and then runs
// the tests by process.Isolate.
func Main(m *testing.M, slow ...string) int {
	if Program() != "" && filepath.Dir(Program()) == os.Getenv(copyVariable) {
		return process.Isolate(m, slow...)
	}
	dir, err := os.MkdirTemp("", "varve-program")
	if err == nil {
		defer os.RemoveAll(dir)
		err = install(dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return process.Isolate(m, slow...)
}

// copyVariable is the environment variable with the directory into which Main has copied the program.
const copyVariable = "VARVE_TEST_PROGRAM_DIR"

// install copies the program to where every user can run it, and no later build changes it.
func install(dir string) error {
	to := filepath.Join(dir, "varve")
	in, args := Source, []string{"sh", "-c", `make -s build BIN=bin/varve && install bin/varve "$0"`, to}
	if Program() != "" {
		// The virtual machine of test/suites/vm has no install(1).
		in, args = ".", []string{"sh", "-c", `cp "$0" "$1" && chmod 755 "$1"`, Program(), to}
	}
	err := runLocked(in, args...)
	return errors.Join(err, os.Chmod(dir, 0o755), os.Setenv(programVariable, to), os.Setenv(copyVariable, dir))
}

// Program is the path of the program under test.
func Program() string { return os.Getenv(programVariable) }

// Build builds the package pkg of the source tree src as src/bin/test/NAME, and returns that path. It adds flags to
// those of 'make build'. Go does not rebuild a program that is up to date.
func Build(t testing.TB, src, pkg, name string, flags ...string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join(src, "bin/test", name))
	if err == nil {
		err = runLocked(src, slices.Concat([]string{
			"env", "CGO_ENABLED=0", "go", "build", "-buildvcs=false", "-trimpath", "-tags", "giouring",
			"-ldflags=-checklinkname=0 -s -w", "-o", path,
		}, flags, []string{pkg})...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Released returns the sources and the program of a release, by its number, commit or tag. Both are kept in the
// user's cache directory.
func Released(t testing.TB, release string) (src, program string) {
	t.Helper()
	if commit, ok := Releases[release]; ok {
		release = commit
	}
	commit, err := exec.Command("git", "rev-parse", "--verify", release+"^{commit}").Output()
	if err != nil {
		t.Fatalf("git finds no commit %s (%v); a shallow clone needs 'git fetch --unshallow'", release, err)
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	src = filepath.Join(cache, "varve-releases", string(commit[:12]))
	program = filepath.Join(src, "varve")
	if _, err := os.Stat(program); err == nil {
		return src, program
	}
	top, err := filepath.Abs(Source)
	const unpack = `[ -e unpacked ] || git -C "$0" archive "$1" | tar -x; touch unpacked`
	err = errors.Join(err, os.MkdirAll(src, 0o755), runLocked(src, "bash", "-eo", "pipefail", "-c", unpack, top, release))
	if err == nil {
		err = os.Link(Build(t, src, "./cmd/varve", "varve"), program) // so other tests see only a complete program
	}
	if err != nil && !errors.Is(err, os.ErrExist) {
		t.Fatal(err)
	}
	return src, program
}

// runLocked runs a command in a directory, and holds a lock on the directory meanwhile to exclude other tests.
func runLocked(dir string, args ...string) error {
	lock, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}
