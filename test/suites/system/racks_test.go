package system

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// racksAre waits until the hosts are in these racks.
func (m machine) racksAre(want string) {
	m.t.Helper()
	m.status("the racks "+want, func(s *wire.Status) bool {
		var list []string
		for i := range s.Servers {
			list = append(list, s.Servers[i].Name+"="+s.Servers[i].Rack)
		}
		slices.Sort(list)
		return strings.Join(slices.Compact(list), " ") == want
	})
}

// settled waits until every chunk has its copies where they belong, and no others.
func (m machine) settled() {
	m.t.Helper()
	m.status("that all is in its place", func(s *wire.Status) bool {
		k := &s.Chunks
		return s.Safe == wire.LevelGood && k.OverGoal+k.Deleting+k.Leased == 0 && k.Misplaced == wire.MisplacedStatus{}
	})
}

// TestLossOfAnyRack: six chunkservers on three hosts in two racks, which come from the master's file, a command and a
// setting. Half of the files are written before they get a class with apart=rack, and have to be moved. The
// chunkservers of each rack are killed in turn, and a new mount reads every file.
func TestLossOfAnyRack(t *testing.T) {
	a, b, c := machines(t)
	const racks = "\ufeff# as Windows saves it\r\n10.77.2.0/24\tWrong\r\n10.77.2.1 Left\r\n"
	if err := os.WriteFile(a.Root()+"/etc/varve/mfstopology.cfg", []byte(racks), 0o644); err != nil {
		t.Fatal(err)
	}
	a.daemon("master", "--topology", "/etc/varve/mfstopology.cfg", "--repair-delay", "1h")
	small := []string{"--segment-size", "4MiB"}
	start := map[string]func() func(){
		"a": func() func() { return a.pair(small...) },
		"b": func() func() { return b.pair(small...) },
		"c": func() func() { return c.pair(append(small, "--rack", "Right")...) },
	}
	kill := map[string]func(){"a": start["a"](), "b": start["b"](), "c": start["c"]()}
	a.await(6)
	a.racksAre("a=left b=wrong c=right")
	c.sh(program + " server rack b left")
	a.racksAre("a=left b=left c=right")

	b.mount()
	const write = "cd /mnt/varve; for i in $(seq %d %d); do head -c 1200000 /dev/urandom >f$i; done; sync f*"
	b.sh(fmt.Sprintf(write, 1, 20))
	b.sh(program + " class create apart '2 apart=rack'; " + program + " class set -r apart /mnt/varve")
	b.sh(fmt.Sprintf(write, 21, 40))
	sums := b.sh(readForty)
	b.sh("umount /mnt/varve")
	for _, k := range []struct {
		off    []string
		reader machine
	}{{[]string{"c"}, b}, {[]string{"a", "b"}, c}} {
		a.settled()
		for _, host := range k.off {
			kill[host]()
		}
		a.await(6 - 2*len(k.off))
		k.reader.mount()
		if got := k.reader.sh(readForty); got != sums {
			t.Fatalf("without the hosts %v:\n%s\nwant:\n%s", k.off, got, sums)
		}
		for _, host := range k.off {
			kill[host] = start[host]()
		}
		a.await(6)
	}
}
