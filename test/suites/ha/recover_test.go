package ha

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/plan"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// clinic is a six-machine deployment for tests of recovery, in which voters are lost for good.
type clinic struct {
	*plan.Plan
	t   *testing.T
	mnt string // the client's mount, as this process sees it
}

const (
	loggerDir = "/var/lib/varve/metalogger"
)

func admit(t *testing.T) *clinic {
	t.Helper()
	p := launch(t, today, 0)
	c := &clinic{Plan: p, t: t}
	var err error
	c.mnt, err = p.Mount("one")
	c.must(err)
	return c
}

func (c *clinic) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// sh runs a command line from the manual on a host.
func (c *clinic) sh(host, line string) string {
	c.t.Helper()
	line = strings.ReplaceAll(line, "varve master", c.Program+" master")
	out, err := c.Hosts[host].RunFor(latency.Bound(30*time.Second), "sh", "-c", line)
	if err != nil {
		c.t.Fatalf("%s: %s: %v\n%s", host, line, err, out)
	}
	return out
}

// kill kills the voters on the hosts, with their supervisors.
func (c *clinic) kill(hosts ...string) {
	for _, host := range hosts {
		c.Unit(host, unitOf(host)).Kill()
	}
}

func unitOf(host string) string {
	if host == "metalogger" {
		return "varve-metalogger"
	}
	return "varve-master"
}

func (c *clinic) run(hosts ...string) {
	c.t.Helper()
	for _, host := range hosts {
		c.must(c.StartUnit(host, unitOf(host)))
	}
}

// configure writes cluster.voters on hosts.
func (c *clinic) configure(voters string, hosts ...string) {
	c.t.Helper()
	for _, host := range hosts {
		c.sh(host, fmt.Sprintf("sed -i 's/^voters = .*/voters = [%s]/' /etc/varve/varve.toml", voters))
	}
}

// status waits until ok accepts the cluster's status.
func (c *clinic) status(what string, ok func(*wire.Status) bool) {
	c.t.Helper()
	c.must(c.AwaitStatus(c.Hosts[plan.Operator], 2*time.Minute, what, ok))
}

// whole returns a condition on the status: these voters are up, one leads, and both chunkservers are up.
func whole(ids ...uint64) func(*wire.Status) bool {
	return func(s *wire.Status) bool {
		here, leads := map[uint64]bool{}, false
		for _, m := range s.Masters {
			here[m.ID] = !m.Down && m.Lag != nil && *m.Lag == 0 && m.Role != "unknown"
			leads = leads || m.Role == "leader"
		}
		for _, id := range ids {
			leads = leads && here[id]
		}
		return leads && len(here) == len(ids) && testbed.ServersUp(s) == 2
	}
}

// write creates and syncs a file, whose contents read checks later.
func (c *clinic) write(name string) {
	c.t.Helper()
	f, err := os.Create(filepath.Join(c.mnt, name))
	c.must(err)
	_, err = f.WriteString(strings.Repeat(name, 10_000))
	c.must(err)
	c.must(f.Sync())
	c.must(f.Close())
}

func (c *clinic) read(names ...string) {
	c.t.Helper()
	for _, name := range names {
		out, err := c.Hosts["client"].RunFor(latency.Bound(time.Minute), "cat", "/mnt/one/"+name)
		if err != nil || out != strings.Repeat(name, 10_000) {
			c.t.Fatalf("%s: %v, %d bytes", name, err, len(out))
		}
	}
}

