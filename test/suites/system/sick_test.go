package system

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

// site names the hosts of a cluster that has one for each process: a master, three chunkservers and a mount.
type site struct {
	t       *testing.T
	net     *lan.LAN
	master  machine
	servers []machine
	client  machine
}

// sickDir is where the first chunkserver of a site has its disk.
const sickDir = "/mnt/disk"

// newSite starts a site. prepare, if there is one, runs on the host of the first chunkserver before that starts.
func newSite(t *testing.T, prepare func(machine)) *site {
	t.Helper()
	c := newCluster(t)
	var all []machine
	for _, name := range []string{"m", "s1", "s2", "s3", "c"} {
		all = append(all, c.machine(name, "10.77.3.", "10.77.3.1", "256MiB"))
	}
	s := &site{t, c.LAN, all[0], all[1:4], all[4]}
	s.master.daemon("master")
	if prepare != nil {
		prepare(s.servers[0])
	}
	for _, m := range s.servers {
		m.daemon("chunkd", "--dirs", sickDir+"/varve")
	}
	s.master.await(3)
	s.client.mount()
	return s
}

func (s *site) faults(faults ...lan.Fault) {
	s.t.Helper()
	if err := s.net.SetFaults(faults...); err != nil {
		s.t.Fatal(err)
	}
}

// put writes and syncs 16 files of 300 KB, which is large enough for a chain, overwriting any of the same names. With
// that many, each chunkserver gets some, and a wait for each file as in 0.2.0 would exceed the script's time limit.
func (s *site) put(prefix string) {
	s.t.Helper()
	s.client.sh("cd /mnt/varve; for i in $(seq 16); do dd if=/mnt/data of=" + prefix + "$i bs=1M conv=fsync,notrunc status=none; done")
}

// begin creates the test data, and writes it to the files old1 to old16.
func (s *site) begin() {
	s.t.Helper()
	s.client.sh("head -c 300000 /dev/urandom >/mnt/data")
	s.put("old")
}

// check writes old and new files, and reads them on a new mount of the same host.
func (s *site) check() {
	s.t.Helper()
	s.client.sh("head -c 300000 /dev/urandom >/mnt/data")
	s.put("new")
	s.put("old")
	s.client.sh("mkdir /mnt/again; " + program + " mount /mnt/again; for f in /mnt/again/*; do cmp $f /mnt/data; done; umount /mnt/again")
}

// named waits until the status has a problem of a kind with some words and a remedy, while all chunks have their
// copies.
func (s *site) named(kind string, words ...string) {
	s.t.Helper()
	s.master.status(fmt.Sprint(kind, words), func(st *wire.Status) bool {
		return st.Chunks.UnderGoal == 0 && slices.ContainsFunc(st.Advice, func(p wire.Problem) bool {
			return p.Kind == kind && p.Remedy != "" && !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(p.Text, w) })
		})
	})
}

// well waits until the status names no problem, and checks that reads and writes work.
func (s *site) well() {
	s.t.Helper()
	s.master.status("no problem", func(st *wire.Status) bool { return len(st.Problems) == 0 })
	s.put("new")
}

// TestSick: with a part that is sick but not dead programs go on, all chunks keep or regain their copies, the status
// names the cause, and it stops doing so when the fault ends. The cases mostly wait, and so run side by side.
func TestSick(t *testing.T) {
	process.NeedFuse(t)
	lan.Require(t, "nft", "tc", "prlimit", "pgrep", "mkfs.ext4")
	var wg sync.WaitGroup
	for name, run := range map[string]func(*testing.T){
		"ServersApart": serversApart, "LinkOfServer": linkOfServer, "LinkOfMount": linkOfMount, "OneDirection": oneDirection,
		"SlowServer": slowServer, "HungDisk": hungDisk, "Descriptors": outOfDescriptors,
	} {
		wg.Go(func() { t.Run(name, run) })
	}
	wg.Wait()
}

