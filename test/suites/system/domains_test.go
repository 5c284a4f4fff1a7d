package system

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// pair starts two chunkservers on a host, and gives a function that kills both.
func (m machine) pair(flags ...string) (kill func()) {
	var kills []func()
	for i := range 2 {
		kills = append(kills, m.daemon(append([]string{
			"chunkd", "--dirs", fmt.Sprint("/var/lib/varve/chunks", i), "--listen", fmt.Sprint("0.0.0.0:", 9500+i),
			"--http", "",
		}, flags...)...))
	}
	return func() { kills[0](); kills[1]() }
}

// The files are too large to be placed as one run.
const (
	writeForty = "cd /mnt/varve; for i in $(seq 40); do head -c 1200000 /dev/urandom >f$i; done; sync f*; cksum f*"
	readForty  = "cd /mnt/varve; cksum f*"
)

// TestLossOfAnyHost: six chunkservers on three hosts, of which those on the master's host connect by a loopback address
// and those on host c set chunkd.host. The chunkservers of each host are killed in turn, and a new mount reads every
// file.
func TestLossOfAnyHost(t *testing.T) {
	a, b, c := machines(t)
	a.daemon("master")
	flags := [][]string{nil, nil, {"--host", " Third  Host"}}
	hosts := []machine{a, b, c}
	var kills []func()
	for i, m := range hosts {
		kills = append(kills, m.pair(flags[i]...))
	}
	a.await(6)
	a.status("the hosts", func(s *wire.Status) bool {
		var names []string
		for i := range s.Servers {
			names = append(names, s.Servers[i].Host)
		}
		slices.Sort(names)
		return strings.Join(names, ",") == "10.77.2.1,10.77.2.1,10.77.2.2,10.77.2.2,third host,third host"
	})
	if out := a.sh(program + " status"); strings.Count(out, "third host\n") != 2 {
		t.Errorf("the status does not show the hosts:\n%s", out)
	}
	b.mount()
	sums := b.sh(writeForty)
	b.sh("umount /mnt/varve")
	for i, m := range hosts {
		a.status("that all is safe", func(s *wire.Status) bool {
			return s.Safe == wire.LevelGood && s.Chunks.OverGoal+s.Chunks.Deleting == 0
		})
		kills[i]()
		a.await(4)
		reader := hosts[(i+1)%len(hosts)]
		reader.mount()
		if got := reader.sh(readForty); got != sums {
			t.Fatalf("without host %s:\n%s\nwant:\n%s", m.Name, got, sums)
		}
		m.pair(flags[i]...)
		a.await(6)
	}
	named := regexp.MustCompile(`(?m)^varve_master_chunkserver_info{.*host="third host"} 1`)
	a.c.until(time.Minute, "a metric names the host", func() bool { return named.MatchString(a.scrape("9425")) })
}

// TestUpgradeSpreadsCopies: a cluster of 0.2.0 has both copies of all chunks on one host. Only its master is
// upgraded.
func TestUpgradeSpreadsCopies(t *testing.T) {
	if os.Getenv("VARVE_MIGRATIONS") == "" {
		t.Skip("it builds a release; run 'make migration'")
	}
	_, released := testbed.Released(t, "0.2.0")
	a, b, c := machines(t)
	a.c.Program = released
	killMaster, killB := a.daemon("master"), b.pair()
	a.await(2)
	a.mount()
	sums := a.sh(writeForty)
	a.sh("umount /mnt/varve")
	killC := c.pair()
	a.await(4)
	killC()
	killMaster()

	a.c.Program = program
	a.daemon("master", "--repair-delay", "1s")
	a.status("what would be lost with one host", func(s *wire.Status) bool {
		return s.Safe == wire.LevelRisk &&
			strings.Contains(strings.Join(s.Problems, "\n"), "40 chunks have all their copies on one host")
	})
	a.c.Program = released
	c.pair()
	a.c.Program = program
	a.status("that the copies are moved", func(s *wire.Status) bool {
		return s.Safe == wire.LevelGood && s.Chunks.Copies == 80 && s.Chunks.OverGoal+s.Chunks.Deleting == 0
	})
	killB()
	a.await(2)
	c.mount()
	if got := c.sh(readForty); got != sums {
		t.Errorf("without the first host:\n%s\nwant:\n%s", got, sums)
	}
}
