package placement

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

// This is the part of the simulation about stripes. It judges them by what is on the disks.

var simStripeSeeds = flag.Int("sim.stripes", seeds.Count(30, 60), "how many simulations with stripes to run")

var simCodes = []string{
	"ec(2,1)", "ec(2,2)", "ec(3,2)", "ec(2,3)", "ec(2,1):ssd", "ec(2,1):ssd,hdd", "ec(2,2):*,A", "ec(2,1) apart=rack",
	"ec(2,1):hdd mode=strict", "ec(2,1) apart=A,B", "ec(2,1) apart=A,B mode=strict", "ec(2,2):ssd mode=loose",
	"ec(2,2) apart=rack", "ec(3,2) apart=rack mode=strict", "ec(2,2) apart=A,B",
}

func (f *files) Stripe(part chunk.ID) (Stripe, bool) {
	if t := f.stripes[part]; t != nil {
		return *t, true
	}
	return Stripe{}, false
}

// list makes chunks the parts of a stripe.
func (f *files) list(t *Stripe) {
	if f.stripes == nil {
		f.stripes = map[chunk.ID]*Stripe{}
	}
	for _, id := range t.IDs[:t.Parts()] {
		f.stripes[id], f.chunks[id] = t, Want{Version: 1, Min: 1, Goal: 1, Part: true}
	}
}

// reserve makes a chunk for each target.
func (f *files) reserve(p *Placement, targets []Target) (ids []chunk.ID) {
	for _, to := range targets {
		ids, f.chunks[f.next] = append(ids, f.next), Want{Version: 1, Min: 1, Goal: 1, Leased: true, Reserved: true}
		f.next++
		p.Created(f.next-1, []chunk.Server{to.Server})
	}
	return ids
}

// drop frees parts, or chunks that were reserved.
func (f *files) drop(p *Placement, ids []chunk.ID) {
	for _, id := range ids {
		delete(f.chunks, id)
		delete(f.stripes, id)
	}
	for _, id := range ids {
		p.Freed(id, 1)
	}
}

// enter puts reserved chunks into a stripe, in place of the parts that it had there.
func (f *files) enter(p *Placement, t *Stripe, targets []Target, ids []chunk.ID) {
	var old []chunk.ID
	for i, to := range targets {
		if t.IDs[to.Part] != 0 {
			old = append(old, t.IDs[to.Part])
		}
		t.IDs[to.Part] = ids[i]
	}
	f.list(t)
	f.drop(p, old)
	for _, id := range ids {
		p.LeaseEnd(id, true)
	}
}

func (f *files) allStripes() (all []*Stripe) {
	for _, id := range slices.Sorted(maps.Keys(f.stripes)) {
		if t := f.stripes[id]; t.IDs[0] == id {
			all = append(all, t)
		}
	}
	return all
}

// checkStripes compares the counts of stripes with a recount.
func checkStripes(t testing.TB, p *Placement) {
	t.Helper()
	f, ok := p.view.(*files)
	if !ok || p.sweeping() {
		return
	}
	var want StripeStats
	var lost, named []chunk.ID
	for _, st := range f.allStripes() {
		valid := 0
		for _, id := range st.IDs[:st.Parts()] {
			counts := func(k CopyInfo) bool { return k.State == Valid && k.Up && !k.Deleting }
			valid += count(slices.ContainsFunc(p.Copies(id), counts))
		}
		if _, loaded := p.table.find(st.IDs[0]); !loaded {
			continue
		}
		want.Stripes++
		if valid < int(st.K) {
			want.Lost, lost = want.Lost+1, append(lost, st.IDs[0])
			continue
		}
		want.Degraded += uint64(count(valid < st.Parts()))
		want.Endangered += uint64(count(valid == int(st.K)))
		want.Lacking += uint64(st.Parts() - valid)
	}
	got := p.Stripes().Stats()
	if got.Misplaced, got.Rebuilding, got.Uneven = 0, 0, 0; got != want {
		t.Fatalf("the stripes are %+v, counted as %+v", want, got)
	}
	p.Stripes().LostFrom(0, 1<<40, func(id chunk.ID) bool { named = append(named, id); return true })
	if slices.Sort(named); !slices.Equal(named, lost) {
		t.Fatalf("the stripes of %v are lost; named are %v", lost, named)
	}
	p.MissingFrom(0, 1<<40, func(id chunk.ID) bool {
		if w := f.chunks[id]; w.Part || w.Reserved {
			t.Fatalf("part %d is named as a missing chunk", id)
		}
		return true
	})
}

