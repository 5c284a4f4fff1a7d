package writeback

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Limits of what is in flight to one chunk, where Config has none.
const (
	maxFlying      = 256
	maxFlyingBytes = 16 << 20
)

// sendBatch is how many extents one Send has.
const sendBatch = 64

// FanOut is the size up to which a write goes to all replicas directly: its
// time is that of the slowest. Larger ones go down a chain, so that they cross
// this host's network interface once, unless Config.Routes says that the chain is broken.
const FanOut = 64 << 10

// start asks for somebody to work on the chunk, if nobody does.
func (w *Chunk) start() {
	if w.working || w.f.claim == cutting { // EndCut starts it again
		return
	}
	w.working = true
	w.f.out = append(w.f.out, Effect{Do: Work, Chunk: w})
}

// Adopt takes back an effect Work that has not been taken yet, and returns its chunk: the caller sees to the work, so
// that nobody has to be woken. nil: there is none.
func (f *File) Adopt() *Chunk {
	for i := range f.out {
		if w := f.out[i].Chunk; f.out[i].Do == Work {
			f.out = slices.Delete(f.out, i, i+1)
			return w
		}
	}
	return nil
}

// Prompt says whether the next step takes no time: it is Rest, or a Send of a few bytes.
func (w *Chunk) Prompt() bool {
	bytes := 0
	for _, e := range w.dirty {
		if bytes += len(e.Data); bytes > FanOut || w.uncovers(e) {
			return false
		}
	}
	return w.Holds() && !w.unsound() && w.recovery.pause == 0 && w.coding.seal == nil && w.stripeLength() == 0
}

// Stop ends the work of somebody who cannot go on.
func (w *Chunk) Stop() {
	w.working = false
	w.f.say(Wake)
}

// Working says whether somebody carries out the chunk's steps.
func (w *Chunk) Working() bool { return w.working }

// unsound says whether some replicas may lack what was sent.
func (w *Chunk) unsound() bool { return w.again || len(w.recovery.broken) > 0 }

// due says whether there is a reason to work on the chunk.
func (w *Chunk) due() bool {
	if w.flying > 0 && (w.unsound() || w.more) {
		return false // the last answer starts it
	}
	return w.anyReady() && !w.holdsBack() || w.unsound()
}

// Next says what the one who works on the chunk does next. After Rest he is done.
func (w *Chunk) Next(now int64) Step {
	if r := &w.recovery; r.pause > 0 {
		s := Step{Do: Pause, For: r.pause, Why: r.why, Err: r.err}
		r.pause, r.why, r.err = 0, "", nil
		return s
	}
	w.more = false
	if s := w.seal(now); s.Do != Rest {
		return s
	}
	if w.unsound() {
		if w.flying > 0 {
			return w.rest() // the last answer starts it again
		}
		if w.lease == held { // a Commit that ends the lease names its version, which must not be raised meanwhile
			if s := w.recover(now); s.Do != Rest {
				return s
			}
		}
	}
	if !w.anyReady() && !w.again || w.ending() {
		return w.rest()
	}
	if !w.Holds() {
		if w.f.stranded {
			return Step{Do: Regain}
		}
		return Step{Do: AskLease, Loc: wire.ChunkLoc{Token: w.recovery.refused}, losses: w.f.losses, at: now}
	}
	if w.holdsBack() {
		return w.rest()
	}
	if s := w.code(); s.Do != Rest {
		return s
	}
	if w.loc.Valid < chunk.Size && !w.trimming() {
		// The bytes behind Valid become zeros before anything is written there.
		e := w.trim(now)
		w.launch(e)
		return w.send(now, []*Extent{e})
	}
	if s := w.hide((*[]*Extent)(&w.dirty)); s.Do != Rest {
		return s
	}
	if batch := w.take(); len(batch) > 0 {
		return w.send(now, batch)
	}
	return w.rest()
}

func (w *Chunk) rest() Step {
	w.Stop()
	return Step{}
}

// send makes the step for extents that launch or depart has counted.
func (w *Chunk) send(now int64, list []*Extent) Step {
	for _, e := range list {
		e.left = now
	}
	// A replica without a copy may make one as long as it gets all that was ever
	// written: later it would have holes where there were bytes.
	s := Step{Do: Send, Extents: list, Loc: w.loc, Create: w.fresh && w.use < solid, Round: w.round}
	w.use = max(w.use, begun)
	return s
}

