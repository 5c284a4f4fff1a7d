package placement

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// The hall has 1,000 servers in 25 racks, each with two SSDs and ten hard disks.
const (
	hallServers = 1000
	hallRacks   = 25
	hallSSDs    = 2
	hallDisks   = 12
)

var hallRules = [...]*class.Rule{
	class.MustParse("3 apart=rack"), class.MustParse("ssd,2hdd apart=rack"),
	class.MustParse("2hdd apart=rack"), class.MustParse("2"),
}

// hall is a large cluster that needs no memory of its own: where a chunk lies follows from its number. Chunks are in
// rows of 1,000, which take turns in their rules. All are full, so that each copy is a decision of its own.
type hall struct {
	t    *testing.T
	p    *Placement
	rows int
	now  int64

	calls map[string][]time.Duration // of p in this phase, by the processor time of the thread
}

func (h *hall) Chunk(id chunk.ID) (Want, bool) {
	rule := hallRules[int(id-1)/hallServers%len(hallRules)]
	return Want{Version: 1, Min: 1, Goal: uint8(rule.Copies()), Rule: rule}, h.Allocated(id)
}

func (h *hall) Allocated(id chunk.ID) bool { return id > 0 && int(id) <= h.rows*hallServers }

// copyOf returns what a server has of a row as copy k. The servers of a chunk are a step apart that leaves their rack.
func (h *hall) copyOf(server, row, k int) Copy {
	step := 1 + row%(hallRacks-1) + hallRacks*(row*7%(hallServers/hallRacks))
	disk := hallSSDs + row/len(hallRules)%(hallDisks-hallSSDs)
	if k == 0 && row%len(hallRules) == 1 {
		disk %= hallSSDs
	}
	return Copy{Chunk: chunk.ID(1 + row*hallServers + (server+k*step)%hallServers), Version: 1, Disk: uint64(1 + disk)}
}

// call times what would be one turn of the master's loop.
func (h *hall) call(name string, fn func()) {
	clock := func() time.Duration {
		var ts unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
			h.t.Fatal(err)
		}
		return time.Duration(ts.Nano())
	}
	begun := clock()
	fn()
	h.calls[name] = append(h.calls[name], clock()-begun)
}

// phase runs a part of the test that makes some decisions, and returns how many a second, and its longest call.
func (h *hall) phase(name, unit string, run func() uint64) (rate float64, longest time.Duration) {
	h.calls = map[string][]time.Duration{}
	n := run()
	var spent time.Duration
	var lines string
	for _, call := range slices.Sorted(maps.Keys(h.calls)) {
		took := h.calls[call]
		slices.Sort(took)
		for _, d := range took {
			spent += d
		}
		longest = max(longest, took[len(took)-1])
		lines += fmt.Sprintf("\n%7d calls of %-10s median %v, p99 %v, longest %v", len(took), call,
			took[len(took)/2], took[len(took)*99/100], took[len(took)-1])
	}
	h.calls, rate = nil, float64(n)/spent.Seconds()
	h.t.Logf("%s: %d %s in %.2f s, %.0f a second%s", name, n, unit, spent.Seconds(), rate, lines)
	return rate, longest
}

func (h *hall) register() (copies uint64) {
	var known []chunk.Server
	for s := range hallServers {
		known = append(known, chunk.Server(s+1))
	}
	h.p.Start(0, known)
	for row := range h.rows {
		h.call("Load", func() {
			for i := range hallServers {
				h.p.Load(chunk.ID(1 + row*hallServers + i))
			}
		})
	}
	disks := make([]DiskInfo, hallDisks)
	for i := range disks {
		disks[i] = DiskInfo{ID: uint64(i + 1), Total: 20 << 40, Free: 10 << 40, Labels: class.HDD}
		if i < hallSSDs {
			disks[i].Labels = class.SSD
		}
	}
	var list []Copy
	for s, id := range known {
		h.call("ServerUp", func() {
			info := ServerInfo{ID: id, Total: 240 << 40, Free: 120 << 40, Disks: hallDisks, Batches: true}
			if err := h.p.ServerUp(0, info); err != nil {
				h.t.Fatal(err)
			}
			h.p.SetHost(id, fmt.Sprint(s))
			h.p.Layout().SetRack(id, fmt.Sprint(s%hallRacks))
			h.p.Disks().Set(id, disks)
		})
		for row := range h.rows {
			for k := range hallRules[row%len(hallRules)].Copies() {
				list = append(list, h.copyOf(s, row, k))
			}
			if last := row == h.rows-1; last || len(list) >= 4096 {
				h.call("Report", func() { h.p.Report(0, id, list, last) })
				copies, list = copies+uint64(len(list)), list[:0]
			}
		}
	}
	h.rest()
	return copies
}

// rest carries out all orders at once until there are no more, and counts them.
func (h *hall) rest() (orders uint64) {
	for more := true; more; more = h.p.sweeping() || h.p.Stats().Queued > 0 {
		h.now += second / 10
		var out []Order
		for h.call("Next", func() { out = h.p.Next(h.now) }); len(out) > 0; {
			orders += uint64(len(out))
			h.call("Done", func() {
				for _, o := range out {
					disk := uint64(hallDisks)
					if o.Disks != nil {
						disk = o.Disks[0]
					}
					h.p.Disks().Done(h.now, o.ID, status.OK, disk)
				}
			})
			h.call("Refill", func() { out = h.p.Refill(h.now) })
		}
	}
	return orders
}

// TestLossOfRack registers a hall, loses one of its racks and repairs that. VARVE_PLACEMENT_CHUNKS sets the size, and
// makes the test ask for 100,000 decisions a second and no call above 20 ms.
func TestLossOfRack(t *testing.T) {
	chunks, err := strconv.Atoi(os.Getenv("VARVE_PLACEMENT_CHUNKS"))
	timed := err == nil
	if !timed {
		chunks = 100_000
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := heapBytes()
	h := &hall{t: t, rows: max(chunks/hallServers, 1)}
	h.p = New(Config{}, h)
	judge := func(rate float64, longest time.Duration) {
		if timed && (rate < 100_000 || longest > 20*time.Millisecond) {
			t.Error("that is too slow")
		}
		if st, m := h.p.Stats(), h.p.Layout().Misplaced(); st.UnderGoal+st.OverGoal+st.Missing+m.Chunks > 0 {
			t.Fatalf("%+v; misplaced: %+v", st, m)
		}
	}
	judge(h.phase("registration", "copies", h.register))
	judge(h.phase("loss of a rack and its repair", "copies ordered", func() uint64 {
		copies := h.p.Stats().Copies
		for s := 0; s < hallServers; s += hallRacks {
			h.call("ServerDown", func() { h.p.ServerDown(h.now, chunk.Server(s+1)) })
		}
		orders := h.rest()
		if orders != copies/hallRacks {
			t.Errorf("%d orders for %d lost copies", orders, copies/hallRacks)
		}
		return orders
	}))
	judge(h.phase("new chunks", "draws", func() uint64 {
		for i := range 20_000 {
			rule := hallRules[i%len(hallRules)]
			h.call("Draw", func() { h.p.Draw(h.now, Request{Copies: rule.Copies(), Rule: rule}) })
		}
		return 20_000
	}))
	bytes := heapBytes() - before + h.p.Memory()
	t.Logf("memory: %d MiB, %.1f bytes a chunk", bytes>>20, float64(bytes)/float64(h.rows*hallServers))
}
