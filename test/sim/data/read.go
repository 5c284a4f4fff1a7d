package data

import (
	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// lane is one of the two connections to a chunkserver: writes keep their order on one.
type lane struct {
	conn    *link.Conn
	dialing bool
	cond    seed.Cond
}

// server is the connection to a chunkserver for writes.
func (m *mount) server(addr string) (*link.Conn, error) { return m.connect(m.writes, addr) }

func (m *mount) connect(lanes map[string]*lane, addr string) (c *link.Conn, err error) {
	l := lanes[addr]
	if l == nil {
		l = &lane{}
		lanes[addr] = l
	}
	for l.dialing {
		l.cond.Wait(m.w.Run)
	}
	if l.conn != nil && l.conn.Err() == nil {
		return l.conn, nil
	}
	l.dialing = true
	c, err = m.dial(addr, nil)
	l.dialing = false
	if err == nil {
		l.conn = c
	}
	l.cond.Broadcast()
	return c, err
}

// read fills p with the file's bytes at off. A use of R is counted.
func (f *file) read(off uint64, p []byte) (err error) {
	type want struct {
		index, off uint32
		dst        []byte
	}
	var wants []want
	writeback.Pieces(int64(off), int64(len(p)), func(index, in, n uint32) {
		dst := p[:n]
		p = p[n:]
		for _, g := range f.data.Overlay(index, in, dst) {
			wants = append(wants, want{index, g.Off, dst[g.Off-in : g.End-in]})
		}
	})
	for _, w := range wants {
		if err == nil {
			err = f.fetch(w.index, w.off, w.dst)
		}
	}
	return err
}

// fetch reads bytes of one chunk from whichever replica serves them, for as long as it takes.
func (f *file) fetch(index, off uint32, p []byte) error {
	w := f.m.w
	for began := w.Now; ; w.Sleep(w.Between(1*seed.Ms, 30*seed.Ms)) {
		again := w.Now > began
		loc, hole, err := f.locate(index)
		if err != nil {
			return err
		}
		clear(p)
		if hole || off >= loc.Valid {
			return nil
		}
		fetch := f.fetchCopy
		if loc.Stripe != nil {
			fetch = f.fetchCoded
		}
		if fetch(&loc, off, p) {
			return nil
		}
		f.layout.Invalidate(loc)
		if again && loc.Lost || w.Now-began > 20_000*seed.Ms && (w.Calm || readplan.Lost(&loc)) {
			w.Failf("%s: file %d chunk %v cannot be read: %+v", f.m.host, f.ino, loc.Chunk, loc)
		}
	}
}

// fetchCopy tries once to read bytes of a chunk without a stripe; false: it has to be located again.
func (f *file) fetchCopy(loc *wire.ChunkLoc, off uint32, p []byte) bool {
	w := f.m.w
	n := min(uint32(len(p)), loc.Valid-off)
	first := w.Rng.IntN(max(1, len(loc.Replicas)))
	var failure error
	for i := range loc.Replicas {
		r := loc.Replicas[(first+i)%len(loc.Replicas)]
		conn, err := f.m.connect(f.m.reads, r.Addr)
		if err != nil {
			continue
		}
		var reply wire.ReadReply
		b, err := f.m.callData(conn, &wire.Read{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Off: off, Len: n, Token: loc.Token}, &reply)
		if err == nil && chunk.Verify(reply.Sums, off, b) < 0 && copy(p, b) == int(n) {
			buffer.Put(b)
			return true
		}
		w.Notef("%s: read of file %d chunk %v at %s: %v", f.m.host, f.ino, loc.Chunk, r.Addr, err)
		if failure = readplan.Worse(failure, err); i == 0 {
			f.refused(loc.Index, loc.Token, err)
		}
	}
	at, ok := readplan.SplitCopies(loc, off, n, failure)
	return ok && f.fetchCopy(loc, off, p[:at-off]) && f.fetchCopy(loc, at, p[at-off:])
}

// refused has the token of a lease renewed, if a read has failed for that.
func (f *file) refused(index uint32, token []byte, err error) {
	if c := f.data.Chunk(index); c != nil && !f.life.Freed() && status.CodeOf(err) == status.BadToken {
		c.Renew(token)
		f.unlock()
	}
}

// locate tells where a chunk is to be read.
func (f *file) locate(index uint32) (loc wire.ChunkLoc, hole bool, err error) {
	if err := f.relocateParts(index); err != nil {
		return loc, false, err
	}
	if loc, known, exists := f.layout.Lookup(index); known {
		return loc, !exists, nil
	}
	var reply wire.LayoutReply
	err = f.m.do(&wire.Layout{Ino: f.ino, First: index, Count: 1}, &reply, func(k *request, err error) {
		if err != nil || !f.proto.Can(inode.R) || !f.caps.Fresh(k.Num) {
			return
		}
		f.layout.Learn(wire.ChunkLoc{Index: index})
		for i := range reply.Chunks {
			reply.Chunks[i] = f.layout.Learn(reply.Chunks[i])
		}
	})
	if len(reply.Chunks) > 0 {
		loc = reply.Chunks[0]
	}
	return loc, loc.Chunk == 0, err
}
