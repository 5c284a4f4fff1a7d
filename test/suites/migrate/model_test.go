package main

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/varvefs/varve/chunk"
)

const (
	chunks   = 250
	maxWrite = 96 << 10 // bytes; the store logs this much as one entry, so a write is there whole or not at all
)

// content is a chunk. Its bytes never change; the zero content is a chunk that does not exist.
type content struct {
	version chunk.Version
	bytes   []byte // maxLength of them
}

func (c content) digest() digest { return digest{c.version, chunk.Sum(c.bytes)} }

// model is the chunks that a store must hold.
type model struct {
	durable  map[chunk.ID]content
	inFlight map[chunk.ID]content // what a chunk may hold instead, while its change is unacknowledged
}

func (m *model) clone() *model { return &model{maps.Clone(m.durable), maps.Clone(m.inFlight)} }

// draw returns random changes of different chunks, and notes them as in flight.
func (m *model) draw(rnd *rand.Rand, n int, clones bool) (changes []change) {
	ids := rnd.Perm(chunks)
	for i := range n {
		c := change{Chunk: chunk.ID(1 + ids[i]), From: chunk.ID(1 + ids[n+i]), Seed: uint8(rnd.Uint32())}
		old, from := m.durable[c.Chunk], m.durable[c.From]
		c.Version, c.FromVersion = max(1, old.version), from.version
		c.Len = 1 + rnd.Uint32N([]uint32{200, 8 << 10, maxWrite, maxWrite}[rnd.IntN(4)])
		c.Off = rnd.Uint32N(maxLength - c.Len + 1)
		switch p := rnd.IntN(100); {
		case old.version == 0 && from.version != 0 && clones && p < 70:
			c.Action = clone
		case old.version == 0:
		case p < 15:
			c.Action = []action{zero, trim, remove, remove, replace}[p/3]
		}
		if c.Action == replace || rnd.IntN(10) == 0 {
			c.Version++
		}
		changes, m.inFlight[c.Chunk] = append(changes, c), after(c, old, from)
	}
	return changes
}

// after returns the contents of the chunk old after the change c. from is the source of a clone.
func after(c change, old, from content) content {
	b := slices.Clone(old.bytes)
	if b == nil || c.Action == replace {
		b = make([]byte, maxLength)
	}
	switch c.Action {
	case write, replace:
		copy(b[c.Off:], c.data())
	case zero:
		clear(b[c.Off:][:c.Len])
	case trim:
		clear(b[c.Off:])
	case remove:
		return content{}
	case clone:
		b = from.bytes
	}
	return content{c.Version, b}
}

// acknowledge records the changes in flight as durable.
func (m *model) acknowledge() {
	maps.Copy(m.durable, m.inFlight)
	clear(m.inFlight)
}

// resolve keeps those of the changes in flight that a store has after a crash.
func (m *model) resolve(found map[chunk.ID]digest) {
	maps.DeleteFunc(m.inFlight, func(id chunk.ID, c content) bool { return found[id] != c.digest() })
	m.acknowledge()
}
