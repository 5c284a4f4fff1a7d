package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// marks are the offsets in the file at which everything in the simulation begins and ends. One byte
// stands for all from one mark to the next.
var marks = []int64{
	0, 100, 4096, 5000, 60000, 70000, 135000, BlockSize - 70000, BlockSize - 10, BlockSize, BlockSize + 9000,
	chunk.Size - 90000, chunk.Size - 4096, chunk.Size - 7, chunk.Size, chunk.Size + 5, chunk.Size + 4096, chunk.Size + 80000,
}

const spans = 18 // len(marks)

// image is what some spans of the file hold.
type image struct {
	has   uint32 // bit i: that of marks[i]
	holes uint32 // of those: a stripe shows there
	data  [spans]byte
}

// put lays another image over this one.
func (m *image) put(over *image) {
	m.has, m.holes = m.has|over.has, m.holes&^over.has|over.holes
	for i := range m.data {
		if over.has&(1<<i) != 0 {
			m.data[i] = over.data[i]
		}
	}
}

// filled reports whether there is data at a mark.
func (m image) filled(i int) bool { return m.has&^m.holes&(1<<i) != 0 }

// imageOf is what an extent makes of a chunk.
func imageOf(index uint32, e *Extent) (m image) {
	for i, at := range marks {
		if in := at - int64(index)*chunk.Size; in >= int64(e.Off) && in < int64(e.end()) {
			m.has |= 1 << i
			if e.What() == wire.WriteData {
				m.data[i] = e.Data[in-int64(e.Off)]
			} else {
				m.holes |= 1 << i
			}
		}
	}
	return m
}

// record is one write to a copy. What is not durable may or may not survive a restart.
type record struct {
	image
	durable bool
}

// copyOf is one replica of a chunk.
type copyOf struct {
	version chunk.Version
	log     []record
	note    wire.Note
	noted   chunk.Version // of the copy, when the note was written
}

func (c *copyOf) read() (m image) {
	for i := range c.log {
		m.put(&c.log[i].image)
	}
	return m
}

// sync makes everything durable.
func (c *copyOf) sync() { c.log = []record{{c.read(), true}} }

// server is a chunkserver.
type server struct {
	s      *sim
	id     chunk.Server
	conn   *conn // the living one, if there is one
	down   bool
	old    bool // it knows no notes
	copies map[chunk.ID]*copyOf
}

// conn carries requests in order. Answers come back in any order.
type conn struct {
	at    *server
	err   error
	queue []*request
	open  []*request // carried out, not answered
}

func (c *conn) Err() error { return c.err }

type request struct {
	do     func() error
	result error
	done   func(error)
}

// dial returns the living connection to a server, made if need be.
func (v *server) dial() (*conn, error) {
	if v.down {
		return nil, status.Errorf(status.Closed, "it is down")
	}
	if v.conn == nil {
		v.conn = &conn{at: v}
	}
	return v.conn, nil
}

// deliver has the server carry out the next request.
func (c *conn) deliver() {
	r := c.queue[0]
	c.queue = c.queue[1:]
	r.result = r.do()
	c.open = append(c.open, r)
}

// answer delivers an answer.
func (c *conn) answer(i int) {
	r := c.open[i]
	c.open = slices.Delete(c.open, i, i+1)
	r.done(r.result)
}

// cut ends a connection. What was on its way has arrived in part.
func (c *conn) cut() {
	for range c.at.s.rnd.IntN(len(c.queue) + 1) {
		c.deliver()
	}
	c.err = status.Errorf(status.Closed, "it was cut")
	c.at.conn = nil
	for _, r := range append(c.open, c.queue...) {
		c.at.s.soon(func() { r.done(c.err) })
	}
	c.open, c.queue = nil, nil
}

// restart ends the server's process. What was not durable may be lost, whatever came later.
func (v *server) restart(up bool) {
	if v.conn != nil {
		v.conn.cut()
	}
	for _, c := range v.copies {
		c.log = slices.DeleteFunc(c.log, func(r record) bool { return !r.durable && v.s.rnd.IntN(2) == 0 })
		c.sync()
	}
	v.s.m.stripes.restarted(v)
	v.down = !up
}

// write takes one write.
func (v *server) write(loc *wire.ChunkLoc, create bool, what image, sync bool, note *wire.Note) error {
	c := v.copies[loc.Chunk]
	switch {
	case c == nil && !create:
		return status.NoChunk
	case c == nil:
		c = &copyOf{}
		v.copies[loc.Chunk] = c
	case c.version < loc.Min || c.version > loc.Version:
		return status.StaleVersion
	}
	c.version = loc.Version
	c.log = append(c.log, record{what, sync})
	if note != nil {
		c.note, c.noted = *note, c.version
	}
	return nil
}

