package system

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// smallServer starts the nth chunkserver of a machine, with 256 MiB and as a host of its own.
func (m machine) smallServer(n int) {
	m.daemon("chunkd", "--dirs", fmt.Sprint("/var/lib/varve/chunks", n), "--listen", fmt.Sprint("0.0.0.0:", 9500+n),
		"--http", fmt.Sprint("127.0.0.1:", 9600+n), "--limit", "256MiB", "--segment-size", "4MiB",
		"--host", fmt.Sprint("host", n))
}

// copiedBytes returns the bytes that the first servers chunkservers from smallServer have copied from other servers.
func (m machine) copiedBytes(servers int) (sum float64) {
	for n := range servers {
		var bytes float64
		line := m.sh(fmt.Sprintf("curl -s 127.0.0.1:%d/metrics | grep ^varve_chunkd_replicated_bytes_total", 9600+n))
		if _, err := fmt.Sscanf(line, "varve_chunkd_replicated_bytes_total %g", &bytes); err != nil {
			m.t.Fatal(line, err)
		}
		sum += bytes
	}
	return sum
}

// usedSpread is the difference of use between the fullest and the emptiest chunkserver.
func usedSpread(s *wire.Status) float64 {
	var uses []float64
	for i := range s.Servers {
		uses = append(uses, float64(s.Servers[i].Used)/float64(s.Servers[i].Total))
	}
	return slices.Max(uses) - slices.Min(uses)
}

// TestRebalancing adds an empty chunkserver to full ones, and writes more. All files get their replicas, the servers'
// use ends up within 5 %, and little more data is moved than necessary.
func TestRebalancing(t *testing.T) {
	if os.Getenv("VARVE_BALANCE") == "" {
		t.Skip("it takes a minute: make test-balance")
	}
	needTool(t, "curl")
	for _, k := range []struct{ full, percent int }{{3, 90}, {2, 100}} {
		t.Run(fmt.Sprint(k.full, "+1"), func(t *testing.T) { rebalance(t, k.full, uint64(k.percent)) })
	}
}

func rebalance(t *testing.T, full int, percent uint64) {
	a, _, _ := machines(t)
	a.daemon("master")
	for n := range full {
		a.smallServer(n)
	}
	a.await(full)
	a.mount()
	a.sh(program + " limits --balance off")
	var now *wire.Status
	look := func(what string, ok func(*wire.Status) bool) {
		t.Helper()
		a.status(what, func(s *wire.Status) bool { now = s; return ok(s) })
	}
	look("the space", func(s *wire.Status) bool { return s.Space.Total > 0 })
	const set = 4<<20 + 1<<20 + 200<<10 + 4<<10 // bytes of four files
	write := func(dir string, sets uint64) {
		a.sh(fmt.Sprintf(`mkdir /mnt/varve/%[1]s; cd /mnt/varve/%[1]s; for i in $(seq %[2]d); do
			for size in 4M 1M 200K 4K; do head -c $size /dev/urandom >$i.$size || rm -f $i.$size; done; done; sync -f .`,
			dir, sets))
	}
	write("old", now.Space.Total*percent/100/2/set+percent/100)
	a.smallServer(full)
	a.await(full + 1)
	write("new", 2)
	sums := a.sh("cd /mnt/varve; md5sum */*; cd /; umount /mnt/varve")
	look("that rebalancing is paused", func(s *wire.Status) bool {
		return s.Chunks.Leased+s.Chunks.Replicating == 0 && slices.ContainsFunc(s.Moves, func(m wire.MoveStatus) bool {
			return m.Reason == wire.MoveBalance && strings.Contains(m.Waits, "paused")
		})
	})
	t.Log(a.sh(program + " status"))
	before, copied := now, a.copiedBytes(full+1)
	a.sh(program + " limits --balance on")
	look("that all is done", func(s *wire.Status) bool {
		return usedSpread(s) <= 0.05 && len(s.Moves) == 0 && s.Chunks.OverGoal+s.Chunks.Deleting == 0
	})

	mean := float64(now.Space.Used) / float64(full+1)
	necessary := float64(now.Space.Used) - float64(before.Space.Used) // what repair has added to the full chunkservers
	necessary += mean - float64(slices.MinFunc(before.Servers, func(a, b wire.ServerStatus) int {
		return cmp.Compare(a.Used, b.Used)
	}).Used)
	moved := (a.copiedBytes(full+1) - copied) / necessary
	t.Logf("use within %.1f %%, %.3f times the necessary %.0f MB copied", 100*usedSpread(now), moved, necessary/1e6)
	if moved > 1.1 {
		t.Error("that is too much")
	}
	if a.mount(); a.sh("cd /mnt/varve; md5sum */*") != sums {
		t.Error("files have changed")
	}
}
