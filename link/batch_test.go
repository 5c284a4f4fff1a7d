package link

import (
	"errors"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestBatch: answers leave together and in order, when one for another connection follows or with Flush.
func TestBatch(t *testing.T) {
	const each = 200
	came := make(chan *Request, each)
	s := listen(t, HandlerFunc(func(_ *Conn, r *Request) { r.Free(); came <- r }))
	var b Batch
	answer := func(c *Conn) <-chan int {
		done := make(chan int, each)
		for i := range each {
			c.Start(&wire.Ping{}, nil, func(r *Reply) {
				if errors.Is(r.Err, status.NotFound) != (i%2 == 1) {
					t.Errorf("answer %d: %v", i, r.Err)
				}
				r.Free()
				done <- i
			})
			r := <-came
			if r.Batch = &b; i%2 == 1 {
				r.Fail(status.NotFound)
			} else {
				r.Reply(nil, nil, nil)
			}
		}
		return done
	}
	expect := func(c *Conn, done <-chan int) {
		t.Helper()
		for i := range each {
			if got := <-done; got != i {
				t.Fatalf("answer %d came in place %d", got, i)
			}
		}
		if n := c.rd.progress.Load(); n > each/4 { // with the handshake, and signs of life
			t.Errorf("%d answers came in %d parts", each, n)
		}
	}
	first, second := dial(t, s, nil), dial(t, s, nil)
	one, two := answer(first), answer(second)
	expect(first, one)
	b.Flush()
	expect(second, two)
}
