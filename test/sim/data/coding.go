package data

import (
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// coding is the part of a world whose classes have erasure codes.
type coding struct {
	w       *world
	classed bool              // the root has a class with a code
	oneHost bool              // at some time all chunkservers that stay were on one machine
	gone    int               // chunkservers that were destroyed
	spoiled map[chunk.ID]bool // parity parts with wrong bytes under right checksums
}

// codingPlan is what a seed makes of that part.
type codingPlan struct {
	code     stripe.Geometry // that the files begin with; the chunkservers suffice for it
	delay    seed.Nanos      // master.stripe-delay
	shortest uint32          // chunk that is coded
	losses   int             // of chunkservers, that every class of the run survives
	steps    int             // of so many steps of making a stripe one is accompanied by a fault
	pressed  bool            // mounts are short of memory now and then
	orphans  bool            // the run waits the minute after which a master deletes chunks that it does not know
}

// StripeStats counts the paths of erasure coding that a run went through.
type StripeStats [len(stripePaths)]int

const (
	coded = iota
	folded
	recoded
	unstriped
	sealed
	resealed
	streamSizes
	hidden
	rebuilt
	dropped
	unshared
	overlayReads
	degradedReads
	destroyed
	wrongParts
)

var stripePaths = [...]string{
	coded: "coded", folded: "folded", recoded: "recoded", unstriped: "unstriped", sealed: "sealed",
	resealed: "sealed over a stripe", hidden: "hidden", rebuilt: "rebuilt", dropped: "dropped", unshared: "unshared",
	overlayReads: "reads of overlays", degradedReads: "degraded reads", destroyed: "servers destroyed",
	wrongParts: "wrong parts met", streamSizes: "commits amid a stream",
}

func (s StripeStats) String() (text string) {
	for path, n := range s {
		if n > 0 {
			text += fmt.Sprintf("%s: %d; ", stripePaths[path], n)
		}
	}
	return text
}

// codes are those of the runs. The small ones come more often: they need fewer chunkservers.
var codes = []stripe.Geometry{{K: 2, M: 1}, {K: 2, M: 1}, {K: 2, M: 2}, {K: 2, M: 2}, {K: 3, M: 2}, {K: 4, M: 2}}

// RunWithStripes is Run for a cluster whose classes have erasure codes. In every eighth, mounts have credentials.
func RunWithStripes(n uint64, trace io.Writer) (Stats, error) {
	return play(n, trace, func(w *world) {
		w.draw(1)
		if n%8 == 0 {
			w.drawAccess()
		}
		w.drawCoding()
		w.start()
		if w.access != nil {
			w.access.start(w)
		}
		w.After(w.Between(2000*seed.Ms, w.plan.length), w.coding.harm)
	})
}

func (w *world) drawCoding() {
	p := &w.plan
	p.codingPlan = codingPlan{
		code: pick(w, codes), delay: pick(w, []seed.Nanos{seed.Ms, 20 * seed.Ms, 100 * seed.Ms, 400 * seed.Ms}),
		shortest: pick(w, []uint32{1, pageSize, 3 * pageSize, stripe.Unit + 1}), steps: pick(w, []int{10, 40, 100_000}),
	}
	p.losses, p.orphans = w.Rng.IntN(int(p.code.M)+1), w.One(10)
	if p.pressed = w.One(4); w.One(3) {
		p.age = w.Between(30*seed.Ms, 100*seed.Ms) // sizes are committed while streams are coded
	}
	p.servers, p.goal = p.code.Parts()+w.Rng.IntN(3), p.code.M+1
	if p.servers > p.code.Parts() && w.One(3) {
		p.machines = p.code.Parts()
	}
	p.think, p.pause = w.Between(20*seed.Ms, 150*seed.Ms), p.pause*seed.Nanos(1+w.Rng.IntN(3))
	p.log = pick(w, []seed.Nanos{0, 0, 3 * seed.Ms, 15 * seed.Ms})
	p.chores = 1 + w.Rng.IntN(1<<len(chores)-1)
	if w.access == nil {
		p.files, p.copy = 2+w.Rng.IntN(3), pick(w, []int{10, 40, 100_000})
	}
	w.coding = &coding{w: w, spoiled: map[chunk.ID]bool{}}
}

// rules lists what the classes of the run may ask for. Each survives the losses of the plan.
func (c *coding) rules() (list []string) {
	p := &c.w.plan
	for _, g := range append(slices.Clone(codes), p.code, p.code) {
		if int(g.M) >= p.losses && g.Parts() <= p.servers+1 {
			list = append(list, g.String())
		}
	}
	return append(list, p.code.String()+":A", p.code.String()+":A,B", p.code.String()+" apart=rack",
		fmt.Sprint(p.losses+1), "3")
}

// giveClass has all files that will be made begin with the plan's code.
func (c *coding) giveClass(o *operator) {
	w := c.w
	keep, write := w.plan.code.String(), ""
	if w.One(3) { // so that mounts do not code
		write = fmt.Sprint(w.plan.goal)
	}
	o.defineClass(wire.ClassChange, namedClasses[0], wire.ClassUpdate{Keep: &keep, Write: &write})
	args := &wire.ClassTreeArgs{Class: namedClasses[0]}
	args.Ino = uint64(inode.Root)
	_, err := order[wire.GoalReply](o, wire.AskSetClass, args)
	c.classed = o.expect(err)
}

// lateStates draws the rules for archived and removed files.
func (c *coding) lateStates(u *wire.ClassUpdate) {
	w := c.w
	u.Archive, u.Trash = new(""), new("")
	if w.One(3) {
		u.Archive, u.ArchiveAfter, u.Reversible = new(pick(w, c.rules())), new(uint32(1)), new(w.One(2))
	}
	if w.One(3) {
		u.Trash = new(pick(w, c.rules()))
	}
}

// step is called between any two steps by which parts are made, entered or hidden. c may be nil.
func (c *coding) step() {
	if c == nil || c.w.Calm || !c.w.One(c.w.plan.steps) {
		return
	}
	w := c.w
	do := pick(w, []func(){
		w.blackout, w.blackout, w.cutServer, w.killServer, w.killMount, w.killMaster, w.cutMaster, w.split, w.exclude,
		c.destroy,
	})
	w.After(w.Between(0, pick(w, []seed.Nanos{100 * seed.Us, 5 * seed.Ms})), func() {
		if !w.Calm {
			do()
		}
	})
}

// pathOf says which path an op takes if it succeeds, before it is applied; false: it is not about stripes.
func pathOf(st *state.State, op state.Op) (path int, ok bool) {
	switch op := op.(type) {
	case *state.SetStripe:
		old, had := state.StripesOf(st).Of(op.Chunk)
		switch {
		case !had:
			return coded, true
		case old.Geometry == stripe.Of(op.K, len(op.Parts)):
			return folded, true
		}
		return recoded, true
	case *state.SealStripe:
		if k, _ := st.Chunk(op.Chunk); k.Coded {
			return resealed, true
		}
		return sealed, true
	case *state.Unstripe:
		return unstriped, true
	case *state.Hide:
		return hidden, true
	case *state.ReplaceParts:
		return rebuilt, true
	case *state.DropParts:
		return dropped, true
	case *state.Unshare:
		st.FileChunks(op.Ino, op.Index, 1, func(k state.ChunkSlot) bool {
			ok = k.Coded
			return true
		})
		return unshared, ok
	}
	return 0, false
}

// logged is told of an op about stripes that has succeeded.
func (c *coding) logged(path int, op state.Op) {
	c.w.stats.Stripes[path]++
	switch op := op.(type) {
	case *state.SetStripe:
		c.checkMade(op.Parts)
	case *state.SealStripe:
		c.checkMade(op.Parts)
	case *state.ReplaceParts:
		c.checkRebuilt(op.New)
	}
	c.step()
}
