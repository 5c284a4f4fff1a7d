package isize

import (
	"flag"
	"slices"
	"strings"
	"testing"
)

var allTriples = flag.Bool("triples", false, "explore all sets of three calls, which takes minutes")

// The calls on this mount.
var (
	read = &program{"read", func(t *thread) { t.update(true); t.copyOut(0) }}
	stat = &program{"stat", func(t *thread) { t.update(false) }}
	// The kernel asks for nothing before a read that ends inside its size, nor before sendfile.
	readInside = &program{"readInside", func(t *thread) { t.copyOut(0) }}
	statSend   = &program{"statSend", func(t *thread) { t.update(false); t.copyOut(pageSize) }}
	open       = &program{"open", func(t *thread) {
		t.update(false)
		t.step("checks the mode, and maps", func(w *world, v *vars) {
			w.check(w.kernel.mode >= v.oldMode, oldMode)
			w.check(w.kernel.size >= v.least, wrongSize)
		})
	}}
	seekEnd = &program{"seekEnd", func(t *thread) {
		t.lockInode(func(*world, *vars) {})
		t.update(true)
		t.step("takes the size", func(w *world, v *vars) {
			w.check(v.least <= w.kernel.size && w.kernel.size < v.most, wrongSize)
			w.kernel.owner = 0
		})
	}}
	appendCached = &program{"appendCached", func(t *thread) { t.write(atEnd) }}
	appendDirect = &program{"appendDirect", (*thread).appendDirect}
	rollBack     = &program{"rollBack", (*thread).rollBack}
	pwrite       = &program{"pwrite", func(t *thread) { t.write(3) }}
	truncate     = &program{"truncate", func(t *thread) { t.setattr(Truncate, cut) }}
	touch        = &program{"touch", func(t *thread) { t.setattr(SetAttr, func(*world) {}) }}
	store        = &program{"store", (*thread).store}
)

// The calls on other mounts.
var (
	otherAppend   = other("otherAppend", func(w *world, v *vars) { w.put(w.file.size, v.id+1) })
	otherTruncate = other("otherTruncate", func(w *world, _ *vars) { cut(w) })
	otherChmod    = other("otherChmod", func(w *world, _ *vars) { w.file.mode++ })
)

func cut(w *world) { w.resize(1) }

func other(name string, change func(w *world, v *vars)) *program {
	return &program{name, func(t *thread) { t.elsewhere(change) }}
}

var calls = []*program{
	read, readInside, statSend, open, seekEnd, appendCached, appendDirect, pwrite, truncate, touch, store, rollBack,
	otherAppend, otherTruncate, otherChmod,
}

// origin is how the file is when the calls begin.
type origin struct {
	name         string
	kernel, file int8 // sizes
	cached       bool
}

var (
	cached    = origin{"cached", 2, 2, true}
	cold      = origin{"cold", 5, 5, false}
	grown     = origin{"grown", 1, 2, false}
	shortened = origin{"shortened", 5, 2, false}
	trimmed   = origin{"trimmed", 3, 2, false}
	origins   = []origin{cached, cold, grown, shortened, trimmed}
)

type scenario struct {
	origin
	calls  []*program
	holder guess
}

func from(o origin, calls ...*program) scenario { return scenario{o, calls, byProc} }

func (s scenario) String() string {
	for _, p := range s.calls {
		s.name += "," + p.name
	}
	return s.name
}

func (s scenario) has(one ...*program) bool {
	return slices.ContainsFunc(one, func(p *program) bool { return slices.Contains(s.calls, p) })
}

func (s scenario) explore(without ...Step) *exploration { return explore(s.world(without...)) }

// hidden is s with programs that /proc does not show.
func (s scenario) hidden(holder guess) scenario { return scenario{s.origin, s.calls, holder} }

