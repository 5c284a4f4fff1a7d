package master

import (
	"testing"

	"github.com/varvefs/varve/wire"
)

// TestUnreservedIsSharedOut: mounts that come one after the other are never allowed more together than the
// disk has for it, and end up with about equal parts.
func TestUnreservedIsSharedOut(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	all := newChunkd(t, m, 1).disks()[0].Unreserved()
	var mounts []*mount
	parts := make([]uint64, 6)
	ping := func(i int) {
		var reply wire.PingReply
		mounts[i].must(&wire.Ping{}, &reply)
		parts[i] = reply.Unreserved
		var sum uint64
		for _, p := range parts {
			sum += p
		}
		if parts[i] == 0 || sum > all {
			t.Fatalf("mounts may accept %v of %d bytes", parts, all)
		}
	}
	for i := range parts {
		mounts = append(mounts, newMount(t, m))
		ping(i)
	}
	for i := range 3 * len(parts) {
		ping(i % len(parts))
	}
	for _, p := range parts {
		if p < all/uint64(2*len(parts)) {
			t.Fatalf("mounts may accept %v of %d bytes", parts, all)
		}
	}
}
