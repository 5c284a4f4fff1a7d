package writeback

import (
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// TestLeaseOutlastsASurveyWithoutIt: a chunk that comes to its end while others are surveyed is given back by the next
// Commit, together with its holes.
func TestLeaseOutlastsASurveyWithoutIt(t *testing.T) {
	for name, c := range map[string]struct {
		how    How
		now    int64
		closed bool
	}{"idle": {CommitIdle, 1 + leaseIdle, false}, "closed": {CommitIdle, 3, true}, "yielded": {CommitYielded, 3, false}} {
		f := fileForTest()
		w := f.Use(1, 0)
		w.Lease(wire.ChunkLoc{Chunk: 7, Version: 2, Min: 1, Valid: chunk.Size, Replicas: []wire.Replica{{Server: 1}}})
		f.MayHole(1, 0)
		commit := func(asked int64, closed bool) (m wire.CommitFile) {
			f.Claim()
			defer f.Unclaim()
			list := f.Survey(asked, c.how, closed)
			f.Surveyed(asked, list, make([]uint32, len(list)))
			w.Yield()
			f.Compose(c.now, c.how, c.closed, &m)
			return m
		}
		if m := commit(2, false); len(m.Ended) > 0 {
			t.Errorf("%s: the lease ends without a survey", name)
		}
		if m := commit(c.now, c.closed); len(m.Ended) != 1 || len(m.Filled) != 1 {
			t.Errorf("%s: the next Commit is %+v", name, m)
		}
	}
}
