package system

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/test/rig/ports"
)

// TestStrictClassWithoutRoom: write(2) is what fails, all bytes that it has accepted are there, and neither the other
// disks nor the trash on them are touched.
func TestStrictClassWithoutRoom(t *testing.T) {
	if testing.Short() {
		t.Skip("fills a disk; -short leaves it out")
	}
	c := start(t, "--servers", "1", "--goal", "1", "--limit", "256MiB")
	fast, slow := filepath.Join(t.TempDir(), "fast"), filepath.Join(t.TempDir(), "slow")
	c.runChunkd("--config", filepath.Join(c.Dir, "daemons.toml"), "--listen", ports.Free(t),
		"--dirs", fast+" [fast],"+slow+" [slow]", "--limit", "128MiB", "--segment-size", "4MiB")
	for _, label := range []string{"fast", "slow", "tape"} {
		c.sh("mkdir $M/" + label)
		c.varve("class", "create", label, label, "--mode", "strict")
		c.varve("class", "set", "--force", label, filepath.Join(c.mnt, label))
	}
	c.sh(`seq 1000 >$M/slow/removed; sync $M/slow/removed; rm $M/slow/removed`)

	n := fillFile(t, filepath.Join(c.mnt, "fast/f"))
	if n < 64<<20 {
		t.Errorf("only %d bytes fit", n)
	}
	n += fillFile(t, filepath.Join(c.mnt, "fast/g"))
	if n := fillFile(t, filepath.Join(c.mnt, "tape/f")); n != 0 {
		t.Errorf("a class that cannot be met has taken %d bytes", n)
	}
	c.sh(`seq 1000 >$M/slow/f; sync $M/slow/f; seq 1000 | cmp - $M/.trash/slow/removed`)
	c.until(time.Minute, "the right disk has it all", func() bool {
		var list []admin.Disk
		if err := json.Unmarshal([]byte(c.varve("disk", "list", "--json")), &list); err != nil {
			t.Fatal(err)
		}
		used := map[string]uint64{}
		for _, d := range list {
			used[d.Path] = d.Used
		}
		return used[fast] >= uint64(n) && used[slow] < 1<<20
	})
}

// fillFile writes a new file until write(2) fails for want of space, and checks that it has all that was accepted.
func fillFile(t *testing.T, name string) (accepted int) {
	t.Helper()
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	block := bytes.Repeat([]byte{'x'}, 256<<10)
	for err == nil && accepted < 200<<20 {
		var n int
		n, err = f.Write(block)
		accepted += n
	}
	if !isErrno(err, syscall.ENOSPC) {
		t.Errorf("%s: after %d bytes write says %v, want ENOSPC", name, accepted, err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Errorf("%s: %v", name, err)
	}
	got, err := os.ReadFile(name)
	if right := bytes.Count(got, block[:1]); err != nil || len(got) != accepted || right != accepted {
		t.Errorf("%s has %d bytes, %d of them right, of %d that were accepted: %v", name, len(got), right, accepted, err)
	}
	return accepted
}
