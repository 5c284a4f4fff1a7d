package system

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// machine is a host of a cluster.
type machine struct {
	*lan.Host
	c *cluster
	t *testing.T
}

// machine adds a host whose address begins with net. Its chunkservers use up to limit of space, and connect to master,
// a name or an address. As on Debian, the host's own name resolves to a loopback address there.
func (c *cluster) machine(name, net, master, limit string) machine {
	c.t.Helper()
	lan.Require(c.t)
	const config = "[cluster]\nmasters = [\"%s1:9421\"]\n[chunkd]\nlimit = %q\nmasters = [\"%s:9420\"]\n"
	h, err := c.AddHost(name, fmt.Sprint(net, len(c.Hosts)+1), map[string]string{
		"/etc/hosts":             "127.0.0.1 localhost\n127.0.1.1 " + name + "\n",
		"/etc/varve/cluster.key": testbed.Key + "\n",
		"/etc/varve/varve.toml":  fmt.Sprintf(config, net, limit, master),
	})
	if c.LAN == nil {
		c.t.Skip("no namespaces here: ", err)
	}
	c.must(err)
	c.must(os.Chmod(h.Root()+"/etc/varve/cluster.key", 0o600))
	return machine{h, c, c.t}
}

// machines are three hosts: a, with the master, b and c. a's chunkserver is told to find the master by its name.
func machines(t *testing.T) (a, b, c machine) {
	t.Helper()
	const net, limit = "10.77.2.", "1GiB"
	all := newCluster(t)
	return all.machine("a", net, "a", limit), all.machine("b", net, net+"1", limit), all.machine("c", net, net+"1", limit)
}

// daemon starts a role and gives a function that kills it.
func (m machine) daemon(args ...string) (kill func()) {
	m.t.Helper()
	p, err := m.c.Daemon(m.Host, m.Name+"-"+args[0], args...)
	m.c.must(err)
	return p.Kill
}

// try runs a script on the host, which may take a minute and a half.
func (m machine) try(script string) (string, error) {
	return m.RunFor(latency.Bound(90*time.Second), "sh", "-ec", script)
}

// sh is try for a script that must succeed.
func (m machine) sh(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	m.c.must(err)
	return out
}

// status polls the cluster's status until ok accepts it.
func (m machine) status(what string, ok func(*wire.Status) bool) {
	m.t.Helper()
	m.c.must(m.c.AwaitStatus(m.Host, time.Minute, "the status says "+what, ok))
}

// await waits until the given number of chunkservers are up.
func (m machine) await(up int) {
	m.t.Helper()
	m.status(fmt.Sprint(up, " chunkservers"), func(s *wire.Status) bool { return testbed.ServersUp(s) == up })
}

func (m machine) mount(flags ...string) {
	m.t.Helper()
	m.c.must(m.c.Mount(m.Host, "/mnt/varve", flags...))
	m.t.Cleanup(func() { _, _ = m.Run("timeout", "10", "umount", "-f", "-l", "/mnt/varve") })
}

// TestClustersSideBySide: two clusters on this machine, and two on hosts with the same addresses, have each their own
// files, and outlive the others.
func TestClustersSideBySide(t *testing.T) {
	var all []*cluster
	var shells []func(string) string
	for range 2 {
		c := start(t, "--servers", "1", "--goal", "1")
		a, b, _ := machines(t)
		a.daemon("master")
		a.daemon("chunkd")
		a.await(1)
		b.mount()
		all = append(all, c, a.c)
		shells = append(shells, c.tools, func(script string) string { return b.sh("cd /mnt/varve; " + script) })
	}
	for i, sh := range shells {
		sh(fmt.Sprintf("echo %d >>f; sync f", i))
	}
	for i, sh := range shells {
		if got := sh("echo more >>f; sync f; cat f"); got != fmt.Sprintf("%d\nmore\n", i) {
			t.Errorf("cluster %d has %q", i, got)
		}
		all[i].Close()
		_ = syscall.Unmount(all[i].mnt, syscall.MNT_DETACH) // the mounts on hosts have ended with their hosts
	}
}

// TestChunkserverBesideMaster: a chunkserver connects to the master on its own host by a loopback address. Other hosts,
// with or without a chunkserver of their own, must still reach it.
func TestChunkserverBesideMaster(t *testing.T) {
	a, b, c := machines(t)
	a.daemon("master")
	a.daemon("chunkd")
	kill := b.daemon("chunkd")
	a.await(2)
	b.mount()
	c.mount()
	sum := b.sh("cd /mnt/varve; head -c 3000000 /dev/urandom >f; sync f; md5sum f")
	kill()
	a.await(1)
	if got := c.sh("cd /mnt/varve; md5sum f"); got != sum {
		t.Errorf("with one of two copies left: %s, not %s", got, sum)
	}
	c.sh("cd /mnt/varve; head -c 3000000 /dev/urandom >g; sync g")
	b.sh("ls -l /mnt/varve/g")
}

