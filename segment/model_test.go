package segment

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/raw"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/status"
)

// The model says what a chunk may be after a crash. Whatever is done to a chunk adds a
// state to its history; what is acknowledged is the oldest that may come back. A store
// keeps the order of the changes of a chunk, so what comes back is one of the states,
// never a mixture.

// tortureTime is how long the tests of crashes and faults are to go on, as asked for by
// VARVE_TORTURE; 0: the usual.
func tortureTime() time.Duration {
	d, err := time.ParseDuration(cmp.Or(os.Getenv("VARVE_TORTURE"), "0"))
	if err != nil {
		panic("VARVE_TORTURE: " + err.Error())
	}
	return d
}

const modelSize = 40 << 10 // bytes of a chunk that the model looks at

// unread fills a buffer before a read, so that bytes which the read leaves out are noticed.
var unread = bytes.Repeat([]byte{0xee}, modelSize)

// spoilt fills a room that is given back.
var spoilt = bytes.Repeat([]byte{0xdb}, blockSize)

type state struct {
	exists  bool
	version chunk.Version
	writes  uint64
	data    []byte // modelSize bytes; nil: all zero
}

// like tells whether two states cannot be told apart.
func (s *state) like(o *state) bool {
	return s.exists == o.exists && (!s.exists || s.version == o.version && s.writes == o.writes && (same(s.data, o.data) || same(o.data, s.data)))
}

type history struct {
	states []state // oldest first; the first is acknowledged
	base   int     // number of the first
	acked  int     // number of the newest that is acknowledged

	keepAll bool // keep those that are older than it, too
}

func (h *history) last() *state { return &h.states[len(h.states)-1] }

// add appends a state and returns its number.
func (h *history) add(s state) int {
	h.states = append(h.states, s)
	return h.base + len(h.states) - 1
}

// ack drops what is older than state n.
func (h *history) ack(n int) {
	if h.acked = max(h.acked, n); n > h.base && !h.keepAll {
		h.states = h.states[n-h.base:]
		h.base = n
	}
}

// sides tells whether state i, which was found, may be one of before state n, and one from then on:
// a chunk that does not exist looks the same each time, and so does one that is cloned again.
func (h *history) sides(i, n int) (before, since bool) {
	for k := range h.states {
		if k+h.base == i || h.states[k].like(&h.states[i-h.base]) {
			before, since = before || k+h.base < n, since || k+h.base >= n
		}
	}
	return before, since
}

// world is a store on a simulated disk, driven by one goroutine, and the model of it.
type world struct {
	t      testing.TB
	name   string // of the run, to replay it
	rnd    *rand.Rand
	disk   *sim.Disk
	device bool // the store is on a table of files (package raw) on one file of the disk
	medium engine.Medium
	blocks *blockcache.Cache // of all stores that the world opens on a hard disk
	s      *Store
	chunks map[chunk.ID]*history
	pairs  []pair
	onStep func()       // before each operation of the disk ends
	checks int          // crash states that were looked at
	clones int          // chunks that were cloned
	seed   uint64       // of the next fill
	met    *metrics.Set // of the stores that are only looked at

	explored moment   // when explore was here last
	keepAll  bool     // histories keep what is older than what was acknowledged
	cache    int64    // bytes; not 0: few free segments are at hand, too
	segments int      // that the store has room for; 0: 20
	legacy   [][]byte // the last two legacy checkpoints
	damaged  bool     // the disk is not honest: reads may fail

	checked map[crashState]bool // by explore
}

// pair is a write with something beside it: the states that the two chunks come to together.
type pair struct {
	id, beside chunk.ID
	n, m       int
}

// cacheOf gives half of the worlds a cache that is too small: for any map, or for most.
func cacheOf(seed uint64) int64 { return [...]int64{1, 0, 1000, 0}[seed%4] }

func newWorld(t testing.TB, name string, seed uint64, grain int) *world {
	return newWorldOn(t, name, seed, sim.New(sim.Config{Seed: seed, Mode: sim.Manual, Grain: grain}))
}

