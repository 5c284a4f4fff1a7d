package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A chunk is coded in three steps: AskParts, WriteParts and Seal. From the second on its extents are frozen: they are
// read like dirty ones, but newer writes lie over them and do not change them. The seal makes them durable. After any
// failure they are dirty again, and go into other parts or to the replicas.

const (
	// codingTries is how many failures a chunk may have before it is written as copies.
	codingTries = 2
	// refusedFor is how long a file remembers that it could not be coded, or that a chunkserver failed, in nanoseconds.
	refusedFor = 5e9
)

// coding is the state of one chunk on its way into a stripe.
type coding struct {
	asked    bool // what is dirty is not held back any more
	sealed   bool // under this lease
	reserved bool // the replicas were asked to reserve space
	failures int  // under this lease

	parts  wire.PartsReply // not yet written to
	frozen extents
	seal   *wire.SealStripe // of frozen; nil: the chunk is not being coded
	round  uint32           // in which parts and seal were made
	doubt  bool             // a request for seal has had no answer
}

// streams is what the chunks of a file have in common in coding.
type streams struct {
	coding  int    // chunks that have a seal
	written int64  // when the coding of one has last ended
	owed    uint64 // see Owe

	refused bool           // copies are written
	failed  []chunk.Server // that get no parts
	until   int64          // when both are forgotten
}

func (s *streams) expire(now int64) {
	if now > s.until {
		s.refused, s.failed = false, nil
	}
}

func (s *streams) refuse(now int64) { s.refused, s.until = true, now+refusedFor }

// exclude keeps parts from a chunkserver.
func (s *streams) exclude(now int64, server chunk.Server) {
	if !slices.Contains(s.failed, server) && len(s.failed) < stripe.MaxParts {
		s.failed = append(s.failed, server)
	}
	s.until = now + refusedFor
}

// stripeLength is that of the stripe that can be made now, which must cover any that it replaces; 0: none can.
func (w *Chunk) stripeLength() uint32 {
	if !w.codable() {
		return 0
	}
	_, length := w.dirty.prefix()
	if length < w.f.cfg.stripeMin() || w.loc.Stripe != nil && length < w.loc.Stripe.Valid {
		return 0
	}
	return length
}

// code returns the step that begins to code what is dirty. Rest: it goes to the replicas.
func (w *Chunk) code() Step {
	f, c, length := w.f, &w.coding, w.stripeLength()
	if length == 0 {
		return Step{}
	}
	if len(c.parts.Parts) == 0 || c.round != w.round {
		return Step{Do: AskParts, Round: w.round, Request: &wire.NewParts{
			Ino: f.ino, Index: w.index, Chunk: w.loc.Chunk, Exclude: slices.Clone(f.streams.failed),
		}}
	}
	n, _ := w.dirty.prefix()
	c.frozen, c.asked = slices.Clone(w.dirty[:n]), true
	w.dirty = slices.Delete(w.dirty, 0, n)
	c.seal = &wire.SealStripe{Ino: f.ino, Index: w.index, Chunk: w.loc.Chunk, Length: length}
	for _, p := range c.parts.Parts {
		c.seal.Parts = append(c.seal.Parts, p.Chunk)
	}
	f.streams.coding++
	s := Step{Do: WriteParts, Round: w.round, Encoder: newEncoder(&c.parts, c.frozen, f.memory)}
	c.parts = wire.PartsReply{}
	return s
}

// GotParts takes the master's answer to an AskParts. Whatever is wrong with the lease or the file, the copies find out.
func (w *Chunk) GotParts(now int64, s *Step, reply *wire.PartsReply, err error) {
	if !w.current(s) {
		return
	}
	placed := !slices.ContainsFunc(reply.Parts, func(p wire.Part) bool { return len(p.Replicas) != 1 })
	if err == nil && !(placed && stripe.Of(reply.K, len(reply.Parts)).Valid()) {
		err = status.Errorf(status.NoServers, "inode %d chunk %d: parts without usable locations", w.f.ino, w.index)
	}
	if err != nil {
		w.coding.failures = codingTries - 1
		w.codingFailed(now, err)
		return
	}
	w.coding.parts, w.coding.round = *reply, w.round
}

