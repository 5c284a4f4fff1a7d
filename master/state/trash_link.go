package state

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// A RemovedLink has the attributes that its file had when the name was removed, and no contents until it is read:
// then it shares the chunks of the file, if that is unchanged (FillLink). Restoring it gives the file that name again.
// When the file loses its last name for good while links refer to it, it takes the place of the newest of them. So a
// file exists as long as a link does.

// newStandIn makes an inode without a name that has the owners, goal and trash time of another one.
func (s *State) newStandIn(of uint32, kind inode.Kind, perm uint32) uint32 {
	from := *s.traitsOf(s.inodes.at(of))
	slot := s.newInode(s.freshInode(), kind, perm, s.head.time)
	s.setTraits(slot, traits{uid: from.uid, gid: from.gid, nlink: 1, trash: from.trash})
	s.inodes.mut(slot).goal = s.inodes.at(of).goal
	return slot
}

// newLinkTo makes the inode of a RemovedLink. A device or a FIFO gets no permissions: to open it would have effects.
func (s *State) newLinkTo(file uint32) uint32 {
	from := *s.inodes.at(file)
	slot := s.newStandIn(file, from.kind(), 0)
	n := s.inodes.mut(slot)
	n.atime, n.mtime, n.btime = from.atime, from.mtime, from.btime
	switch from.kind() {
	case inode.File:
		n.setPerm(from.perm() & 0o777)
		s.setSize(slot, from.size)
	case inode.Symlink:
		n.setPerm(from.perm())
		n.ext, n.size = put(&s.blobs, string(s.blobs.get(from.ext, int(from.size)))), from.size
	}
	return slot
}

// LinkCatchUp is for how many nanoseconds a link gets what its file had before the removal, and was committed later.
const LinkCatchUp = 10 * nanos

// catchUp is for a file that its mount has committed. What it had written before it removed a name of the file a moment
// ago belongs to that link, too.
func (t Trash) catchUp(file uint32) {
	const most = 16 // links
	s, x := t.s, t.referrer(file)
	for i := 0; i < most && x != 0 && s.head.time-t.at(x).removed < LinkCatchUp; i, x = i+1, t.at(x).referrers.older {
		e, from := t.at(x), *s.inodes.at(file)
		if e.role != RemovedLink || e.filled || hasSteps(s) && e.removed > s.head.time ||
			from.kind() != inode.File || from.mtime > s.inodes.at(e.inode).ctime {
			continue
		}
		old := s.weigh(e.inode)
		s.setSize(e.inode, from.size)
		s.inodes.mut(e.inode).mtime = from.mtime
		s.inodes.mut(e.inode).setPerm(from.perm() & 0o777)
		s.reweigh(e.inode, old)
		own := *s.traitsOf(s.inodes.at(e.inode))
		own.uid, own.gid = s.traitsOf(&from).uid, s.traitsOf(&from).gid
		s.setTraits(e.inode, own)
		s.touch(e.inode)
		s.scratch.Effects.Trashed = append(s.scratch.Effects.Trashed, s.numberOf(e.inode))
	}
}

// unchanged says whether the file of a link is as it was when that name was removed.
func (t Trash) unchanged(x uint32) bool {
	link, file := t.s.inodes.at(t.at(x).inode), t.s.inodes.at(t.at(x).target)
	return link.size == file.size && link.mtime == file.mtime
}

// public says whether all who can reach a link may have its file: that is in the trash, too, and has nothing that was
// written after the link was removed.
func (t Trash) public(x uint32) bool {
	file := t.at(x).target
	return t.entryOf(file) != 0 && t.s.inodes.at(file).flags&nameless == 0 && t.unchanged(x)
}

// mayRelink says whether a user may give the file of a link that name again. Who removed the name could have kept it.
func (t Trash) mayRelink(x, uid uint32) bool {
	by := t.s.trash.removers.at(t.at(x).remover)
	return uid == 0 || by.known && by.uid == uid || t.s.traitsOf(t.s.inodes.at(t.at(x).target)).uid == uid || t.public(x)
}

// swapInode has an entry stand for an inode without a name, and gives the one that it had, now without a name.
func (t Trash) swapInode(x, slot uint32) (old uint32) {
	s, edge := t.s, t.edge(x)
	e := t.mut(x)
	old = e.inode
	s.trash.byInode.remove(entryChain(t), x, mix(uint64(old)))
	s.move(old, e.dir, 0)
	s.inodes.mut(old).name = 0
	e.filled = false
	e.inode, s.inodes.mut(slot).name = slot, edge
	s.setChild(edge, slot)
	s.move(slot, 0, e.dir)
	s.trash.byInode.insert(entryChain(t), x, mix(uint64(slot)))
	t.recharge(x)
	return old
}