func newWorldOn(t testing.TB, name string, seed uint64, d *sim.Disk) *world {
	w := &world{t: t, name: name, rnd: rand.New(rand.NewPCG(seed, 99)), chunks: make(map[chunk.ID]*history), disk: d, met: metrics.NewSet(), cache: cacheOf(seed)}
	w.open()
	return w
}

func newDeviceWorld(t testing.TB, name string, seed uint64) *world {
	d := sim.New(sim.Config{Seed: seed, Mode: sim.Manual, Grain: 512})
	if _, err := d.Create(deviceName, 24<<20); err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, name: name, rnd: rand.New(rand.NewPCG(seed, 99)), chunks: make(map[chunk.ID]*history), disk: d, device: true, met: metrics.NewSet(),
		cache: cacheOf(seed)}
	w.open()
	return w
}

const deviceName = "device"

// on is what the store stands on: the simulated disk, or files on its only one.
func (w *world) on(d *sim.Disk, step func() bool) engine.Disk {
	if !w.device {
		return d
	}
	f, err := d.Open(deviceName)
	if err != nil {
		w.fatal("%v", err)
	}
	r, err := raw.Open(raw.Config{Device: f, Backend: "sim", Do: func(f engine.File, kind engine.Kind, buf []byte, off int64) error {
		return do(f, kind, buf, off, step)
	}})
	if err != nil {
		w.fatal("open the device: %v", err)
	}
	return r
}

func (w *world) config(step func() bool) Config {
	cfg := Config{SegmentSize: minSegment, ContainerSegments: 4, Limit: uint64(cmp.Or(w.segments, 20)) * minSegment, Create: &testIdentity, Log: testLog, Medium: w.medium, step: step}
	if cfg.Medium == engine.HDD {
		if w.blocks == nil {
			w.blocks = newCache(2 << 20)
		}
		cfg.Cache = w.blocks
	}
	if w.cache > 0 {
		cfg.IndexCache, cfg.resident = w.cache, resident{segments: dataFloor + 2, ids: 2, atStart: 2000}
		if cfg.Medium == engine.HDD { // a failed flush costs several of these small segments
			cfg.resident.segments = dataFloor + 8
		}
	}
	return cfg
}

// eitherMedium makes the disk of every third run a hard disk.
func (w *world) eitherMedium(run int) *world {
	if run%3 == 1 {
		w.medium = engine.HDD
		w.restart(sim.Newest)
	}
	return w
}

// failing draws the kinds of operation of which one is to fail, and takes the segments that this may cost off left.
func (w *world) failing(left *int) []engine.Kind {
	if w.medium == engine.HDD && *left == maxFaults && w.rnd.IntN(2) == 0 {
		*left = 0
		return []engine.Kind{engine.Sync}
	}
	*left--
	if w.medium == engine.HDD {
		return []engine.Kind{engine.Write, engine.WriteSync}
	}
	return []engine.Kind{engine.WriteSync}
}

func (w *world) open() {
	d := w.disk
	cfg := w.config(func() bool {
		if w.onStep != nil {
			w.onStep()
		}
		return d.Step()
	})
	cfg.Disk = w.on(d, cfg.step)
	s, err := Open(cfg)
	if err != nil {
		w.t.Fatalf("%s: %v", w.name, err)
	}
	w.s = s
}

func (w *world) history(id chunk.ID) *history {
	h := w.chunks[id]
	if h == nil {
		h = &history{states: []state{{}}, keepAll: w.keepAll}
		w.chunks[id] = h
	}
	return h
}

func (w *world) fatal(format string, args ...any) {
	w.t.Helper()
	text := fmt.Sprintf("%s: %s", w.name, fmt.Sprintf(format, args...))
	// In the middle of a step a deferred unlock may end the program before the test can
	// print anything.
	fmt.Fprintln(os.Stderr, text)
	w.t.Fatal(text)
}

