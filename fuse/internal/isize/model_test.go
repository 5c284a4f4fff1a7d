package isize_test

import (
	"context"
	"flag"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

var orders = flag.Int("orders", 1, "try each set of calls in so many times as many orders")

var store *state.Store

func TestMain(m *testing.M) {
	var err error
	if store, err = state.Open(nil); err != nil {
		panic(err)
	}
	cache.PageSize = pageSize
	os.Exit(m.Run())
}

// program is a call, and the handle that it needs.
type program struct {
	name   string
	handle state.Handle
	run    func(w *world, t *thread)
}

var (
	reader       = state.Handle{Flags: unix.O_RDONLY}
	writer       = state.Handle{Flags: unix.O_WRONLY}
	directWriter = state.Handle{Flags: unix.O_WRONLY, Direct: true}
	noHandle     = state.Handle{Flags: unix.O_RDONLY, Direct: true}
)

// The calls on this mount.
var (
	read = &program{"read", reader, func(w *world, t *thread) { w.update(t, true); w.copyOut(t, 0) }}
	stat = &program{"stat", noHandle, func(w *world, t *thread) { w.update(t, false) }}
	// The kernel asks for nothing before a read that ends inside its size, nor before sendfile.
	readInside = &program{"readInside", reader, func(w *world, t *thread) { w.copyOut(t, 0) }}
	statSend   = &program{"statSend", reader, func(w *world, t *thread) { w.update(t, false); w.copyOut(t, pageSize) }}
	open       = &program{"open", reader, func(w *world, t *thread) {
		w.update(t, false)
		t.step("checks the mode, and maps")
		w.check(w.kernel.mode >= t.oldMode, oldMode)
		w.check(w.kernel.size >= t.least, wrongSize)
	}}
	lock = &program{"lock", reader, func(w *world, t *thread) {
		w.begin(t)
		w.serveLock(t)
		t.step("maps")
		w.check(w.kernel.size >= t.least, wrongSize)
	}}
	seekEnd = &program{"seekEnd", reader, func(w *world, t *thread) {
		w.lockInode(t)
		w.update(t, true)
		t.step("takes the size")
		w.check(t.least <= w.kernel.size && w.kernel.size <= t.most, wrongSize)
		w.kernel.owner = nil
	}}
	appendCached = &program{"appendCached", writer, func(w *world, t *thread) { w.write(t, atEnd) }}
	appendDirect = &program{"appendDirect", directWriter, func(w *world, t *thread) { w.writeDirect(t, atEnd) }}
	pwriteDirect = &program{"pwriteDirect", directWriter, func(w *world, t *thread) { w.writeDirect(t, 3) }}
	rollBack     = &program{"rollBack", directWriter, (*world).rollBack}
	pwrite       = &program{"pwrite", writer, func(w *world, t *thread) { w.write(t, 3) }}
	truncate     = &program{"truncate", noHandle, func(w *world, t *thread) { w.setattr(t, isize.Truncate) }}
	touch        = &program{"touch", noHandle, func(w *world, t *thread) { w.setattr(t, isize.SetAttr) }}
	mapped       = &program{"store", state.Handle{Flags: unix.O_RDWR}, (*world).store}
)

// Calls that only some scenarios make.
var (
	// Overlayfs asks for attributes under the inode's lock, in any call that copies a file up.
	copyUp = &program{"copyUp", noHandle, func(w *world, t *thread) {
		t.disguised = true
		w.lockInode(t)
		w.update(t, false)
		w.kernel.owner = nil
	}}
	// It changes nothing, and meanwhile the kernel takes no attributes.
	slowWrite = &program{"slowWrite", directWriter, func(w *world, t *thread) {
		w.lockInode(t)
		w.kernel.unstable = true
		w.sleep(20*time.Millisecond, nil)
		w.endWrite(t, 0)
	}}
	// An asynchronous write, and SEEK_END when that is complete.
	asyncThenSeek = &program{"asyncThenSeek", directWriter, func(w *world, t *thread) { w.writeAsync(t, 3); seekEnd.run(w, t) }}
	// It removes another name of the file, in the mount's root.
	unlink = &program{"unlink", noHandle, func(w *world, t *thread) {
		w.kernel.rootBusy = true
		w.lockInode(t)
		w.kernel.owner, w.kernel.rootBusy = nil, false
	}}
)

// cutTo is the size after a truncation.
const cutTo = 1

// The calls on other mounts.
var (
	otherAppend   = other("otherAppend", func(w *world, t *thread) { w.put(w.file.size, t.value()) })
	otherTruncate = other("otherTruncate", func(w *world, _ *thread) { w.resize(cutTo) })
	otherChmod    = other("otherChmod", func(w *world, _ *thread) { w.file.mode++ })
)

func other(name string, change func(w *world, t *thread)) *program {
	return &program{name, noHandle, func(w *world, t *thread) { w.elsewhere(t, func() { change(w, t) }) }}
}

// calls are those that can be made on a host. A read around the page cache goes by nothing that the kernel keeps.
func (h host) calls() []*program {
	list := []*program{stat, open, lock, seekEnd, otherAppend, otherTruncate, otherChmod}
	if !h.bypass {
		list = append(list, read, readInside, statSend)
	}
	if !h.readOnly {
		list = append(list, appendDirect, pwriteDirect, truncate, touch, mapped, rollBack)
	}
	if !h.bypass && !h.readOnly {
		list = append(list, appendCached, pwrite)
	}
	return list
}

// origin is how the file is when the calls begin.
type origin struct {
	name         string
	kernel, file int64 // sizes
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
	calls []*program
	host  host
}

func from(o origin, calls ...*program) scenario { return scenario{o, calls, asRoot} }

func (s scenario) on(h host) scenario { return scenario{s.origin, s.calls, h} }

func (s scenario) String() string {
	for _, p := range s.calls {
		s.name += "," + p.name
	}
	return s.host.name + ":" + s.name
}

func (s scenario) has(one ...*program) bool {
	return slices.ContainsFunc(one, func(p *program) bool { return slices.Contains(s.calls, p) })
}

var discard = slog.New(slog.DiscardHandler)

// world returns one in which the calls are about to begin.
func (s scenario) world(seed, run uint64) *world {
	w := &world{host: s.host, mount: cache.NewInvalidator(), sending: map[*notify.Sender]*thread{}}
	w.random = rand.New(rand.NewPCG(seed, run))
	w.kernel = kernel{size: s.kernel, valid: true, pages: [pages]page{newPage(), newPage()}}
	for i := range s.file {
		w.put(i, 1)
	}
	w.mount.Inodes.Host, w.mount.Inodes.Store = w, store
	w.mount.Attach(w.tell, func() inode.Ino { return inode.Root }, discard)
	w.inode = w.mount.Inodes.Open(ino)
	opening := cache.Opening{Attr: &inode.Attr{Size: uint64(s.kernel)}}
	w.inode.Add(new(reader), &opening)
	if w.file.done = s.file; s.cached {
		*w.page(0).bytes, w.page(0).uptodate = [pageSize]uint8(w.file.bytes[:]), true
	} else {
		w.mount.Inodes.Uncached(w.inode)
	}
	if s.kernel != s.file {
		w.start("revocation", func(*thread) { w.mount.Data(ino) })
		w.run(false)
		w.started, w.trace = 0, nil
	}
	for _, p := range s.calls {
		t := w.start(p.name, func(t *thread) { p.run(w, t) })
		t.pid = pick(s.host.noCallers, 0, t.id)
		opening.Thread = t.pid
		h := p.handle
		h.Direct = h.Direct || s.host.bypass
		w.inode.Add(&h, &opening)
	}
	return w
}

// allowed are the known faults of the manual, each of which TestKnownFaults shows.
func (s scenario) allowed(stall bool) (all fault) {
	var (
		shrinks   = s.kernel > s.file || s.has(otherTruncate, truncate)
		resized   = s.kernel != s.file || s.has(otherTruncate, otherAppend)
		writes    = s.has(appendCached, pwrite)
		extends   = writes || s.has(appendDirect, pwriteDirect, asyncThenSeek)
		grows     = s.kernel < s.file || extends || s.has(otherAppend)
		lockless  = s.host.noCalls && resized && stall // the mount may have to change the size beside the lock's holder
		untracked = s.host.noCallers || s.host.noProc
	)
	for _, c := range []struct {
		fault
		when bool
	}{
		{interrupted, shrinks && (extends && resized || stall || lockless && s.has(truncate))},
		{zeros, grows && (s.has(mapped) || untracked) && !s.host.bypass},
		{zeros, lockless && !s.host.bypass && s.has(pwrite, truncate, touch)},
		{wrongRecord, (lockless || untracked && resized) && s.has(appendCached)},
		{wrongStore, lockless && s.has(mapped)},
		{oldMode, s.host.noCalls && stall && s.has(otherChmod) && (writes || s.has(truncate))},
		{wrongSize, s.host.noHandles && s.has(unlink)},
	} {
		all |= pick(c.when, c.fault, 0)
	}
	return all
}

// tries runs scenarios in the orders that a seed gives. Every other run has stalls.
type tries struct {
	*testing.T
	seed, runs uint64
}

func seeded(t *testing.T, test func(t *tries)) {
	for seed := range seeds.Of(t, 1) {
		all := &tries{T: t, seed: seed}
		test(all)
		t.Log(all.runs, "runs")
	}
}

// find returns a run with one of the faults, or nil.
func (t *tries) find(s scenario, runs int, faults func(stall bool) fault) *world {
	for range runs {
		t.runs++
		if w, stall := s.world(t.seed, t.runs), t.runs%2 == 0; w.verdict(stall)&faults(stall) != 0 {
			return w
		}
	}
	return nil
}

func (t *tries) verify(s scenario, runs int) {
	runs *= *orders
	if w := t.find(s, runs, func(stall bool) fault { return ^s.allowed(stall) }); w != nil {
		t.Fatalf("%v:%v\n%v", s, w.faults, &w.schedule)
	}
}

// All pairs and triples of calls, on each host.
func TestInterleavings(t *testing.T) {
	for _, h := range hosts {
		t.Run(h.name, func(t *testing.T) {
			calls := h.calls()
			seeded(t, func(t *tries) {
				for _, o := range origins {
					for i, a := range calls {
						for j, b := range calls[:i+1] {
							t.verify(from(o, a, b).on(h), pick(h == asRoot, 40, 10))
							for _, c := range calls[:j+1] {
								t.verify(from(o, a, b, c).on(h), pick(h == asRoot, 4, 1))
							}
						}
					}
				}
			})
		})
	}
}

// Each scenario needs one step or one time limit of the mount. The mutations size-* take them out.
func TestScenarios(t *testing.T) {
	for name, c := range map[string]struct {
		scenario
		runs int
	}{
		"DrainForWrite":      {from(cached, read, appendDirect), 1000},
		"DrainForStat":       {from(cached, read, open, otherAppend), 5000},
		"Drop":               {from(cached, lock, readInside, appendDirect).on(oldUser), 1000},
		"Raise":              {from(grown, lock, otherAppend), 100},
		"Lower":              {from(cold, read, otherTruncate), 1000},
		"Revalidate":         {from(cached, seekEnd, appendDirect, otherTruncate).on(asUser), 200},
		"RefreshSize":        {from(grown, read, appendCached), 3000},
		"RefreshMode":        {from(cached, open, appendCached, otherChmod), 3000},
		"ModeBesideWrite":    {from(cached, open, otherChmod, slowWrite).on(asUser), 200},
		"SeekWithoutProc":    {from(shortened, seekEnd).on(noProc), 100},
		"CopyUp":             {from(cached, copyUp, otherChmod), 200},
		"RootLocked":         {from(shortened, seekEnd, unlink).on(asUser), 200},
		"StalledWrite":       {from(trimmed, readInside, appendCached), 5000},
		"SizeAfterTouch":     {from(cached, readInside, touch, otherTruncate).on(oldNoProc), 1000},
		"BesideRefresh":      {from(shortened, readInside, open, otherAppend).on(oldUser), 5000},
		"OutdatedRead":       {from(trimmed, readInside, touch, otherAppend), 5000},
		"OutgrownClearing":   {from(trimmed, readInside, seekEnd, appendDirect).on(oldNoProc), 3000},
		"WriteInsideTheEnd":  {from(shortened, stat, pwrite, otherTruncate).on(oldNoProc), 3000},
		"AsyncWrite":         {from(cold, asyncThenSeek, otherTruncate, stat, stat), 3000},
		"HiddenRead":         {from(grown, read, appendCached).on(oldUser), 3000},
		"HiddenStat":         {from(grown, stat, pwrite, mapped).on(oldUser), 3000},
		"AsyncBounds":        {from(cold, asyncThenSeek, otherTruncate, mapped, stat), 3000},
		"HiddenHolder":       {from(shortened, copyUp, mapped).on(hidden), 100},
		"ClearingBehindRead": {from(shortened, readInside, seekEnd), 3000},
	} {
		t.Run(name, func(t *testing.T) { seeded(t, func(t *tries) { t.verify(c.scenario, c.runs) }) })
	}
}

// In each of these the kernel has gone wrong before the mount has a choice, or the mount cannot tell two situations apart.
// With -v the test prints how it comes about.
func TestKnownFaults(t *testing.T) {
	for name, c := range map[string]struct {
		scenario
		fault
	}{
		// A READ holds the last page of a shortened file, and an append waits for that page. Nothing lowers the size until the
		// append is over: it holds the inode's lock, and has marked the size as unstable. So the READ fails, or shows zeros.
		"ReadBesideAppend": {from(trimmed, readInside, appendCached), interrupted},
		// A holder of the lock that has merely stalled looks the same.
		"ReadBesideStall": {from(cold, readInside, truncate), interrupted},
		// The kernel writes a mapped page back, and clears it past the size, just before an append raises that. The mount has
		// answered the append, and hears of the write-back when the zeros can be read.
		"WriteBack": {from(cached, read, appendCached, mapped), zeros},
		// The size must grow if there is no reader, and must not while one holds the dropped page. To fill the page in place
		// does not help: fuse_notify_store raises the size before it copies.
		"PreemptedReader": {from(cached, read, appendDirect).on(oldHidden), zeros},
		// A read and SEEK_END send the same GETATTR. One must wait for the inode's lock, and the other holds it. So do stat
		// and the check of permissions in setxattr. The wait has a limit, which a stalled writer outlasts.
		"HiddenReadBesideAppend": {from(grown, read, appendCached).on(oldUser), wrongRecord},
		"HiddenReadBesideHole":   {from(grown, read, pwrite, mapped).on(oldUser), wrongStore},
		// Only the holder of the lock tells that a write has raised the size for good, and SEEK_END does not say that it is.
		"ReadBesideSeek": {from(trimmed, readInside, appendDirect, seekEnd), interrupted},
		// The kernel has evicted self.DirNode, and the holder of the root's lock may wait for the asker.
		"RootLocked": {from(shortened, seekEnd, unlink).on(asUser), wrongSize},
	} {
		t.Run(name, func(t *testing.T) {
			seeded(t, func(t *tries) {
				w := t.find(c.scenario, 1e6, func(bool) fault { return c.fault })
				if w == nil {
					t.Fatalf("%v has no%v any more", c.scenario, c.fault)
				}
				t.Log("\n", &w.schedule)
			})
		})
	}
}

// fuse_write_flags passes on no flag of the call but those for syncing. Without /proc, an append by RWF_APPEND looks like
// a write at the kernel's size, and belongs elsewhere.
func TestAppendByFlagLeavesNoTrace(t *testing.T) {
	atOldEnd := &program{"pwrite", writer, func(w *world, t *thread) { w.write(t, grown.kernel) }}
	a, b := from(grown, appendCached).world(1, 1), from(grown, atOldEnd).world(1, 1)
	if a.verdict(false)|b.verdict(false) != 0 || a.kernel.size != b.kernel.size || a.file.size == b.file.size {
		t.Errorf("the kernel has the sizes %d and %d, the file %d and %d", a.kernel.size, b.kernel.size, a.file.size, b.file.size)
	}
}

// A READ that is fetched again and again still ends the waits that may be deadlocks.
func TestReadBesideRevocations(t *testing.T) {
	var endless bool
	revoker := &program{"revoker", noHandle, func(w *world, t *thread) {
		reads := func(other *thread) bool { return other.name == readInside.name }
		for ; !endless && slices.ContainsFunc(w.threads, reads); w.sleep(50*time.Millisecond, nil) {
			w.elsewhere(t, func() {})
			endless = w.now > 3*cache.Patience
		}
	}}
	for _, s := range []scenario{
		from(trimmed, readInside, seekEnd, appendDirect, revoker), from(trimmed, readInside, appendCached, revoker),
		from(shortened, readInside, seekEnd, revoker), from(shortened, readInside, seekEnd, otherAppend, revoker),
	} {
		for run := range uint64(1000) {
			w := s.world(1, run)
			if faults := w.verdict(false) &^ s.allowed(false); faults != 0 || endless {
				t.Errorf("%v takes %v;%v", s, w.now, faults)
				endless = false
				break
			}
		}
	}
}

// A mode that changes again while it is given to the kernel needs no further attempts.
func TestModeChangesTwice(t *testing.T) {
	for run := range uint64(500) {
		w := from(cached, open, otherChmod, otherChmod).on(readOnly).world(1, run)
		if faults := w.verdict(false); faults != 0 || w.now > 100*time.Millisecond {
			t.Fatalf("it takes %v;%v\n%v", w.now, faults, &w.schedule)
		}
	}
}

// Refresh asks for another try if it was held up, and only then. Otherwise it is over at once.
func TestRefreshAgain(t *testing.T) {
	ended, cancel := context.WithCancel(ctx)
	cancel()
	for name, c := range map[string]struct {
		host
		ctx             context.Context
		rootBusy, again bool
	}{
		"Refreshed":   {asRoot, ctx, false, false},
		"Revalidated": {readOnly, ctx, false, false},
		"Interrupted": {asRoot, ended, false, true},
		"RootLocked":  {asUser, ctx, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			var again bool
			var mode uint32
			w := from(cached, &program{"refresh", noHandle, func(w *world, t *thread) {
				w.file.mode, w.kernel.rootBusy = 1, c.rootBusy
				w.inode.Remove(&reader) // the file is closed
				w.inode.Remove(&noHandle)
				w.serve(t, "GETATTR", func(h *gofuse.InHeader) { again = w.mount.Refresh(c.ctx, w.load(), h) })
				mode, w.kernel.rootBusy = w.kernel.mode, false
			}}).on(c.host).world(1, 1)
			if faults := w.verdict(false); faults != 0 || again != c.again || !again && (mode != 1 || w.now > 10*time.Millisecond) {
				t.Errorf("again is %v, the kernel's mode %d after %v;%v\n%v", again, mode, w.now, faults, &w.schedule)
			}
		})
	}
}