func (w *Chunk) anyReady() bool {
	for _, e := range w.dirty {
		if e.ready {
			return true
		}
	}
	return false
}

// flying is what may be in flight to one chunk: writes, and bytes in them.
func (c *Config) flying() (most int, bytes int64) {
	return cmp.Or(c.Flying, maxFlying), cmp.Or(c.FlyingBytes, maxFlyingBytes)
}

// take moves extents that may be sent now from dirty to sent.
func (w *Chunk) take() []*Extent {
	var batch []*Extent
	keep := w.dirty[:0]
	bytes := w.bytes
	most, mostBytes := w.f.cfg.flying()
	w.direct = w.f.cfg.Routes != nil && !w.f.cfg.Routes.Chains(w.loc.Replicas)
	for i, e := range w.dirty {
		if len(batch) >= sendBatch || w.flying+len(batch) >= most || bytes >= mostBytes {
			keep = append(keep, w.dirty[i:]...)
			w.more = true
			break
		}
		if !e.ready || w.collides(e) {
			w.more = w.more || e.ready
			keep = append(keep, e)
			continue
		}
		bytes += e.cost()
		batch = append(batch, e)
	}
	clear(w.dirty[len(keep):])
	w.dirty = keep
	for _, e := range batch {
		w.launch(e)
	}
	if len(batch) > 0 {
		w.attach(batch)
	}
	return batch
}

// collides says whether e must not overtake what is in flight. Connections
// keep the order of what is sent to each replica directly; a chain does not
// keep order with that.
func (w *Chunk) collides(e *Extent) bool {
	if w.flying == 0 || w.chained == 0 && !w.chains(e) {
		return false
	}
	for _, s := range w.sent {
		if s.waiting > 0 && s.overlaps(e.Off, e.end()) && (s.Chained || w.chains(e)) {
			return true
		}
	}
	return false
}

// chains says whether an extent travels down the chain of replicas.
func (w *Chunk) chains(e *Extent) bool {
	return e.kind == written && e.Len > cmp.Or(w.fanOut, FanOut) && len(w.loc.Replicas) > 1 && !w.direct
}

// launch puts an extent into sent. Its bytes must not change any more.
func (w *Chunk) launch(e *Extent) {
	e.Chained = w.chains(e)
	w.sent = append(w.sent, e)
	w.heavy += int64(len(e.Data))
	w.depart(e)
}

// depart counts an extent as in flight.
func (w *Chunk) depart(e *Extent) {
	e.state = inFlight
	e.waiting = len(w.loc.Replicas)
	if e.Chained {
		e.waiting = 1
		w.chained++
	}
	w.flying++
	w.bytes += e.cost()
}

// Connected takes the connections, in the order of Loc.Replicas, on which the extents of a Send go out.
// notes: whoever is at their ends knows notes.
func (w *Chunk) Connected(s *Step, conns []Conn, notes bool) {
	if s.Round != w.round {
		return // the lease was lost meanwhile
	}
	if !notes {
		w.unnoted(s.Extents)
	}
	for i, conn := range w.conns {
		if conn != nil && conn != conns[i] && w.unsure() {
			w.breaks(w.loc.Replicas[i].Server, conn.Err())
		}
	}
	w.conns = conns
}

// unsure says whether a replica may have anything that is not known to be durable, and that the end of
// its connection does not answer: what was accepted, if only by some, and what came to it down a chain.
func (w *Chunk) unsure() bool {
	return slices.ContainsFunc(w.sent, func(e *Extent) bool {
		return e.state == accepted || e.state == inFlight && (e.Chained || e.waiting < len(w.loc.Replicas))
	})
}

// breaks notes that a replica did not do its part.
func (w *Chunk) breaks(s chunk.Server, err error) {
	if err == nil {
		err = status.Errorf(status.Closed, "chunkserver %v", s)
	}
	if w.recovery.broken == nil {
		w.recovery.broken = make(map[chunk.Server]error)
	}
	w.recovery.broken[s] = err
}

