// Package systemd runs Debian hosts with systemd as PID 1, to test the packages, their units and the manual's commands
// across reboots and power cuts. Only its own tests call it, and 'make test-systemd' runs them.
//
// A host is a set of namespaces and a cgroup. Its root is an ext4 of its own, so a power cut loses what was not synced.
// Its network card leads to the site's bridge, which has no other connection. A Site and its hosts belong to the
// goroutine of one test, which they fail if something goes wrong.
package systemd

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/testbed"
)

// packagesVariable names the directory with the packages under test. Without it the tests are skipped.
const packagesVariable = "VARVE_PACKAGES"

// Site is a network with hosts.
type Site struct {
	Hosts []*Host
	Share string // the directory that all hosts have as /share; it survives power cuts

	t      *testing.T
	dir    string // a tmpfs
	image  string // path of the image from which new system disks are copied
	cgroup string
}

// NewSite makes a site without hosts. /share/new has the packages under test.
func NewSite(t *testing.T) *Site {
	t.Helper()
	packages := os.Getenv(packagesVariable)
	if packages == "" {
		t.Skip("'make test-systemd' runs this test")
	}
	s := &Site{t: t, dir: t.TempDir()}
	s.makeImage()
	s.check(os.NewSyscallError("mount", unix.Mount("site", s.dir, "tmpfs", 0, "")))
	t.Cleanup(s.close)
	s.Share = filepath.Join(s.dir, "share")
	s.check(os.Mkdir(s.Share, 0o755))
	s.offer("new", packages)

	hierarchy, _, _ := strings.Cut(s.local("findmnt", "--noheadings", "--types", "cgroup2", "--output", "TARGET"), "\n")
	var err error
	s.cgroup, err = os.MkdirTemp(hierarchy, "varve-test-")
	s.check(err)

	s.check(os.WriteFile(s.dir+"/switch", nil, 0o600))
	s.local("unshare", "--net="+s.dir+"/switch", "true")
	s.ip("link", "add", "lan0", "up", "type", "bridge", "mcast_snooping", "0")
	return s
}

// makeImage makes the system disk, unless the user's cache directory has one from the same script.
func (s *Site) makeImage() {
	script, err := os.ReadFile("root.sh")
	s.check(err)
	cache, err := os.UserCacheDir()
	s.check(err)
	cache = filepath.Join(cache, "varve-systemd")
	s.check(os.MkdirAll(cache, 0o700))
	s.image = fmt.Sprintf("%s/root-%.6x.img", cache, sha256.Sum256(script))
	s.local("flock", cache, "./root.sh", s.image)
}

// OfferRelease puts the packages of a release into /share/RELEASE. They are kept beside its cached sources.
func (s *Site) OfferRelease(release string) {
	src, _ := testbed.Released(s.t, release)
	const build = `cd "$0"; [ -d dist ] || { packaging/package.sh dist.new "$1" "$2" && mv dist.new dist; }`
	s.local("flock", src, "sh", "-ec", build, src, release, runtime.GOARCH)
	s.offer(release, src+"/dist")
}

func (s *Site) offer(name, dir string) {
	s.local("sh", "-ec", `mkdir "$1"; cp "$0"/*.deb "$1"`, dir, filepath.Join(s.Share, name))
}

// Cut cuts the power of hosts so that none sees another one fail. Those that are off stay so.
func (s *Site) Cut(hosts ...*Host) {
	s.t.Helper()
	on := slices.DeleteFunc(slices.Clone(hosts), (*Host).Off)
	for _, step := range []func(*Host){(*Host).unplug, (*Host).stopDisk, (*Host).kill} {
		for _, h := range on {
			step(h)
		}
	}
	for _, h := range hosts {
		if h.boot != nil {
			h.AwaitOff()
		}
	}
}

// close removes the site. After a failure it first saves the journals.
func (s *Site) close() {
	defer func() { s.check(os.NewSyscallError("umount", unix.Unmount(s.dir, unix.MNT_DETACH))) }()
	if s.t.Failed() {
		s.saveJournals()
	}
	s.Cut(s.Hosts...)
	if s.cgroup != "" {
		s.removeCgroup(s.cgroup)
	}
}

func (s *Site) saveJournals() {
	dir, err := os.MkdirTemp("", "varve-journals-")
	s.check(err)
	for _, h := range s.Hosts {
		if !h.Off() {
			text, _ := h.Try("journalctl --no-pager --output short-precise") // a part is better than none
			s.check(os.WriteFile(filepath.Join(dir, h.Name), []byte(text), 0o600))
		}
	}
	s.t.Logf("the journals of the hosts that were on are in %s", dir)
}

// removeCgroup removes a cgroup without processes, and those below it.
func (s *Site) removeCgroup(top string) {
	var dirs []string
	s.check(filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	}))
	for _, dir := range slices.Backward(dirs) {
		s.check(os.Remove(dir))
	}
}

// ip runs ip(8) in the network namespace of the site's bridge.
func (s *Site) ip(args ...string) {
	s.t.Helper()
	s.local(slices.Concat([]string{"nsenter", "--net=" + s.dir + "/switch", "ip"}, args)...)
}

// local runs a command on the machine itself.
func (s *Site) local(args ...string) string {
	s.t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func (s *Site) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
