package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// How says what a Commit is for.
type How uint8

const (
	CommitNews    How = iota // what the master does not know
	CommitIdle               // and end the leases of chunks that are not in use; W goes when the file is closed
	CommitAll                // and end all leases: W is revoked
	CommitYielded            // and end the leases of the chunks that are yielded
)

// commit is what a Commit has taken from its File, until the master has answered.
type commit struct {
	inFlight bool
	kill     bool
	sets     uint32
	intents  []int
	secures  uint64 // File.Changes, if it covers them all; else 0
}

// leaseIdle is how long a chunk of an open file keeps its lease without a write.
const leaseIdle = 5e9

// Claim keeps other Commits and truncations out until Unclaim; false: there is one.
func (f *File) Claim() bool {
	if f.claim != free {
		return false
	}
	f.claim = claimed
	return true
}

// Claimed says whether a Commit or a truncation is in work: leases and size are left alone.
func (f *File) Claimed() bool { return f.claim != free }

// Sealed says whether a Commit is in work that gives W back.
func (f *File) Sealed() bool { return f.claim == returningW }

// Unclaim lets the next one in, and goes on with what could not be sent while the master cut.
func (f *File) Unclaim() {
	cut := f.claim == cutting
	f.claim, f.holes.found = free, nil
	if cut {
		f.resume()
	}
	f.say(Wake)
}

// Compose completes what a Commit tells the master of the file, which the caller has claimed; false:
// nothing. What it reports as written is durable already. closed: nobody writes to the file; m.DropW:
// W may be given back, if nothing stands in the way here. m.Size may be lowered to what is durable.
func (f *File) Compose(now int64, how How, closed bool, m *wire.CommitFile) (useful bool) {
	drop := m.DropW
	m.DropW, m.Kill, m.Sets = false, f.kill, f.sets
	if f.stranded || f.resending() || how == CommitIdle && !f.Durable(f.stamp) {
		return false
	}
	useful = f.news != none || f.kill || f.sets != 0
	local := m.Size
	if how == CommitNews && f.streaming() || how == CommitYielded {
		m.Size = f.durableSize(local)
	}
	for _, w := range f.chunks {
		if w.telling = w.tellable(); w.telling {
			m.Trimmed = append(m.Trimmed, w.index)
			useful = true
		}
		if !w.Idle() {
			drop = false
			continue
		}
		if (!w.ends(now, how, closed) || f.awaitsSurvey(w, how)) && !w.passed(m.Size) {
			continue
		}
		if w.torn || w.lease == noLease || w.lease == renewing {
			// Its copies may differ: the master compares them when it finds that the
			// lease was left behind.
			f.forgetChunk(w.index)
		} else if w.Holds() {
			w.lease = returning
			m.Ended = append(m.Ended, wire.LeaseEnd{
				Index: w.index, Chunk: w.loc.Chunk, Version: w.loc.Version, Written: w.use >= begun,
			})
			useful = true
		}
	}
	if told := f.tellHoles(); len(told) > 0 {
		m.Filled = append(m.Filled, told...)
		useful = true
	}
	if drop && len(f.holes.maybe) == 0 {
		m.DropW, f.claim, useful = true, returningW, true
	}
	if f.commit.inFlight = useful; useful {
		f.commit.sets, f.commit.kill = f.sets, f.kill
		f.news, f.kill, f.sets = none, false, 0
		if m.Size < local {
			f.Changed(now, true)
		}
		for _, w := range f.chunks {
			if w.untold() && !w.telling {
				f.Changed(now, true) // soon
			}
		}
		f.commit.intents, f.intents = append(f.commit.intents, f.intents...), nil
		if f.news == none && f.Durable(f.stamp) {
			f.commit.secures = f.Changes()
		}
	}
	return useful
}

// ends says whether a Commit gives back the lease of a chunk that is idle.
func (w *Chunk) ends(now int64, how How, closed bool) bool {
	return how == CommitAll || how == CommitYielded && w.yielded || how == CommitIdle && (closed || now-w.used >= leaseIdle)
}

// Committed takes the master's answer to a Commit. When it is good, Told follows.
func (f *File) Committed(now int64, m *wire.CommitFile, err error) {
	for _, e := range m.Ended {
		f.ended(e, err == nil)
	}
	if err == nil {
		f.Secure(f.commit.secures)
	} else {
		for _, p := range m.Filled {
			f.MayHole(now, uint64(p.Index)*chunk.Size)
		}
	}
	telling := f.commit.intents
	f.commit = commit{}
	code := status.CodeOf(err)
	if err == nil || code == status.Stale || code == status.NotFound {
		f.noted(telling)
	} else {
		f.sets, f.kill = f.sets|m.Sets, f.kill || m.Kill
		f.intents = append(telling, f.intents...)
	}
	if code == status.NoLease { // W is not ours in the master's eyes, or the inode is no more: RegainedW finds out
		f.news = size
		f.LostW()
		f.found = append(f.found, wire.Note{Size: m.Size, Mtime: m.Mtime}) // its session may have ended behind it
	}
}

// Told notes what the master has now: size and time of writing by its answer, and the chunks that
// the Commit spoke of. local is the size here.
func (f *File) Told(m *wire.CommitFile, known uint64, mtime int64, local uint64) {
	for _, index := range m.Trimmed {
		if w := f.Chunk(index); w != nil && w.telling {
			w.told, w.telling = chunk.Size, false
		}
	}
	if !f.stranded {
		f.left = nil
	}
	if f.stranded { // the answer may tell of what others have done since
		known, mtime = m.Size, m.Mtime
	}
	f.knows(known, mtime)
	f.exposed = f.exposed && f.untold()
	if !f.stranded {
		f.releaseCommitted()
	}
}

