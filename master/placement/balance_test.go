package placement

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

func TestBalanceFillsNewServers(t *testing.T) {
	for _, k := range []struct {
		full  int
		goal  uint8
		added []uint64
	}{
		{3, 2, []uint64{fleetSpace}},
		{2, 2, []uint64{fleetSpace}},
		{3, 3, []uint64{fleetSpace}},
		{3, 1, []uint64{fleetSpace}},
		{6, 2, []uint64{fleetSpace / 2, fleetSpace, 2 * fleetSpace}},
	} {
		for seed := range uint64(3) {
			t.Run(fmt.Sprintf("%d+%d,goal%d,seed%d", k.full, len(k.added), k.goal, seed), func(t *testing.T) {
				f := fullFleet(t, seed, k.full, k.goal)
				for _, total := range k.added {
					f.add(total, "")
				}
				f.wantEven(necessary(f.stores...), f.stores...)
			})
		}
	}
}

// Neither a failover, nor a restart of the new server, nor copies that fail make it move more.
func TestBalanceWithFaults(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			f := fullFleet(t, seed, 3, 2)
			added := f.add(fleetSpace, "")
			need := necessary(f.stores...)
			f.failOneIn = 50
			f.pass(30*second + f.rnd.Int64N(20)*second)
			f.lead()
			f.pass(30*second + f.rnd.Int64N(20)*second)
			f.ServerDown(f.now, added.id)
			f.orders = nil
			f.lead()
			f.wantEven(need, f.stores...)
		})
	}
}

// A server that comes while a round is under way changes the mean.
func TestBalanceBeginsAnewWithAnotherServer(t *testing.T) {
	f := fullFleet(t, 1, 3, 2)
	f.add(fleetSpace, "")
	need := necessary(append([]*store{{total: fleetSpace}}, f.stores...)...)
	f.pass(40 * second)
	f.add(fleetSpace, "")
	f.wantEven(need, f.stores...)
}

// Chunks that have found no room for their second copy get it when the full servers have been relieved.
func TestBalanceMakesRoomForRepair(t *testing.T) {
	f := newFleet(t, 1)
	a, b, added := f.add(fleetSpace, ""), f.add(fleetSpace, ""), f.add(fleetSpace, "")
	for range fleetSpace / chunk.Size {
		f.put(Want{Goal: 2}, chunk.Size, a, b)
	}
	for range 10 {
		f.put(Want{Goal: 2}, chunk.Size, added)
	}
	f.lead()
	need := necessary(f.stores...)
	for f.Stats().UnderGoal > 0 {
		if f.step(); max(a.use(), b.use()) < 0.85 {
			t.Fatalf("%d chunks lack a copy though there is room", f.Stats().UnderGoal)
		}
	}
	f.wantEven(need+10*chunk.Size, f.stores...)
}

// A host with one server needs a copy of every chunk. The servers of the other host are evened out all the same.
func TestBalanceKeepsHostsApart(t *testing.T) {
	f := newFleet(t, 1)
	alone, first := f.add(fleetSpace, "a"), f.add(fleetSpace, "b")
	f.fill(Want{Goal: 2}, 0.9, alone, first)
	used, beside := alone.used, f.add(fleetSpace, "b")
	f.wantEven(necessary(first, beside), first, beside)
	if alone.used != used {
		t.Errorf("the only server of its host has %d bytes of %d", alone.used, used)
	}
}

// Servers with SSDs are evened out among themselves, however empty those with hard disks are.
func TestBalanceAmongAlternatives(t *testing.T) {
	f := newFleet(t, 1)
	for _, labels := range []string{"ssd", "ssd", "ssd", "ssd", "hdd", "hdd"} {
		f.add(fleetSpace, "").labels = labels
	}
	ssds := f.stores[:4]
	f.fill(Want{Goal: 2, Rule: class.MustParse("2ssd")}, 0.9, ssds[:3]...)
	f.wantEven(necessary(ssds...), ssds...)
	if used := f.stores[4].used + f.stores[5].used + f.copied[ForMisplaced]; used > 0 {
		t.Errorf("%d bytes have gone to hard disks", used)
	}
}

