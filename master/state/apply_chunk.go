package state

import (
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// maxLease is the number of chunks that one Lease may ask for.
const maxLease = 4096

// fileOf finds a file, or says what is wrong.
func (s *State) fileOf(ino inode.Ino) (uint32, status.Code) {
	slot := s.slotOf(ino)
	if slot == 0 {
		return 0, status.NotFound
	}
	switch s.inodes.at(slot).kind() {
	case inode.File:
		return slot, status.OK
	case inode.Dir:
		return 0, status.IsDir
	}
	return 0, status.Invalid
}

// check finds what is wrong with a Lease, and the file.
func (o *Lease) check(s *State, e *Entry) (uint32, status.Code) {
	slot, code := s.fileOf(o.Ino)
	switch {
	case code != status.OK:
		return 0, code
	case s.session(e.Session) == nil:
		return 0, status.Stale
	case o.Count == 0 || o.Count > maxLease:
		return 0, status.Invalid
	case uint64(o.First)+uint64(o.Count)-1 > maxIndex:
		return 0, status.TooBig
	}
	t := s.chunkTree(s.inodes.at(slot))
	s.nodes.ascend(&t, uint64(o.First), uint64(o.First)+uint64(o.Count)-1, func(_ uint64, c uint32) bool {
		switch d := s.detailOf(c); {
		case d.lease != 0 && s.leases.at(d.lease).session != e.Session:
			code = status.Busy
		case s.shares(c) || SnapsOf(s).wants(c):
			code = status.Again // the file gets one of its own first: Unshare
		case d.version == math.MaxUint32:
			code = status.IO // worn out: the master renumbers a chunk long before
		}
		return code == status.OK
	})
	return slot, code
}

func (o *Lease) apply(s *State, e *Entry, r *Result) {
	slot, code := o.check(s, e)
	if code != status.OK {
		r.Code = code
		return
	}
	r.Ino = o.Ino
	SnapsOf(s).save(slot)
	s.altered(slot) // the writer may die before its Commit
	r.Chunks = make([]ChunkSlot, 0, o.Count)
	old := s.weigh(slot)
	for i := o.First; i-o.First < o.Count; i++ {
		t := s.chunkTree(s.inodes.at(slot))
		c := s.nodes.get(&t, uint64(i))
		if c == 0 {
			c = s.newLeasedChunk(slot, i, e.Session)
		} else if StripesOf(s).bare(c) {
			c = StripesOf(s).openOverlay(c, e.Session)
		} else if d := s.detailOf(c); d.lease == 0 {
			s.lease(c, e.Session, d.version, false)
			s.setVersion(c, d.version+1)
		}
		r.Chunks = append(r.Chunks, s.slotInfo(c))
	}
	s.reweigh(slot, old)
}

func (o *LeaseFail) apply(s *State, e *Entry, r *Result) {
	c := s.chunkOf(o.Chunk)
	if c == 0 {
		r.Code = status.NoChunk
		return
	}
	k := s.chunks.at(c)
	owner := s.inodes.at(k.owner).number(k.owner)
	switch {
	case owner != o.Ino || s.detailOf(c).index != o.Index:
		r.Code = status.Invalid
	case !s.leaseBy(c, e.Session):
		r.Code = status.NoLease
	case uint32(o.Version) <= s.versionOf(c):
		r.Code = status.StaleVersion
	}
	if r.Code != status.OK {
		return
	}
	s.setVersion(c, uint32(o.Version))
	s.leases.mut(s.leaseOf(c)).min = uint32(o.Version)
	r.Ino = o.Ino
	r.Chunks = []ChunkSlot{s.slotInfo(c)}
}

func (o *ReassignLease) apply(s *State, _ *Entry, r *Result) {
	switch c := s.chunkOf(o.Chunk); {
	case c == 0:
		r.Code = status.NoChunk
	case s.leaseOf(c) == 0:
		r.Code = status.NoLease
	default:
		owner := s.chunks.at(c).owner
		r.Ino = s.inodes.at(owner).number(owner)
		s.unindexLease(s.leaseOf(c))
		s.leases.mut(s.leaseOf(c)).session = MasterLease
		s.indexLease(&s.leased, s.leaseOf(c))
	}
}

func (o *LeaseDrop) apply(s *State, e *Entry, r *Result) {
	c := s.chunkOf(o.Chunk)
	if c == 0 {
		r.Code = status.NoChunk
		return
	}
	k, d := s.chunks.at(c), s.detailOf(c)
	if d.lease == 0 {
		r.Code = status.NoLease
		return
	}
	l := *s.leases.at(d.lease)
	if o.Version == 0 && !l.fresh || o.Version != 0 && uint32(o.Version) < l.min {
		r.Code = status.Invalid
		return
	}
	owner := k.owner
	n := s.inodes.at(owner)
	r.Ino = n.number(owner)
	old := s.weigh(owner)
	if o.Version != 0 {
		s.setVersion(c, uint32(o.Version))
		s.setFilled(c, chunkPages) // nobody can tell: rather too much than nothing
		s.observer.written(owner)
	}
	s.unlease(c)
	switch {
	case uint64(d.index) >= beyond(n.size):
		s.freeOne(c, r)
	case o.Version == 0:
		StripesOf(s).unwritten(c, n.size, r)
	case uint64(d.index) == n.size/chunk.Size:
		s.clip(owner, n.size)
	}
	s.reweigh(owner, old)
	s.noteWeight(owner, old)
}

// noteWeight makes the change of a file's blocks visible in its generation.
func (s *State) noteWeight(slot uint32, old weight) {
	w := s.weigh(slot)
	if w.holes, w.short, w.extra = old.holes, old.short, old.extra; w != old { // who reports holes touches the file
		s.touch(slot)
	}
}

func (o *Commit) apply(s *State, e *Entry, r *Result) { o.each(s, e, r, (*CommitFile).apply) }

// each applies the files one by one.
func (o *Commit) each(s *State, e *Entry, r *Result, apply func(*CommitFile, *State, *Entry, *Result) status.Code) {
	for i := range o.Files {
		code := apply(&o.Files[i], s, e, r)
		if code != status.OK && r.Codes == nil {
			r.Codes = make([]status.Code, len(o.Files))
		}
		if code != status.OK {
			r.Codes[i] = code
		} else {
			s.rewritten(s.slotOf(o.Files[i].Ino))
		}
	}
	if len(o.Files) == 1 {
		r.Ino = o.Files[0].Ino
	}
}

// find gives the chunk of a lease that ends, 0: the session does not have it any more.
func (l *LeaseEnd) find(s *State, owner uint32, session uint64) uint32 {
	c := s.chunkOf(l.Chunk)
	if c == 0 || s.chunks.at(c).owner != owner || !s.leaseBy(c, session) {
		return 0
	}
	return c
}

func (f *CommitFile) apply(s *State, e *Entry, r *Result) status.Code {
	slot, code := s.fileOf(f.Ino)
	if code != status.OK {
		return code
	}
	if f.Size > inode.SizeMax {
		return status.TooBig
	}
	for i := range f.Ended {
		if c := f.Ended[i].find(s, slot, e.Session); c != 0 && s.versionOf(c) != uint32(f.Ended[i].Version) {
			return status.StaleVersion
		}
	}
	old := s.weigh(slot)
	s.trimmed(slot, f.Trimmed, e.Session)
	f.end(s, slot, e.Session, r)
	f.fill(s, slot)
	if f.Sets&(inode.SetUid|inode.SetGid) != 0 { // what has changed until here was the old owners'
		s.reweigh(slot, old)
		old = s.weigh(slot)
	}
	n := s.inodes.mut(slot)
	f.set(s, slot)
	same := f.Size == n.size && f.Mtime == n.mtime
	written := !same || slices.ContainsFunc(f.Ended, func(end LeaseEnd) bool { return end.Written })
	if written && e.Session != 0 { // a recovery only completes what the Lease has begun
		s.mounts.outages.note(inodeChange{slot: slot, written: true})
	}
	if same {
		s.reweigh(slot, old)
		s.noteWeight(slot, old)
		return status.OK
	}
	shrunk := f.Size < n.size
	s.setSize(slot, f.Size)
	if shrunk {
		s.cut(slot, f.Size, e.Session, r)
	}
	// A write sets both times to its moment, by the writer's clock: a mount that
	// has shown a ctime before it could commit must find the same one behind it.
	n.mtime = f.Mtime
	if f.Ctime == 0 {
		n.ctime = max(n.ctime, f.Mtime)
	}
	s.touch(slot)
	s.reweigh(slot, old)
	return status.OK
}

// set carries out what the mount has changed of the attributes. They are final:
// what a change of owner takes from the mode the mount has taken.
func (f *CommitFile) set(s *State, slot uint32) {
	sets := f.Sets & (inode.SetMode | inode.SetUid | inode.SetGid | inode.SetAtime)
	seen := sets != 0 || f.Ctime > s.inodes.at(slot).ctime
	if !seen && !f.Kill {
		return
	}
	a := s.common(slot)
	if f.Kill {
		a.Kill(true)
	}
	a.Take(sets, &inode.Attr{Mode: f.Mode, Uid: f.Uid, Gid: f.Gid, Atime: f.Atime})
	a.Ctime = max(a.Ctime, f.Ctime)
	s.setCommon(slot, &a)
	if sets&inode.SetMode != 0 {
		s.chmodACL(slot)
	}
	if seen {
		s.touch(slot)
		s.mounts.outages.noteChange(slot)
	}
}

// trimmed notes that chunks leased by session have zeros where they did not count.
func (s *State) trimmed(slot uint32, indexes []uint32, session uint64) {
	for _, i := range indexes {
		t := s.chunkTree(s.inodes.at(slot))
		if c := s.nodes.get(&t, uint64(i)); c != 0 && s.leaseBy(c, session) {
			StripesOf(s).restore(c)
		}
	}
}

// end ends the leases. A chunk that was made for nothing, or for bytes that lie
// behind the end of the file, goes.
func (f *CommitFile) end(s *State, slot uint32, session uint64, r *Result) {
	for i := range f.Ended {
		end := &f.Ended[i]
		c := end.find(s, slot, session)
		if c == 0 {
			continue
		}
		d := s.detailOf(c)
		l := *s.leases.at(d.lease)
		if !end.Written {
			s.setVersion(c, l.min)
		} else {
			ClassesOf(s).written(slot)
			s.observer.written(slot)
			s.setFilled(c, chunkPages) // unless fill knows better: earlier versions of varve do not tell
		}
		s.unlease(c)
		if uint64(d.index) >= beyond(f.Size) {
			s.freeOne(c, r)
		} else if !end.Written && l.fresh {
			StripesOf(s).unwritten(c, f.Size, r)
		}
	}
}

// fill notes how much of its chunks the mount has found to be filled.
func (f *CommitFile) fill(s *State, slot uint32) {
	for _, told := range f.Ended {
		if told.Chunk != 0 {
			continue
		}
		t := s.chunkTree(s.inodes.at(slot))
		if c := s.nodes.get(&t, uint64(told.Index)); c != 0 {
			SnapsOf(s).save(slot)
			s.setFilled(c, uint32(told.Version))
			s.touch(slot)
		}
	}
}

// cut removes what lies behind the end of a file that became shorter, but for
// chunks that session still has leased.
func (s *State) cut(slot uint32, size uint64, session uint64, r *Result) {
	s.clip(slot, size)
	t := s.chunkTree(s.inodes.at(slot))
	var victims []uint64
	s.nodes.ascend(&t, beyond(size), maxIndex, func(i uint64, c uint32) bool {
		if s.leaseBy(c, session) {
			StripesOf(s).cut(c, 0) // the mount can trim only the copies
		} else {
			victims = append(victims, i)
		}
		return true
	})
	for _, i := range victims {
		t := s.chunkTree(s.inodes.at(slot))
		s.freeOne(s.nodes.get(&t, i), r)
	}
}
