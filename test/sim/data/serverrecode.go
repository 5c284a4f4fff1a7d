package data

import (
	"cmp"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/recode"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What package chunkd puts around package recode.

// Recode implements replica.RecodeHost.
func (h orderHost) Recode(m *wire.Recode) *wire.RecodeReply {
	w := h.w
	w.coding.step()
	w.coding.disturb(m.From.Chunk)
	res := recode.Run(&recoder{h, m.Epoch}, m, recode.Config{Self: h.h.id, Memory: pick(w, []int64{0, 1})})
	w.Notef("%s: recodes %+v: %+v", h.h, m, res)
	for _, id := range res.Reply.Wrong {
		if w.coding == nil || !w.coding.spoiled[id] {
			w.Failf("%s takes part %v of chunk %v for wrong", h.h, id, m.From.Chunk)
		}
		w.stats.Stripes[wrongParts]++
	}
	w.coding.step()
	w.coding.disturb(m.From.Chunk)
	return &res.Reply
}

// Map implements replica.RecodeHost.
func (h orderHost) Map(id chunk.ID) ([]wire.Range, error) {
	return h.filled(id, 0, ^chunk.Version(0), 0, chunk.Size)
}

// filled returns the runs of data among n bytes of a replica from off on.
func (s *server) filled(id chunk.ID, lowest, highest chunk.Version, off, n uint32) (list []wire.Range, err error) {
	ranges, err := segment.MapRange(s.store.Store, id, lowest, highest, off, n)
	for _, g := range ranges {
		list = append(list, wire.Range(g))
	}
	return list, err
}

// recoder is the recode.Cluster of one order.
type recoder struct {
	h     orderHost
	epoch uint64
}

// over returns an error when the order's connection or its epoch has ended.
func (r *recoder) over() error { return cmp.Or(r.h.conn.Err(), replica.Admit(r.h, r.epoch)) }

// connect returns the connection for reads from a chunkserver, which may be this one, or for writes to it.
func (r *recoder) connect(to wire.Replica, lane int) (*link.Conn, error) {
	if err := r.over(); err != nil {
		return nil, err
	}
	return r.h.connection(to, lane)
}

func (r *recoder) token(id chunk.ID, lowest, highest chunk.Version) []byte {
	tok := replica.CopyToken(id, lowest, highest, r.epoch, r.h.w.wall().Unix())
	return tok.Sign(key)
}

func (r *recoder) Map(from wire.Replica, m *wire.Map) ([]wire.Range, error) {
	c, err := r.connect(from, copyLane)
	if err != nil {
		return nil, err
	}
	var reply wire.MapReply
	m.Token = r.token(m.Chunk, m.Min, m.Version)
	err = r.h.call(c, m, &reply)
	return reply.Ranges, err
}

func (r *recoder) Read(from wire.Replica, m *wire.Read, p []byte) (n int, sums []uint32, err error) {
	c, err := r.connect(from, copyLane)
	if err != nil {
		return 0, nil, err
	}
	var reply wire.ReadReply
	m.Token = r.token(m.Chunk, m.Min, m.Version)
	b, err := r.h.callData(c, m, &reply)
	defer buffer.Put(b)
	return copy(p, b), reply.Sums, err
}

func (r *recoder) Open(to wire.Replica, part *wire.Part) (recode.Target, error) {
	if to.Server != r.h.h.id {
		c, err := r.connect(to, partLane)
		return &remoteTarget{r, part.Chunk, c}, err
	}
	if err := r.over(); err != nil {
		return nil, err
	}
	if _, err := replica.BeginPart(r.h, part); err != nil {
		return nil, err
	}
	imp, err := r.h.store.Begin(part.Chunk, wire.PartVersion)
	if err != nil {
		replica.EndPart(r.h, part.Chunk)
	}
	return &ownTarget{r, part.Chunk, imp}, err
}

// Each takes the numbers in any order.
func (r *recoder) Each(n int, do func(int)) {
	for _, i := range r.h.w.Rng.Perm(n) {
		do(i)
	}
}

func (*recoder) Alloc(n int) []byte { return borrow(n) }

func (*recoder) Free(p []byte) { release(p) }

// ownTarget is a part that a chunkserver makes on its own disk.
type ownTarget struct {
	*recoder
	id  chunk.ID
	imp *segment.Import
}

func (t *ownTarget) Write(m *wire.Write, data []byte) error {
	if err := t.over(); err != nil || m.What != wire.WriteData {
		return err
	}
	if m.Reclaim {
		t.imp.Reclaim()
	}
	return t.imp.Write(m.Off, data, m.Sums)
}

func (t *ownTarget) Commit() error {
	if t.h.yield(); t.h.conn.Err() != nil {
		return t.h.conn.Err()
	}
	return replica.CommitPart(t.h, t.id, t.epoch, func() error { return t.h.flushed(t.imp.Commit()) })
}

func (t *ownTarget) Close() {
	if !t.h.Dead() {
		t.imp.Abort()
		replica.EndPart(t.h, t.id)
	}
}

// remoteTarget is a part that it writes to another one.
type remoteTarget struct {
	*recoder
	id   chunk.ID
	conn *link.Conn
}

func (t *remoteTarget) Write(m *wire.Write, data []byte) error {
	if err := t.over(); err != nil {
		return err
	}
	tok := replica.PartToken(t.id, t.epoch, t.h.w.wall().Unix())
	m.Token = tok.Sign(key)
	var reply wire.WriteReply
	if _, err := t.h.exchange(t.conn, m, data, &reply); err != nil || reply.Code == 0 {
		return err
	}
	return status.Errorf(status.Code(reply.Code), "%s", reply.Detail)
}

func (t *remoteTarget) Commit() error {
	if err := t.over(); err != nil {
		return err
	}
	return t.h.call(t.conn, &wire.Sync{Chunks: []chunk.ID{t.id}}, nil)
}

func (*remoteTarget) Close() {}
