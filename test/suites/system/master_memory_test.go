package system

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// awaitProblem waits until the status has a problem of a kind, or has none.
func (c *cluster) awaitProblem(kind string, present bool) {
	c.t.Helper()
	c.must(c.AwaitStatus(nil, time.Minute, fmt.Sprintf("the problem %s is there: %v", kind, present), func(s *wire.Status) bool {
		return slices.ContainsFunc(s.Advice, func(p wire.Problem) bool { return p.Kind == kind }) == present
	}))
}

// TestMasterMemoryLimit fills a master with a tiny limit through a mount: each call either fails with ENOSPC or takes
// effect for good.
func TestMasterMemoryLimit(t *testing.T) {
	c := newCluster(t)
	c.Env = append(c.Env, "VARVE_MASTER_MEMORY_LIMIT=1MiB")
	c.up()
	freeInodes := func() int {
		var fs unix.Statfs_t
		c.must(unix.Statfs(c.mnt, &fs))
		return int(fs.Ffree)
	}
	dir := filepath.Join(c.mnt, "dir")
	c.must(os.Mkdir(dir, 0o755))
	name := func(i int) string { return filepath.Join(dir, strconv.Itoa(i)) }
	room, files := freeInodes(), 0
	for ; files <= 2*room; files++ {
		err := os.WriteFile(name(files), []byte(name(files)), 0o644)
		if errors.Is(err, unix.ENOSPC) {
			break
		}
		c.must(err)
	}
	if files < room/2 || files > 2*room {
		t.Fatalf("%d files were made in the room for %d", files, room)
	}
	f, err := os.OpenFile(name(0), os.O_WRONLY, 0)
	c.must(err)
	defer f.Close()
	for what, add := range map[string]func(i int) error{
		"link":     func(i int) error { return os.Link(name(0), name(-i)) },
		"setxattr": func(i int) error { return unix.Setxattr(name(1), fmt.Sprint("user.", i), nil, 0) },
		"write":    func(i int) error { _, err := f.WriteAt([]byte{1}, int64(i)*chunk.Size); return err },
	} {
		// Leases that end leave some room, and the mount learns of the limit with its next ping.
		i := 0
		c.until(time.Minute, what+" fails", func() bool {
			for {
				i++
				if err = add(i); err != nil || freeInodes() == 0 {
					return err != nil
				}
			}
		})
		if !errors.Is(err, unix.ENOSPC) {
			t.Fatalf("%s: %v", what, err)
		}
	}
	_, err = f.WriteAt([]byte("overwritten"), 0)
	c.must(errors.Join(err, f.Sync()))
	c.awaitProblem("check-memory-limit", true)

	other := t.TempDir()
	c.must(c.Mount(nil, other))
	defer c.unmount(other)
	for i := 1; i < files; i++ {
		if got, err := os.ReadFile(filepath.Join(other, "dir", strconv.Itoa(i))); string(got) != name(i) {
			t.Fatalf("file %d of %d has %q: %v", i, files, got, err)
		}
	}
	c.must(os.RemoveAll(dir))
	c.varve("trash", "purge", "--all", c.mnt)
	c.until(time.Minute, "df shows room", func() bool { return freeInodes() > room/2 })
	c.must(os.WriteFile(filepath.Join(c.mnt, "again"), []byte("again"), 0o644))
}
