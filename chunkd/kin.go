package chunkd

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// This file has both ends of the copy of a chunk that shares bytes with others: see replica.SharingDisk.

func (d orderDisk) Kin(id chunk.ID, late func() bool) (family []wire.Relative) {
	for _, k := range (segment.Repair{Store: d.store}).Kin(id, late) {
		family = append(family, wire.Relative{Chunk: k.Chunk, Bytes: k.Bytes})
	}
	return family
}

func (d orderDisk) Shares(id chunk.ID) bool { return segment.Repair{Store: d.store}.Shares(id) }

func (h *orderHost) LateForKin() bool { return time.Since(h.arrived) >= wire.FindKinFor }

func refOf(k wire.Copy) segment.Ref { return segment.Ref{Chunk: k.Chunk, Version: k.Version} }

// common answers Common.
func (s *Server) common(r *link.Request) {
	var m wire.Common
	err := r.Decode(&m)
	r.Free()
	var d *disk
	if err == nil {
		d, _, err = s.shelf.findAt(m.Of.Chunk, m.Of.Version, m.Of.Version)
	}
	if err != nil {
		s.refuse(r, err)
		return
	}
	d.reads.run(func() {
		r.Reply(d.common(&m), nil, nil)
		s.leave()
	})
}

func (d *disk) common(m *wire.Common) *wire.CommonReply {
	with, reply := make([]segment.Ref, len(m.With)), &wire.CommonReply{}
	for i, k := range m.With {
		with[i] = refOf(k)
	}
	runs := segment.Repair{Store: d.store}.Common(refOf(m.Of), with)
	for _, run := range runs[:min(len(runs), wire.MaxCommon)] {
		reply.Runs = append(reply.Runs, wire.CommonRun{Range: wire.Range(run.Range), With: uint32(run.With)})
	}
	return reply
}

// heir is a copy in the making as a replica.Heir.
type heir struct {
	*source
	ctx context.Context
	imp *segment.Import
}

func (h heir) Has(k wire.Copy) bool {
	info, ok := h.to.store.Stat(k.Chunk)
	return ok && info.Version == k.Version
}

func (h heir) Ask(r wire.Replica, m *wire.Common) []wire.CommonRun {
	return h.commonAt(h.ctx, r, m)
}

// commonAt asks another server. It returns nothing after a failure.
func (f *fetcher) commonAt(ctx context.Context, r wire.Replica, m *wire.Common) []wire.CommonRun {
	reply := new(wire.CommonReply)
	err := f.ask(ctx, m.Of.Chunk, r, func(ctx context.Context, conn *link.Conn) error {
		if !conn.Has(wire.Families) {
			return nil
		}
		return conn.Call(ctx, m, nil, reply)
	})
	if err != nil {
		return nil
	}
	return reply.Runs
}

func (h heir) Check(k wire.Copy, g wire.Range) error {
	buf, store := engine.Alloc(int(g.Len)), segment.Repair{Store: h.to.store}
	defer engine.Free(buf)
	store.Yield()
	err := store.ReadMedium(k.Chunk, k.Version, g.Off, buf[:g.Len])
	if err != nil {
		h.s.readFailed(h.to, k.Chunk, err)
	}
	return err
}

func (h heir) Share(k wire.Copy, g wire.Range) error {
	return h.to.check(h.imp.Share(refOf(k), segment.Range(g)))
}

// inherit is replica.Inherit for a move: the kin are those that were staged before the chunk.
func (t *transfer) inherit(of segment.Ref, imp *segment.Import, ranges []segment.Range) []segment.Range {
	var shared []segment.Range
	for _, r := range (segment.Repair{Store: t.from.store}).Common(of, t.kin) {
		if t.to.check(imp.ShareStaged(t.staged[t.kin[r.With].Chunk], r.Range)) == nil {
			shared = append(shared, r.Range)
		}
	}
	slices.SortFunc(shared, func(a, b segment.Range) int { return cmp.Compare(a.Off, b.Off) })
	return chunk.Without(ranges, shared)
}
