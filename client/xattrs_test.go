package client

import (
	"errors"
	"fmt"
	"testing"

	"github.com/varvefs/varve/status"
)

// The mount acknowledges no attribute that the master then refuses.
func TestAcknowledgedXattrsAreStored(t *testing.T) {
	cl := startCluster(t, 1, false)
	c, other := cl.confined(cl.credentialFor("tenant"), nil), cl.connect(nil)
	alone(t, c, "d")
	for size, fit := range map[int]int{0: 256, 2000: 64} {
		f := create(t, c, fmt.Sprint("f", size))
		for i := range fit + 1 {
			err := c.SetXattr(bg, f.Ino(), fmt.Sprint("user.", i), make([]byte, size), 0, false)
			if i < fit && err != nil || i == fit && !errors.Is(err, status.NoSpace) {
				t.Fatalf("attribute %d of %d bytes: %v", i, size, err)
			}
		}
		if _, err := other.GetXattr(bg, f.Ino(), fmt.Sprint("user.", fit-1)); err != nil {
			t.Error(err)
		}
		_ = f.Close()
	}
}
