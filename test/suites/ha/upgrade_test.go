package ha

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/plan"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/test/rig/testbed"
)

// first is the first released version.
const first = "0.1.0"

// releasedRows matches the rows of test/stress/calls with common descriptors. Released versions have faults with the
// other descriptors, and with some calls.
const releasedRows = "/O_(RDWR|D?SYNC)$|/(pread|pwrite|mmap)/O_DIRECT$|^append/write/O_APPEND$|/(stat|truncate)$"

// releasedSteps are the steps of test/stress/torment but those that give a name to another file. On a busy host, mounts
// up to 0.6.0 can still open the former one.
const releasedSteps = "write,append,store,truncate,empty,allocate,punch-hole,zero-range,copy,read,load,stat,seek-end,keep," +
	"fail,permit,holes,fsync,fdatasync,syncfs,list,close,pause"

// TestUpgrade upgrades a release, one machine after the other as docs/operating/upgrades.md says, while names and
// files are changed through two mounts that go on with the old program, and files through a third that has the new one
// from the start. So new mounts work on old servers, old mounts on new ones, and both on the same files. A fresh mount
// then shows the same.
func TestUpgrade(t *testing.T) {
	for _, version := range testbed.ReleasesSince(first) {
		t.Run(version, func(t *testing.T) {
			seeds.Run(t, func(t *testing.T, seed uint64) { testUpgrade(t, version, seed) })
		})
	}
}

func testUpgrade(t *testing.T, version string, seed uint64) {
	next, tester := testbed.Program(), testbed.Build(t, testbed.Source, "./test/stress/torment", "torment")
	a := start(t, version)
	tester = a.share(tester)
	if _, err := a.MountWith(next, "ahead"); err != nil {
		t.Fatal(err)
	}
	old, mixed := a.files(tester, version, "one", "two", seed), a.files(tester, version, "ahead", "one", seed+1000)
	a.round(fault{name: "upgrade from " + version, strike: func(_ *nemesis, active, standby string) error {
		return a.upgrade(version, next, active, standby)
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

// share copies a program to where the hosts see it: they have their own /root and /mnt.
func (a *arena) share(program string) string {
	if out, err := exec.Command("install", program, a.Dir).CombinedOutput(); err != nil {
		a.t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(a.Dir, filepath.Base(program))
}

// files runs the program tester, which checks file contents, on two mounts until end is called. end returns what it has
// found. With the first release truncations are left out: its mounts lose bytes around them.
func (a *arena) files(tester, version, mount, other string, seed uint64) (end func() error) {
	t := a.t
	t.Helper()
	client := a.Hosts["client"]
	dir := "/files-" + mount
	if _, err := client.Run("mkdir", "/mnt/"+mount+dir); err != nil {
		t.Fatal(err)
	}
	args := []string{"-for", "1h", "-files", fmt.Sprint(seeds.Count(1, 2)), "-seed", fmt.Sprint(seed)}
	args = append(args, "-only", releasedSteps)
	args = append(args, "-shared=", "-rows", releasedRows, "-skip", "^fail|io_uring|aio|-512|RWF_|^read/(sendfile|copy)|xattr")
	if version == first {
		args = append(args, "-rows", "/(pread|pwritev?)/O_(RDWR|DIRECT|D?SYNC)$", "-only", "write,append,read,stat,fsync,fdatasync,close,pause")
	}
	p := a.onClient("files-"+mount, exec.Command(tester, append(args, "/mnt/"+mount+dir, "/mnt/"+other+dir)...))
	return func() error {
		err := p.Stop(syscall.SIGINT)
		t.Logf("files on %s and %s:\n%s", mount, other, p.Log())
		return err
	}
}

// panicOfFirst matches the panic with which a master of the first release may end when it is told to stop.
var panicOfFirst = regexp.MustCompile(`(?m)^panic: (.+\n)+\ngoroutine (.+\n)+.*standbyReport`)

// upgrade puts the new program in the place of the old one and restarts the daemons.
func (a *arena) upgrade(version, next, active, standby string) error {
	if err := a.Install(next); err != nil {
		return err
	}
	steps := []struct{ host, unit string }{
		{"metalogger", "varve-metalogger"}, {standby, "varve-master"}, {active, "varve-master"}, {"chunk1", "varve-chunkd"}, {"chunk2", "varve-chunkd"},
	}
	for _, s := range steps {
		u := a.Unit(s.host, s.unit)
		if err := errors.Join(u.Signal(syscall.SIGTERM), u.Wait(latency.Bound(time.Minute))); err != nil {
			return err
		}
		if version == first {
			a.excused += panicOfFirst.FindString(u.Log())
		}
		if err := a.StartUnit(s.host, s.unit); err != nil {
			return err
		}
		a.active()
		if err := a.Await(2*time.Minute, "no chunk is under goal after the upgrade of "+s.host, a.whole); err != nil {
			last, statusErr := a.Status(a.Hosts[plan.Operator])
			return errors.Join(fmt.Errorf("%w; status: %+v", err, last), statusErr)
		}
	}
	return nil
}

// whole reports whether both chunkservers are up and every chunk has all its replicas.
func (a *arena) whole() bool {
	s, err := a.Status(a.Hosts[plan.Operator])
	return err == nil && testbed.ServersUp(s) == 2 && s.Chunks.UnderGoal == 0
}
