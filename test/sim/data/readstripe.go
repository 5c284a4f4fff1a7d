package data

import (
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// What package client/reader puts around package readplan.

// fetchCoded tries once to read bytes of a chunk with a stripe; false: it has to be located again.
func (f *file) fetchCoded(loc *wire.ChunkLoc, off uint32, p []byte) bool {
	w, avoided := f.m.w, -1
	if w.One(8) { // as if its chunkserver had been slow
		avoided = w.Rng.IntN(len(loc.Stripe.Parts))
	}
	plan, err := readplan.New(loc, off, uint32(len(p)), readplan.Options{
		Avoid: func(part int) bool { return part == avoided },
		Alloc: func(n int) []byte { return spoilt(make([]byte, n)) },
	})
	if err != nil {
		w.Failf("%s: file %d: %v", f.m.host, f.ino, err)
	}
	if f.m.follow(plan); plan.Err() != nil {
		w.Notef("%s: read of file %d at %+v, %+v: %v", f.m.host, f.ino, *loc, *loc.Stripe, plan.Err())
		f.refused(loc.Index, plan.Culprit().Token, plan.Err())
		return false
	}
	if !loc.Bare {
		w.stats.Stripes[overlayReads]++
		if now, hole, err := f.locate(loc.Index); err != nil || hole || readplan.Outdated(loc, &now) {
			return false
		}
	}
	if plan.Decoded() {
		w.stats.Stripes[degradedReads]++
		f.layout.Invalidate(*loc)
	}
	if plan.Mismatch() {
		w.stats.Stripes[wrongParts]++
	}
	plan.CopyTo(spoilt(p), off)
	return true
}

// follow sends the requests of a plan side by side, until it is done.
func (m *mount) follow(plan *readplan.Plan) {
	var changed seed.Cond
	for !plan.Done() {
		for _, q := range plan.Requests() {
			over := false
			m.After(m.w.Between(0, stallAfter), func() {
				if !over {
					plan.Late(q)
					changed.Broadcast()
				}
			})
			m.Go(func() {
				m.request(plan, q)
				over = true
				changed.Broadcast()
			})
		}
		changed.Wait(m.w.Run)
	}
}

// request has any replica answer one request of a plan.
func (m *mount) request(plan *readplan.Plan, q readplan.Request) {
	replicas, read := plan.Loc(q).Replicas, plan.Read(q)
	var failure error = status.NoChunk
	for _, i := range m.w.Rng.Perm(len(replicas)) {
		conn, err := m.connect(m.reads, replicas[i].Addr)
		var reply wire.ReadReply
		var data []byte
		if err == nil {
			data, err = m.callData(conn, read, &reply)
		}
		if failure = err; err != nil {
			continue
		}
		if err := readplan.Verify(read, &reply, data); err != nil {
			m.w.Failf("%s: the answer to %+v: %v", m.host, read, err)
		}
		plan.Answer(q, reply.Filled, data)
		return
	}
	plan.Fail(q, failure)
}

// relocateParts asks where the parts of a leased chunk are, if a read has found that they have moved.
func (f *file) relocateParts(index uint32) error {
	ticket, stale := f.layout.StaleParts(index)
	if !stale {
		return nil
	}
	var reply wire.LayoutReply
	err := f.m.do(&wire.Layout{Ino: f.ino, First: index, Count: 1}, &reply, nil)
	if err == nil {
		f.layout.LearnParts(ticket, reply.Chunks)
	}
	return err
}
