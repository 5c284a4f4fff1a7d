package reconcile

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// Outdated compares the copies of a chunk whose lease has ended in order, of which some are doubted: see wire.Audit. It
// returns those that are outdated, and of these the ones that have provably missed writes. Copies that cannot be
// compared are left as they are.
//
// The copy with most writes is right. One that is not doubted may lack some, too: it was trusted while the others were
// away. But it wins where counts say nothing: if it is a new copy, which counts none, or the master has trimmed it.
func Outdated(c *state.ChunkInfo, answers []digest) (outdated, behind []chunk.Server) {
	answers = slices.DeleteFunc(slices.Clone(answers), func(a digest) bool {
		return a.Err != nil || a.Reply.Damaged || a.Reply.Version != c.Version
	})
	trusted := slices.DeleteFunc(slices.Clone(answers), func(a digest) bool { return a.Reply.Doubted })
	best, cut := bestOf(answers, c.Version), c.Valid < chunk.Size
	if first := bestOf(trusted, c.Version); first != nil && (cut || first.Reply.Writes == 0 || first.Reply.Writes == best.Reply.Writes) {
		best = first
	}
	for i := range answers {
		a := &answers[i]
		if !a.Reply.Doubted && !best.Reply.Doubted || same(a, best) && (!c.Coded || a.Reply.Runs == best.Reply.Runs) {
			continue
		}
		outdated = append(outdated, a.Server)
		if !cut && a.Reply.Writes < best.Reply.Writes && (a.Reply.Doubted || a.Reply.Writes > 0) {
			behind = append(behind, a.Server)
		}
	}
	return outdated, behind
}

// lostWrites counts the copies of a leased chunk that have version 0, because their disks have lost writes. It returns 0
// if another copy shows what was acknowledged under the lease: one that has its version, or a member of the set that has
// nothing of it. If the set is not known, a copy from before the lease counts as a member, since the leader makes the
// others stale before the first write. But not if the outdated ones alone may have been a whole set. An outdated copy
// outside the set may be on a disk that has come from a member, which then has no copy and is no witness.
func lostWrites[R any](f *Facts, answers []Answer[R], version func(*R) chunk.Version) (outdated int) {
	older, moved, without := 0, 0, 0
	for i := range answers {
		a := &answers[i]
		switch v, member := version(&a.Reply), slices.Contains(f.Set, a.Server); {
		case a.Err != nil && status.CodeOf(a.Err) != status.NoChunk:
		case a.Err == nil && v == 0:
			if member || len(f.Set) == 0 {
				outdated++
			} else {
				moved++
			}
		case member && a.Err != nil:
			without++
		case member || v >= f.Chunk.Version:
			return 0
		case v >= f.Chunk.Min:
			older++
		}
	}
	if without > moved {
		return 0
	}
	if goal := int(f.Chunk.Goal); len(f.Set) == 0 && older > 0 && (outdated < goal || older >= goal) {
		return 0
	}
	return outdated + moved
}
