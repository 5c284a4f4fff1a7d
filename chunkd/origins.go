package chunkd

import (
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// This file makes an orderHost a replica.OriginHost, and an orderDisk a replica.OriginDisk.

// originsTimeout bounds the question to one source: a seek for each chunk of a batch.
const originsTimeout = 5 * time.Second

func (h *orderHost) AskOrigins(from wire.Replica, m *wire.AskOrigins) (*wire.OriginsReply, error) {
	ctx, cancel := context.WithTimeout(h.ctx, originsTimeout)
	defer cancel()
	conn, err := h.s.peers.conn(ctx, peerKey{Replica: from, rest: copyPeer})
	if err != nil {
		return nil, err
	}
	reply := new(wire.OriginsReply)
	return reply, conn.Call(ctx, m, nil, reply)
}

func (d orderDisk) PutOrigin(id chunk.ID, origin []byte) error {
	_, err := d.store.Write(segment.Write{
		Chunk: replica.OriginOf(id), Version: replica.OriginVersion, Create: true, Len: uint32(len(origin)), Data: origin,
		Reclaim: true, // a fold waits for it
		Direct:  true, // it is never open, so no audit would miss it after a lost log
	})
	if err == nil {
		d.origins.Add(1)
	}
	return d.check(err)
}

// origins answers the wire.AskOrigins of another chunkserver.
func (s *Server) origins(r *link.Request) {
	var m wire.AskOrigins
	err := r.Decode(&m)
	r.Free()
	if err != nil {
		s.refuse(r, err)
		return
	}
	s.digests.run(func() {
		r.Reply(replica.Origins(&orderHost{fence: s.fence, s: s, ctx: s.ctx}, m.Chunks), nil, nil)
		s.leave()
	})
}

// forget notes that a disk is about to delete chunks, among which may be notes and origins.
func (d *disk) forget(ids []chunk.ID) {
	for _, id := range ids {
		switch {
		case replica.IsOrigin(id):
			if _, ok := d.store.Stat(id); ok {
				d.origins.Add(-1)
			}
		case replica.IsNote(id):
			d.notes.forget(replica.ReplicaOf(id))
		}
	}
}

// met notes that a disk has got a chunk, which may be a note or an origin.
func (d *disk) met(id chunk.ID) {
	switch {
	case replica.IsOrigin(id):
		d.origins.Add(1)
	case replica.IsNote(id):
		d.notes.met(replica.ReplicaOf(id))
	}
}