func serversApart(t *testing.T) {
	s := newSite(t, nil)
	s.begin()
	a, b, c := s.servers[0].Host, s.servers[1].Host, s.servers[2].Host
	s.faults(lan.Cut([]*lan.Host{a, b}, []*lan.Host{b, c})...)
	s.check()
	s.named("servers-apart", "connections from chunkserver 10.77.3.")
	s.faults()
	s.well()
}

func linkOfServer(t *testing.T) {
	s := newSite(t, nil)
	s.begin()
	s.faults(lan.Fault{To: s.servers[0].Host, Above: 1000}, lan.Fault{From: s.servers[0].Host, Above: 1000})
	s.check()
	s.named("server-link", "Chunkserver 10.77.3.2:9422", "large packets")
	s.faults()
	s.well()
}

func linkOfMount(t *testing.T) {
	s := newSite(t, nil)
	s.begin()
	s.faults(lan.Fault{From: s.client.Host, Above: 1000})
	s.check()
	s.named("mount-link", "Mount c:/mnt/varve", "large packets from it")
	s.faults()
	s.well()
}

func oneDirection(t *testing.T) {
	s := newSite(t, nil)
	s.begin()
	s.faults(lan.Fault{From: s.client.Host, To: s.servers[0].Host})
	s.put("new")
	s.named("path", "connections from mount c:/mnt/varve (10.77.3.5) to 10.77.3.2:9422")
	s.faults()
	s.well()
}

func slowServer(t *testing.T) {
	s := newSite(t, nil)
	s.begin()
	if err := s.net.Throttle(s.servers[0].Host, "1mbit"); err != nil {
		t.Skip(err)
	}
	s.check()
	s.named("path", "a probe from mount c:/mnt/varve (10.77.3.5) to 10.77.3.2:9422 on s1 took")
	if err := s.net.Throttle(s.servers[0].Host, ""); err != nil {
		t.Fatal(err)
	}
	s.well()
}

// hungDisk: open files that are synced all the time leave the disk, and get their second copy elsewhere.
func hungDisk(t *testing.T) {
	s := newSite(t, func(m machine) {
		m.sh("mkdir " + sickDir + "; truncate -s 400M /mnt/image; mkfs.ext4 -q /mnt/image")
		if out, err := m.Run("mount", "-o", "loop", "/mnt/image", sickDir); err != nil {
			t.Skip("no loop device: ", out)
		}
	})
	s.begin()
	sick := s.servers[0]
	t.Cleanup(func() { _, _ = sick.Run("fsfreeze", "-u", sickDir) })
	sick.sh("fsfreeze -f " + sickDir)
	s.client.sh(`cd /mnt/varve
		(until [ -e /mnt/stop ]; do for f in old*; do dd if=/mnt/data of=$f bs=4k count=1 conv=fsync,notrunc status=none; done; touch /mnt/round; sleep .1; done
		 touch /mnt/stopped) >/dev/null 2>&1 &
		until [ -e /mnt/round ]; do sleep .1; done`)
	s.put("new")
	s.named("disk-slow", "10.77.3.2:9422") // after a minute the disk would count as failed
	s.client.sh("touch /mnt/stop; until [ -e /mnt/stopped ]; do sleep .1; done; for f in /mnt/varve/*; do cmp $f /mnt/data; done")
}

func outOfDescriptors(t *testing.T) {
	s := newSite(t, nil)
	s.begin()
	limit := func(n string) { s.servers[0].sh("prlimit --pid $(pgrep -of 'chunk[d] --dirs') --nofile=" + n + ":") }
	limit("8")
	s.client.sh("cd /mnt/varve; for i in $(seq 12); do dd if=/dev/zero of=big$i bs=1M count=4 conv=fsync status=none; done")
	s.named("server-descriptors", "10.77.3.2:9422", "its limit is 8")
	s.master.status("neither a full disk nor a firewall", func(st *wire.Status) bool { return len(st.Problems) == 1 })
	limit("1024")
	s.well()
}