func (s scenario) world(without ...Step) *world {
	w := &world{kernel: kernel{size: s.kernel, valid: s.kernel == s.file}, mount: mount{state: Unknown(), holder: s.holder}}
	for i := range s.file {
		w.put(i, 1)
	}
	if w.file.done = s.file; s.cached {
		w.kernel.pages[0] = page{bytes: [pageSize]uint8(w.file.bytes[:]), uptodate: true}
	}
	state := &w.mount.state
	state.Open(Attr{Size: int64(s.kernel)}, false, false)
	state.disturbed = s.kernel != s.file
	state.Writers, state.Mappable = pick(s.has(appendCached, pwrite, store), 1, 0), pick(s.has(store), 1, 0)
	state.Direct = pick(s.has(appendDirect, rollBack), 1, 0)
	for _, step := range without {
		w.mount.without |= 1 << step
	}
	for i, p := range s.calls {
		w.threads[i] = vars{at: p.start(), id: uint8(i + 1)}
	}
	return w
}

// allowed are the two exceptions of the manual: see TestExceptions.
func (s scenario) allowed() (all fault) {
	if s.has(appendCached, pwrite) && (s.kernel > s.file || s.has(otherTruncate)) {
		all |= interrupted
	}
	if s.has(store) && (s.kernel < s.file || s.has(appendCached, appendDirect, pwrite, otherAppend)) {
		all |= zeros
	}
	return all
}

func (s scenario) verify(t *testing.T) int {
	e := s.explore()
	for f, steps := range e.faults {
		if f&s.allowed() == 0 {
			t.Errorf("%v:%v\n%s", s, f, strings.Join(steps, "\n"))
		}
	}
	return len(e.seen)
}

// All pairs of calls, and the triples in which a reader meets a change by another mount.
func TestInterleavings(t *testing.T) {
	scenarios, states := 0, 0
	for _, o := range origins {
		for i, a := range calls {
			for j, b := range calls[:i+1] {
				scenarios, states = scenarios+1, states+from(o, a, b).verify(t)
				for _, c := range calls[:j+1] {
					if *allTriples || !testing.Short() && o == cached && c == read && i >= slices.Index(calls, otherAppend) {
						scenarios, states = scenarios+1, states+from(o, a, b, c).verify(t)
					}
				}
			}
		}
	}
	t.Log(scenarios, "scenarios,", states, "states")
}

// A mount that leaves out a step has the faults that users of 0.5.0 have met.
func TestEachStepIsNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		scenario
		without []Step
		fault
	}{
		"a log shipper gets zeros on one mount": {from(cached, read, appendDirect), []Step{Drain}, zeros},
		"tail gets zeros beside a stat":         {from(cached, read, open, otherAppend), []Step{Drain}, zeros},
		"a stat uncovers a write in work":       {from(grown, read, readInside, appendDirect).hidden(always), []Step{Drop}, zeros},
		"a mapping faults after fstat":          {from(grown, open, otherChmod), []Step{raiseForStat}, wrongSize},
		"zeros stay cached after a stat":        {from(grown, open, read, otherAppend), []Step{raiseForStat}, stalePage},
		"cat gets zeros after a truncation":     {from(cold, read, otherTruncate), []Step{Lower}, zeros},
		"SEEK_END goes by an old size":          {from(shortened, seekEnd, otherChmod), []Step{Revalidate}, wrongSize},
		"tail shows a wrong line":               {from(grown, read, appendCached), []Step{Refresh}, wrongRecord},
		"chmod has no effect beside a writer":   {from(cached, open, appendCached, otherChmod), []Step{Refresh}, oldMode},
	} {
		t.Run(name, func(t *testing.T) {
			steps := c.explore(c.without...).faults[c.fault]
			if t.Log(strings.Join(steps, "\n")); steps == nil {
				t.Errorf("the model does not find%v", c.fault)
			}
			c.verify(t)
		})
	}
}