// leasedChunk is what the master knows of a chunk.
type leasedChunk struct {
	loc    wire.ChunkLoc
	leased bool
	set    []*server
}

// master is the file at the master.
type master struct {
	s      *sim
	size   int64
	mtime  int64
	w      bool // this mount holds W
	chunks map[uint32]*leasedChunk
	last   chunk.ID

	stripes stripes
}

func (m *master) server(id chunk.Server) *server { return m.s.servers[id-1] }

func (m *master) reply(k *leasedChunk) []wire.ChunkLoc {
	loc := k.loc
	loc.Replicas, loc.Codable = nil, m.s.coded && loc.Fresh
	for _, v := range k.set {
		loc.Replicas = append(loc.Replicas, wire.Replica{Server: v.id})
	}
	return []wire.ChunkLoc{loc}
}

// pick chooses two servers that are up, the given ones first.
func (m *master) pick(first []*server) []*server {
	set := slices.Clone(first)
	for _, i := range m.s.rnd.Perm(len(m.s.servers)) {
		if v := m.s.servers[i]; len(set) < 2 && !v.down && !slices.Contains(set, v) {
			set = append(set, v)
		}
	}
	return set
}

// lease grants the lease of a chunk.
func (m *master) lease(index uint32) ([]wire.ChunkLoc, error) {
	if !m.w {
		return nil, status.NoLease
	}
	k := m.chunks[index]
	switch {
	case k == nil || k.loc.Bare:
		set := m.pick(nil)
		if len(set) == 0 {
			return nil, status.NoServers
		}
		m.last++
		k = &leasedChunk{loc: wire.ChunkLoc{Index: index, Chunk: m.last, Version: 1, Min: 1, Valid: chunk.Size, Fresh: true}, set: set}
		if bare := m.chunks[index]; bare != nil {
			k.loc.Stripe = bare.loc.Stripe
		}
		m.chunks[index] = k
	case !k.leased:
		var set []*server
		for _, v := range k.set {
			if !v.down {
				set = append(set, v)
			}
		}
		if len(set) == 0 {
			return nil, status.NoServers
		}
		old := set[0].copies[k.loc.Chunk]
		k.set = m.pick(set) // what is missing is copied first
		for _, v := range k.set[len(set):] {
			v.copies[k.loc.Chunk] = &copyOf{version: old.version, log: []record{{old.read(), true}}}
		}
		k.loc.Min, k.loc.Version, k.loc.Fresh = k.loc.Version, k.loc.Version+1, false
	}
	k.leased = true
	return m.reply(k), nil
}

// drop raises the version of the copies that are left of a leased chunk. refill: see wire.LeaseFail.Refill.
func (m *master) drop(loc *wire.ChunkLoc, failed []chunk.Server, refill bool) ([]wire.ChunkLoc, error) {
	k := m.chunks[loc.Index]
	switch {
	case !m.w || k == nil || !k.leased || k.loc.Chunk != loc.Chunk:
		return nil, status.NoLease
	case k.loc.Version != loc.Version:
		return nil, status.StaleVersion
	}
	ask := slices.DeleteFunc(slices.Clone(k.set), func(v *server) bool { return slices.Contains(failed, v.id) })
	if len(ask) == 0 {
		ask = k.set
	}
	var good []*server
	unsure := false
	for _, v := range ask {
		if c := v.copies[loc.Chunk]; v.down {
			unsure = true
		} else if c != nil && c.version >= k.loc.Min && c.version <= k.loc.Version+1 {
			c.version = k.loc.Version + 1
			if c.noted == k.loc.Version {
				c.noted++
			}
			good = append(good, v)
		}
	}
	switch {
	case len(good) == 0 && (unsure || !k.loc.Fresh):
		return nil, status.NoServers
	case len(good) == 0:
		if good = m.pick(nil); len(good) == 0 {
			return nil, status.NoServers
		}
	case refill && k.loc.Fresh:
		for _, v := range m.s.servers {
			if len(good) < 2 && !v.down && v.copies[loc.Chunk] == nil && !slices.Contains(failed, v.id) {
				good = append(good, v)
			}
		}
	}
	k.set = good
	k.loc.Version++
	k.loc.Min = k.loc.Version
	if m.s.wild(20) {
		return nil, status.StaleVersion // the answer was lost, and this is the one to the second request
	}
	return m.reply(k), nil
}

