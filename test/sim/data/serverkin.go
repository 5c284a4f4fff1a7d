package data

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// Both ends of the copy of a chunk that shares bytes with others, as in chunkd/kin.go.

func (d orderDisk) Kin(id chunk.ID, late func() bool) (family []wire.Relative) {
	if d.w.kinAsked != nil {
		d.w.kinAsked(d.h, id)
	}
	for _, k := range (segment.Repair{Store: d.store.Store}).Kin(id, late) {
		family = append(family, wire.Relative{Chunk: k.Chunk, Bytes: k.Bytes})
	}
	return family
}

func (d orderDisk) Shares(id chunk.ID) bool { return segment.Repair{Store: d.store.Store}.Shares(id) }

func refOf(k wire.Copy) segment.Ref { return segment.Ref{Chunk: k.Chunk, Version: k.Version} }

func (s *server) common(r *link.Request) {
	var m wire.Common
	err := r.Decode(&m)
	r.Free()
	if err == nil {
		_, err = s.findAt(m.Of.Chunk, m.Of.Version, m.Of.Version)
	}
	if err != nil {
		r.Fail(err)
		return
	}
	if s.w.kinAsked != nil { // the master does not ask again about a family that it remembers
		split := s.w.kinAsked(s.h, m.Of.Chunk)
		s.w.markIf(split, sourceLacksKin)
	}
	var with []segment.Ref
	for _, k := range m.With {
		with = append(with, refOf(k))
	}
	reply := &wire.CommonReply{}
	for _, run := range (segment.Repair{Store: s.store.Store}).Common(refOf(m.Of), with) {
		reply.Runs = append(reply.Runs, wire.CommonRun{Range: wire.Range(run.Range), With: uint32(run.With)})
	}
	r.Reply(reply, nil, nil)
}

// heir is a replica.Heir.
type heir struct {
	*server
	imp *segment.Import
}

func (h heir) Has(k wire.Copy) bool {
	info, ok := h.store.Stat(k.Chunk)
	return ok && info.Version == k.Version
}

func (h heir) Ask(r wire.Replica, m *wire.Common) []wire.CommonRun {
	var reply wire.CommonReply
	if c, err := h.connection(r, copyLane); err != nil || h.call(c, m, &reply) != nil {
		return nil
	}
	return reply.Runs
}

func (h heir) Check(k wire.Copy, g wire.Range) error {
	_, err := h.store.Read(k.Chunk, k.Version, k.Version, g.Off, make([]byte, g.Len), nil)
	return err
}

func (h heir) Share(k wire.Copy, g wire.Range) error {
	h.w.Notef("%s: a copy takes %d bytes at %d from chunk %v", h.h, g.Len, g.Off, k.Chunk)
	return h.imp.Share(refOf(k), segment.Range(g))
}
