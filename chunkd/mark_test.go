package chunkd

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment"
)

// TestMarkIsKept: a chunkserver stores the first mark of a term at once and the last one when it stops, and registers
// with it. A master that is behind cannot take it back.
func TestMarkIsKept(t *testing.T) {
	m, dir := newMaster(t), t.TempDir()
	give := func(k chunk.Mark) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.mark = k
	}
	first, last := chunk.Mark{Term: 5, Index: 10}, chunk.Mark{Term: 5, Index: 11}
	give(first)
	s := start(t, m, dir)
	eventually(t, "the mark is stored", func() bool { return segment.MarkOf(s.shelf.all()[0].store) == first })
	give(last)
	eventually(t, "the next one is heard", func() bool { return s.mark.get() == last })
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	give(first)
	s = start(t, m, dir)
	m.mu.Lock()
	defer m.mu.Unlock()
	if have := m.regs[s.ID()].Mark; have != last || s.mark.get() != last {
		t.Errorf("it registers with %v and has %v, want %v", have, s.mark.get(), last)
	}
}