// making is a Rebuild or a Convert that is under way.
type making struct {
	stripe *Stripe
	ids    []chunk.ID
}

func (c *cluster) anyCode() *class.Rule {
	if !c.ruled {
		return class.MustParse(simCodes[c.rnd.IntN(4)])
	}
	return class.MustParse(simCodes[c.rnd.IntN(len(simCodes))])
}

// stepStripes does something about stripes at random.
func (c *cluster) stepStripes() {
	all := c.f.allStripes()
	switch n := c.rnd.IntN(20); {
	case n < 6:
		rule := c.anyCode()
		if targets := c.p.Stripes().Draw(c.now, rule, nil); targets != nil {
			c.checkNew(rule, targets)
			c.make(making{&Stripe{Geometry: rule.Code(), Rule: rule}, c.f.reserve(c.p, targets)}, targets)
		}
	case n < 12:
		rule, from := c.anyCode(), c.boxes[c.rnd.IntN(len(c.boxes))].id
		o, verdict := c.p.Stripes().Convert(c.now, Conversion{Sources: []chunk.Server{from}, Size: 1 << 20, Rule: rule})
		if verdict == Ordered {
			c.checkNew(rule, o.Targets)
			c.begin(o, &Stripe{Geometry: rule.Code(), Rule: rule})
			c.box(o.Server).orders = append(c.box(o.Server).orders, o)
		}
	case len(all) == 0:
	case n < 14:
		t := all[c.rnd.IntN(len(all))]
		c.log("stripe %v freed", t.IDs[:t.Parts()])
		c.f.drop(c.p, t.IDs[:t.Parts()])
	case n < 17:
		t := all[c.rnd.IntN(len(all))]
		t.Rule = c.anyCode()
		c.log("stripe %v has the rule %v now", t.IDs[:t.Parts()], t.Rule)
		if n < 16 {
			c.p.Changed(t.IDs[c.rnd.IntN(t.Parts())])
		} else {
			c.p.Reclassify()
		}
	default:
		if b := c.boxes[c.rnd.IntN(len(c.boxes))]; !b.up && len(b.disk) > 0 && !c.deleting() {
			c.log("server %d is emptied", b.id)
			clear(b.disk)
		}
	}
}

// deleting reports whether a Delete is under way. Nobody could save what is lost meanwhile.
func (c *cluster) deleting() bool {
	return slices.ContainsFunc(c.boxes, func(b *box) bool {
		return slices.ContainsFunc(b.orders, func(o Order) bool { return o.Kind == Delete })
	})
}

// checkNew makes sure that each part of a new stripe has a host of its own.
func (c *cluster) checkNew(rule *class.Rule, targets []Target) {
	hosts := map[string]bool{}
	for i, to := range targets {
		b := c.box(to.Server)
		if hosts[b.host+word(b.host == "" || c.p.layout.singleHost(), fmt.Sprint("/", b.id))] = true; to.Part != i {
			c.fatalf("the targets are out of order: %+v", targets)
		}
	}
	if len(hosts) != rule.Code().Parts() {
		c.fatalf("a new stripe of %v goes to %+v", rule, targets)
	}
}

// begin reserves the chunks of a Rebuild or a Convert.
func (c *cluster) begin(o Order, t *Stripe) {
	c.log("order %d: server %d %v %v to %+v", o.ID, o.Server, o.Kind, t.IDs[:t.Parts()], o.Targets)
	if !c.box(o.Server).codes() {
		c.fatalf("server %d cannot %v", o.Server, o.Kind)
	}
	for _, to := range o.Targets {
		c.checkTarget(to.Server, to.Disks)
	}
	c.makings[o.ID] = making{t, c.f.reserve(c.p, o.Targets)}
}

// codes reports whether a server can convert and rebuild.
func (b *box) codes() bool { return b.id != 2 }

// make writes parts and enters them.
func (c *cluster) make(m making, targets []Target) {
	for i, to := range targets {
		b := c.box(to.Server)
		b.disk[m.ids[i]], b.news = held{version: 1, drive: c.drive(b, to.Disks)}, append(b.news, m.ids[i])
	}
	c.f.enter(c.p, m.stripe, targets, m.ids)
	c.log("stripe %v of %v has new parts on %+v", m.stripe.IDs[:m.stripe.Parts()], m.stripe.Rule, targets)
}