// lend puts the data of a write into a room that is spoilt when it is given back.
func lend(w Write) Write {
	if w.What != WriteData {
		return w
	}
	room := engine.Alloc(HeadRoom + len(w.Data))[:HeadRoom+len(w.Data)]
	copy(room[HeadRoom:], w.Data)
	w.Room, w.Data = room, room[HeadRoom:]
	w.Done = func() {
		if room == nil {
			panic("BUG: a room is given back twice")
		}
		for rest := room; len(rest) > 0; {
			rest = rest[copy(rest, spoilt):]
		}
		room = nil
	}
	return w
}

// write does a Write and adds what it should come to, part by part.
func (w *world) write(wr Write) error {
	h := w.history(wr.Chunk)
	next := *h.last()
	if !next.exists {
		if next = (state{exists: true, version: wr.Version}); w.medium == engine.HDD && len(wr.Data) == int(w.s.partMax) {
			h.add(next) // see createAhead
		}
	} else if next.version != wr.Version {
		next.version, next.writes = wr.Version, 0
	}
	next.writes++
	off, n := wr.Off, wr.Len
	switch wr.What {
	case WriteData:
		n = uint32(len(wr.Data))
	case WriteTrim:
		n = chunk.Size - off
	}
	last := 0
	for done := uint32(0); done < n; {
		part := n - done
		if wr.What == WriteData {
			part = min(part, w.s.partMax-(off+done)%blockSize)
		}
		data := make([]byte, modelSize)
		copy(data, next.data)
		if from, to := min(off+done, modelSize), min(off+done+part, modelSize); from < to {
			clear(data[from:to])
			if wr.What == WriteData {
				copy(data[from:to], wr.Data[done:])
			}
		}
		next.data = data
		last = h.add(next)
		done += part
	}
	b, beside := new(history), 0
	if wr.Beside.Chunk != 0 {
		b = w.history(wr.Beside.Chunk)
		data := make([]byte, modelSize)
		copy(data, wr.Beside.Data)
		beside = b.add(state{exists: true, version: wr.Version, writes: 1, data: data})
		w.pairs = append(w.pairs[max(0, len(w.pairs)-50):], pair{wr.Chunk, wr.Beside.Chunk, last, beside})
	}
	tk, err := w.s.Write(lend(wr))
	if err != nil { // none or a part of it may be done
		if wr.Beside.Chunk != 0 {
			w.pairs = w.pairs[:len(w.pairs)-1]
			b.states = b.states[:len(b.states)-1]
		}
		i := w.find(w.s, wr.Chunk, false)
		if i < 0 {
			w.fatal("a failed write left chunk %v in an impossible state", wr.Chunk)
		}
		h.states = h.states[:i-h.base+1]
		return err
	}
	if wr.More || w.medium == engine.HDD && w.rnd.IntN(3) > 0 { // to wait for it would send its frame
		return nil
	}
	tk.Then(func(err error) {
		if err == nil {
			h.ack(last)
			b.ack(beside)
		}
	})
	return nil
}

func (w *world) delete(id chunk.ID) {
	h := w.history(id)
	n := h.add(state{})
	w.s.mu.Lock()
	f, err := w.s.delete(id, 1<<31)
	w.s.unlock()
	if err != nil {
		w.fatal("delete: %v", err)
	}
	Ticket{f}.Then(func(err error) {
		if err == nil {
			h.ack(n)
		}
	})
}

func (w *world) setVersion(id chunk.ID, v chunk.Version) {
	next := *w.history(id).last()
	if !next.exists {
		return
	}
	if next.version != v {
		next.version, next.writes = v, 0
	}
	h := w.history(id)
	n := h.add(next)
	if err := w.s.SetVersion(id, v); err != nil {
		w.fatal("set version: %v", err)
	}
	h.ack(n)
}

// trustAll does what a master does after a start. A chunk whose version was raised is open, and so doubted until then.
func (w *world) trustAll() {
	for _, id := range (Ledger{w.s}).Doubted() {
		Ledger{w.s}.Trust(id)
	}
}