// commit takes a Commit.
func (m *master) commit(f *wire.CommitFile) error {
	if !m.w {
		return status.NoLease
	}
	for _, e := range f.Ended {
		if k := m.chunks[e.Index]; e.Chunk != 0 && k != nil && k.leased && k.loc.Chunk == e.Chunk && k.loc.Version != e.Version {
			return status.StaleVersion
		}
	}
	for _, index := range f.Trimmed {
		if k := m.chunks[index]; k != nil && k.leased {
			k.loc.Valid = chunk.Size
		}
	}
	for _, e := range f.Ended {
		k := m.chunks[e.Index]
		if k == nil || !k.leased || k.loc.Chunk != e.Chunk {
			continue
		}
		k.leased = false
		if !e.Written {
			k.loc.Version = k.loc.Min
		}
		if unmade := !e.Written && k.loc.Fresh; unmade && k.loc.Stripe == nil || int64(e.Index)*chunk.Size >= int64(f.Size) {
			delete(m.chunks, e.Index)
		} else if unmade {
			m.bare(k, int64(f.Size))
		}
		k.loc.Min, k.loc.Fresh = k.loc.Version, false
	}
	if int64(f.Size) < m.size {
		m.s.fail("a Commit makes the file shorter: %d instead of %d bytes", f.Size, m.size)
	}
	m.size, m.mtime = int64(f.Size), f.Mtime
	if f.DropW {
		m.dropW()
	}
	return nil
}

// truncate sets the size.
func (m *master) truncate(size, mtime int64) {
	cut := size <= m.size
	for index, k := range m.chunks {
		base := int64(index) * chunk.Size
		if base >= size {
			delete(m.chunks, index)
		} else if size < base+chunk.Size && (cut || k.leased) {
			k.clip(uint32(size - base))
		}
	}
	m.size, m.mtime = size, mtime
}

// takeNotes learns from the copies what a mount has synced that is gone. One copy of each chunk that was
// written under the lease is enough.
func (m *master) takeNotes() {
	for index := range uint32(2) {
		k := m.chunks[index]
		if k == nil || !k.leased {
			continue
		}
		var can []*copyOf
		for _, v := range m.s.servers {
			if c := v.copies[k.loc.Chunk]; c != nil && c.version >= k.loc.Version {
				can = append(can, c)
			}
		}
		if len(can) == 0 {
			continue
		}
		for _, i := range m.s.rnd.Perm(len(can))[m.s.rnd.IntN(len(can)):] {
			if c := can[i]; c.noted >= k.loc.Version {
				m.size, m.mtime = max(m.size, int64(c.note.Size)), max(m.mtime, c.note.Mtime)
			}
		}
	}
}

// dropW takes W from the mount. Each chunk that it has under lease becomes what one of its newest copies is.
func (m *master) dropW() {
	m.w = false
	for index := range uint32(2) {
		k := m.chunks[index]
		if k == nil || !k.leased {
			continue
		}
		var best []*server
		newest := chunk.Version(0)
		for _, v := range m.s.servers {
			c := v.copies[k.loc.Chunk]
			if c == nil || c.version < k.loc.Min || c.version < newest {
				continue
			}
			if c.version > newest {
				best, newest = nil, c.version
			}
			best = append(best, v)
		}
		k.leased = false
		if base := int64(index) * chunk.Size; len(best) == 0 && k.loc.Stripe == nil || base >= m.size {
			delete(m.chunks, index)
			continue
		} else if len(best) == 0 {
			m.bare(k, m.size)
			continue
		} else if m.size < base+chunk.Size {
			k.clip(uint32(m.size - base))
		}
		one := best[m.s.rnd.IntN(len(best))]
		c := one.copies[k.loc.Chunk]
		k.loc.Version = max(k.loc.Version, newest) + 1
		k.loc.Min, k.loc.Fresh, k.set = k.loc.Version, false, []*server{one}
		c.version = k.loc.Version
		c.sync()
	}
}

// read is the file as another mount reads it.
func (m *master) read() (out [spans]byte) {
	for i, at := range marks {
		k := m.chunks[uint32(at/chunk.Size)]
		if at >= m.size || k == nil || at%chunk.Size >= int64(k.loc.Valid) {
			continue
		}
		if out[i], _ = m.below(k.loc.Stripe, i); k.loc.Bare {
			continue
		}
		if c := k.set[m.s.rnd.IntN(len(k.set))].copies[k.loc.Chunk]; c != nil && c.read().filled(i) {
			out[i] = c.read().data[i]
		}
	}
	return out
}