// end ends a Rebuild or a Convert, if it can with success.
func (c *cluster) end(o Order, tries bool) {
	m, code, failed := c.makings[o.ID], status.OK, chunk.Server(0)
	delete(c.makings, o.ID)
	for _, to := range o.Targets {
		if !c.box(to.Server).up {
			code, failed = status.Timeout, to.Server
		}
	}
	if !tries || o.Kind == Rebuild && (c.f.stripes[o.Chunk] == nil || c.readableParts(m.stripe) < int(m.stripe.K)) {
		code = status.Timeout
	}
	if c.log("order %d done: %v", o.ID, code); code == status.OK {
		c.make(m, o.Targets)
	} else {
		c.f.drop(c.p, m.ids)
	}
	c.p.Stripes().Done(c.now, o.ID, code, failed)
}

func (c *cluster) goodParts(t *Stripe) (n int) {
	for _, id := range t.IDs[:t.Parts()] {
		n += count(c.good(id) > 0)
	}
	return n
}

// readableParts counts rotten ones, too: no two of them have their bad blocks in one place.
func (c *cluster) readableParts(t *Stripe) (n int) {
	for _, id := range t.IDs[:t.Parts()] {
		n += count(slices.ContainsFunc(c.boxes, func(b *box) bool {
			h, ok := b.disk[id]
			return ok && h.gen == c.gens[id]
		}))
	}
	return n
}

// checkOrder judges what an order does to stripes.
func (c *cluster) checkOrder(o Order) {
	for _, d := range o.Deletes {
		if t := c.f.stripes[d.Chunk]; t != nil && c.p.Stripes().Valid(d.Chunk) < int(t.K) {
			c.fatalf("part %d of a stripe that is lost is deleted", d.Chunk)
		}
	}
	if o.Kind != Rebuild {
		return
	}
	t := c.f.stripes[o.Chunk]
	if len(o.From) < int(t.K) || o.Targets[0].Server != o.Server || t.IDs[o.Targets[0].Part] != o.Chunk {
		c.fatalf("a bad order: %+v", o)
	}
	c.begin(o, t)
}

// checkApart makes sure that no server has two parts of a stripe.
func (c *cluster) checkApart() {
	for _, b := range c.boxes {
		seen := map[*Stripe]chunk.ID{}
		for id := range b.disk {
			t := c.f.stripes[id]
			if t != nil && seen[t] != 0 {
				c.fatalf("server %d has the parts %d and %d of one stripe", b.id, seen[t], id)
			}
			seen[t] = id
		}
	}
}

// partScore has the faults of a part in a place beside its siblings, the worst kind first.
// The last, its siblings in the same rack or zone from M on, is no fault, but a reason to move.
func partScore(t *Stripe, part int, at place, siblings []place) []int {
	rule, host, near := t.Rule.Part(part >= int(t.K)), 0, 0
	for _, o := range siblings {
		host += count(at.host != "" && at.host == o.host)
		if rule.Apart() == class.ApartLabels {
			near += count(!at.labels.Empty() && at.labels == o.labels)
		} else {
			near += count(at.rack() == o.rack())
		}
	}
	apart := max(0, near+1-int(t.M)) * count(rule.Apart() != class.ApartHost)
	labels := count(!rule.Allows(0, at.has()))
	near *= count(near >= int(t.M))
	if rule.Mode() == class.Strict {
		return []int{labels, apart, count(at.drains()), host, near}
	}
	return []int{count(at.drains()), host, apart, labels, near}
}

