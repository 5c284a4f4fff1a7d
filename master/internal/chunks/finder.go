package chunks

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
)

// finder fills the backlog with the chunks whose form is not that of their class. It hears of writes and of changes of
// class. What it misses, because there is no room or another master led, it finds by a scan that never ends.
type finder struct {
	*term
	coding  *Coding
	backlog *backlog

	at        uint32    // where the scan goes on
	next      time.Time // when its next pass begins
	pass      scanPass
	last      scanPass // the last whole one
	restating bool     // chunks have changed their class that are not in the backlog: the next pass is for them
	effort    int      // files that were looked at since the last step of the scan began
	routine   bool     // a pass has ended since this master began to lead, and since a rule last changed
	steps     int      // that are left of this tick's
}

// scanPass is one pass of the scan.
type scanPass struct {
	restating bool   // as in finder
	leftOut   uint64 // for lack of room
	blocked   uint64
}

// maxScanPause bounds the time between two passes, which is otherwise a part of Config.StripeDelay.
const maxScanPause = time.Minute

// The scan ends its step after scanEffort, which it checks every scanStride places. A chunk that snapshots share takes a
// look at a file in each of them.
const (
	scanEffort = 4 * ScanStep
	scanStride = 8
)

// A step takes less than a millisecond. A routine pass makes one in each tick, which is less than 1 % of the loop's time.
// Any other makes hurriedSteps, each in a turn of its own.
const hurriedSteps = 16

// possible reports whether a chunk can be given the form that its class wants.
func (f *finder) possible(c *state.ChunkInfo, of *form) bool {
	return !of.want.Coded() || (c.Coded || f.coding.allows()) && f.coding.plan.Stripes().Possible(c.Rule)
}

// awaitsCoding reports whether the copies of a chunk have rested, and nothing is known that keeps them from being
// coded. Placement does not add to them meanwhile.
func (f *finder) awaitsCoding(id chunk.ID) bool {
	if k := f.backlog.byID[id]; k != nil && (k.doubted || f.host.Now().Sub(k.written) < f.cfg.StripeDelay) {
		return false
	}
	c, _ := f.host.State().Chunk(id)
	return !c.Coded && f.coding.formOf(&c).want.Coded() && f.coding.allows()
}

// written notes that a lease on a chunk has ended.
func (f *finder) written(c *state.ChunkInfo) {
	now := f.host.Now()
	if k := f.backlog.byID[c.ID]; k != nil {
		k.written = now
	} else if of := f.coding.formOf(c); !of.final() && f.possible(c, &of) {
		f.backlog.add(&candidate{id: c.ID, due: now.Add(f.cfg.StripeDelay), written: now, want: of.want}, now)
	}
}

// changed notes that the policy of a chunk may have changed, or the files that have it.
func (f *finder) changed(id chunk.ID) {
	if c, ok := f.host.State().Chunk(id); ok && !f.consider(&c, true) {
		f.restating = true
	}
}

// reclassify notes that the policy of any chunk may have changed.
func (f *finder) reclassify() { f.at, f.next, f.restating, f.routine = 0, time.Time{}, true, false }

// consider enters a chunk that has to be converted; false: there is no room. With restated it needs no rest if its
// geometry is to change. Else the ctime of its file says how long it has rested at least.
func (f *finder) consider(c *state.ChunkInfo, restated bool) bool {
	if c.Part || c.Reserved || c.Lease != 0 && !c.Coded {
		return true
	}
	of, now := f.coding.formOf(c), f.host.Now()
	if f.effort += of.files; of.final() {
		return true
	}
	if c.Lease == 0 && of.wasteful(0) { // it was measured when its lease ended, and need not be in every pass
		return true
	}
	restated = restated && of.have != of.want && c.Lease == 0
	if k := f.backlog.byID[c.ID]; k != nil {
		if restated && k.at >= 0 && k.failures == 0 && k.want != of.want {
			k.written, k.want = time.Time{}, of.want
			f.backlog.put(k, now)
		}
		return true
	}
	if !f.possible(c, &of) {
		f.pass.blocked++
		f.coding.plan.Changed(c.ID) // see awaitsCoding
		return true
	}
	k := &candidate{id: c.ID, due: now, want: of.want}
	if !restated {
		if k.written = time.Unix(0, f.attr(c.Ino).Ctime); k.written.After(now) || c.Lease != 0 {
			k.written = now
		}
		k.due = k.written.Add(f.cfg.StripeDelay)
	}
	return f.backlog.add(k, now)
}

// tick gives the scan its share of the loop's time.
func (f *finder) tick() {
	if f.steps > 0 {
		return // the loop is busy
	}
	if f.steps = hurriedSteps; f.routine {
		f.steps = 1
	}
	f.turn()
}

func (f *finder) turn() {
	if f.steps--; f.ended || !f.advance() || f.steps > 0 && !f.host.Post(f.turn) {
		f.steps = 0
	}
}

// advance takes the scan one step further, and reports whether its pass goes on. A cluster without codes is not scanned.
func (f *finder) advance() bool {
	if f.at == 0 && !f.begin() {
		return false
	}
	if f.step(); f.at != 0 {
		return true
	}
	f.routine = true
	f.last, f.restating = f.pass, f.restating || f.pass.restating && f.pass.leftOut > 0
	if f.pass.leftOut == 0 {
		f.next = f.host.Now().Add(min(f.cfg.StripeDelay/4, maxScanPause))
	}
	return false
}

// step looks at the next ScanStep places, or at fewer if many files have their chunks.
func (f *finder) step() {
	visit := func(c state.ChunkInfo) {
		if !f.consider(&c, f.pass.restating) {
			f.pass.leftOut++
		}
	}
	f.effort = 0
	for n := 0; n < ScanStep && f.effort < scanEffort; n += scanStride {
		if f.at = f.host.State().ChunksFrom(f.at, scanStride, visit); f.at == 0 {
			return
		}
	}
}

// begin begins a pass if one is due.
func (f *finder) begin() bool {
	if f.host.Now().Before(f.next) && !f.restating {
		return false
	}
	f.pass, f.restating = scanPass{restating: f.restating}, false
	if !f.needed() {
		f.last = scanPass{}
		return false
	}
	return true
}

// needed reports whether there are stripes, or classes that want them.
func (f *finder) needed() bool {
	return f.hasStripes() || slices.ContainsFunc(state.ClassesOf(f.host.State()).Named(), hasCode)
}

// hasCode reports whether a class has an erasure code for chunks at rest.
func hasCode(c *state.StorageClass) bool {
	coded := func(in class.State) bool { return c.Policy(in).Code().Coded() }
	return coded(class.Keep) || coded(class.Archive) || coded(class.Trash)
}
