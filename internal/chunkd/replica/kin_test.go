package replica

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// searcher is a chunkserver on which each chunk has a clone, and that takes a quarter of its time to find that.
type searcher struct {
	*fake
	searches int
}

func (s *searcher) LateForKin() bool                  { return s.searches >= 4 }
func (s *searcher) Find(chunk.ID) (Disk, Info, error) { return s, Info{}, nil }
func (s *searcher) Shares(chunk.ID) bool              { return true }

func (s *searcher) Kin(id chunk.ID, _ func() bool) []wire.Relative {
	s.searches++
	return []wire.Relative{{Chunk: id}, {Chunk: id + 100}}
}

func TestFindKinAnswersInTime(t *testing.T) {
	reply := findKin(&searcher{fake: newFake(nil)}, &wire.FindKin{Chunks: []chunk.ID{1, 101, 2, 3, 4, 5, 6, 7}})
	if len(reply.Families) != 4 || reply.Left != 3 {
		t.Errorf("%+v", reply)
	}
}

// drainedHeir has all kin. Of its sources only server 2 still has the kin, too, and names the first one that is asked for.
type drainedHeir struct{ shared []chunk.ID }

func (*drainedHeir) Has(wire.Copy) bool                { return true }
func (*drainedHeir) Check(wire.Copy, wire.Range) error { return nil }

func (*drainedHeir) Ask(r wire.Replica, _ *wire.Common) []wire.CommonRun {
	if r.Server != 2 {
		return nil
	}
	return []wire.CommonRun{{Range: wire.Range{Len: 4096}}}
}

func (h *drainedHeir) Share(k wire.Copy, _ wire.Range) error {
	h.shared = append(h.shared, k.Chunk)
	return nil
}

// A source that is drained has lost the members of the first batch when the second one comes.
func TestSecondBatchOfAFamilySharesWithTheFirst(t *testing.T) {
	earlier, batch := wire.Copy{Chunk: 1, Length: chunk.Size}, []wire.Copy{{Chunk: 2}, {Chunk: 3}}
	m := &wire.ReplicateMany{
		From: []wire.Replica{{Server: 1}, {Server: 2}}, Copies: batch, Families: [][]wire.Copy{append([]wire.Copy{earlier}, batch...)},
	}
	all, heir := newTurns(m), &drainedHeir{}
	for i := range batch {
		order := all.order(m, i)
		if rest := Inherit(heir, order, 3, []wire.Range{{Len: 4096}}); len(rest) > 0 || len(order.Loc.Replicas) != 1 {
			t.Errorf("member %d fetches %v from %v", i, rest, order.Loc.Replicas)
		}
		all.made(i, order)
	}
	if !slices.Equal(heir.shared, []chunk.ID{1, 1}) { // server 2 cannot know what server 1 has given for chunk 2
		t.Errorf("the members share with %v", heir.shared)
	}
}
