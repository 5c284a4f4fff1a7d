package master

import (
	"math"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// trashStep is how many names one entry of the changelog gives up.
	trashStep = 512
	// trashSettle is how long the chunkservers are given to free the space of what was given up early, before
	// more is.
	trashSettle = 10 * time.Second
	// trashRoom is the part of all space, one in so many, that the trash leaves free: more than what lets writes wait
	// for reservations.
	trashRoom = wire.NearlyFull * 3 / 4
)

// trashKeeper gives up what has been in the trash for its time, or earlier where space runs out.
type trashKeeper struct {
	busy   bool       // an entry of it is on its way
	looked time.Time  // when it last looked for space
	wanted uint64     // bytes with all copies that are still to be freed
	freed  time.Time  // when that was last done
	asked  []*request // of those whose writes find no space
}

// discard is the op for a removal: into the trash, where all masters know it.
func (l *loop) discard(op *state.Remove) state.Op {
	if l.mastersHave(wire.Trash) {
		return &state.Discard{Remove: *op}
	}
	return op
}

// replace is the same for a rename.
func (l *loop) replace(op *state.Rename) state.Op {
	if l.mastersHave(wire.Trash) {
		return &state.Replace{Rename: *op}
	}
	return op
}

// trashChanged has mounts forget what they know of directories in the trash that an op has changed by the way, and
// the loop what it knows of inodes that were given up. Nobody waits for the mounts.
func (l *loop) trashChanged(res *state.Result) {
	for _, ino := range append(res.Inos, res.Trash) {
		if _, exists := l.st.Attr(ino); exists {
			l.revokeAll(nil, nil, ino, inode.R|inode.W|inode.D)
		} else {
			l.goneInode(ino)
		}
	}
	if l.st.Returning() {
		l.later(l.trashTick)
	}
}

// forTrash is the part of what s wants on an inode that it may have: names in the trash change without a word to those
// who have looked, and files there are written only by those who had them open when they were removed.
func (l *loop) forTrash(s *session, ino inode.Ino, want inode.Rights) inode.Rights {
	if want&(inode.W|inode.D) != 0 && l.frozen(s, ino) {
		return want &^ (inode.W | inode.D)
	}
	return want
}

// frozen tells whether s may not change an inode because it is in the trash.
func (l *loop) frozen(s *session, ino inode.Ino) bool {
	return l.st.InTrash(ino) && !l.holdsOrphan(s, ino) && l.caps.Held(ino, s.id)&inode.W == 0
}

// changeable refuses a change of an inode in the trash.
func (l *loop) changeable(s *session, ino inode.Ino) error {
	if s != nil && l.frozen(s, ino) {
		return status.Errorf(status.ReadOnly, "inode %d is in the trash", ino)
	}
	return nil
}

// writes tells whether s may still have something to write to a file.
func (l *loop) writes(s *session, ino inode.Ino) (leased bool) {
	if l.caps.Held(ino, s.id)&inode.W == 0 {
		return false
	}
	l.st.FileChunks(ino, 0, math.MaxUint32, func(k state.ChunkSlot) bool {
		leased = k.Lease == s.id
		return !leased
	})
	return leased
}

// trashSettled is settled for what was removed from a directory: when somebody looks at that, other mounts tell what
// they have removed there, and in the directory with this name. Of what is deeper they tell by themselves, a few
// milliseconds after it was removed.
func (l *loop) trashSettled(q *request, dir inode.Ino, name string) bool {
	real := l.st.Mirrors(dir)
	if real == 0 {
		return true
	}
	if inner, ok := l.st.Lookup(real, name); ok && !l.settled(q, inner) {
		return false
	}
	return l.settled(q, real)
}

// lookupTrash answers a Lookup of the trash in the root of a mount; false: this is none.
func (l *loop) lookupTrash(q *request, m *wire.Lookup) bool {
	if m.Name != inode.TrashName || q.s == nil || m.Parent != q.s.root || !l.mastersHave(wire.Trash) {
		return false
	}
	if _, taken := l.st.Lookup(m.Parent, m.Name); taken {
		return false
	}
	if ino := l.st.TrashOf(m.Parent); ino != 0 {
		l.foundTrash(q, ino)
		return true
	}
	l.log1(&state.Mirror{Of: m.Parent}, func(res state.Result, err error) {
		if err == nil && res.Code != status.OK {
			err = res.Code
		}
		if err != nil {
			l.refuse(q, err)
			return
		}
		l.trashChanged(&res)
		l.foundTrash(q, res.Ino)
	})
	return true
}

