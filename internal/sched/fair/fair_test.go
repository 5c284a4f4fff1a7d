package fair

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/chunkd/hdd"
	"github.com/varvefs/varve/test/rig/seeds"
)

// The ring behaves like a list of flows, of which the one that is served goes to the end.
func TestQueueAgainstList(t *testing.T) {
	for seed := range seeds.Of(t, 50) {
		r := rand.New(rand.NewPCG(seed, 0))
		var q Queue[int, int]
		var order []int
		items := map[int][]int{}
		for n := range 1000 {
			if flow := r.IntN(5); r.IntN(2) == 0 {
				if q.Push(flow, n); len(items[flow]) == 0 {
					order = append(order, flow)
				}
				items[flow] = append(items[flow], n)
				continue
			}
			barred := r.Uint32() & r.Uint32()
			may := func(flow int) bool { return barred>>flow&1 == 0 }
			flow, item, ok := q.Pop(may)
			i := slices.IndexFunc(order, may)
			if ok != (i >= 0) || ok && (flow != order[i] || item != items[flow][0]) {
				t.Fatalf("step %d: got %d of flow %d (%v) from %v in the order %v", n, item, flow, ok, items, order)
			}
			if ok {
				if order, items[flow] = slices.Delete(order, i, i+1), items[flow][1:]; len(items[flow]) > 0 {
					order = append(order, flow)
				}
			}
			if q.Empty() != (len(order) == 0) || len(q.flows) != len(order) {
				t.Fatalf("step %d: it keeps %d flows of %v", n, len(q.flows), order)
			}
		}
	}
}

// readRandomly lets each flow keep so many reads in flight at a modelled hard disk for some time, and returns how long
// those took that began after the first second, sorted.
func readRandomly(seed uint64, length time.Duration, depths ...int) [][]time.Duration {
	type read struct {
		flow  int
		began time.Duration
	}
	var drive hdd.Drive
	var now time.Duration
	r, reads := rand.New(rand.NewPCG(seed, 0)), map[*hdd.Request]read{}
	lane := Lane[int, *hdd.Request]{Places: 64, Shallow: 3}
	begin := func(flow int) {
		q := &hdd.Request{Off: r.Int64N(1 << 40), Len: 4096}
		if reads[q] = (read{flow, now}); lane.Add(flow, q, true, now) {
			drive.Submit(q)
		}
	}
	for flow, depth := range depths {
		for range depth {
			begin(flow)
		}
	}
	waits := make([][]time.Duration, len(depths))
	for now < length {
		now += time.Duration(drive.Start() * float64(time.Second))
		done := reads[drive.Finish()]
		if done.began > time.Second {
			waits[done.flow] = append(waits[done.flow], now-done.began)
		}
		lane.Done(done.flow)
		for _, q, ok := lane.Next(now); ok; _, q, ok = lane.Next(now) {
			drive.Submit(q)
		}
		begin(done.flow)
	}
	for _, w := range waits {
		slices.Sort(w)
	}
	return waits
}

func TestLaneAtHardDisk(t *testing.T) {
	for seed := range seeds.Of(t, 3) {
		// 9.2 % of the reads take longer than is allowed here. One minute has too few to tell that from a tenth.
		alone, light := readRandomly(seed, time.Minute, 1)[0], readRandomly(seed, 20*time.Minute, 256, 1)[1]
		if got, usual := light[len(light)*9/10], alone[len(alone)/2]; got > 5*usual {
			t.Errorf("beside 256 reads a tenth of the reads take over %v, and alone %v", got, usual)
		}
		const full = 55 * 200 // reads of 5 ms each
		if n := len(readRandomly(seed, time.Minute, 256)[0]); n < full {
			t.Errorf("a flow alone gets %d reads, want %d", n, full)
		}
		if w := readRandomly(seed, time.Minute, 1024, 64); len(w[0])+len(w[1]) < full*4/5 || len(w[1]) < full*45/100 {
			t.Errorf("two heavy flows get %d and %d reads, want half of %d each", len(w[0]), len(w[1]), full)
		}
	}
}

func TestLaneDeepensWhenLightFlowHasLeft(t *testing.T) {
	lane := Lane[string, int]{Places: 64, Shallow: 3}
	lane.Add("light", 0, true, 0)
	lane.Done("light")
	running := 0
	for range 100 {
		if lane.Add("heavy", 0, true, time.Second) {
			running++
		}
	}
	if running != 3 {
		t.Errorf("%d requests run beside a light flow", running)
	}
	for _, _, ok := lane.Next(lightFor); ok; _, _, ok = lane.Next(lightFor) {
		running++
	}
	if running != 64 {
		t.Errorf("%d requests run after it", running)
	}
}
