package placement

import (
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
)

// This is the part of the simulation about rules, racks, disks and drains. It judges places by itself, by trying all
// possibilities, and shares no code with the planner.

var simRules = []string{
	"1", "2", "3", "ssd", "2ssd", "ssd,hdd", "ssd,2*", "A,B", "A&ssd,~A", "2 apart=rack", "3 apart=rack",
	"ssd,hdd apart=rack", "2 apart=A,B", "2ssd mode=strict", "A,* mode=strict", "2 apart=rack mode=strict",
	"2hdd mode=loose", "A|B,ssd,* apart=rack mode=loose",
}

// equip gives a server labels, and disks unless it is of an earlier version.
func (c *cluster) equip(b *box) {
	b.labels = class.LabelsOf([]string{"", "A", "B"}[c.rnd.IntN(3)])
	for i := range c.rnd.IntN(4) {
		b.drives = append(b.drives, DiskInfo{
			ID: uint64(i + 1), Total: 30 << 30, Free: 15 << 30, Labels: []string{class.SSD, class.HDD}[c.rnd.IntN(2)],
		})
	}
}

// rack follows from the host, as it does in a real cluster.
func (b *box) rack() string {
	if b.host == "" {
		return fmt.Sprint(b.id % 3)
	}
	return fmt.Sprint(b.host[0] % 2)
}

// locate tells the master where a server is and what it has.
func (c *cluster) locate(b *box) {
	c.p.Layout().SetDraining(b.id, b.draining)
	c.p.Layout().SetRack(b.id, b.rack())
	c.p.Layout().SetLabels(b.id, b.labels)
	c.p.Disks().Set(b.id, b.drives)
}

// anyClass returns a goal, and in a cluster with rules the rule of it.
func (c *cluster) anyClass() (uint8, *class.Rule) {
	if !c.ruled {
		return uint8(1 + c.rnd.IntN(4)), nil
	}
	rule := class.MustParse(simRules[c.rnd.IntN(len(simRules))])
	return uint8(rule.Copies()), rule
}

// operate does what an operator might: it begins or ends a drain, or changes labels or a class.
func (c *cluster) operate() {
	b := c.boxes[c.rnd.IntN(len(c.boxes))]
	switch n := c.rnd.IntN(4); {
	case n == 0:
		b.draining = !b.draining
	case n == 1 && len(b.drives) > 0:
		d := &b.drives[c.rnd.IntN(len(b.drives))]
		d.Draining = !d.Draining
	case n == 2:
		b.labels = class.LabelsOf([]string{"", "A", "B"}[c.rnd.IntN(3)])
	default:
		goal, rule := c.anyClass()
		for id, w := range c.f.chunks {
			if int(id)%3 == int(b.id)%3 && !w.Part && !w.Reserved {
				w.Goal, w.Rule = goal, rule
				c.f.chunks[id] = w
			}
		}
		c.log("a third of the chunks have the rule %v now", rule)
		c.p.Reclassify()
	}
	c.log("server %d: draining %v, labels %v, disks %+v", b.id, b.draining, b.labels, b.drives)
	c.locate(b)
}

// drive chooses a disk for a new copy among some, or among those that do not drain if there are any.
func (c *cluster) drive(b *box, among []uint64) uint64 {
	if len(among) == 0 {
		for _, d := range b.drives {
			if !d.Draining {
				among = append(among, d.ID)
			}
		}
	}
	if len(among) == 0 {
		return uint64(len(b.drives))
	}
	return among[c.rnd.IntN(len(among))]
}

// shift carries out a Move order.
func (c *cluster) shift(b *box, o Order) status.Code {
	h, ok := b.disk[o.Chunk]
	if !ok {
		return status.NoChunk
	}
	h.drive = c.drive(b, o.Disks)
	b.disk[o.Chunk] = h
	return status.OK
}

// place is a disk, or a server that does not describe its disks.
type place struct {
	*box
	drive uint64
}

func (p place) String() string { return fmt.Sprintf("%d/%d", p.id, p.drive) }

func (p place) drains() bool { return p.draining || p.drive > 0 && p.drives[p.drive-1].Draining }

func (p place) has() class.Labels {
	if p.drive == 0 {
		return p.labels
	}
	return p.labels.Union(class.LabelsOf(p.drives[p.drive-1].Labels))
}

// open lists the places of a server that take copies.
func (b *box) open() (all []place) {
	for drive := min(1, len(b.drives)); drive <= len(b.drives); drive++ {
		if p := (place{b, uint64(drive)}); !p.drains() {
			all = append(all, p)
		}
	}
	return all
}

// places lists where the good copies of a chunk are.
func (c *cluster) places(id chunk.ID) (all []place) {
	for _, b := range c.boxes {
		if h, ok := b.disk[id]; ok && h.gen == c.gens[id] && !h.rotten {
			all = append(all, place{b, h.drive})
		}
	}
	return all
}

// served is the most terms of a rule, from one on, that some copies can serve.
func served(rule *class.Rule, term int, on []place) int {
	if term == rule.Copies() {
		return 0
	}
	most := served(rule, term+1, on)
	for i, p := range on {
		if rule.Allows(term, p.has()) {
			most = max(most, 1+served(rule, term+1, slices.Delete(slices.Clone(on), i, i+1)))
		}
	}
	return most
}

