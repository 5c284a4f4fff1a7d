package chunks

import (
	"math/rand/v2"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// inSnaps returns the entry for a repair. One that changes snapshots marks them as unlike their copies at other sites.
func (s *Salvage) inSnaps(op *state.Substitute) (state.Op, error) {
	switch {
	case !op.Ino.ReadOnly():
		return op, nil
	case !s.host.MastersHave(wire.Release5):
		return nil, errOldMaster
	}
	repair := &state.RepairSnap{Substitute: *op, Salt: rand.Uint64()}
	return repair, repair.Check(s.host.State())
}

// Heal replaces a lost chunk by one with the bytes that another site has for it.
func (s *Salvage) Heal(args *wire.HealChunkArgs, done func(error)) {
	s.host.Submit(&pipeline.Change{
		Touch: func() []inode.Ino { return []inode.Ino{args.Donor} },
		Op:    func(pipeline.Pending) (state.Op, error) { return new(state.HealChunk(*args)), s.checkLost(args) },
		Done: func(res state.Result) {
			if res.Code == status.OK {
				s.log.Info("a lost chunk has come from another site", "chunk", args.Chunk, "inode", args.Ino, "index", args.Index)
			}
			done(pipeline.Err(&res, nil))
		},
		Fail: done,
	})
}

// checkLost refuses to replace a chunk that can be read. Outside of mirrors it also keeps one whose copies are ahead of
// a restored master, since they have writes that no snapshot has.
func (s *Salvage) checkLost(args *wire.HealChunkArgs) error {
	st, plan := s.host.State(), s.replicas.plan
	k, exists := st.Chunk(args.Chunk)
	snap, _ := state.SnapsOf(st).Get(args.Ino.Snap())
	ahead := slices.ContainsFunc(plan.Copies(k.ID), func(c placement.CopyInfo) bool { return c.State == placement.Ahead })
	switch {
	case !exists:
		return status.NoChunk
	case (k.Bare || len(s.replicas.Valid(k.ID)) > 0) && !plan.Healing().Incomplete(k.ID) && !(stripeCensus{s.replicas}).lost(&k.ChunkSlot):
		return status.Errorf(status.Exists, "chunk %d can be read", args.Index)
	case (ahead || s.adopter.Searching()) && !state.MirrorsOf(st).Is(snap.Root):
		return status.Errorf(status.Busy, "the chunkservers may have chunk %d in a newer state; see 'varve missing'", args.Index)
	}
	return nil
}
