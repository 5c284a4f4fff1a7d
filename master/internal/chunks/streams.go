package chunks

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Streams has the parts into which mounts code the chunks that they write: one set for a lease at most. Nothing of it
// outlasts the term, so a mount whose parts are from an earlier leader writes them again. The caller checks W.
type Streams struct {
	*term
	replicas     *Replicas
	health       *Health
	recovery     *Recovery
	versions     *versions
	coding       *Coding
	reservations *reservations
	recoder      *recoder

	byChunk map[chunk.ID]*stream
}

// stream is the parts of one lease.
type stream struct {
	session uint64
	k       uint8
	since   time.Time
	set     *reservation // nil while the numbers are being logged
}

// streamLimit is how long a mount has to write its parts. They hold up drains.
const streamLimit = boundToken

// leased returns a chunk that a session may write, at the place that its request names.
func (s *Streams) leased(session uint64, ino inode.Ino, index uint32, id chunk.ID) (state.ChunkInfo, error) {
	c, ok := s.host.State().Chunk(id)
	if !ok || c.Ino != ino || c.Index != index || c.Lease != session || s.recovery.Has(id) || s.versions.ending[id] {
		return c, status.Errorf(status.NoLease, "chunk %v", id)
	}
	return c, nil
}

// NewParts answers a wire.NewParts.
func (s *Streams) NewParts(session uint64, mount Mount, m *wire.NewParts, done func(*wire.PartsReply, error)) {
	to, err := s.draw(session, m)
	if err != nil {
		done(nil, err)
		return
	}
	to.mount = mount.Conn
	own := &stream{session: session, k: to.rule.Code().K, since: s.host.Now()}
	s.byChunk[m.Chunk] = own
	s.reservations.reserve(to, func(set *reservation, err error) {
		if err == nil {
			if _, err = s.leased(session, m.Ino, m.Index, m.Chunk); err == nil && s.byChunk[m.Chunk] != own {
				err = status.Errorf(status.NoChunk, "chunk %v: its parts were dropped", m.Chunk)
			}
		}
		if err != nil {
			if s.byChunk[m.Chunk] == own {
				delete(s.byChunk, m.Chunk)
			}
			if set != nil {
				s.reservations.drop(set)
			}
			done(nil, err)
			return
		}
		own.set = set
		reply := &wire.PartsReply{K: own.k, Parts: slices.Clone(set.parts)}
		for i := range reply.Parts {
			reply.Parts[i].Token = s.replicas.tokens.tokenToMakePart(&mount, m.Ino, &reply.Parts[i])
		}
		done(reply, nil)
	})
}

// draw drops the parts that a lease has, and places new ones.
func (s *Streams) draw(session uint64, m *wire.NewParts) (*layout, error) {
	c, err := s.leased(session, m.Ino, m.Index, m.Chunk)
	if err != nil {
		return nil, err
	}
	s.drop(c.ID)
	rule := s.policy(c.Ino, class.Write).Rule()
	switch {
	case !c.Fresh:
		return nil, status.Errorf(status.Invalid, "chunk %v has copies from before its lease", c.ID)
	case !s.coding.codable(rule):
		return nil, status.Errorf(status.NoServers, "chunk %v cannot be coded now", c.ID)
	}
	targets := s.replicas.plan.Stripes().Draw(s.nanos(), rule, slices.Concat(m.Exclude, s.health.shunned(session)))
	if targets == nil {
		return nil, status.Errorf(status.NoServers, "chunk %v: too few failure domains for %v", c.ID, rule.Code())
	}
	return &layout{targets: targets, rule: rule}, nil
}

// Seal makes the entry for a wire.SealStripe, which the caller logs at once. It calls sealed when it knows whether
// that was applied.
func (s *Streams) Seal(session uint64, m *wire.SealStripe) (op state.Op, sealed func(bool), err error) {
	if _, err = s.leased(session, m.Ino, m.Index, m.Chunk); err != nil {
		return nil, nil, err
	}
	own := s.byChunk[m.Chunk]
	switch {
	case m.Length == 0 || m.Length > chunk.Size:
		return nil, nil, status.Errorf(status.Invalid, "a stripe of %d bytes", m.Length)
	case own == nil || own.set == nil || !slices.Equal(own.set.ids, m.Parts):
		return nil, nil, status.Errorf(status.NoChunk, "chunk %v: its parts were dropped", m.Chunk)
	}
	if err = s.reservations.intact(own.set); err == nil && !s.coding.allows() {
		err = s.coding.Lacking()
	}
	if err != nil {
		s.drop(m.Chunk)
		return nil, nil, status.Errorf(status.NoChunk, "chunk %v: its parts were dropped: %v", m.Chunk, err)
	}
	delete(s.byChunk, m.Chunk)
	made := state.NewStripe{K: own.k, Length: m.Length, Parts: own.set.ids}
	return &state.SealStripe{Ino: m.Ino, Index: m.Index, Chunk: m.Chunk, NewStripe: made}, func(applied bool) {
		if !applied {
			s.reservations.drop(own.set)
			return
		}
		s.reservations.entered(own.set)
		s.recoder.stats.Sealed++
	}, nil
}

// Hide makes the entry for a wire.Hide.
func (s *Streams) Hide(session uint64, m *wire.Hide) (state.Op, error) {
	c, err := s.leased(session, m.Ino, m.Index, m.Chunk)
	switch {
	case err != nil:
		return nil, err
	case !c.Coded:
		return nil, status.Errorf(status.Invalid, "chunk %v has no stripe", c.ID)
	}
	return &state.Hide{Ino: m.Ino, Index: m.Index, Chunk: m.Chunk, From: m.From, To: m.To}, nil
}

// drop gives up the parts of a lease, if it has any.
func (s *Streams) drop(id chunk.ID) {
	if own := s.byChunk[id]; own != nil && own.set != nil {
		s.reservations.drop(own.set)
	}
	delete(s.byChunk, id)
}

// tick drops the parts of writers that are gone, or too slow.
func (s *Streams) tick() {
	for _, id := range slices.Sorted(maps.Keys(s.byChunk)) {
		own := s.byChunk[id]
		c, _ := s.host.State().Chunk(id)
		if c.Lease != own.session || s.recovery.Has(id) || s.host.Now().Sub(own.since) > streamLimit {
			s.drop(id)
		}
	}
}