// PartsWritten takes what has come of a WriteParts: an error for each part that has failed. Without any, all parts are
// durable. The Encoder is not used afterwards.
func (w *Chunk) PartsWritten(now int64, s *Step, errs []error) {
	s.Encoder.release()
	if !w.current(s) {
		w.thaw(now)
		return
	}
	var failure error
	for i, err := range errs {
		switch status.CodeOf(err) {
		case status.OK:
			continue
		case status.BadToken, status.OldEpoch, status.LockedOut: // any other server would say the same
		default:
			w.f.streams.exclude(now, s.Encoder.Parts[i].Replicas[0].Server)
		}
		failure = err
	}
	if failure != nil {
		w.codingFailed(now, failure)
	}
}

// seal returns the step for a chunk whose parts are durable. Rest: it has none.
func (w *Chunk) seal(now int64) Step {
	c := &w.coding
	if c.seal == nil {
		return Step{}
	}
	m := *c.seal // the session numbers each request
	s := Step{Do: Seal, Round: c.round, Request: &m, Reserved: c.reserved}
	if !w.current(&s) {
		w.thaw(now)
		return Step{}
	}
	return s
}

// Sealed takes the master's answer to a Seal.
func (w *Chunk) Sealed(now int64, s *Step, chunks []wire.ChunkLoc, err error) {
	if err == nil && (len(chunks) != 1 || chunks[0].Chunk != w.loc.Chunk || chunks[0].Stripe == nil) {
		err = status.Errorf(status.NoLease, "inode %d chunk %d: no stripe after its seal", w.f.ino, w.index)
	}
	switch {
	case !w.current(s):
		w.thaw(now)
	case err == nil:
		w.takeStripe(now, &chunks[0])
	case silent(err):
		// The request may still be carried out, and copies that do not know of the stripe could punch holes over it.
		w.recovery.pause, w.recovery.why, w.recovery.err = PauseMin, "waiting to seal a stripe", err
		w.coding.doubt = true
	case status.CodeOf(err) == status.NoChunk && !w.coding.doubt:
		// The parts were dropped, as every new leader does. The lease is kept: while any chunkserver is away, that leader
		// could not grant it anew, since it does not know that nothing was written there.
		w.codingFailed(now, err)
	default:
		w.codingFailed(now, err)
		w.askAnew() // an earlier request may have been carried out: the lease tells
	}
}

// takeStripe releases the bytes that are in the stripe now. The overlay is still to be made, and the master has still
// to learn the size.
func (w *Chunk) takeStripe(now int64, loc *wire.ChunkLoc) {
	f, c := w.f, &w.coding
	if end := uint64(w.index)*chunk.Size + uint64(c.seal.Length); end > f.baseSize {
		f.reach = max(f.reach, end)
	}
	f.stopRetaining()
	w.loc.Stripe, w.told = w.keptStripe(loc), loc.Valid
	c.sealed, c.reserved, f.wish = true, false, wish{}
	c.frozen.cut(0, chunk.Size)
	w.thaw(now)
	f.say(Wake)
}

// passed reports whether a stream has left a full stripe without an overlay, which a Commit of this size covers. Its
// lease ends at once: if this mount died, others could read it only when it is sure that there is no overlay.
func (w *Chunk) passed(size uint64) bool {
	s := w.loc.Stripe
	return w.coding.sealed && w.blank() && s != nil && s.Valid == chunk.Size && uint64(w.index+1)*chunk.Size <= size
}

// codingFailed ends an attempt.
func (w *Chunk) codingFailed(now int64, err error) {
	w.thaw(now)
	if w.coding.failures++; w.coding.failures >= codingTries {
		w.f.streams.refuse(now)
		w.f.out = append(w.f.out, Effect{Do: Uncoded, Chunk: w, Err: err})
	}
}

// thaw ends the coding of the chunk. What is still frozen becomes dirty and ready, under what was written since.
func (w *Chunk) thaw(now int64) {
	c := &w.coding
	if c.seal == nil {
		return
	}
	for _, e := range c.frozen {
		e.ready = true
	}
	for _, e := range w.dirty {
		old := c.frozen.replace(e.Off, e.end())
		e.inherit(&old)
		c.frozen.insert(e)
	}
	w.dirty, c.frozen, c.seal, c.doubt = c.frozen, nil, nil, false
	w.f.streams.coding--
	w.f.streams.written = now
}