// untold says whether the master takes bytes of the file for zeros that count, but for
// those of chunks that were given up.
func (f *File) untold() bool {
	for _, w := range f.chunks {
		if (w.untold() || w.lease == renewing) && !w.torn {
			return true
		}
	}
	return false
}

// ended takes away a lease that a Commit has ended.
func (f *File) ended(e wire.LeaseEnd, ok bool) {
	w := f.Chunk(e.Index)
	if w == nil || !w.ending() || w.loc.Chunk != e.Chunk {
		return
	}
	if !ok {
		w.leaveBehind()
	}
	w.lease = noLease
	w.relocate() // a replica that has failed since does not matter any more
	if ok && e.Written && w.loc.Version == e.Version {
		loc := w.loc
		loc.Index, loc.Min = e.Index, loc.Version
		f.locations().Put(loc)
	} else {
		f.locations().Drop(e.Index)
	}
	if ok {
		w.notes = notes{}
		w.loc = wire.ChunkLoc{} // the next lease is another one, even if it has the same version
	}
	if w.Idle() {
		f.forgetChunk(e.Index)
	} else {
		w.start()
	}
}

// Changed notes a local change of the time of writing; grown: and of the size.
func (f *File) Changed(now int64, grown bool) {
	if f.news == none && !f.kill && f.sets == 0 {
		f.since = now
	}
	f.touches++
	f.lastChange = now
	f.news = max(f.news, times)
	if grown {
		f.news = size
	}
	f.say(Queue)
}

// Killed notes that capabilities were cleared here. The master gets the mode that the file has here.
func (f *File) Killed(now int64) {
	f.KilledIDs(now)
	f.sets |= wire.SetMode
}

// KilledIDs notes that suid, sgid and capabilities were cleared here. The master clears them from the mode that it has.
func (f *File) KilledIDs(now int64) {
	f.Changed(now, false)
	f.kill = true
}

// Set notes attributes that were set here, with their intent. kill: they clear suid, sgid and capabilities.
func (f *File) Set(now int64, sets uint32, kill bool, intent int) {
	f.wish = wish{} // the time of writing may have gone back
	f.sets |= sets
	f.kill = f.kill || kill
	f.Changed(now, false)
	f.intents = append(f.intents, intent)
}

// Sets is which attributes were set here, of which the master does not know; kill: and suid, sgid
// and capabilities cleared.
func (f *File) Sets() (sets uint32, kill bool) { return f.sets, f.kill }

// Local is what an answer of the master about something else must not undo here: Sets, and what a Commit
// that is in work tells.
func (f *File) Local() (sets uint32, kill bool) {
	return f.sets | f.commit.sets, f.kill || f.commit.kill
}

// Setting says whether a Commit is in work that tells of attributes which were set or cleared here.
func (f *File) Setting() bool { return f.commit.sets != 0 || f.commit.kill }

// TakeSets leaves them to somebody else who tells the master. What is left for the Commit, if times
// says so, is the time of writing, whose intent the caller notes.
func (f *File) TakeSets() (intents []int, times bool) {
	intents = f.intents
	f.sets, f.kill, f.intents = 0, false, nil
	return intents, f.news != none
}

// LastChange is the time of the last Changed or Reaffirm.
func (f *File) LastChange() int64 { return f.lastChange }

// Reaffirm makes the unsent changes count as made now: the master has found that no other mount has overtaken them.
func (f *File) Reaffirm(now int64) { f.lastChange = now }

// DropSets forgets the attributes that were set here, as a failure, and returns which they were. kill: the Commit still
// clears suid, sgid and capabilities.
func (f *File) DropSets() (sets uint32, kill bool) {
	sets, f.sets = f.sets, 0
	f.Fail(status.Errorf(status.IO, "inode %d: another mount has changed its attributes while this one was cut off", f.ino))
	return sets, f.kill
}

// Intend notes the intent of what is left for the Commit.
func (f *File) Intend(intent int) { f.intents = append(f.intents, intent) }

// Intends reports whether attributes that were Set wait for a Commit, or for its answer.
func (f *File) Intends() bool { return len(f.intents)+len(f.commit.intents) > 0 }

// Learn takes size and time of writing that the master has sent; false: there is newer here, or
// what they were has still to tell whether stranded data may be written. shown: programs see what is here,
// and not what was known before others could change the file. Then it may also be newer while the file is claimed.
func (f *File) Learn(known uint64, mtime int64, shown bool) bool {
	if f.news != none || f.commit.inFlight || f.claim != free && shown || f.sets != 0 || f.stranded {
		return false
	}
	f.knows(known, mtime)
	return true
}

// knows notes what the master has.
func (f *File) knows(size uint64, mtime int64) {
	f.baseSize, f.baseTime, f.streams.owed = size, mtime, 0
	f.found = slices.DeleteFunc(f.found, func(n wire.Note) bool { // the master takes only a note that says more
		return n.Size < size || n.Mtime < mtime || n == wire.Note{Size: size, Mtime: mtime}
	})
	if f.reach <= size {
		f.reach = 0
	}
}

// Known is the size that the master knows.
func (f *File) Known() uint64 { return f.baseSize }

// Base sets what the master knows, when no other mount can have changed that.
func (f *File) Base(known uint64, mtime int64) { f.baseSize, f.baseTime = known, mtime }