// clone clones a chunk, and waits until that is durable. It tells whether it could.
func (w *world) clone(from, to chunk.ID) bool {
	last, h := *w.history(from).last(), w.history(to)
	if !last.exists || h.last().exists {
		return false
	}
	w.trustAll()
	v := last.version + 7
	n := h.add(state{exists: true, version: v, data: last.data})
	if err := w.s.Clone(from, last.version, to, v); err != nil {
		if w.find(w.s, to, false) != n-1 {
			w.fatal("a failed clone of chunk %v left chunk %v in another state: %v", from, to, err)
		}
		h.states = h.states[:len(h.states)-1]
		if !errors.Is(err, status.NoSpace) && !errors.Is(err, status.DiskFailed) && !(w.damaged && errors.Is(err, status.Corrupt)) {
			w.fatal("clone: %v", err)
		}
		return false
	}
	h.ack(n)
	return true
}

func (w *world) replace(id chunk.ID, v chunk.Version, commit bool, parts ...Write) error {
	imp, err := w.s.Begin(id, v)
	if err != nil {
		return err
	}
	next := state{exists: true, version: v, data: make([]byte, modelSize)}
	for _, p := range parts {
		if err := imp.Write(p.Off, p.Data, nil); err != nil {
			imp.Abort()
			return err
		}
		if p.Off < modelSize {
			copy(next.data[p.Off:], p.Data)
		}
	}
	if !commit {
		if w.rnd.IntN(2) == 0 {
			imp.Abort()
		}
		return nil
	}
	return w.commit(imp, next)
}

// commit puts a copy in place, and may wait for that.
func (w *world) commit(imp *Import, next state) error {
	h := w.history(imp.id)
	n := h.add(next)
	tk, err := imp.commit()
	if err != nil {
		w.fatal("commit: %v", err)
	}
	tk.Then(func(err error) {
		if err == nil {
			h.ack(n)
		}
	})
	if w.rnd.IntN(2) == 0 {
		return tk.Wait()
	}
	return nil
}

func (w *world) fill(n int) []byte {
	w.seed++
	b := fill(n+8, w.seed)[:n]
	for i := range b {
		b[i] |= 1 // never zero: a hole is seen
	}
	return b
}

// find returns the number of the state that a store has of a chunk, -1 if none matches.
// exact: the newest only.
func (w *world) find(s *Store, id chunk.ID, exact bool) int {
	h := w.history(id)
	info, ok := s.Stat(id)
	var data []byte
	if ok {
		data = engine.Alloc(modelSize)
		defer engine.Free(data)
		copy(data, unread)
		sums, err := s.Read(id, 0, 1<<31, 0, data, nil)
		if w.damaged && errors.Is(err, status.Corrupt) {
			return h.base + len(h.states) - 1 // it is known
		}
		if err != nil {
			w.fatal("chunk %v: %v", id, err)
		}
		if chunk.Verify(sums, 0, data) >= 0 {
			w.fatal("chunk %v: sums of a read do not match its data", id)
		}
		if !w.damaged {
			checkPlaces(w.t, s, id, 0, data)
		}
	}
	for i := len(h.states) - 1; i >= 0; i-- {
		st := &h.states[i]
		if st.exists == ok && (!ok || st.version == info.Version && st.writes == info.Writes && same(st.data, data)) {
			return h.base + i
		}
		if exact {
			break
		}
	}
	return -1
}

func same(a, b []byte) bool {
	if a == nil {
		return blank(b)
	}
	return bytes.Equal(a, b)
}