// TestNeverReached: a write waits for a chunkserver that is announced at a wrong address, until that is put right.
func TestNeverReached(t *testing.T) {
	a, b, c := machines(t)
	a.daemon("master")
	kill := a.daemon("chunkd", "--advertise", "10.77.2.1:1")
	a.await(1)
	b.mount()
	c.mount()
	if out := c.sh("cd /mnt/varve; echo kept | timeout 5 dd of=f conv=fsync && echo done || true"); strings.Contains(out, "done") {
		t.Error("a file is durable on a chunkserver that nobody reaches")
	}
	a.status("what is wrong", func(s *wire.Status) bool {
		return strings.Contains(strings.Join(s.Problems, "\n"), "others do not reach it at 10.77.2.1:1")
	})
	kill()
	a.daemon("chunkd")
	c.sh("sync /mnt/varve/f")
	b.sh("grep kept /mnt/varve/f")
}

// TestOnlyChunkserverBesideMaster: if the only chunkserver is on the master's host, a mount reaches it by the address
// that it uses for the master. A mount on that host reads the same data.
func TestOnlyChunkserverBesideMaster(t *testing.T) {
	a, _, c := machines(t)
	a.daemon("master")
	a.daemon("chunkd")
	a.await(1)
	a.mount()
	c.mount()
	sum := c.sh("cd /mnt/varve; head -c 3000000 /dev/urandom >f; sync f; md5sum f")
	if got := a.sh("cd /mnt/varve; md5sum f"); got != sum {
		t.Errorf("%s, not %s", got, sum)
	}
}

// TestCopiedMountState: a mount that finds a copy of another host's state directory leaves that
// one's session alone.
func TestCopiedMountState(t *testing.T) {
	a, b, c := machines(t)
	a.daemon("master")
	b.mount()
	b.sh("mkdir /mnt/varve/d; touch /mnt/varve/d/f")
	session := ""
	a.status("one mount", func(s *wire.Status) bool {
		if len(s.Mounts) == 1 {
			session = s.Mounts[0].Session
		}
		return session != ""
	})
	const state = "/var/lib/varve/mount"
	if err := os.CopyFS(c.Root()+state, os.DirFS(b.Root()+state)); err != nil {
		t.Fatal(err)
	}
	c.mount()
	a.status("two mounts, the first one as it was", func(s *wire.Status) bool {
		return len(s.Mounts) == 2 && s.Mounts[0].Session == session && s.Mounts[0].Host == "b" && s.Mounts[0].State == "connected"
	})
}

// TestOneSeed: with a chunkserver as the only gossip seed the voters find each other. All are notified when the leader
// dies, so that none waits for its lease to expire.
func TestOneSeed(t *testing.T) {
	a, b, c := machines(t)
	for _, m := range []machine{a, b, c} {
		text := "[cluster]\nmasters = [\"10.77.2.1:9421\", \"10.77.2.2:9421\"]\nseeds = [\"10.77.2.3:9526\"]\n" +
			"voters = [\"1=10.77.2.1:9419\", \"2=10.77.2.2:9419\", \"3=10.77.2.3:9419\"]\n" +
			"[chunkd]\nlimit = \"1GiB\"\nmasters = [\"10.77.2.1:9420\", \"10.77.2.2:9420\"]\ngossip = \"0.0.0.0:9526\"\n"
		if err := os.WriteFile(m.Root()+"/etc/varve/varve.toml", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	a.daemon("master", "--id", "1")
	b.daemon("master", "--id", "2")
	c.daemon("metalogger", "--id", "3")
	c.daemon("chunkd")
	// On a machine that is busy enough a notice may come later than the lease ends.
	for deadline := time.Now().Add(latency.Bound(time.Minute)); ; {
		var lead wire.MasterStatus
		c.status("three voters", func(s *wire.Status) bool {
			there := 0
			for _, m := range s.Masters {
				if !m.Down && m.Lag != nil {
					there++
				}
				if m.Role == "leader" {
					lead = m
				}
			}
			return there == 3 && lead.ID != 0
		})
		map[uint64]machine{1: a, 2: b}[lead.ID].sh(fmt.Sprint("kill -9 ", lead.Pid))
		cause := ""
		c.status("another leader", func(s *wire.Status) bool {
			if s.Failover == nil || s.Failover.Epoch <= lead.Epoch {
				return false
			}
			cause = s.Failover.Cause
			return true
		})
		if cause == fmt.Sprintf("voter %d died", lead.ID) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the others are not told of a master's death: %s", cause)
		}
	}
}
