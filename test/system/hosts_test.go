package system

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/lan"
	"github.com/varvefs/varve/wire"
)

// machine is a host with its configuration.
type machine struct {
	*lan.Host
	t *testing.T
}

// machines are three hosts: a, with the master, b and c. As on Debian, each one's own name is
// a loopback address there; a's chunkserver is told to find the master by that name.
func machines(t *testing.T) (a, b, c machine) {
	t.Helper()
	needMount(t)
	if err := lan.Needs(); err != nil {
		t.Skip(err)
	}
	l, err := lan.New("10.77.2.0/24")
	if err != nil {
		t.Skip("no namespaces here: ", err)
	}
	t.Cleanup(l.Close)
	var list [3]machine
	for i, master := range []string{"a", "10.77.2.1", "10.77.2.1"} {
		name := string(rune('a' + i))
		h, err := l.Host(name, fmt.Sprintf("10.77.2.%d", i+1), t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		list[i] = machine{h, t}
		for file, text := range map[string]string{
			"/etc/hosts":             "127.0.0.1 localhost\n127.0.1.1 " + name + "\n",
			"/etc/varve/cluster.key": strings.Repeat("0123456789abcdef", 4) + "\n",
			"/etc/varve/varve.toml":  fmt.Sprintf("[cluster]\nmasters = [\"10.77.2.1:9421\"]\n[chunkd]\nlimit = \"1GiB\"\nmasters = [\"%s:9420\"]\n", master),
		} {
			path := h.Root() + file
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return list[0], list[1], list[2]
}

// daemon starts a role and gives a function that kills it.
func (m machine) daemon(args ...string) (kill func()) {
	m.t.Helper()
	var log buffer
	c := exec.Command(program, args...)
	c.Stdout, c.Stderr = &log, &log
	if err := m.Start(c); err != nil {
		m.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { _ = c.Wait(); close(ended) }()
	kill = func() { _ = c.Process.Kill(); <-ended }
	m.t.Cleanup(func() {
		kill()
		if m.t.Failed() {
			m.t.Logf("%s on %s:\n%s", args[0], m.Name, log.String())
		}
	})
	return kill
}

// sh runs a script on the host, for a minute and a half at most.
func (m machine) sh(script string) string {
	m.t.Helper()
	out, err := m.Run("timeout", "-k", "5", "90", "sh", "-ec", script)
	if err != nil {
		m.t.Fatal(err)
	}
	return out
}

// status asks for the cluster's status until it is as it should be.
func (m machine) status(what string, ok func(*wire.Status) bool) {
	m.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		var s wire.Status
		out, err := m.Run("timeout", "10", program, "status", "--json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &s)
		}
		if err == nil && ok(&s) {
			return
		}
		if time.Now().After(deadline) {
			m.t.Fatalf("the status does not say %s: %v\n%s", what, err, out)
		}
	}
}

// await waits until so many chunkservers are up.
func (m machine) await(up int) {
	m.t.Helper()
	m.status(fmt.Sprint(up, " chunkservers"), func(s *wire.Status) bool {
		there := 0
		for _, srv := range s.Servers {
			if srv.State == "up" {
				there++
			}
		}
		return there == up
	})
}

func (m machine) mount(flags ...string) {
	m.t.Helper()
	m.sh("mkdir -p /mnt/varve; " + program + " mount /mnt/varve " + strings.Join(flags, " "))
	m.t.Cleanup(func() { _, _ = m.Run("timeout", "10", "umount", "-f", "-l", "/mnt/varve") })
}

// TestChunkserverBesideMaster: a chunkserver that reaches the master of its own host by a
// loopback address is found by the other hosts, where that address is their own: by one that has a
// chunkserver, too, and by one that has none.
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

// TestNeverReached: a chunkserver that is announced at an address where nobody is holds up a
// writer for a while, and not for ever; others are not held up by the writer.
func TestNeverReached(t *testing.T) {
	a, b, c := machines(t)
	a.daemon("master")
	a.daemon("chunkd", "--advertise", "10.77.2.1:1")
	a.await(1)
	b.mount()
	c.mount()
	if out := c.sh("cd /mnt/varve; timeout 60 dd if=/dev/zero of=f bs=4k count=1 conv=fsync && echo done || true"); strings.Contains(out, "done") {
		t.Error("a file is durable on a chunkserver that nobody reaches")
	}
	b.sh("ls -l /mnt/varve/f")
	a.status("what is wrong", func(s *wire.Status) bool {
		return strings.Contains(strings.Join(s.Problems, "\n"), "others do not reach it at 10.77.2.1:1")
	})
}

// TestOnlyChunkserverBesideMaster: with no other chunkserver a mount has the address by which it
// reaches the master's host, and one on that host reads the same.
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

// TestOneSeed: with a chunkserver as the only seed the voters find each other, and all of them
// are told when the leading master dies, so that nobody waits for its lease.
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
	for deadline := time.Now().Add(time.Minute); ; {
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