// check compares a store with the model: the store of the world must be at the newest
// states (exact), one that comes from a crash at any state that is possible.
func (w *world) check(s *Store, exact bool) map[chunk.ID]int {
	found := make(map[chunk.ID]int)
	for id := range w.chunks {
		n := w.find(s, id, exact)
		if n < 0 {
			info, ok := s.Stat(id)
			h := w.history(id)
			w.fatal("chunk %v is in none of the %d possible states; it is %v %+v, the newest is %v %d/%d, the oldest %v %d/%d", id, len(h.states),
				ok, info, h.last().exists, h.last().version, h.last().writes, h.states[0].exists, h.states[0].version, h.states[0].writes)
		}
		found[id] = n
	}
	for _, p := range w.pairs {
		before, since := w.history(p.id).sides(found[p.id], p.n)
		without, with := w.history(p.beside).sides(found[p.beside], p.m)
		if !(before && without || since && with) {
			w.fatal("of a write of chunk %v (state %d, %d is there) and what is beside it (state %d, %d is there) one is missing",
				p.id, p.n, found[p.id], p.m, found[p.beside])
		}
	}
	s.Chunks(func(id chunk.ID, _ Info) bool {
		if w.chunks[id] == nil {
			w.fatal("chunk %v was never made", id)
		}
		return true
	})
	select {
	case e := <-s.Events():
		w.fatal("event %+v on an honest disk", e)
	default:
	}
	if n := s.stat.again.Get(); n > 0 && w.medium == engine.HDD {
		w.fatal("%d reads got stale bytes from the cache", n)
	}
	checkBooks(w.t, w.name, s)
	return found
}

// crash opens what a power cut leaves and checks it. depth is how many more cuts may
// come during recovery.
func (w *world) crash(ch sim.Chooser, depth int) (*sim.Disk, map[chunk.ID]int) {
	d := w.disk.CrashClone(ch)
	return d, w.recoverFrom(d, depth)
}

func (w *world) recoverFrom(d *sim.Disk, depth int) map[chunk.ID]int {
	w.checks++
	steps := 0
	cfg := w.config(func() bool {
		steps++
		if depth > 0 && w.rnd.IntN(max(3, steps-20)) == 0 { // or a long recovery would cost the cube of its steps
			w.recoverFrom(d.CrashClone(sim.Random(w.rnd.Uint64())), depth-1)
		}
		return d.Step()
	})
	cfg.Disk, cfg.Metrics = w.on(d, cfg.step), w.met
	s, err := Open(cfg)
	if err != nil {
		w.fatal("open after a crash: %v", err)
	}
	found := w.check(s, false)
	if depth > 0 && w.rnd.IntN(4) == 0 { // go on for a moment, and crash again
		id := chunk.ID(1000 + depth)
		_, err := s.Write(Write{Chunk: id, Version: 1, Create: true, Data: []byte("after")})
		if errors.Is(err, status.NoSpace) {
			return found // a deletion is lost that made room
		}
		if err != nil {
			w.fatal("write after a crash: %v", err)
		}
		w.chunks[id] = &history{states: []state{{}, {exists: true, version: 1, writes: 1, data: append([]byte("after"), make([]byte, modelSize-5)...)}}}
		w.recoverFrom(d.CrashClone(sim.Random(w.rnd.Uint64())), depth-1)
		delete(w.chunks, id)
	}
	return found
}

// restart makes a crash come true: the world goes on with what is left.
func (w *world) restart(ch sim.Chooser) {
	d := w.disk.Crash(ch)
	w.disk = d
	w.open()
	defer func() { w.pairs = nil }() // numbers of states that are lost are given again
	for id, n := range w.check(w.s, false) {
		h := w.chunks[id]
		i := n - h.base
		h.states, h.base = h.states[i:i+1:i+1], n
	}
}

// mapOf returns the map of a chunk without a change of the cache, unless it is damaged. mu is held.
func mapOf(t testing.TB, s *Store, r *record) *extentMap {
	if !r.cached() {
		if m, err := readMap(s.index.files, r.place, r.id, uint32(len(s.segs)), s.segSize); err == nil {
			return m
		}
		if err := s.load(r.id); err != nil {
			t.Fatal(err)
		}
	}
	return s.index.export(r.extents())
}

