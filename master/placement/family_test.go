package placement

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// versionBytes is the Member.Bytes of each of the hundred versions of a chunk, which differ by 4 KiB.
const versionBytes = chunk.Size/100 + 4096

func versionsFrom(first chunk.ID) (members []Member) {
	for id := range chunk.ID(100) {
		members = append(members, Member{first + id, versionBytes})
	}
	return members
}

// learn does what the master does with the first orders for a family on server 1, and returns those that follow.
func (c *repairCase) learn(t *testing.T, orders []Order, members []Member) []Order {
	t.Helper()
	FamiliesOf(c.Placement).Learn(second, 1, members)
	for _, o := range orders {
		if !FamiliesOf(c.Placement).Withdraw(second, o.ID) {
			t.Fatalf("%+v stands", o)
		}
	}
	return c.Refill(second)
}

func (c *repairCase) lease(id chunk.ID, leased bool) {
	w := c.files.chunks[id]
	w.Leased = leased
	c.files.chunks[id] = w
	c.Changed(id)
}

func bytesOf(orders []Order) (sum uint64) {
	for _, o := range orders {
		sum += uint64(o.Size)
	}
	return sum
}

func TestFamilyIsRepairedInOneBatch(t *testing.T) {
	c := newRepairCase(50, 4, chunk.Size)
	c.add(100, 2, 1)
	c.lease(100, true)
	orders := c.learn(t, c.start(), versionsFrom(1))
	if len(orders) != 99 || len(batchesOf(orders)) != 1 || orders[0].Family == 0 || bytesOf(orders) > chunk.Size+100*4096 {
		t.Fatalf("%d orders in %d batches, of %d bytes", len(orders), len(batchesOf(orders)), bytesOf(orders))
	}
	if FamiliesOf(c.Placement).Withdraw(second, orders[0].ID) {
		t.Fatal("an order that is made for the family is withdrawn")
	}

	// The version that was being written waits for the others, and follows them.
	if c.lease(100, false); len(c.Refill(second)) > 0 {
		t.Fatal("a member goes its own way")
	}
	for _, o := range orders {
		c.Done(second, o.ID, status.OK)
	}
	c.lease(1, true)
	last := c.Refill(second)
	leased := func(k Copy) bool { return k.Chunk == 1 }
	if len(last) != 1 || last[0].Server != orders[0].Server || len(last[0].Bases) != 98 ||
		slices.ContainsFunc(last[0].Bases, leased) || last[0].Size != versionBytes {
		t.Fatalf("after the others have gone to %v: %+v", orders[0].Server, last)
	}
}

// The source of an order is slow to answer, and the other one names the family meanwhile.
func TestFamilyThatAnotherSourceHasNamed(t *testing.T) {
	c := newRepairCase(4, 4, chunk.Size)
	c.add(100, 3, 1, 2)
	orders := c.start()
	if !slices.ContainsFunc(orders, func(o Order) bool { return o.From[0] == 2 }) {
		t.Fatalf("no order has server 2 as its source: %+v", orders)
	}
	if orders = c.learn(t, orders, versionsFrom(1)); len(orders) != 100 || len(batchesOf(orders)) != 1 {
		t.Fatalf("%d orders in %d batches", len(orders), len(batchesOf(orders)))
	}
}

func TestFamilyKeepsToTheRules(t *testing.T) {
	c := newRepairCase(4, 4, chunk.Size)
	c.SetHost(1, "a")
	c.SetHost(2, "a")
	c.add(50, 2, 1)
	c.add(25, 1, 1)
	c.add(25, 1, 2) // its home is on the host of the other copy
	orders := c.learn(t, c.start(), versionsFrom(1))
	if len(orders) != 50 || len(batchesOf(orders)) != 1 || orders[0].Server <= 2 || bytesOf(orders) != chunk.Size {
		t.Fatalf("%d orders in %d batches, of %d bytes: %+v", len(orders), len(batchesOf(orders)), bytesOf(orders), orders[0])
	}
}

func TestFamilyLeavesADiskTogether(t *testing.T) {
	c := newRepairCase(1, 2, chunk.Size)
	disks := twoDisks(11, 12)
	disks[0].Draining = true
	c.Disks().Set(1, disks)
	c.add(100, 1)
	for id := range chunk.ID(100) {
		c.Report(0, 1, []Copy{{Chunk: id + 1, Version: 1, Disk: 11}}, false)
	}
	orders := c.learn(t, c.start(), versionsFrom(1))
	if len(orders) != 100 || len(batchesOf(orders)) != 1 || orders[0].Kind != Move {
		t.Fatalf("%d orders in %d batches", len(orders), len(batchesOf(orders)))
	}
}

// Rebalancing moves a family as a whole, or not at all.
func TestBalanceMovesWholeFamilies(t *testing.T) {
	const families = 40
	f := newFleet(t, 1)
	full, empty := f.add(4<<30, ""), f.add(4<<30, "")
	for range families * 100 {
		f.put(Want{Goal: 1}, versionBytes, full)
	}
	for id := chunk.ID(100); id <= families*100; id += 400 {
		f.files.chunks[id] = Want{Version: 1, Min: 1, Goal: 1, Leased: true}
	}
	f.lead()
	for n := range chunk.ID(families) {
		FamiliesOf(f.Placement).Learn(f.now, full.id, versionsFrom(1+100*n))
	}
	f.wantEven(necessary(f.stores...), f.stores...)
	moved := map[chunk.ID]int{}
	for id := range empty.copies {
		moved[(id-1)/100]++
	}
	for family, n := range moved {
		if n != 100 {
			t.Errorf("of family %d, %d have moved", family, n)
		}
	}
}