// TestOneVoterIsLeft follows docs/operating/recovery.md: the membership has changed since the last
// image, all voters stop, one directory is left, and becomes three voters again. Then a
// backup is put back that is older than what the chunkservers have seen.
func TestOneVoterIsLeft(t *testing.T) {
	c := admit(t)
	c.status("all are there", whole(1, 2, 3))
	c.write("first")

	// The metalogger restarts with an empty directory under its old ID, and must log that once.
	c.kill("metalogger")
	c.sh("metalogger", "rm -r "+loggerDir)
	c.run("metalogger")
	text := func(host string) string {
		b, err := os.ReadFile(filepath.Join(c.Dir, host+"-"+unitOf(host)+".log"))
		c.must(err)
		return string(b)
	}
	c.must(c.Await(time.Minute, "the metalogger says what to do", func() bool { return strings.Contains(text("metalogger"), "varve master remove 3") }))
	at := text("metalogger")
	c.must(c.Await(time.Minute, "the others say so too", func() bool { return strings.Contains(text("master1"), "has lost its log") }))
	if more := strings.Count(text("metalogger"), "\n") - strings.Count(at, "\n"); more > 10 || strings.Contains(text("metalogger"), "unpromotable") {
		t.Errorf("%d more lines in the metalogger's log", more)
	}
	c.kill("metalogger")
	c.configure(`"1=master1:9419", "2=master2:9419", "4=metalogger:9419"`, "metalogger")
	c.sh(plan.Operator, "varve master remove 3")
	c.sh("metalogger", "rm -r "+loggerDir)
	c.run("metalogger")
	c.sh(plan.Operator, "varve master add 4 metalogger:9419")
	c.status("voter 4 is there", whole(1, 2, 4))
	c.write("second")

	// All voters stop. The masters' directories are lost.
	c.kill("master1", "master2", "metalogger")
	c.sh("master1", "rm -r "+masterDir)
	c.sh("master2", "rm -r "+masterDir)
	from, to := c.Hosts["metalogger"].Root()+loggerDir, c.Hosts["master1"].Root()+masterDir
	put := func() {
		t.Helper()
		os.RemoveAll(to)
		if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
			t.Fatalf("%v %s", err, out)
		}
		c.sh("master1", "chown -R nobody: "+masterDir)
	}
	put()
	out, err := c.Hosts["master1"].Run(c.Program, "master", "recover", "--dir", masterDir)
	for _, want := range []string{"of voter 4", "4 at metalogger:9419 (this one)", "last image: index ", "voters 1 and 2 acknowledged", "number 4", "nothing was changed"} {
		if err == nil || !strings.Contains(out+err.Error(), want) {
			t.Errorf("without --yes recover does not say %q: %v\n%s", want, err, out)
		}
	}
	t.Log(c.sh("master1", "varve master recover --dir "+masterDir+" --epoch 5000 --yes"))
	c.configure("", "master1")
	c.run("master1")
	c.status("it goes on alone", whole(4))
	c.read("first", "second")
	c.write("third")

	// Grow to three voters again, with new IDs.
	c.three(4, 5, 6)
	c.read("first", "second", "third")
	c.write("fourth")
	c.kill("master1")
	c.status("another one leads", func(s *wire.Status) bool {
		for _, m := range s.Masters {
			if m.ID == 5 && m.Role == "leader" {
				return true
			}
		}
		return false
	})
	c.read("fourth")

	// A backup is put back, which knows nothing of epoch 5000.
	c.kill("master2", "metalogger")
	from = c.Hosts["metalogger"].Root() + loggerDir + ".first"
	put()
	c.sh("master1", "varve master recover --dir "+masterDir+" --yes")
	c.configure("", "master1")
	c.run("master1")
	remedy := ""
	c.status("it says that it is older than what the chunkservers obey", func(s *wire.Status) bool {
		if len(s.Advice) > 0 && s.Advice[0].Kind == "old-master" {
			remedy = s.Advice[0].Command
		}
		return remedy != ""
	})
	c.kill("master1")
	c.sh("master1", remedy+" --yes")
	c.run("master1")
	c.status("the chunkservers obey it", whole(4))
}

// three extends the single master on master1 to a cluster of three voters with the given IDs.
func (c *clinic) three(one, two, three uint64) {
	c.t.Helper()
	c.configure(fmt.Sprintf(`"%d=master1:9419", "%d=master2:9419", "%d=metalogger:9419"`, one, two, three), "master1", "master2", "metalogger")
	c.kill("master1")
	c.sh("metalogger", fmt.Sprintf("mv %s %s.first", loggerDir, loggerDir))
	c.run("master1", "master2", "metalogger")
	c.status("it leads", func(s *wire.Status) bool {
		for _, m := range s.Masters {
			if m.ID == one && m.Role == "leader" {
				return true
			}
		}
		return false
	})
	c.sh(plan.Operator, fmt.Sprintf("varve master add %d master2:9419", two))
	c.sh(plan.Operator, fmt.Sprintf("varve master add %d metalogger:9419", three))
	c.status("three are there, and vote", func(s *wire.Status) bool {
		return whole(one, two, three)(s) && !strings.Contains(strings.Join(s.Problems, " "), "does not vote yet")
	})
}
