package link

import (
	"sync"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// TestZeroCopy: large and small calls arrive whole, also when the socket is full in between.
func TestZeroCopy(t *testing.T) {
	gate := make(chan struct{})
	s := listen(t, HandlerFunc(func(c *Conn, r *Request) { <-gate; echo(c, r) }))
	cfg := clientConfig()
	cfg.ZeroCopy = true
	c := dialWith(t, s.Addr().String(), cfg, nil)
	var replies sync.WaitGroup
	sizes := []int{1 << 20, 100, spliceFrom, 0, pipeSize + 5000, spliceFrom - 1}
	for i := range 10 * len(sizes) {
		if i == 4*len(sizes) {
			close(gate)
		}
		data := pattern(sizes[i%len(sizes)], uint64(i))
		replies.Add(1)
		c.Start(&wire.Write{Chunk: chunk.ID(i)}, data, func(r *Reply) {
			if r.Err != nil { // echo checks the bytes
				t.Errorf("call %d: %v", i, r.Err)
			}
			r.Free()
			replies.Done()
		})
	}
	replies.Wait()
	c.Close()
	if <-c.ended; c.out.splicer == nil || c.out.splicer.pipe == nil {
		t.Error("no pipe was used")
	}
}
