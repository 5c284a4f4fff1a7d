package segment

import (
	"testing"

	"github.com/varvefs/varve/chunk"
)

// TestMore: writes that announce more share a frame, which leaves for each of the reasons that there are.
func TestMore(t *testing.T) {
	for name, end := range map[string]func(w *world){
		"push":       func(w *world) { w.s.Push() },
		"last write": func(w *world) { w.tiny(0) },
		"sync":       func(w *world) { w.must(w.s.Sync([]chunk.ID{1})) },
		"a wait": func(w *world) {
			w.s.mu.Lock()
			w.s.wait()
			w.s.unlock()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, name, 1, blockSize)
			w.tiny(0)
			w.disk.Drain()
			before := w.s.stat.frames.Get()
			for i := range uint32(5) {
				w.must(w.write(Write{Chunk: 1, Version: 1, Off: 1000 * i, Data: w.fill(300), More: true}))
			}
			if n := len(w.disk.Pending()); n != 0 {
				t.Fatalf("%d frames have left although more was to come", n)
			}
			w.check(w.s, true)
			end(w)
			w.disk.Drain()
			if n := w.s.stat.frames.Get() - before; n != 1 || w.s.frames.heads[headSmall].open != nil {
				t.Fatalf("%d frames have left, want one with everything", n)
			}
		})
	}
}

// TestThenAfterPush: writes in a row that each want to be durable share one frame, and hear of it when it is written.
func TestThenAfterPush(t *testing.T) {
	w := newWorld(t, "push", 1, blockSize)
	w.tiny(0)
	w.disk.Drain()
	before, durable := w.s.stat.frames.Get(), 0
	for i := range uint32(5) {
		ticket, err := w.s.Write(Write{Chunk: 1, Version: 1, Off: 1000 * i, Data: w.fill(300), More: true})
		w.must(err)
		ticket.ThenAfterPush(func(err error) { w.must(err); durable++ })
	}
	if w.s.Push(); durable > 0 {
		t.Fatal("a write is durable before the disk has it")
	}
	w.disk.Drain()
	if frames := w.s.stat.frames.Get() - before; frames != 1 || durable != 5 {
		t.Fatalf("%d writes are durable in %d frames, want 5 in 1", durable, frames)
	}
}
