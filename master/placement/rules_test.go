package placement

import (
	"fmt"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// checkMisplaced is the part of check about flaws and policies.
func checkMisplaced(t testing.TB, p *Placement, refs []uint32) {
	t.Helper()
	var m, parts Misplaced
	chunks := make([]int, len(p.layout.policies))
	for _, ref := range refs {
		if s := p.table.at(ref); s.live() {
			m.tally(s.flaws(), count(s.flags&slotPart == 0))
			parts.tally(s.flaws(), count(s.flags&slotPart != 0))
			chunks[s.rule]++
		}
	}
	if parts != p.stripes.misplaced {
		t.Fatalf("misplaced parts are %+v, counted as %+v", parts, p.stripes.misplaced)
	}
	if m != p.layout.Misplaced() {
		t.Fatalf("misplaced are %+v, counted as %+v", m, p.layout.Misplaced())
	}
	for _, pol := range p.layout.policies[1:] {
		if pol.chunks != chunks[pol.number] {
			t.Fatalf("%d chunks have the rule %v, counted as %d", chunks[pol.number], pol.rule, pol.chunks)
		}
	}
}

// labelled is a farm of servers 1, 2, ... with labels, each on a host of its own.
func labelled(t *testing.T, labels ...string) *farm {
	hosts := make([]string, len(labels))
	for i := range hosts {
		hosts[i] = fmt.Sprint(i)
	}
	m := newFarm(t, 1, hosts...)
	for i, l := range labels {
		m.p.Layout().SetLabels(chunk.Server(i+1), class.LabelsOf(l))
	}
	return m
}

func (m *farm) storeUnder(text string, on ...chunk.Server) chunk.ID {
	rule := class.MustParse(text)
	id := m.store(rule.Copies(), on...)
	w := m.f.chunks[id]
	w.Rule = rule
	m.f.chunks[id] = w
	m.p.Changed(id)
	return id
}

func (m *farm) draw(text string) string {
	rule := class.MustParse(text)
	return sorted(m.p.Draw(m.now, Request{Copies: rule.Copies(), Rule: rule}))
}

func (m *farm) fill(id chunk.Server, free uint64) {
	m.free[id] = free
	m.p.Beat(m.now, m.info(id))
}

func (m *farm) needs(id chunk.ID, server chunk.Server) bool {
	s := m.p.table.at(uint32(id))
	return m.p.layout.needs(s, *m.p.table.copyAt(s, m.p.seatOf(s, m.p.byID[server])))
}

func TestModesWhenFull(t *testing.T) {
	m := labelled(t, "ssd", "ssd", "hdd")
	if got := m.draw("2ssd"); got != "[1 2]" {
		t.Errorf("drawn: %s", got)
	}
	m.fill(2, 0)
	for rule, want := range map[string]string{"2ssd": "[1 3]", "2ssd:loose": "[1 3]", "2ssd:strict": "[1]"} {
		id := m.storeUnder(rule, 1)
		if m.pass(2); m.draw(rule) != want || sorted(m.has[id]) != want {
			t.Errorf("%s: drawn %s, repaired to %v, want %s", rule, m.draw(rule), m.has[id], want)
		}
	}
	if got := m.p.Layout().Misplaced(); got != (Misplaced{Chunks: 2, Labels: 2}) || m.p.Stats().Queued > 0 {
		t.Errorf("misplaced: %+v; %+v", got, m.p.Stats())
	}
	m.fill(2, ample)
	m.pass(2)
	for id, on := range m.has {
		if sorted(on) != "[1 2]" {
			t.Errorf("with room again, chunk %d is on %v", id, on)
		}
	}
}

func TestModesWhenBusy(t *testing.T) {
	for rule, want := range map[string]string{"2ssd": "[]", "2ssd:strict": "[]", "2ssd:loose": "[3]"} {
		m := labelled(t, "ssd", "ssd", "hdd")
		m.p.servers[1].in.batches = m.p.cfg.Incoming
		m.storeUnder(rule, 1)
		var targets []chunk.Server
		for _, o := range m.p.Next(second) {
			targets = append(targets, o.Server)
		}
		if sorted(targets) != want {
			t.Errorf("%s: copies go to %v, want %s", rule, targets, want)
		}
	}
}

// TestScarceLabelComesFirst: the copy that may be anywhere must not take the one host that has an SSD, nor need an SSD.
func TestScarceLabelComesFirst(t *testing.T) {
	m := newFarm(t, 1, "a", "a", "b", "c")
	m.p.Layout().SetLabels(1, class.LabelsOf("ssd"))
	for range 100 {
		if got := m.draw("*,ssd"); got != "[1 3]" && got != "[1 4]" {
			t.Fatalf("drawn: %s", got)
		}
	}
	m.p.Layout().SetLabels(3, class.LabelsOf("ssd"))
	both := 0
	for range 100 {
		both += count(m.draw("ssd,*") == "[1 3]")
	}
	if both > 70 {
		t.Errorf("%d of 100 chunks have both copies on SSDs", both)
	}
}

func TestDrainOfServer(t *testing.T) {
	m := newFarm(t, 1, "a", "b", "c", "c")
	single, double := m.store(1, 1), m.store(2, 1, 3)
	m.p.Layout().SetDraining(1, true)
	if !m.needs(single, 1) || !m.needs(double, 1) || !m.p.MustMove(double) {
		t.Error("the copies on the server are not needed")
	}
	if got := sorted(m.p.Place(0, 4, nil)); got != "[2 3 4]" {
		t.Errorf("drawn: %s", got)
	}
	m.pass(2)
	if slices.Contains(m.has[single], 1) || sorted(m.has[double]) != "[2 3]" || m.made[single]+m.made[double] != 2 {
		t.Errorf("the chunks are on %v after the copies %v", m.has, m.made)
	}
}

// TestDrainKeepsHost: two copies on one host are no reason to delete the one that drains, while a third host has room.
func TestDrainKeepsHost(t *testing.T) {
	m := newFarm(t, 1, "a", "b", "c", "c")
	m.p.Layout().SetDraining(1, true)
	id := m.store(2, 1, 3, 4)
	if !m.needs(id, 1) {
		t.Error("the copy on the second host is not needed")
	}
	if m.pass(2); !slices.Contains(m.has[id], 2) || len(m.has[id]) != 2 || m.width(m.has[id]) != 2 {
		t.Errorf("the chunk is on %v", m.has[id])
	}
}

// TestDrainOfLeasedChunk: a writer that is preempted once goes on without the server.
func TestDrainOfLeasedChunk(t *testing.T) {
	m := newFarm(t, 1, "a", "b", "c")
	id := m.store(2, 1, 2)
	m.p.Layout().SetDraining(1, true)
	lease := func() string {
		m.f.chunks[id] = Want{Version: 1, Min: 1, Goal: 2, Leased: true}
		return sorted(m.p.Lease(id))
	}
	if set := lease(); set != "[1 2]" || !m.p.MustMove(id) {
		t.Fatalf("before the move the lease has %s", set)
	}
	m.f.chunks[id] = Want{Version: 1, Min: 1, Goal: 2}
	m.p.LeaseEnd(id, true)
	orders, copying := m.p.Hasten(0, id)
	if !copying || len(orders) != 1 {
		t.Fatalf("orders: %+v", orders)
	}
	m.p.Done(0, orders[0].ID, status.OK)
	if set := lease(); set != "[2 3]" || m.p.MustMove(id) {
		t.Errorf("after the move the lease has %s", set)
	}
}

// TestDeleteKeepsRule: between the choice of an excess copy and the order, it has become the only one with its label.
func TestDeleteKeepsRule(t *testing.T) {
	m := labelled(t, "A", "B", "B")
	m.fill(3, ample/2)
	m.p.servers[2].restDel = second
	id := m.storeUnder("A,B", 1, 2, 3)
	m.p.Next(0)
	m.p.Layout().SetLabels(2, class.LabelsOf("A"))
	if m.pass(3); !slices.Contains(m.has[id], 3) || len(m.has[id]) != 2 || m.made[id] != 0 {
		t.Errorf("the chunk is on %v after %d copies", m.has[id], m.made[id])
	}
}

// TestFailedDeleteMayHaveHappened: the copy is gone, but the answer was lost. It must not take the place of a real one
// when it comes to look better.
func TestFailedDeleteMayHaveHappened(t *testing.T) {
	m := labelled(t, "A", "B", "B")
	m.fill(3, ample/2)
	id := m.storeUnder("A,B", 1, 2, 3)
	orders := m.p.Next(0)
	if len(orders) != 1 || orders[0].Kind != Delete || orders[0].Server != 3 {
		t.Fatalf("orders: %+v", orders)
	}
	m.has[id] = []chunk.Server{1, 2}
	m.p.Done(0, orders[0].ID, status.Timeout)
	m.p.Layout().SetLabels(2, class.LabelsOf("A"))
	if m.pass(5); len(m.has[id]) != 2 || !slices.Contains(m.has[id], 3) || m.made[id] != 1 {
		t.Errorf("the chunk is on %v after %d copies", m.has[id], m.made[id])
	}
}

// mixed is a farm whose servers have an SSD (disk 1) and two hard disks.
func mixed(t *testing.T) *farm {
	m := labelled(t, "", "", "")
	for id := range chunk.Server(3) {
		m.p.Disks().Set(id+1, []DiskInfo{
			{ID: 1, Free: 1 << 30, Labels: "ssd"},
			{ID: 2, Free: 20 << 30, Labels: "hdd"}, {ID: 3, Free: 20 << 30, Labels: "hdd"},
		})
	}
	return m
}

func TestWrongDiskIsMendedLocally(t *testing.T) {
	m := mixed(t)
	id := m.storeUnder("2ssd", 1, 2, 3)
	if m.pass(2); len(m.has[id]) != 3 || m.made[id] > 0 {
		t.Fatalf("while its disks are not known the chunk went to %v", m.has[id])
	}
	for server, disk := range []uint64{1, 2, 2} {
		m.p.Report(m.now, chunk.Server(server+1), []Copy{{Chunk: id, Version: 1, Disk: disk}}, false)
	}
	var kinds []string
	for range 10 {
		for _, o := range m.p.Next(m.now) {
			kinds = append(kinds, fmt.Sprint(o.Kind, o.Disks))
			m.p.Disks().Done(m.now, o.ID, status.OK, 1)
		}
	}
	if got := fmt.Sprint(kinds); got != "[delete [] move [1]]" || m.p.Layout().Misplaced().Chunks > 0 {
		t.Errorf("orders: %s; misplaced: %+v", got, m.p.Layout().Misplaced())
	}
}

// TestNoMoveForCopyThatGoes: a copy does not go to an SSD because one that is about to be drained is on a hard disk.
func TestNoMoveForCopyThatGoes(t *testing.T) {
	m := newFarm(t, 1, "a", "a", "b")
	m.p.Disks().Set(1, []DiskInfo{{ID: 1, Free: 20 << 30, Labels: "hdd"}, {ID: 2, Free: 20 << 30, Labels: "ssd"}})
	m.p.Disks().Set(3, []DiskInfo{{ID: 1, Free: 20 << 30, Labels: "hdd"}})
	m.p.Layout().SetDraining(3, true)
	id := m.storeUnder("ssd,hdd", 1, 2, 3)
	for _, server := range []chunk.Server{1, 3} {
		m.p.Report(m.now, server, []Copy{{Chunk: id, Version: 1, Disk: 1}}, false)
	}
	if orders := m.p.Next(m.now); len(orders) != 1 || orders[0].Kind != Delete || orders[0].Server != 3 {
		t.Errorf("orders: %+v", orders)
	}
}

// TestWriterWaitsForDrainOfDisk: else a chunk that is written all the time would never leave it.
func TestWriterWaitsForDrainOfDisk(t *testing.T) {
	m := mixed(t)
	id := m.store(1, 1)
	m.p.Disks().Set(1, []DiskInfo{{ID: 1, Draining: true}, {ID: 2, Free: 20 << 30}})
	m.p.Report(0, 1, []Copy{{Chunk: id, Version: 1, Disk: 1}}, false)
	orders, waits := m.p.Hasten(0, id)
	if !m.p.MustMove(id) || !waits || len(orders) != 1 || fmt.Sprint(orders[0].Kind, orders[0].Disks) != "move [2]" {
		t.Errorf("the writer waits: %v; orders: %+v", waits, orders)
	}
}

func TestDisksOfNewChunk(t *testing.T) {
	m := mixed(t)
	m.f.chunks[1] = Want{Version: 1, Min: 1, Goal: 3, Rule: class.MustParse("ssd,hdd,*"), Leased: true}
	m.p.Disks().Set(1, []DiskInfo{{ID: 1, Labels: "ssd"}, {ID: 2, Free: 20 << 30, Labels: "hdd"}})
	m.p.Created(1, []chunk.Server{1, 2, 3})
	if got := fmt.Sprint(m.p.DisksFor(1, 1), m.p.DisksFor(1, 2), m.p.DisksFor(1, 3)); got != "[2] [1] []" {
		t.Errorf("disks: %s", got)
	}
}

func TestCheckAndFit(t *testing.T) {
	m := mixed(t)
	l := m.p.Layout()
	l.SetRack(1, "r1")
	l.SetLabels(1, class.LabelsOf("A"))
	for _, c := range []struct {
		rule    string
		without []Part
		gib     float64
		why     string
	}{
		{rule: "2", gib: 61.5},
		{rule: "2 apart=rack", gib: 41},
		{rule: "2ssd", gib: 1.5},
		{rule: "ssd,2hdd", gib: 3},
		{rule: "A,*", gib: 41},
		{rule: "3", without: []Part{{Server: 1, Disk: 2}}, gib: 21},
		{rule: "3", without: []Part{{Server: 1}}, why: "it needs 3 chunkservers, and only 2 are"},
		{rule: "3ssd", without: []Part{{Server: 1, Disk: 1}}, why: "it needs 3 chunkservers with ssd, and only 2 are"},
		{rule: "B,*", why: "it needs a chunkserver with B, and none is"},
		{rule: "3 apart=rack", why: "it needs 3 racks, and only 2 are"},
		{rule: "2~A apart=rack", why: "it needs 2 racks with ~A, and only 1 is"},
	} {
		rule := class.MustParse(c.rule)
		err, fit := l.Check(rule, rule.Copies(), c.without...), l.Fit(rule, rule.Copies(), c.without...)
		if (err == nil) != (c.why == "") || err != nil && err.Error() != c.why+" up and not draining" ||
			fit != uint64(c.gib*(1<<30)) {
			t.Errorf("%s without %v: %v; %.1f GiB fit", c.rule, c.without, err, float64(fit)/(1<<30))
		}
	}
	id := m.store(3, 1, 2, 3)
	if n := l.Staying(id, class.MustParse("3 apart=rack"), 3); n != 2 {
		t.Errorf("%d copies can stay in two racks", n)
	}
}

// TestPoliciesAreReused: rules that no chunk has do not pile up, and one that a chunk has keeps its number.
func TestPoliciesAreReused(t *testing.T) {
	m := labelled(t, "A", "B")
	id := m.storeUnder("A", 2)
	for i := range 3 * sparePolicies {
		m.draw(fmt.Sprint("label", i))
	}
	if m.pass(2); len(m.p.layout.policies) > sparePolicies || sorted(m.has[id]) != "[1]" {
		t.Errorf("%d policies; the chunk is on %v", len(m.p.layout.policies), m.has[id])
	}
}

// TestStrictRuleNamesItsDisks: also where they are full, or all that a server has, so that no other is taken.
func TestStrictRuleNamesItsDisks(t *testing.T) {
	m := mixed(t)
	m.p.Disks().Set(1, []DiskInfo{{ID: 1, Labels: "ssd"}, {ID: 2, Free: 20 << 30, Labels: "hdd"}})
	m.p.Disks().Set(2, []DiskInfo{{ID: 1, Free: 1 << 30, Labels: "ssd"}})
	for i, c := range [][2]string{{"2ssd:strict", "true [1] [1]"}, {"2ssd", "false [] []"}} {
		id := chunk.ID(i + 1)
		m.f.chunks[id] = Want{Version: 1, Min: 1, Goal: 2, Rule: class.MustParse(c[0]), Leased: true}
		m.p.Created(id, []chunk.Server{1, 2})
		if got := fmt.Sprint(m.p.Disks().Binding(id), m.p.DisksFor(id, 1), m.p.DisksFor(id, 2)); got != c[1] {
			t.Errorf("%s: %s, want %s", c[0], got, c[1])
		}
	}
}

// TestStrictRuleMovesToNoWrongDisk: not even from one that is as wrong, and drains.
func TestStrictRuleMovesToNoWrongDisk(t *testing.T) {
	m := labelled(t, "hdd", "hdd", "ssd")
	m.fill(3, 0)
	id := m.storeUnder("ssd:strict", 1)
	m.p.Layout().SetDraining(1, true)
	if m.pass(3); sorted(m.has[id]) != "[1]" {
		t.Errorf("the chunk is on %v", m.has[id])
	}
	m.fill(3, ample)
	if m.pass(3); sorted(m.has[id]) != "[3]" {
		t.Errorf("with room the chunk is on %v", m.has[id])
	}
}

func TestUnreservedUnderARule(t *testing.T) {
	m := labelled(t, "", "", "")
	for i, ssd := range []uint64{0, 10, 20} {
		m.p.Disks().Set(chunk.Server(i+1), []DiskInfo{
			{ID: 1, Labels: "ssd", Unreserved: ssd}, {ID: 2, Labels: "hdd", Unreserved: 100}, {ID: 3, Labels: "hdd"},
		})
	}
	for text, want := range map[string]uint64{
		"2hdd": 100, "2ssd": 10, "2ssd:strict": 10, "3ssd": 10, "3ssd:strict": 0, "tape:strict": 0,
		"2 apart=rack mode=strict": 0,
	} {
		rule := class.MustParse(text)
		if got := m.p.Layout().Unreserved(rule, rule.Copies()); got != want {
			t.Errorf("%s: %d bytes, want %d", text, got, want)
		}
	}
}

// TestDrainSparesFullerSibling: a copy stays on its server only while the disk there is not much fuller than others.
func TestDrainSparesFullerSibling(t *testing.T) {
	for free, want := range map[uint64]OrderKind{70 << 30: Move, 47 << 30: Move, 40 << 30: Replicate} {
		m := labelled(t, "", "") // half full
		id := m.store(1, 1)
		m.p.Disks().Set(1, []DiskInfo{{ID: 1, Total: 100 << 30, Draining: true}, {ID: 2, Total: 100 << 30, Free: free}})
		m.p.Report(0, 1, []Copy{{Chunk: id, Version: 1, Disk: 1}}, false)
		if orders := m.p.Next(second); len(orders) != 1 || orders[0].Kind != want {
			t.Errorf("with %d GiB free: %+v, want %v", free>>30, orders, want)
		}
	}
}

// TestRefusedCopyShutsOnlyItsDisks: their server still gets new chunks, and copies for its other disks.
func TestRefusedCopyShutsOnlyItsDisks(t *testing.T) {
	m := mixed(t)
	m.storeUnder("3ssd:strict", 1, 2)
	refused := m.p.Next(second)
	if len(refused) != 1 || refused[0].Server != 3 {
		t.Fatalf("orders: %+v", refused)
	}
	m.p.Done(second, refused[0].ID, status.NoSpace)
	if m.now = second; m.draw("3") != "[1 2 3]" {
		t.Errorf("drawn: %s", m.draw("3"))
	}
	id := m.storeUnder("3hdd:strict", 1, 2)
	if orders := m.p.Next(2 * second); len(orders) != 1 || orders[0].Chunk != id {
		t.Errorf("orders: %+v", orders)
	}
	if orders := m.p.Next(3*second + crowded); len(orders) != 1 || orders[0].Chunk != refused[0].Chunk {
		t.Errorf("later: %+v", orders)
	}
}

// TestStrictRuleServesNoTermTwice: a server that fits one term does not stand in for another.
func TestStrictRuleServesNoTermTwice(t *testing.T) {
	m := labelled(t, "ssd", "ssd", "hdd")
	m.fill(3, 0)
	id := m.storeUnder("ssd,hdd:strict", 1)
	if m.pass(2); sorted(m.has[id]) != "[1]" {
		t.Errorf("the chunk is on %v", m.has[id])
	}
}
