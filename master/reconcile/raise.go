package reconcile

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Raise lifts the copies of a leased chunk above those that have missed something.
// First the copies are raised, then the changelog notes it: if the master dies in between,
// the copies are ahead of the changelog and the mount asks again.
//
// No copy may have the new version but those that the writer goes on with. One whose chunkserver does not
// answer may have been raised all the same: then the others are raised once more.
type Raise struct {
	Chunk   chunk.ID
	Failed  []chunk.Server // as the writer says, and for Anew those that do not answer
	Ask     []chunk.Server // to be raised
	Low     chunk.Version  // the oldest that may be raised
	Leased  chunk.Version  // of those that were written under the lease
	Next    chunk.Version  // that they get
	Blind   bool           // a chunkserver had not told what it has when the copies were looked up
	Refill  bool           // the writer sends all bytes of the chunk again: see wire.LeaseFail.Refill
	Unused  bool           // no copy has a write of this lease that the writer could not send again
	Durable bool           // see wire.LeaseFail.Durable
	spare   []chunk.Server // of the set, and not asked since they have failed the writer
	known   bool           // the set was known
	older   bool           // else: copies from before the lease will do
	ahead   int            // how often copies were taken for being above Next
	purged  bool           // stale copies were deleted
}

// mostAhead is how far copies may be above the changelog, after orders that have led to nothing.
const mostAhead = 3

// NewRaise begins with the set of the lease, or, when that is not known, with the likely copies:
// whoever has the writer's last writes is at the chunk's Version.
func NewRaise(c *state.ChunkInfo, set, likely, failed []chunk.Server, epoch uint64) *Raise {
	r := &Raise{Chunk: c.ID, Failed: failed, Low: c.Min, Leased: c.Version, Next: c.Version + 1, known: len(set) > 0}
	r.Next += skipped(r.known, epoch)
	if !r.known {
		set, r.Low = likely, c.Version
	}
	if r.Ask = without(set, failed); len(r.Ask) == 0 {
		r.Ask = set // all have failed the mount: perhaps they answer the master
	}
	r.spare = without(set, r.Ask)
	return r
}

// Behind sorts the answers to an order for the versions from Leased on. Copies that the writer has not reached under this
// lease need an order of their own, for those from Low to just below Leased: their notes must not go along, see wire.SetVersion.
// With Durable it has reached all, so one that is behind has lost writes.
func (r *Raise) Behind(answers []Answer[wire.Empty]) (behind []chunk.Server, final []Answer[wire.Empty]) {
	for _, a := range answers {
		if r.Low < r.Leased && !r.Durable && status.CodeOf(a.Err) == status.StaleVersion {
			behind = append(behind, a.Server)
		} else {
			final = append(final, a)
		}
	}
	return behind, final
}

// Outcome is what became of a Raise.
type Outcome uint8

// The outcomes.
const (
	Raised Outcome = iota // the servers are the set from now on
	Again                 // ask again, with what is set now
	Anew                  // no copy has what the writer would not send again: any servers will do; these are there
	Purge                 // have these delete their copies if they are older than the chunk's Min, and ask again
)

// Judge looks at the answers of all that were asked. missing: a chunkserver is away that may have a copy.
func (r *Raise) Judge(c *state.ChunkInfo, missing bool, answers []Answer[wire.Empty]) (Outcome, []chunk.Server, error) {
	missing = missing || r.Blind // it may have come since, but nobody has asked it
	good := Good(answers)
	var empty, unsure []chunk.Server
	var others []chunk.Server // their copies have another version than any that was to be raised
	for i := range answers {
		switch a := &answers[i]; {
		case status.CodeOf(a.Err) == status.NoChunk:
			empty = append(empty, a.Server)
		case a.unsure():
			unsure = append(unsure, a.Server) // it may have what nobody else has
		case status.CodeOf(a.Err) == status.StaleVersion:
			others = append(others, a.Server)
		}
	}
	switch {
	case c.Version >= r.Next:
		return 0, nil, status.Errorf(status.StaleVersion, "chunk %v is at version %d", r.Chunk, c.Version)
	case len(good) > 0 && len(unsure) > 0:
		r.Ask = without(r.Ask, unsure)
		r.Next++
		return Again, nil, nil
	case len(good) == 0 && len(others) > 0 && r.Refills(c) && !r.purged:
		// A server that has joined the set may have a copy from an earlier one, of which no master has heard. Or its copy
		// has version 0.
		r.purged = true
		return Purge, others, nil
	case len(others) > 0 && r.ahead < mostAhead && (len(good) > 0 || r.Low == c.Min || r.Durable && !missing):
		r.ahead++
		r.Next++
		return Again, nil, nil
	case len(good) == 0 && len(unsure) > 0 && r.known && r.Refills(c): // the writer has all that they may have
		r.Failed = slices.Concat(r.Failed, unsure)
		r.Next++
		return Anew, empty, nil
	case len(good) == 0 && len(unsure) > 0:
		return 0, nil, status.Errorf(status.NoServers, "chunk %v: of its chunkservers none answers: %v", r.Chunk, unsure)
	case !r.known && len(good) == 0 && !r.older && missing && !(r.Unused && (c.Fresh || len(others) > 0)):
		// Older copies must not be raised: those with the last writes would not differ from them when they come back.
		return 0, nil, status.Errorf(status.NoServers, "chunk %v: the copies with the last writes may be on a server that is away", r.Chunk)
	case len(good) == 0 && r.Low > c.Min && !r.Durable:
		r.Low, r.older = c.Min, true // nobody has a write of this lease
		return Again, nil, nil
	case len(good) > 0 && r.Refills(c):
		return Raised, append(good, empty...), nil
	case len(good) > 0:
		return Raised, good, nil
	case c.Fresh && !r.Durable && (len(empty) > 0 || !r.known):
		return Anew, empty, nil
	case len(others) > 0 && len(r.spare) > 0: // they may only be restarting, while those that answer have lost writes
		r.Ask, r.spare = r.spare, nil
		r.Next++
		return Again, nil, nil
	case len(others) > 0 && !r.known && r.Blind:
		return 0, nil, status.Errorf(status.NoServers, "chunk %v: a valid copy may be on a server that is away", r.Chunk)
	}
	return 0, nil, status.Errorf(status.IO, "chunk %v: no copy is left", r.Chunk)
}

// Refills says whether chunkservers without a copy may be in the new set.
func (r *Raise) Refills(c *state.ChunkInfo) bool { return r.Refill && c.Fresh }
