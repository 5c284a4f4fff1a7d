package ha

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/plan"
	"github.com/varvefs/varve/wire"
)

// first is the first released version.
const first = "79757e4"

// TestUpgrade upgrades each release, one machine after the other as docs/operating/upgrades.md says, while names and
// files are changed through two mounts that go on with the old program, and files through a third that has the new one
// from the start. So new mounts work on old servers, old mounts on new ones, and both on the same files. A fresh mount
// then shows the same.
func TestUpgrade(t *testing.T) {
	for _, version := range []string{first, "ff58a91", "55a8a8e7"} {
		t.Run(version, func(t *testing.T) { testUpgrade(t, version) })
	}
}

func testUpgrade(t *testing.T, version string) {
	a := start(t, released(t, version))
	next, tester := filepath.Join(a.dir, "next"), filepath.Join(a.dir, "torment")
	build(t, here, next, "./cmd/varve")
	build(t, here, tester, "./test/torment")
	if _, err := a.MountWith(next, "ahead"); err != nil {
		t.Fatal(err)
	}
	old, mixed := a.files(tester, version, "one", "two"), a.files(tester, version, "ahead", "one")
	a.round(fault{name: "upgrade from " + version, strike: func(_ *nemesis, active, standby string) error {
		return a.upgrade(next, active, standby)
	}})
	if err := errors.Join(old(), mixed()); err != nil {
		t.Error(err)
	}
	if _, err := a.Mount("new"); err != nil {
		t.Fatal(err)
	}
	if out, err := a.Hosts["client"].Run("timeout", "120", "diff", "-r", "/mnt/one", "/mnt/new"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// released gives the sources of a version.
func released(t *testing.T, version string) string {
	t.Helper()
	if out, err := exec.Command("git", "-C", here, "cat-file", "-e", version).CombinedOutput(); err != nil {
		t.Skipf("the history has no %s here: %s", version, out)
	}
	dir := t.TempDir()
	if out, err := exec.Command("sh", "-c", fmt.Sprintf("git -C %s archive %s | tar -x -C %s", here, version, dir)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

// files has the tester of contents work on two mounts until the function that it gives is called, which
// says what was wrong. With the first release truncations are left out: its mounts lose bytes around them.
func (a *arena) files(tester, version, mount, other string) (end func() error) {
	t := a.t
	t.Helper()
	client := a.Hosts["client"]
	dir := "/files-" + mount
	if _, err := client.Run("mkdir", "/mnt/"+mount+dir); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	args := []string{"-for", "1h", "-files", "2"}
	if version == first {
		args = append(args, "-only", "write,pwritev,append,read,stat,fsync,fdatasync,close,pause")
	}
	c := exec.Command(tester, append(args, "/mnt/"+mount+dir, "/mnt/"+other+dir)...)
	c.Stdout, c.Stderr = &said, &said
	if err := client.Start(c); err != nil {
		t.Fatal(err)
	}
	return func() error {
		err := errors.Join(c.Process.Signal(os.Interrupt), c.Wait())
		t.Logf("files on %s and %s: %s", mount, other, said.String()[strings.LastIndex(strings.TrimSpace(said.String()), "\n")+1:])
		if err != nil {
			return fmt.Errorf("%w\n%s", err, said.String())
		}
		return nil
	}
}

// upgrade puts the new program in the place of the old one and restarts the daemons.
func (a *arena) upgrade(next, active, standby string) error {
	if err := os.Rename(next, a.bin); err != nil {
		return err
	}
	steps := []struct{ host, unit string }{
		{"metalogger", "varve-metalogger"}, {standby, "varve-master"}, {active, "varve-master"}, {"chunk1", "varve-chunkd"}, {"chunk2", "varve-chunkd"},
	}
	for _, s := range steps {
		u := a.Unit(s.host, s.unit)
		if err := errors.Join(u.Signal(syscall.SIGTERM), u.Wait(time.Minute), a.StartUnit(s.host, s.unit)); err != nil {
			return err
		}
		a.active()
		if err := a.Await(2*time.Minute, "no chunk is under goal after the upgrade of "+s.host, a.whole); err != nil {
			return err
		}
	}
	return nil
}

// whole tells whether both chunkservers are there and every chunk has its copies.
func (a *arena) whole() bool {
	out, err := a.Varve(plan.Operator, "status", "--json")
	var s wire.Status
	if err != nil || json.Unmarshal([]byte(out), &s) != nil {
		return false
	}
	up := 0
	for _, c := range s.Servers {
		if c.State == "up" {
			up++
		}
	}
	return up == 2 && s.Chunks.UnderGoal == 0
}