// score has the faults of the best copies of a chunk among some, the worst kind first.
func score(rule *class.Rule, on []place) (best []int) {
	if len(on) > rule.Copies() {
		for i := range on {
			if s := score(rule, slices.Delete(slices.Clone(on), i, i+1)); best == nil || slices.Compare(s, best) < 0 {
				best = s
			}
		}
		return best
	}
	hosts, zones, draining := map[string]bool{}, map[string]bool{}, 0
	for _, p := range on {
		own := fmt.Sprint("server ", p.id)
		host, zone := p.host, own
		if host == "" {
			host = own
		}
		if rule.Apart() == class.ApartRack {
			zone = p.rack()
		} else if rule.Apart() == class.ApartLabels && !p.labels.Empty() {
			zone = p.labels.String()
		}
		hosts[host], zones[zone] = true, true
		draining += count(p.drains())
	}
	host, apart, labels := len(on)-len(hosts), len(on)-len(zones), len(on)-served(rule, 0, on)
	if rule.Mode() == class.Strict {
		return []int{labels, apart, draining, host}
	}
	return []int{draining, host, apart, labels}
}

// with returns some places with one more, in place of that on the same server.
func with(on []place, more place) []place {
	return append(slices.DeleteFunc(slices.Clone(on), func(p place) bool { return p.box == more.box }), more)
}

// adds reports whether a chunk that lacks a copy may get it in a place.
func adds(rule *class.Rule, on []place, more place) bool {
	after := with(on, more)
	return len(after) > len(on) && len(on) < rule.Copies() &&
		(rule.Mode() != class.Strict || slices.Equal(score(rule, after)[:2], score(rule, on)[:2]))
}

// mends reports whether a copy in a place is one that a chunk lacks, or takes a fault from it.
func mends(rule *class.Rule, on []place, more place) bool {
	if rule.Mode() == class.Strict && served(rule, 0, []place{more}) == 0 {
		return false
	}
	after := with(on, more)
	if len(after) > len(on) && len(on) < rule.Copies() {
		return adds(rule, on, more)
	}
	return slices.Compare(score(rule, after), score(rule, on)) < 0
}

// checkTarget makes sure that nothing new goes to a server or disk that drains.
func (c *cluster) checkTarget(id chunk.Server, disks []uint64) {
	b := c.box(id)
	if len(b.open()) == 0 || slices.ContainsFunc(disks, func(d uint64) bool { return place{b, d}.drains() }) {
		c.fatalf("a new copy goes to server %d, disks %v, which drain", id, disks)
	}
}

// checkStep judges an order of a master that knows all: a new copy mends its chunk, and a deletion costs it nothing.
func (c *cluster) checkStep(id chunk.ID, before []place) {
	rule, after := c.f.chunks[id].Rule, c.places(id)
	for _, p := range after {
		if !slices.Contains(before, p) && !mends(rule, before, p) {
			c.fatalf("chunk %d with rule %v was on %v, and is no better with %v", id, rule, before, p)
		}
	}
	if len(after) < min(len(before), rule.Copies()) ||
		len(after) < len(before) && slices.Compare(score(rule, after), score(rule, before)) > 0 {
		c.fatalf("chunk %d with rule %v was on %v, and is worse off on %v", id, rule, before, after)
	}
}

// checkPlaces makes sure that no copy or move could mend a chunk, and that the master knows what is still wrong.
func (c *cluster) checkPlaces() {
	var draining, wrong uint64
	for _, id := range slices.Sorted(maps.Keys(c.f.chunks)) {
		rule, on := c.f.chunks[id].Rule, c.places(id)
		if len(on) > rule.Copies() {
			c.fatalf("chunk %d with rule %v is on %v", id, rule, on)
		}
		for _, b := range c.boxes {
			for _, p := range b.open() {
				if len(on) > 0 && mends(rule, on, p) {
					c.fatalf("chunk %d with rule %v rests on %v, though %v would mend it", id, rule, on, p)
				}
			}
		}
		if slices.ContainsFunc(on, place.drains) {
			draining++
		} else if served(rule, 0, on) < len(on) {
			wrong++
		}
	}
	if m := c.p.Layout().Misplaced(); m.Draining != draining || m.Labels > wrong || m.Chunks-m.Draining < wrong {
		c.fatalf("%d chunks drain and %d others have the wrong labels, counted as %+v", draining, wrong, m)
	}
}

// meets reports whether some places can be added to until they meet a rule, on so many hosts.
func (c *cluster) meets(rule *class.Rule, on []place, boxes []*box, apart bool) bool {
	if len(on) == rule.Copies() {
		s := score(rule, on)
		if rule.Mode() == class.Strict {
			return s[0]+s[1] == 0
		}
		return s[2]+s[3] == 0 && (s[1] == 0 || !apart)
	}
	for i, b := range boxes {
		for _, p := range b.open() {
			if c.meets(rule, with(on, p), boxes[i+1:], apart) {
				return true
			}
		}
	}
	return false
}

// checkAnswers compares Check and Fit with a search of all possibilities.
func (c *cluster) checkAnswers() {
	hosts := map[string]bool{}
	for _, b := range c.boxes {
		if len(b.open()) > 0 {
			hosts[b.host+word(b.host == "", fmt.Sprint("server ", b.id))] = true
		}
	}
	for range 4 {
		goal, rule := c.anyClass()
		if rule.Apart() == class.ApartLabels {
			continue // a host can be in two of these zones, which Check does not follow up
		}
		can := c.meets(rule, nil, c.boxes, len(hosts) >= int(goal))
		err, fit := c.p.Layout().Check(rule, int(goal)), c.p.Layout().Fit(rule, int(goal))
		if can != (err == nil) || can != (fit > 0) {
			c.fatalf("rule %v can be met: %v; but Check says %v, and %d bytes fit", rule, can, err, fit)
		}
	}
}