// A drain goes first, and its server gets nothing back, however empty it is.
func TestBalanceBesideDrain(t *testing.T) {
	f := fullFleet(t, 1, 3, 2)
	f.add(2*fleetSpace, "")
	drained := f.stores[0].used
	f.Layout().SetDraining(1, true)
	f.rest()
	if f.stores[0].used > 0 || f.copied[ForDrain] != drained || spreadOf(f.stores[1:]...) > 0.05 {
		t.Errorf("of %d bytes %d are left, copied %v, use within %.3f", drained, f.stores[0].used, f.copied,
			spreadOf(f.stores[1:]...))
	}
}

func TestBalanceHasHysteresis(t *testing.T) {
	for _, k := range []struct{ other, within float64 }{{0.46, 0.045}, {0.43, 0.02}} {
		f := newFleet(t, 1)
		f.fill(Want{Goal: 1}, 0.5, f.add(fleetSpace, ""))
		f.fill(Want{Goal: 1}, k.other, f.add(fleetSpace, ""))
		f.rest()
		if moved := f.copied[ForBalance] > 0; moved != (k.other < 0.45) || spreadOf(f.stores...) > k.within {
			t.Errorf("%+v: moved: %v, use within %.3f", k, moved, spreadOf(f.stores...))
		}
	}
}

func TestBalanceWaits(t *testing.T) {
	f := fullFleet(t, 1, 3, 2)
	added, spare := f.add(fleetSpace, ""), f.add(fleetSpace, "")
	waits := func(want Obstacle) {
		t.Helper()
		f.pass(3 * second) // for the orders under way
		before := f.copied[ForBalance]
		f.pass(60 * second)
		if left := f.Background().Imbalance(); left.Waits != want || left.Bytes == 0 || f.copied[ForBalance] != before {
			t.Fatalf("%+v, want obstacle %d; %d bytes moved", left, want, f.copied[ForBalance]-before)
		}
	}
	spare.down = true
	f.ServerDown(f.now, spare.id)
	waits(ServerAway)
	spare.down = false
	_ = f.ServerUp(f.now, spare.info(0))
	waits(ServerReporting)
	f.Report(f.now, spare.id, nil, true)
	if f.pass(30 * second); added.used == 0 {
		t.Fatal("it does not begin")
	}
	f.Background().SetLimits(Limits{})
	waits(BalancePaused)
}

// A server that stays away does not stop rebalancing for ever.
func TestBalanceGoesOnWithoutServer(t *testing.T) {
	f := fullFleet(t, 1, 3, 2)
	f.add(fleetSpace, "")
	lost := f.add(fleetSpace, "")
	lost.down = true
	f.ServerDown(f.now, lost.id)
	need := necessary(f.stores[:4]...)
	f.pass(awayTime)
	f.wantEven(need, f.stores[:4]...)
}

func TestRepairGoesBeforeBalance(t *testing.T) {
	f := fullFleet(t, 1, 3, 1)
	f.add(fleetSpace, "")
	f.pass(15 * second)
	for id := range chunk.ID(300) {
		f.files.chunks[id+1] = Want{Version: 1, Min: 1, Goal: 2}
		f.Changed(id + 1)
	}
	f.pass(second)
	before := f.copied[ForBalance]
	for f.Stats().UnderGoal > 0 {
		if f.step(); f.Stats().UnderGoal > 0 && f.copied[ForBalance] != before {
			t.Fatal("a chunk was moved during the repair")
		}
	}
	if f.pass(15 * second); before == 0 || f.copied[ForBalance] == before {
		t.Errorf("%d bytes moved before the repair, %d after it", before, f.copied[ForBalance]-before)
	}
}

