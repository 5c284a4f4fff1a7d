package client

import (
	"bytes"
	"testing"
)

// TestSendingWaitsForACut: what was written before a truncation may begin to be sent at any time, as the
// kernel tells the end of an open file late. While the master cuts, nothing may be under way.
func TestSendingWaitsForACut(t *testing.T) {
	cl := newCluster(t, 2, false)
	a, b := cl.connect(nil), cl.connect(nil)
	for round := range 40 {
		f := create(t, a, "f")
		want := pattern(40000, uint64(round))
		write(t, f, want, 0)
		if err := f.Sync(bg, false); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			want = want[:len(want)-3000]
			truncate(t, a, f.Ino(), uint64(len(want)))
			more := pattern(5000, uint64(len(want)))
			write(t, f, more, int64(len(want)))
			want = append(want, more...)
			g := open(t, a, "f")
			stop := make(chan struct{})
			closed := make(chan struct{})
			go func() {
				defer close(closed)
				for {
					select {
					case <-stop:
						return
					default:
						g.n.mu.Lock()
						g.n.data.Push()
						g.n.mu.Unlock()
					}
				}
			}()
			want = want[:len(want)-1000]
			truncate(t, a, f.Ino(), uint64(len(want)))
			close(stop)
			<-closed
			_ = g.Close()
		}
		_ = f.Close()
		other := open(t, b, "f")
		if got := read(t, other, 0, len(want)+1); !bytes.Equal(got, want) {
			t.Fatalf("round %d: %d of %d bytes, with %d zeros, are not what was written", round, len(got), len(want), bytes.Count(got, []byte{0}))
		}
		_ = other.Close()
		if err := a.Remove(bg, a.Root(), "f", false); err != nil {
			t.Fatal(err)
		}
	}
}
