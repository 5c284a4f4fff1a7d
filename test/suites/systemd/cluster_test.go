package systemd

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// sixMachines is the cluster of docs/operating/deployment.md, with writers on its client.
type sixMachines struct {
	*Site
	rand            *rand.Rand
	master1, client *Host
	begun           time.Time

	taken int      // number of the writers' records read so far
	kept  []record // the records read so far whose promises must still hold
}

// newProgram is the program under test, whatever a host has installed.
const newProgram = "/share/unpacked/usr/bin/varve"

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?) *```")

// blocks returns the blocks of commands in a section of a page of docs/operating, which must have n of them.
func blocks(t *testing.T, page, heading string, n int) (list []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(testbed.Source, "docs/operating", page))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range shellBlock.FindAllStringSubmatch(section, -1) {
		list = append(list, strings.ReplaceAll(m[1], "amd64", runtime.GOARCH))
	}
	if len(list) != n {
		t.Fatalf("%q in %s has %d blocks of commands, and this test runs %d", heading, page, len(list), n)
	}
	return list
}

// manual has the commands that the tests take from the pages.
type manual struct{ install, upgrade, back, wait, off []string }

func readManual(t *testing.T) manual {
	return manual{
		install: blocks(t, "deployment.md", "Install", 6),
		upgrade: blocks(t, "upgrades.md", "Rolling upgrade", 4),
		back:    blocks(t, "upgrades.md", "Going back", 2),
		wait:    blocks(t, "operations.md", "Wait until a machine may go down", 1),
		off:     blocks(t, "operations.md", "Switch the cluster off and on", 1),
	}
}

// TestManualHasItsBlocks lets 'make test' notice a page that the other tests can no longer follow.
func TestManualHasItsBlocks(t *testing.T) { readManual(t) }

// bootSix boots the machines of the plan. Their networks alternate, and the seed says which kind comes first.
func bootSix(s *Site, seed uint64) *sixMachines {
	c := &sixMachines{Site: s, rand: rand.New(rand.NewPCG(seed, 0)), begun: time.Now()}
	plan, err := os.ReadFile(filepath.Join(testbed.Source, "packaging/six-machines/hosts"))
	s.check(err)
	for line := range strings.Lines(string(plan)) {
		if f := strings.Fields(line); f[0] != "#" && f[1] != "mfsmaster" {
			s.Add(f[1], f[0], []Network{Ifupdown, Networkd}[(seed+uint64(len(s.Hosts)))%2]).PowerOn()
		}
	}
	for _, h := range s.Hosts {
		h.AwaitBoot()
	}
	c.master1, c.client = c.host("master1"), c.host("client")
	c.master1.Run("dpkg-deb --extract /share/new/varve_*.deb /share/unpacked")
	return c
}

func (c *sixMachines) host(name string) *Host {
	return c.Hosts[slices.IndexFunc(c.Hosts, func(h *Host) bool { return h.Name == name })]
}

func (c *sixMachines) step(what string) {
	c.t.Helper()
	c.t.Logf("%4.0f s: %s", time.Since(c.begun).Seconds(), what)
}

// deploy follows the manual with the packages in a directory of /share, and returns what starting the daemons prints.
func (c *sixMachines) deploy(steps []string, packages string) string {
	c.step("deploy " + packages)
	c.client.Paste("make() { ln -s /share/" + packages + " dist; }\n" + steps[0])
	c.master1.Paste(steps[1])
	c.master1.Paste(steps[2])
	started := c.master1.Paste(steps[3])
	c.master1.Paste(steps[4])
	c.client.Paste(steps[5])
	return started
}

// writersUnit is a service that uses the mount.
const writersUnit = `[Unit]
After=remote-fs.target varve-mount@mnt-varve.service
[Service]
ExecStart=/share/tool write-files /mnt/varve /share/records
[Install]
WantedBy=multi-user.target varve-mount@mnt-varve.service
`

// startWriters starts the writers, now and whenever the mount starts.
func (c *sixMachines) startWriters() {
	self, err := os.Executable()
	c.check(err)
	c.local("install", self, c.Share+"/tool")
	c.check(os.WriteFile(c.Share+"/records", nil, 0o644))
	c.check(os.WriteFile(c.client.Path("/etc/systemd/system/writers.service"), []byte(writersUnit), 0o644))
	c.client.Run("mkdir /mnt/check; systemctl enable --now writers")
	for _, h := range c.Hosts {
		h.Run("sync --file-system /") // the installation is to survive a power cut
	}
	c.awaitWrites()
}

// takeRecords returns what the writers have recorded since the last call.
func (c *sixMachines) takeRecords() []record {
	all, err := readRecords(c.Share + "/records")
	c.check(err)
	news := all[c.taken:]
	c.taken = len(all)
	return news
}

// collect adds the writers' new records to c.kept, and returns them. It fails if a call of a writer has failed.
func (c *sixMachines) collect() []record {
	c.t.Helper()
	news := c.takeRecords()
	for _, r := range news {
		if r.promise == failed {
			c.t.Fatalf("a writer has failed: %s", r.name)
		}
	}
	c.kept = append(c.kept, news...)
	return news
}

// awaitWrites waits until each writer has taken some more steps.
func (c *sixMachines) awaitWrites() {
	c.t.Helper()
	c.collect()
	steps := map[promise]int{}
	c.check(process.Await(2*time.Minute, "the writers", func() bool {
		time.Sleep(200 * time.Millisecond)
		for _, r := range c.collect() {
			steps[r.promise]++
		}
		return min(steps[closed], steps[synced], steps[appended]) >= 10
	}))
}

// verify checks all files in c.kept through a new mount, which has nothing cached.
func (c *sixMachines) verify() {
	c.t.Helper()
	c.collect()
	var text strings.Builder
	for _, r := range c.kept {
		text.WriteString(r.String())
	}
	c.check(os.WriteFile(c.Share+"/promised", []byte(text.String()), 0o644))
	c.client.Run(`systemctl start varve-mount@mnt-check
		/share/tool check-files /mnt/check /share/promised
		systemctl stop varve-mount@mnt-check`)
}

// cutAll cuts the power of all hosts. Files that were only closed may then be lost, unless another mount has read them.
func (c *sixMachines) cutAll() {
	c.t.Helper()
	c.verify()
	read := len(c.kept)
	c.awaitWrites()
	c.Cut(c.Hosts...)
	// Writers may record failures between the stop of the disk and their own end.
	since := slices.Concat(c.kept[read:], c.takeRecords())
	c.kept = append(c.kept[:read], slices.DeleteFunc(since, func(r record) bool {
		return r.promise == closed || r.promise == failed
	})...)
}

// bootAll switches the hosts on in a random order, some seconds apart.
func (c *sixMachines) bootAll() {
	c.t.Helper()
	for _, i := range c.rand.Perm(len(c.Hosts)) {
		c.step("  power on " + c.Hosts[i].Name)
		c.Hosts[i].PowerOn()
		time.Sleep(time.Duration(c.rand.Int64N(int64(5 * time.Second))))
	}
	for _, h := range c.Hosts {
		h.AwaitBoot()
	}
}

func (c *sixMachines) status() *wire.Status {
	c.t.Helper()
	st := new(wire.Status)
	c.check(json.Unmarshal([]byte(c.master1.Run(newProgram+" status --json")), st))
	return st
}

func (c *sixMachines) leader() string {
	c.t.Helper()
	masters := c.status().Masters
	return masters[slices.IndexFunc(masters, func(m wire.MasterStatus) bool { return m.Role == "leader" })].Name
}
