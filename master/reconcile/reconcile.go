// Package reconcile decides which copies of a leased chunk count, when its writer says that some have failed
// (Raise) or is gone itself (Table, Lost). The copies may differ in what was never acknowledged: of a dead writer's
// the one that has seen most is the chunk from then on, and those that are equal to it; the others are replaced.
//
// The loop of package master owns a Table and calls all that is here. It is pure: what is known comes in, with the
// time in nanoseconds from any beginning; what is to be done goes out as a Step. The loop asks the chunkservers and
// writes the changelog, then has the next step chosen:
//
//	Begin -> Settle -> Settled -> HearNews -> Heard            the writer's last words and all copies are known
//	      -> ReadNotes -> Noted -> LogNote -> NoteLogged       what the writer has synced is known
//	      -> Reassign -> Reassigned                            no later leader finds more
//	      -> Compare -> Compared -> Equalize or EndLease       its copies are equal, its lease is over
//	                             -> Abandon                    it has no copy, and is missing like any chunk at rest
//
// While a chunkserver or disk is away that may have synced writes which the others lack, the chunk rests and is begun
// anew. No time ends that: only its return, or the operator who forgets it.
package reconcile

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Chunk is what else there is to know.
type Chunk struct {
	Version chunk.Version // by the changelog
	Min     chunk.Version // the oldest that counts
	Leased  bool          // else all copies are newer than the changelog says, and are adopted
	Fresh   bool          // nothing in it was ever committed
	Written bool          // its copies may have had durable bytes, whatever those say that answer
	Lost    bool          // see lostWrites
	Behind  bool          // it lies behind the end of its file: nothing in it was acknowledged by fsync
	Away    bool          // a chunkserver that was not asked may have a copy that the writer wrote to
	Late    bool          // go on without the copies that are away, and lose what only they have. The master never does
	Tried   chunk.Version // to which this master has had copies raised, without success; 0: none
	Skip    chunk.Version // so many versions former masters may have given to copies that are away, see skipped
	Coded   bool          // its copies are an overlay, and equal only if their holes are

	OlderAway bool // see Facts
	Unsynced  bool // one of Facts.Witnesses has a copy from before the lease
}

// What skipped leaves out: stride versions for each of the last strides masters.
const (
	stride  = 16 // more often a master does not raise the copies of one chunk without success
	strides = 1000
)

// skipped is how many versions a master leaves out. Copies are raised before the changelog knows. When the master
// died in between, copies with a new version are left that do not count in the end, where others are chosen. These must
// not get the same version: after one more restart nobody could tell them apart. So a master that has not granted
// the lease itself (known) gives versions of its own.
func skipped(known bool, epoch uint64) chunk.Version {
	if known {
		return 0
	}
	return chunk.Version(1+epoch%strides) * stride
}

// digest is a chunkserver's answer to wire.Digest.
type digest = Answer[wire.DigestReply]

// Choose picks the copies to go on from, when all that were asked have answered, for Equalize. It says
// EndLease if the chunk was never written, Abandon if no copy is left, and Rest while a chunkserver is away that may know
// better.
func Choose(c Chunk, answers []digest) Step {
	least := c.Min
	if !c.Leased {
		least = c.Version + 1
	}
	best := bestOf(answers, least)
	missing := c.Away || slices.ContainsFunc(answers, func(a digest) bool { return silent(a.Err) })
	setBack := func(a digest) bool { return a.Err == nil && a.Reply.Version == 0 && a.Reply.Length > 0 }
	c.Written = c.Written || slices.ContainsFunc(answers, setBack) // a member without a copy may have lost its disk
	if c.Lost && c.Leased {                                        // a copy from before the lease would show old bytes
		best, c.Written = nil, true
	}
	switch {
	case best == nil && c.Fresh && (!missing && !c.Written || c.Behind):
		return Step{Action: EndLease}
	case best == nil && c.Leased && !missing && (c.Written || c.Late || !c.OlderAway):
		return Step{Action: Abandon}
	case best == nil:
		return Step{}
	case (best.Reply.Version < c.Version || !c.Leased) && missing && !c.Unsynced && !c.Late:
		return Step{} // this copy may have missed writes that one has that is away
	}
	step := Step{
		Action: Equalize, Best: best.Server, Version: best.Reply.Version, Next: c.next(best.Reply.Version, missing),
		Doubt: best.Reply.Version < c.Version && missing && !c.Unsynced,
	}
	for i := range answers {
		if a := &answers[i]; same(a, best) && (!c.Coded || a.Reply.Runs == best.Reply.Runs) {
			step.Servers = append(step.Servers, a.Server)
		}
	}
	return step
}

// next is the version that the best copies get. Under a lease Skip counts from the changelog's version, not from what
// failed attempts have left: else this master's attempts could overtake the next one's, and a copy that is away would
// stay ahead of the changelog, until the chunk reached its version and took it for valid.
func (c *Chunk) next(best chunk.Version, missing bool) chunk.Version {
	switch highest := max(best, c.Version, c.Tried); {
	case !missing:
		return highest + 1
	case !c.Leased: // the changelog has lost the versions
		return highest + c.Skip + 1
	default:
		return max(highest, c.Version+c.Skip) + 1
	}
}

// bestOf finds the copy that has seen most, of those that are at least at a
// version; nil: there is none. Of equals it is that of the server with the lowest
// identity, so that the order in which they answered does not matter.
func bestOf(answers []digest, least chunk.Version) (best *digest) {
	for i := range answers {
		if a := &answers[i]; a.Err == nil && a.Reply.Version >= least && (best == nil || compare(a, best) > 0) {
			best = a
		}
	}
	return best
}

// compare orders copies by what they have seen. Those of one version all have what was synced, so a whole one is better
// than a damaged one with more.
func compare(a, b *digest) int {
	x, y := &a.Reply, &b.Reply
	if x.Version == y.Version && x.Damaged != y.Damaged {
		if x.Damaged {
			return -1
		}
		return 1
	}
	order := cmp.Or(cmp.Compare(x.Version, y.Version), cmp.Compare(x.Writes, y.Writes), cmp.Compare(x.Length, y.Length))
	switch {
	case order != 0 || x.Doubted == y.Doubted:
		return cmp.Or(order, cmp.Compare(b.Server, a.Server))
	case x.Doubted: // it may lack writes from before its count began
		return -1
	}
	return 1
}

// same tells whether a copy has the same bytes as the best. If that is damaged, each of its version is needed.
func same(a, best *digest) bool {
	x, y := &a.Reply, &best.Reply
	return a.Err == nil && x.Version == y.Version &&
		(y.Damaged || !x.Damaged && x.Length == y.Length && slices.Equal(x.Blocks, y.Blocks))
}

// silent tells whether a server may have a copy and does not say what is in it.
func silent(err error) bool {
	code := status.CodeOf(err)
	return code != status.OK && code != status.NoChunk
}