// adopt puts a file that has lost its last name, in the directory from, in the place of the newest link to it; false:
// there is none. If it was written after that link was removed, only its owner may read it there. Root on a confined
// host is any owner, so a link that would bring such a file into the root of a credential is given up instead. But not
// the link r.Ino, which a rename is about to move out of the trash, to the very name that the file has lost.
func (t Trash) adopt(file, from uint32, hold []uint64, r *Result) bool {
	s, x := t.s, t.referrer(file)
	for ; x != 0 && !t.unchanged(x) && entersRoot(s, from, t.at(x).dir); x = t.referrer(file) {
		if s.numberOf(t.at(x).inode) == r.Ino {
			break
		}
		last, count := r.Last, r.Count // they are of the file
		s.giveUp(t.edge(x), r)
		r.Last, r.Count = last, count
	}
	if x == 0 {
		return false
	}
	if n := s.inodes.mut(file); !t.unchanged(x) {
		n.setPerm(n.perm() & 0o700)
		s.chmodACL(file)
	}
	t.refer(x, 0)
	t.mut(x).role = RemovedFile
	s.setLinks(file, 1)
	link := t.swapInode(x, file)
	r.Inos = append(r.Inos, s.numberOf(link))
	s.freeInode(link, r)
	t.arrived(file, hold, r)
	return true
}

// relink restores a link under a name, and gives its file. If that is in the trash it comes out, and its entry
// becomes a link.
func (t Trash) relink(x, to uint32, name string, r *Result) uint32 {
	s, file, link, edge := t.s, t.at(x).target, t.at(x).inode, t.edge(x)
	t.dropEntry(x)
	s.dropName(edge)
	r.Inos = append(r.Inos, s.numberOf(link))
	s.freeInode(link, r)
	if own := t.entryOf(file); own != 0 {
		t.mut(own).role = RemovedLink
		t.swapInode(own, s.newLinkTo(file))
		t.refer(own, file)
		s.setLinks(file, 0)
	}
	s.addName(to, file, name)
	s.addLinks(file, 1)
	return file
}

// Hollow says whether an inode is a link to a file whose contents it does not have.
func (t Trash) Hollow(ino inode.Ino) bool { return t.hollow(t.s.slotOf(ino)) }

func (t Trash) hollow(slot uint32) bool {
	x := t.entryOf(slot)
	return x != 0 && t.at(x).role == RemovedLink && !t.at(x).filled && t.s.inodes.at(slot).kind() == inode.File
}

// maxFilled bounds the chunks that a FillLink shares.
const maxFilled = 1 << 16

// Fillable is OK if a hollow link can get the chunks of its file: that has the bytes and the permissions that it had
// when the name was removed, and is not being written.
func (t Trash) Fillable(ino inode.Ino) (code status.Code) {
	s, slot := t.s, t.s.slotOf(ino)
	if !t.hollow(slot) {
		return status.Invalid
	}
	x := t.entryOf(slot)
	link, file, chunks := s.common(slot), s.common(t.at(x).target), s.chunkTree(s.inodes.at(t.at(x).target))
	if !t.unchanged(x) || link.Uid != file.Uid || link.Gid != file.Gid || link.Mode != file.Mode&0o777 ||
		file.Flags&inode.HasACL != 0 || chunks.count > maxFilled {
		return status.Access
	}
	s.nodes.ascend(&chunks, 0, maxIndex, func(_ uint64, c uint32) bool {
		if s.leaseOf(c) != 0 {
			code = status.Busy
		}
		return code == status.OK
	})
	return code
}

func (o *FillLink) apply(s *State, _ *Entry, r *Result) {
	t := s.Trash()
	if r.Code = t.Fillable(o.Ino); r.Code != status.OK {
		return
	}
	link := s.slotOf(o.Ino)
	e, old := t.mut(t.entryOf(link)), s.weigh(link)
	var indexes []uint32
	chunks := s.chunkTree(s.inodes.at(e.target))
	s.nodes.ascend(&chunks, 0, maxIndex, func(i uint64, _ uint32) bool { indexes = append(indexes, uint32(i)); return true })
	for _, i := range indexes {
		side{s: s}.shareOne(e.target, i, link, i, r)
	}
	s.reweigh(link, old)
	s.touch(link)
	t.chargeMemory(t.entryOf(link))
	e.filled, r.Ino = true, o.Ino
}

// Shown gives the inode that mounts are to see for one that they have found by its name: for a link its file, if that
// has nothing but what could be read by this name before it was removed.
func (t Trash) Shown(ino inode.Ino) inode.Ino {
	if x := t.entryOf(uint32(ino)); x != 0 && t.at(x).role == RemovedLink && t.public(x) {
		return t.s.numberOf(t.at(x).target)
	}
	return ino
}

// HasLinks says whether RemovedLinks refer to a file.
func (t Trash) HasLinks(ino inode.Ino) bool { return t.referrer(t.s.slotOf(ino)) != 0 }