// checkRest makes sure that no rebuild and no move could mend a stripe, and that the master knows what is still wrong.
func (c *cluster) checkRest() {
	var misplaced uint64
	for _, t := range c.f.allStripes() {
		on := make([][]place, t.Parts())
		for i, id := range t.IDs[:t.Parts()] {
			on[i] = c.places(id)
		}
		good := c.goodParts(t)
		if valid := c.p.Stripes().Valid(t.IDs[0]); valid != good {
			c.fatalf("stripe %v has %d good parts, counted as %d", t.IDs[:t.Parts()], good, valid)
		}
		for i := range on {
			siblings := slices.Concat(slices.Delete(slices.Clone(on), i, i+1)...)
			if good >= int(t.K) {
				c.checkPart(t, i, on[i], siblings)
			}
			if len(on[i]) > 1 || len(siblings) > good {
				return // of a lost stripe: which copy counts is a matter of taste
			}
			if len(on[i]) == 1 && !on[i][0].drains() {
				s := partScore(t, i, on[i][0], siblings)
				misplaced += uint64(count(s[0]+s[1]+s[2]+s[3] > len(siblings)*count(c.p.layout.singleHost())))
			}
		}
	}
	if st := c.p.Stripes().Stats(); st.Rebuilding > 0 || st.Misplaced != misplaced && !c.p.layout.singleHost() {
		c.fatalf("%d parts are misplaced; the counts are %+v", misplaced, st)
	}
}

// checkPart is checkRest for one part of a stripe that can be read.
func (c *cluster) checkPart(t *Stripe, i int, on, siblings []place) {
	rule, id, whole := t.Rule.Part(i >= int(t.K)), t.IDs[i], c.goodParts(t) == t.Parts()
	if len(on) > 1 {
		c.fatalf("part %d rests on %v", id, on)
	}
	for _, b := range c.boxes {
		if slices.ContainsFunc(t.IDs[:t.Parts()], func(o chunk.ID) bool { return o != id && b.disk[o].version != 0 }) {
			continue
		}
		for _, p := range b.open() {
			s := partScore(t, i, p, siblings)
			switch strict := rule.Mode() == class.Strict; {
			case strict && s[0] > 0:
			case len(on) == 0:
				if b.codes() && !(strict && s[1] > 0) {
					c.fatalf("part %d of %v is lacking, though %v could take it beside %v", id, t.Rule, p, siblings)
				}
			case (whole || b == on[0].box) && slices.Compare(s, partScore(t, i, on[0], siblings)) < 0:
				c.fatalf("part %d of %v rests on %v, though %v is better beside %v", id, t.Rule, on, p, siblings)
			}
		}
	}
}

// checkCodes compares the answers about rules with what Draw does.
func (c *cluster) checkCodes() {
	for range 4 {
		rule, t := c.anyCode(), c.p.Stripes()
		targets, err := t.Draw(c.now, rule, nil), t.Check(rule)
		if rule.Apart() != class.ApartHost {
			continue // Check looks at hosts and zones one after the other, and Draw does not try all
		}
		if (targets != nil) != t.Possible(rule) || (err == nil) != (t.Fit(rule) > 0) || err == nil && targets == nil {
			c.fatalf("rule %v: Check says %v, Possible %v, and %d bytes fit; drawn are %v", rule, err, t.Possible(rule),
				t.Fit(rule), targets)
		}
		for _, to := range targets {
			b, part := c.box(to.Server), rule.Part(to.Part >= int(rule.Code().K))
			if at := (place{b, c.drive(b, to.Disks)}); err == nil && !part.Allows(0, at.has()) {
				c.fatalf("rule %v can be met, but part %d goes to %v", rule, to.Part, at)
			}
		}
	}
}

func TestStripeSimulation(t *testing.T) {
	for seed := range seeds.Of(t, *simStripeSeeds) {
		simulateStripes(t, seed)
	}
}

func simulateStripes(t *testing.T, seed uint64) {
	c := newCluster(t, seed)
	for range 1 + c.rnd.IntN(4) {
		b := &box{id: chunk.Server(len(c.boxes) + 1), disk: map[chunk.ID]held{}}
		if c.boxes = append(c.boxes, b); c.ruled {
			c.equip(b)
		}
	}
	c.hosts, c.makings = []int{0, 1, 4, 6, 9}[c.rnd.IntN(5)], map[uint64]making{}
	for range 2 {
		c.converge()
		c.calm = false
		for n := range 500 {
			if c.step(); c.rnd.IntN(8) == 0 {
				c.stepStripes()
			}
			if n%10 == 0 {
				check(t, c.p)
				c.checkApart()
			}
		}
	}
	for {
		c.converge()
		check(t, c.p)
		c.converged()
		c.checkApart()
		c.checkRest()
		c.checkCodes()
		if !c.ruled || c.rnd.IntN(3) == 0 {
			return
		}
		c.operate()
	}
}
