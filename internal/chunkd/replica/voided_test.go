package replica

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

func TestVoided(t *testing.T) {
	const self, root = 1, 9
	here := wire.TargetsOf(&wire.ChunkLoc{Replicas: []wire.Replica{{Server: self}}})
	var v Voided
	check := func(what string, id chunk.ID, epoch, serial uint64, targets wire.Targets, writes, reads bool) {
		t.Helper()
		tok, to := &wire.Token{Chunk: id, Epoch: epoch}, &wire.Binding{Root: root, Serial: serial, Targets: targets}
		if w, r := v.CheckWrite(tok, to), v.CheckRead(tok, to, self); (w == nil) != writes || (r == nil) != reads {
			t.Errorf("%s: write: %v; read: %v", what, w, r)
		}
	}
	v.Add(&wire.VoidTokens{Epoch: 2, All: true, Serial: 10})
	v.Add(&wire.VoidTokens{Epoch: 1, All: true, Serial: 99}) // of a deposed leader
	check("an earlier epoch", 1, 1, 100, here, false, false)
	check("before the greeting", 1, 2, 10, here, false, false)
	check("after it", 1, 2, 11, here, true, true)

	ended := []wire.VoidLease{{Chunk: 1, Serial: 20}, {Chunk: 2, Serial: 20, Reads: true}}
	v.Add(&wire.VoidTokens{Epoch: 2, Leases: ended})
	check("an ended lease", 1, 2, 20, here, false, true)
	check("an unwritten lease", 2, 2, 20, here, false, false)
	check("the next lease", 2, 2, 21, here, true, true)
	check("of the next leader", 2, 3, 1, here, true, true)

	v.Add(&wire.VoidTokens{Epoch: 2, Roots: []wire.VoidRoot{{Root: root, Serial: 30}, {Root: root + 1, Serial: 99}}})
	check("an ended lease in a root that was left", 1, 2, 20, here, false, false)
	check("an open lease there", 3, 2, 20, here, true, true)
	check("a reader, or a writer on another chunkserver", 3, 2, 30, nil, true, false)
	check("a later reader", 3, 2, 31, nil, true, true)

	const first, many = 100, 3 * leasesKept
	for i := range uint64(many) {
		v.Add(&wire.VoidTokens{Epoch: 2, Leases: []wire.VoidLease{{Chunk: chunk.ID(first + i), Serial: first + i}}})
	}
	if n := len(v.leases) + len(v.older); n > 2*leasesKept {
		t.Errorf("%d leases are kept", n)
	}
	for i := uint64(first); i < first+many; i++ {
		if v.CheckWrite(&wire.Token{Chunk: chunk.ID(i), Epoch: 2}, &wire.Binding{Serial: i}) == nil {
			t.Fatalf("the lease of chunk %d is forgotten, and its token writes", i)
		}
	}
	check("an open lease that is not as old", 3, 2, first+many-leasesKept, here, true, true)

	v.Add(&wire.VoidTokens{Epoch: 2, All: true, Serial: first + many - 2})
	check("a lease that has ended after a late greeting", first+many-1, 2, first+many-1, here, false, true)
	if v.Add(&wire.VoidTokens{Epoch: 3, All: true}); len(v.leases)+len(v.older) > 0 {
		t.Error("the leases of an earlier leader are kept")
	}
}
