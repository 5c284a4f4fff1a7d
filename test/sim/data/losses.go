package data

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Harm that is never undone, and that a code must survive. The master may be about to delete a copy or to enter a new
// stripe, so every class of a run survives all its losses at once: see codingPlan.losses.

// harm does some, and comes back.
func (c *coding) harm() {
	if w := c.w; !w.Calm {
		w.After(w.Between(0, 1000*seed.Ms), c.harm)
		pick(w, []func(){c.destroy, c.spoil, c.spoil})()
	}
}

// destroy takes chunkservers away with their disks, if every chunk has the redundancy for that.
func (c *coding) destroy() {
	w := c.w
	if c.gone == w.plan.losses || len(w.files) == 0 {
		return
	}
	n := 1 + w.Rng.IntN(w.plan.losses-c.gone)
	if !c.survives(n) {
		return
	}
	for range n {
		h := pick(w, slices.DeleteFunc(slices.Clone(w.servers), func(h *serverHost) bool { return h.removed }))
		w.Notef("%s is destroyed", h)
		c.gone++
		w.stats.Stripes[destroyed]++
		h.removed, h.drain = true, nil
		h.cutPower()
		c.noteMachines()
		w.operator.destroyed = append(w.operator.destroyed, h)
	}
}

// lost counts the chunkservers that were destroyed, whose copies a master may still count. c may be nil.
func (c *coding) lost() int {
	if c == nil {
		return 0
	}
	return c.gone
}

// survives reports whether any n chunkservers can be lost.
func (c *coding) survives(n int) bool {
	w := c.w
	down := func(h *serverHost) bool { return !h.removed && h.run == nil }
	ok := len(w.cuts) == 0 && !slices.ContainsFunc(w.servers, down) && len(w.staying()) > n+w.plan.losses
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		if s, has := state.StripesOf(w.truth.st).Of(k.ID); has && k.Coded {
			ok = ok && c.soundParts(&s) >= int(s.K)+n
		}
		if k.Part || k.Reserved || k.Bare {
			return ok
		}
		other := func(h *serverHost) bool { return h.version(k.ID) != 0 && h.version(k.ID) != k.Version }
		ok = ok && len(w.holders(&k)) > n && (k.Lease == 0 || !slices.ContainsFunc(w.servers, other))
		return ok
	})
	return ok
}

// soundParts counts the parts of a stripe that a disk has with the right bytes.
func (c *coding) soundParts(s *state.Stripe) (n int) {
	for _, id := range s.List() {
		if !c.spoiled[id] && len(c.w.partHolders(id)) > 0 {
			n++
		}
	}
	return n
}

// spoil gives a block of a parity part other bytes with their checksum, as a fault in a chunkserver's memory would have.
// Only the checksums of the chunk show that.
func (c *coding) spoil() {
	w := c.w
	list := slices.DeleteFunc(c.stripes(), func(s state.Stripe) bool {
		return int(s.M) <= w.plan.losses || c.soundParts(&s) < s.Parts()
	})
	if len(list) == 0 {
		return
	}
	s := pick(w, list)
	id, off := s.IDs[int(s.K)+w.Rng.IntN(int(s.M))], uint32(w.Rng.IntN(4))*pageSize
	holders := w.partHolders(id)
	if h := holders[0]; len(holders) == 1 && h.run != nil {
		c.spoiled[id] = true
		h.spoil(id, off)
	}
}

// spoil overwrites a block of a part.
func (h *serverHost) spoil(id chunk.ID, off uint32) {
	w := h.w
	w.Notef("%s: the block at %d of part %v is spoiled", h, off, id)
	b := w.bytes(pageSize)
	if _, err := h.run.store.Write(segment.Write{
		Chunk: id, Version: wire.PartVersion, What: wire.WriteData, Off: off, Len: pageSize, Data: b,
		Sums: chunk.AppendSums(nil, off, b),
	}); err != nil {
		w.Failf("%s: %v", h, err)
	}
	h.run.kick()
}

// writeOff has the masters forget the chunkservers that were destroyed, and replaces some of them.
func (o *operator) writeOff() {
	for len(o.destroyed) > 0 {
		args := &wire.ForgetArgs{Server: o.destroyed[0].id.String(), Force: true}
		_, err := order[wire.ForgetReply](o, wire.AskForget, args)
		if !o.expect(err, status.Busy, status.Again, status.NotKnown) && status.CodeOf(err) != status.NotKnown {
			return
		}
		if o.destroyed = o.destroyed[1:]; !o.w.One(3) {
			o.addServer()
		}
	}
}

func (o *operator) writeOffAll() {
	for o.writeOff(); len(o.destroyed) > 0; o.writeOff() {
		o.w.Sleep(beat)
	}
}

// writeOffAside does so from a second terminal. A command may wait for a writer all of whose replicas were destroyed,
// and that waits until they are forgotten.
func (o *operator) writeOffAside() {
	(&operator{process: o.process, destroyed: o.destroyed}).writeOffAll()
}
