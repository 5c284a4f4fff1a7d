package client

import (
	"bytes"
	"testing"
)

// TestOvertakenRead: a read that may have the bytes of later writes of its mount does not end at the earlier size.
func TestOvertakenRead(t *testing.T) {
	a := newCluster(t, 1, false).connect(nil)
	for name, end := range map[string]func(*Reading, []byte) (int, error){
		"End": func(r *Reading, _ []byte) (int, error) { return r.End(bg) },
		"EndInView": func(r *Reading, p []byte) (int, error) {
			n, view, err := r.EndInView(bg)
			copy(p, bytes.Join(view.Parts, nil))
			view.Release()
			return n, err
		},
	} {
		f, want := create(t, a, name), pattern(300_000, 1)
		write(t, f, want[:200_000], 0)
		if err := f.Sync(bg, false); err != nil {
			t.Fatal(err)
		}
		p := make([]byte, 2*len(want))
		r, err := f.BeginRead(bg, p, 0)
		if err != nil {
			t.Fatal(err)
		}
		write(t, f, want[200_000:], 200_000)
		if n, err := end(&r, p); err != nil || !bytes.Equal(p[:n], want) {
			t.Errorf("%s: %d of %d bytes, %v", name, n, len(want), err)
		}
		_ = f.Close()
	}
}
