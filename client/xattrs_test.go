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

func TestAbsentXattrsCostOneList(t *testing.T) {
	cl := startCluster(t, 1, false)
	maker, c := cl.connect(nil), cl.connect(nil)
	f := create(t, maker, "f")
	succeed(t, maker.SetXattr(bg, f.Ino(), "user.there", []byte("value"), 0, false), f.Close(), maker.Close(bg))
	attr(t, c, f.Ino())
	requests := requestsOf(c, func() {
		for i := range 10 {
			if _, err := c.GetXattr(bg, f.Ino(), fmt.Sprint("user.", i)); !errors.Is(err, status.NoAttr) {
				t.Errorf("attribute %d: %v", i, err)
			}
		}
	})
	if value, err := c.GetXattr(bg, f.Ino(), "user.there"); requests > 2 || string(value) != "value" {
		t.Errorf("after %d requests: %q, %v", requests, value, err)
	}
}