// Answered takes an answer to an extent that was sent in a round. err: the server has not taken it.
func (w *Chunk) Answered(now int64, e *Extent, round uint32, server chunk.Server, err error) {
	switch {
	case round != w.round:
		e.state = refused // the lease it was for is lost
	case err != nil:
		e.state = refused
		if !e.dropped {
			w.breaks(server, err)
		}
	}
	e.waiting--
	if e.waiting > 0 {
		return
	}
	w.flying--
	if e.Chained {
		w.chained--
	}
	w.bytes -= e.cost()
	if e.dropped {
		e.release()
	} else if e.state == inFlight {
		w.accepted(now, e)
	}
	if w.unsound() {
		if w.flying == 0 {
			w.start()
		}
	} else if most, bytes := w.f.cfg.flying(); w.more && (w.flying == 0 || w.bytes < bytes/2 && w.flying < most/2) {
		w.start()
	}
	if w.flying%32 == 0 || w.flying < 4 {
		w.f.say(Wake)
	}
}

// accepted notes that all replicas have an extent.
func (w *Chunk) accepted(now int64, e *Extent) {
	e.state = accepted
	w.use = max(w.use, landed)
	w.recovery.succeeded()
	w.progressed(now, e)
	if e.kind == trim {
		w.loc.Valid = chunk.Size
		w.f.Changed(now, true)
	}
	if e.Sync {
		e.state = durable
		if e.Note != nil {
			w.notes.keep(e.Note)
		}
		w.prune()
	}
	w.harden()
}

// prune drops what is durable from sent, but for what lies over something older that
// is not: without it the older bytes would be read, and sent again by recovery.
func (w *Chunk) prune() {
	f, keep := w.f, w.sent[:0]
	for _, e := range w.sent {
		if e.state != durable || overlap(keep, e.Off, e.end()) {
			keep = append(keep, e)
			continue
		}
		if end := uint64(w.index)*chunk.Size + uint64(e.end()); !w.retain(e) && e.kind == written {
			f.exposed = f.exposed || e.end() > w.told
			if end > f.baseSize {
				f.reach = max(f.reach, end)
			}
		}
		w.heavy -= int64(len(e.Data))
		w.use, w.floor, w.loc.Min = solid, w.loc.Version, w.loc.Version
		if e.kind == written && w.index == 0 && e.Off == 0 && e.Len <= SmallFile && len(w.sent) == 1 && len(w.dirty) == 0 {
			f.out = append(f.out, Effect{Do: Small, Buf: e.buf, Len: e.Len})
			e.buf = nil
		}
		e.release()
	}
	clear(w.sent[len(keep):])
	w.sent = keep
}

// SmallFile is the size of a file, in bytes, up to which what was written is offered as a whole
// when it is durable.
const SmallFile = 64 << 10

// Hardening is what the replicas of a chunk have accepted and are to make durable.
type Hardening struct {
	Chunk *Chunk
	Loc   wire.ChunkLoc
	Conns []Conn // on which it was accepted, in the order of Loc.Replicas: a server that was restarted knows nothing of it
	Bytes int64
	round uint32
	list  []*Extent
}

// Accepted returns what is to be made durable; tell Hardened what has come of each.
func (f *File) Accepted() (all []Hardening) {
	for _, w := range f.chunks {
		if h, ok := w.Accepted(); ok {
			all = append(all, h)
		}
	}
	return all
}

// Accepted is File.Accepted for one chunk; false: there is nothing.
func (w *Chunk) Accepted() (Hardening, bool) {
	if !w.Holds() || w.unsound() {
		return Hardening{}, false
	}
	h := Hardening{Chunk: w, Loc: w.loc, Conns: w.conns, round: w.round}
	for _, e := range w.sent {
		if e.state == accepted {
			h.list, h.Bytes = append(h.list, e), h.Bytes+int64(len(e.Data))
		}
	}
	if len(h.list) > 0 {
		w.syncs++
	}
	return h, len(h.list) > 0
}

// Hardened takes what each replica has said, in the order of Conns; nil: it is durable there.
func (h *Hardening) Hardened(errs []error) {
	w := h.Chunk
	defer w.f.say(Wake)
	w.syncs, w.syncSeen = w.syncs-1, 0
	if h.round != w.round {
		return
	}
	// The master may have been told that all bytes are still here, and may give these copies up.
	ok := len(w.recovery.broken) == 0 || !w.whole()
	for i, err := range errs {
		if err != nil {
			w.breaks(h.Loc.Replicas[i].Server, err)
			ok = false
		}
	}
	if !ok {
		w.start()
		return
	}
	for _, e := range h.list {
		e.state = durable
	}
	w.prune()
	w.harden()
}