// listOf returns the chunks that a sealed segment has entries of. mu is held, and given up only if the list is damaged:
// the cleaner would change the books under the caller.
func listOf(t testing.TB, s *Store, g *segment) []chunk.ID {
	if g.opened() != nil {
		return nil
	}
	if g.list[0] == listSaved {
		if ids, err := readList(s.index.files, g.place(), g.n); err == nil {
			return ids
		}
	}
	ids, err := s.chunksOf(g)
	if err != nil {
		t.Fatal(err)
	}
	return ids
}

// checkCache weighs the maps again, and counts what is live in their files. mu is held.
func checkCache(t testing.TB, name string, s *Store) {
	x := s.index
	var all, clean int64
	used := make(map[uint32]bool)
	for n := range x.dir.used.all() {
		r := x.dir.at(n)
		if all += x.weigh(&r.body); x.cache.clean.has(n) {
			clean += x.weigh(&r.body)
		}
		if kept := r.flags&recSaving != 0 || x.cache.dirty.has(n); kept == x.cache.clean.has(n) && r.body.n > 0 {
			t.Fatalf("%s: chunk %v: its map must stay: %v, and so says the cache: %v", name, r.id, kept, !kept)
		}
		used[r.place.File] = true
	}
	for _, imp := range s.imports {
		all += x.weigh(&imp.body)
	}
	for _, g := range s.segs {
		used[g.place().File] = true
	}
	if all != x.cachedBytes() || clean != x.cache.cleanBytes {
		t.Fatalf("%s: maps of %d bytes, %d clean; the books say %d and %d", name, all, clean, x.cachedBytes(), x.cache.cleanBytes)
	}
	for _, n := range x.files.Unused() {
		if used[n] {
			t.Fatalf("%s: file %d of maps is in use, and may be removed", name, n)
		}
	}
}

// checkBooks recomputes what a store keeps count of.
func checkBooks(t testing.TB, name string, s *Store) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	live := make([]int64, len(s.segs))
	refs := make(map[chunk.ID]uint32)
	total, count := int64(0), uint64(0)
	add := func(seg uint32, cost int64) {
		live[seg] += cost
		total += cost
	}
	extents := func(m *extentMap) (length uint32) {
		end := uint32(0)
		for _, e := range m.extents {
			if e.off < end || e.len == 0 {
				t.Fatalf("%s: extents overlap at %d", name, e.off)
			}
			if end = e.end(); !e.zero() {
				length = end
			}
			if !e.shared() {
				add(e.seg, e.cost())
				continue
			}
			add(e.seg, e.cost()-entryCost)
			if e.told != noSegment {
				add(e.told, entryCost)
			}
		}
		return length
	}
	for _, g := range s.segs {
		for id := range g.opened() {
			refs[id]++
		}
		for _, id := range listOf(t, s, g) {
			refs[id]++
		}
	}
	for r := range s.index.dir.all() {
		id, length := r.id, extents(mapOf(t, s, r))
		for _, seg := range []uint32{r.attest, r.state} {
			if seg != noSegment {
				add(seg, entryCost)
			}
		}
		if r.refs != refs[id] {
			t.Fatalf("%s: chunk %v is in %d segments, the record says %d", name, id, refs[id], r.refs)
		}
		if r.alive() {
			count++
			if r.attest == noSegment || r.length != length {
				t.Fatalf("%s: chunk %v: attest %d, length %d", name, id, r.attest, r.length)
			}
		}
	}
	for _, imp := range s.imports {
		extents(s.index.export(&imp.body))
	}
	checkCache(t, name, s)
	for seg, saved := range checkShares(t, name, s) {
		add(seg, -saved)
	}
	for i, g := range s.segs {
		if g.live != live[i] && !s.index.inexact {
			t.Fatalf("%s: segment %d has %d live bytes, the books say %d", name, i, live[i], g.live)
		}
	}
	if total != s.index.live && !s.index.inexact || count != s.index.count {
		t.Fatalf("%s: %d live bytes of %d chunks, the books say %d of %d", name, total, count, s.index.live, s.index.count)
	}
}