// Two faults remain, for handles that use the page cache. In each the kernel has gone wrong before the mount has a choice.
func TestExceptions(t *testing.T) {
	// A READ holds the last page of a shortened file, and an append waits for that page. Nothing lowers the size until the
	// append is over: it holds the inode's lock, and has marked the size as unstable. So the READ fails, or shows zeros.
	blocked := from(trimmed, readInside, appendCached)
	if blocked.explore().faults[interrupted] == nil || blocked.explore(Lower).faults[zeros] == nil {
		t.Error("a read beside an append to a shortened file is no exception any more")
	}
	// The kernel writes a mapped page back, and clears it past the size, just before an append raises that. The mount has
	// answered the append, and hears of the write-back when the zeros can be read.
	if from(cached, read, appendCached, store).explore().faults[zeros] == nil {
		t.Error("a read beside the write-back of a growing file is no exception any more")
	}
}

// A stat whose caller is hidden changes the size without the inode's lock. The mount still knows a rollback.
func TestRollbackOfHiddenCaller(t *testing.T) {
	for _, o := range origins {
		for _, third := range []*program{otherAppend, otherTruncate, appendDirect, touch} {
			s := from(o, rollBack, stat, third)
			if steps := s.hidden(always).explore().faults[wrongSize]; steps != nil {
				t.Errorf("%v\n%s", s, strings.Join(steps, "\n"))
			}
		}
	}
}

// advance runs the first thread alone, up to the step of this name or to its end.
func (w *world) advance(to string) *vars {
	v := &w.threads[0]
	for v.at != nil && v.at.key.name != to {
		v.at = v.at.after(v.at.act(w, v))
	}
	return v
}

// Three more exceptions hold where /proc does not show a call. In each, two situations give the mount the same requests,
// and what is right in one is wrong in the other.
func TestExceptionsOfHiddenCallers(t *testing.T) {
	// fuse_write_flags passes on no flag of the call but those for syncing. A mount could only refuse both writes.
	t.Run("RWF_APPEND", func(t *testing.T) {
		atOldEnd := &program{"pwrite", func(t *thread) { t.write(grown.kernel) }}
		a, b := from(grown, appendCached, pwrite).world(), from(grown, atOldEnd, pwrite).world()
		if a.advance("mount: gets WRITE").pos != b.advance("mount: gets WRITE").pos || a.kernel != b.kernel || a.mount != b.mount {
			t.Error("an append can be told from a write at the kernel's size")
		}
		if a.advance("").placed == b.advance("").placed {
			t.Error("they belong in the same place")
		}
	})
	// A read and SEEK_END send the same GETATTR. One must wait for the inode's lock, and the other holds it. So do stat
	// and the check of permissions in setxattr. Any cached handle can begin to append, by fcntl.
	t.Run("ReadBesideAppend", func(t *testing.T) {
		if from(grown, read, appendCached).hidden(always).explore().faults[wrongRecord] == nil {
			t.Error("a mount need not wait for the lock")
		}
		if from(grown, seekEnd, appendCached).hidden(never).explore().faults[deadlock] == nil {
			t.Error("a mount can always wait for the lock")
		}
	})
	// The size must grow if there is no reader, and must not while one holds the dropped page. To fill the page in place
	// does not help: fuse_notify_store raises the size before it copies.
	t.Run("PreemptedReader", func(t *testing.T) {
		s := from(cached, read, open, otherAppend)
		idle, reading := s.world(), s.world()
		if reading.advance("copies up to the size").holds != cachedPage || idle.kernel != reading.kernel || idle.mount != reading.mount {
			t.Error("a reader of a cached page leaves a trace")
		}
		if s.explore(Drain).faults[zeros] == nil {
			t.Error("a mount need not wait for it")
		}
	})
}

// A size that was reported around a barrier may be the one that the next holder of the lock has read.
func TestPassed(t *testing.T) {
	var s State
	s.Open(Attr{Size: 10}, false, false)
	before := s
	s.report(5)
	s.reached(5)
	if s.Pass(&before, false); s.Passed() != 0 {
		t.Errorf("an overtaken barrier gives the bound %d", s.Passed())
	}
	before = s
	if s.Pass(&before, false); s.Passed() != 5 {
		t.Errorf("a barrier gives the bound %d, want 5", s.Passed())
	}
	if s.report(2); s.Passed() != 2 {
		t.Errorf("the bound is %d after a size of 2", s.Passed())
	}
}