func TestFamiliesAreForgotten(t *testing.T) {
	c := newRepairCase(1, 1, chunk.Size)
	fs := FamiliesOf(c.Placement)
	fs.Learn(0, 1, versionsFrom(1))
	fs.Learn(0, 1, versionsFrom(51))
	if f := fs.byChunk[1]; f != fs.byChunk[150] || len(f.members) != 150 {
		t.Fatalf("two that overlap have become %+v", f)
	}
	if c.Next(familyTime); len(fs.byChunk)+len(fs.byAge) > 0 {
		t.Errorf("%d members are left", len(fs.byChunk))
	}
}

// What one server has said of a family does not hold for another, which may have the versions apart.
func TestFamilyIsBookedAsItsSourceHasIt(t *testing.T) {
	c := newRepairCase(4, 1, chunk.Size)
	c.add(100, 2, 2)
	fs := FamiliesOf(c.Placement)
	fs.Learn(0, 1, versionsFrom(1))
	orders := c.start()
	if len(orders) == 0 || len(batchesOf(orders)) != len(orders) {
		t.Fatalf("%d orders in %d batches", len(orders), len(batchesOf(orders)))
	}
	for _, o := range orders {
		if o.Family != 0 || o.Size != chunk.Size || fs.Withdraw(second, o.ID) {
			t.Fatalf("before the source has named any: %+v", o)
		}
	}

	first := orders[0].Chunk
	fs.Learn(second, 2, []Member{{first, chunk.Size / 2}, {50, chunk.Size / 2}})
	for _, o := range orders {
		if fs.Withdraw(second, o.ID) != (o.Chunk == first) {
			t.Fatalf("after it has named %v and 50: %+v", first, o)
		}
	}
	if pair := c.alikeOn(first, 2); len(pair.list) != 2 || pair.bytes != chunk.Size {
		t.Errorf("the party is %+v", pair)
	}
}

func (c *repairCase) alikeOn(id chunk.ID, source chunk.Server) party {
	ref, _ := c.table.find(id)
	w := c.files.chunks[id]
	return FamiliesOf(c.Placement).alike(ref, &w, slices.IndexFunc(c.servers, func(s *server) bool {
		return s != nil && s.info.ID == source
	}))
}

// A family that is too large for one batch moves in several, to one server.
func TestBalanceMovesLargeFamilies(t *testing.T) {
	const families, bytes = 36, 4 << 20
	f := newFleet(t, 1)
	full := f.add(16<<30, "")
	f.add(16<<30, "")
	f.add(16<<30, "")
	for range families * 100 {
		f.put(Want{Goal: 1}, bytes, full)
	}
	f.lead()
	for n := range chunk.ID(families) {
		members := versionsFrom(1 + 100*n)
		for i := range members {
			members[i].Bytes = bytes
		}
		FamiliesOf(f.Placement).Learn(f.now, full.id, members)
	}
	f.wantEven(necessary(f.stores...), f.stores...)
	places := map[[2]uint64]bool{}
	for _, s := range f.stores {
		for id := range s.copies {
			places[[2]uint64{uint64(id-1) / 100, uint64(s.id)}] = true
		}
	}
	if len(places) > families+4 { // the last ones stay apart when the servers are even
		t.Errorf("%d families are in %d places", families, len(places))
	}
}

func TestExcessCopiesLeaveAFamilyTogether(t *testing.T) {
	for spare := range chunk.Server(3) {
		c := newRepairCase(3, 4, chunk.Size)
		c.add(1, 2, 1+(spare+1)%3, 1+(spare+2)%3)
		c.add(99, 2, 1, 2, 3)
		FamiliesOf(c.Placement).Learn(second, 1, versionsFrom(1))
		orders := append(c.start(), c.Next(2*second)...)
		if len(orders) == 0 || slices.ContainsFunc(orders, func(o Order) bool { return o.Kind != Delete || o.Server != 1+spare }) {
			t.Errorf("of %d orders not all delete on server %v", len(orders), 1+spare)
		}
	}
}

// Each chunk has two copies too many, and more chunks wait than an inquiry takes.
func TestEachServerIsAskedBeforeItLosesACopy(t *testing.T) {
	const chunks = 2 * inquiryMost
	c := newRepairCase(3, 4, chunk.Size)
	fs := FamiliesOf(c.Placement)
	fs.Inquire(true)
	c.add(chunks, 1, 1, 2, 3)
	asked, deleted, orders := map[chunk.Server][]chunk.ID{}, 0, c.start()
	for range 50 {
		for _, o := range orders {
			for _, k := range o.Deletes {
				if deleted++; !slices.Contains(asked[o.Server], k.Chunk) {
					t.Fatalf("server %v was not asked about %v", o.Server, k.Chunk)
				}
			}
			c.Done(second, o.ID, status.OK)
		}
		for _, q := range fs.Questions() {
			q.Chunks = q.Chunks[:min(len(q.Chunks), 200)]
			asked[q.Server] = append(asked[q.Server], q.Chunks...)
			fs.Answered(second, q)
		}
		orders = c.Next(second)
	}
	if deleted != 2*chunks {
		t.Errorf("%d copies are deleted", deleted)
	}
}
