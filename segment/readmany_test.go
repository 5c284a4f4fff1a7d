package segment

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
)

// TestTryReads: reads of stored bytes, bytes in flight and holes give what Read gives. Those that it refuses are left.
func TestTryReads(t *testing.T) {
	onDisks(t, func(t *testing.T, d engine.Disk) {
		s := mustOpen(t, smallConfig(d))
		if !s.queues {
			s.queues = true // it is only slower there
		}
		m, rnd := &sample{t: t, id: 7, bytes: make([]byte, 300_000)}, rand.New(rand.NewPCG(1, 2))
		for round := range 60 {
			m.scribble(s, rnd, round)
			wants := []Want{
				{Chunk: 8, Highest: 9}, {Chunk: 7, Lowest: 5, Highest: 9},
				{Chunk: 7, Highest: 9, Off: chunk.Size, Buf: make([]byte, 1)},
			}
			refused := len(wants)
			for range round {
				n := 1 + rnd.IntN(20_000)
				wants = append(wants, Want{Chunk: 7, Highest: 9, Off: rnd.Uint32N(280_000), Buf: fill(n, 1)})
			}
			s.TryReads(wants)
			for i, w := range wants {
				if w.Done != (i >= refused) {
					t.Fatalf("read %d is done: %v", i, w.Done)
				}
				if w.Done && (!bytes.HasPrefix(m.bytes[w.Off:], w.Buf) || chunk.Verify(w.Sums, w.Off, w.Buf) >= 0) {
					t.Fatalf("wrong bytes or sums at %d", w.Off)
				}
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}