// The copy of the full server stays if a writer has changed the chunk meanwhile.
func TestBalanceKeepsWrittenCopy(t *testing.T) {
	f := fullFleet(t, 1, 1, 1)
	f.add(fleetSpace, "")
	for len(f.orders) == 0 {
		f.step()
	}
	id := f.orders[0].Chunk
	f.files.chunks[id] = Want{Version: 2, Min: 1, Goal: 1, Leased: true}
	f.Lease(id)
	f.Background().SetLimits(Limits{})
	f.pass(3 * second)
	f.files.chunks[id] = Want{Version: 2, Min: 2, Goal: 1}
	f.LeaseEnd(id, true)
	f.pass(3 * second)
	if _, has := f.stores[0].copies[id]; !has || len(f.Copies(id)) != 1 {
		t.Errorf("the written copy is there: %v; %+v", has, f.Copies(id))
	}
}

func TestImbalanceCountsDown(t *testing.T) {
	f := fullFleet(t, 1, 3, 2)
	f.add(fleetSpace, "")
	for range 4 {
		f.pass(20 * second)
		if left, want := f.Background().Imbalance(), necessary(f.stores...); left.Chunks == 0 ||
			math.Abs(float64(left.Bytes)-want) > 3*chunk.Size {
			t.Errorf("%+v, want %.0f bytes", left, want)
		}
	}
}

// Each limit holds for its own kind of work, and for no other.
func TestLimitsSetThePace(t *testing.T) {
	const seconds, unlimited = 100, 0
	for _, k := range []struct {
		reason Reason
		limits Limits
		rate   float64
	}{
		{ForBalance, Limits{Move: Limit{Rate: 20e6}}, 20e6},
		{ForBalance, Limits{Move: Limit{DiskTime: 25}}, 0.25 * 80e6}, // a batch takes a tick beside its bytes
		{ForBalance, Limits{Repair: Limit{Rate: 20e6, DiskTime: 25}}, unlimited},
		{ForRepair, Limits{Repair: Limit{Rate: 20e6}}, 20e6},
		{ForRepair, Limits{Move: Limit{Rate: 20e6, DiskTime: 25}}, unlimited},
	} {
		f := newFleet(t, 1)
		f.limits, f.limits.Balance = k.limits, k.reason == ForBalance
		from, w := f.add(100*fleetSpace, ""), Want{Goal: 1}
		if f.add(100*fleetSpace, ""); k.reason == ForRepair {
			w.Goal = 2
		}
		for range 3000 {
			f.put(w, chunk.Size, from)
		}
		f.lead()
		f.pass(15 * second)
		before := f.copied[k.reason]
		f.pass(seconds * second)
		rate, limited := float64(f.copied[k.reason]-before)/seconds, f.Background().Work(k.reason).Limited
		if k.rate == unlimited && (rate < 70e6 || limited) || k.rate != unlimited && math.Abs(rate/k.rate-1) > 0.1 {
			t.Errorf("%+v: %.0f bytes a second, limited: %v", k, rate, limited)
		}
	}
}

// Ten new servers beside 990 of 36 disks, with a million chunks.
func BenchmarkBalance(b *testing.B) {
	const servers, full, chunks = 1000, 990, 1_000_000
	c := newRepairCase(servers, 36, 1<<20)
	for i := range chunks {
		c.add(1, 2, chunk.Server(1+i%full), chunk.Server(1+(i+1+i/full%(full-1))%full))
	}
	c.start()
	c.Background().SetLimits(Limits{Balance: true})
	now, moves, longest := second, 0, time.Duration(0)
	for b.Loop() {
		now += fleetTick
		for id := range chunk.Server(servers) {
			info := ServerInfo{ID: id + 1, Total: 1 << 44, Free: 1 << 44, Disks: 36, Batches: true}
			if id < full {
				info.Used, info.Free = 3<<42, 1<<42
			}
			c.Beat(now, info)
		}
		began := time.Now()
		orders := c.Next(now)
		longest = max(longest, time.Since(began))
		for _, o := range orders {
			if c.Done(now, o.ID, 0); o.Kind == Replicate {
				moves++
			}
		}
	}
	b.ReportMetric(float64(moves)/float64(b.N), "moves/call")
	b.ReportMetric(longest.Seconds()*1000, "ms/longest")
}