func (l *loop) foundTrash(q *request, ino inode.Ino) {
	reply := &wire.EntryReply{Found: true, DirRights: l.caps.Holds(q.s.root, q.s.id) &^ inode.D} // the name may not be kept
	l.describe(q.s, ino, reply)
	l.reply(q, reply)
}

// trashTick begins to give up what is due.
func (l *loop) trashTick() {
	k := &l.trash
	if k.busy || l.inGrace() {
		return
	}
	if l.now.Sub(k.looked) >= time.Second {
		k.looked = l.now
		l.wantRoom()
	}
	due, ok := l.st.TrashDue()
	if !ok {
		k.wanted = 0
		l.roomMade()
	}
	now := l.now.UnixNano()
	if !ok || due > now && k.wanted == 0 || !l.mastersHave(wire.Trash) {
		return
	}
	// What is due first goes first, and with it what is due soon after it.
	l.giveUp(max(now, due))
}

// giveUp gives up what is due until then, one entry after the other; between them the loop serves others.
func (l *loop) giveUp(until int64) {
	k := &l.trash
	k.busy = true
	before := l.trashBytes()
	l.log1(&state.Expire{Until: until, Max: trashStep}, func(res state.Result, err error) {
		k.busy = false
		if err != nil {
			return
		}
		l.trashChanged(&res)
		l.met.trashGivenUp.Add(int(res.Count))
		if k.wanted > 0 {
			k.freed = l.now
			if k.wanted -= min(k.wanted, before-min(before, l.trashBytes())); l.trashBytes() == 0 {
				k.wanted = 0
			}
		}
		l.roomMade()
		if res.More || k.wanted > 0 {
			l.in.post(func(l *loop) {
				if l.helm.Ready() {
					l.trashTick()
				}
			})
		}
	})
}

// trashBytes is the space of all that is in the trash, with its copies.
func (l *loop) trashBytes() uint64 {
	c, _ := l.st.Counters(l.st.TrashTop())
	return c.Real
}

// wantRoom looks whether disks run full, and how much of the trash has to go early for that.
func (l *loop) wantRoom() {
	k := &l.trash
	if k.wanted > 0 || l.cfg.KeepTrash || l.now.Sub(k.freed) < trashSettle || l.trashBytes() == 0 {
		return
	}
	l.want(l.missingRoom())
}

// missingRoom is how much less is free than there should be.
func (l *loop) missingRoom() uint64 {
	all := l.space(1)
	room := all.Total / trashRoom
	return room - min(room, all.Free)
}

func (l *loop) want(bytes uint64) {
	if bytes > l.trash.wanted {
		l.trash.wanted = bytes
		l.slog.Warn("disks run full: the oldest of the trash is given up early", "wanted", bytes, "trash", l.trashBytes())
	}
}

// makeRoom answers wire.MakeRoom.
func (l *loop) makeRoom(q *request, m *wire.MakeRoom) {
	k := &l.trash
	switch {
	case l.cfg.KeepTrash, q.s != nil && q.s.readOnly:
		l.refuse(q, status.NoSpace)
	case l.trashBytes() > 0:
		l.want(max(m.Bytes, l.missingRoom()))
		k.asked = append(k.asked, q)
		l.trashTick()
	case !k.freed.IsZero() && l.now.Sub(k.freed) < trashSettle:
		l.reply(q, &wire.Empty{}) // somebody else has asked for the last of it
	default:
		l.refuse(q, status.NoSpace)
	}
}

// roomMade answers those who have asked for space, when what they wanted was given up.
func (l *loop) roomMade() {
	if l.trash.wanted > 0 {
		return
	}
	for _, q := range l.trash.asked {
		l.reply(q, &wire.Empty{})
	}
	l.trash.asked = nil
}

// trashStatus is what is in the trash.
func (l *loop) trashStatus() *wire.TrashStatus {
	c, ok := l.st.Counters(l.st.TrashTop())
	if !ok {
		return nil
	}
	return &wire.TrashStatus{Inodes: c.Inodes, Bytes: c.Length, Real: c.Real}
}
