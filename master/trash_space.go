package master

import (
	"math"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/trash"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// trashSettle is how long chunkservers may take to free the space of what was given up, and to report that.
	trashSettle = 10 * time.Second
	// trashRoom is the part of all space, one in so many, below which each byte that is written displaces one of the
	// trash: more than what lets writes wait for reservations.
	trashRoom = wire.NearlyFull * 3 / 4
)

// trashSpace decides when the trash is given up before its time: for writes that need its space, and where a user has
// more there than his quota.
type trashSpace struct {
	k      *trashKeeper
	looked time.Time // when it last looked at space and quotas
	free   uint64    // bytes that were free then
	total  uint64
	wanted uint64 // bytes with all copies that are still to be freed
	evict  trash.Eviction
	freed  time.Time  // when some last were
	asked  []*request // of mounts whose writes find no space
	above  []uint32   // users whose trash may be above their quotas
}

// urgent says whether something is to be given up early.
func (s *trashSpace) urgent() bool { return s.wanted > 0 || len(s.above) > 0 }

// removed notes that a file of a user has come into the trash; true: he has too much there.
func (s *trashSpace) removed(uid uint32) bool {
	st := s.k.l.st
	if !st.HasQuotas() || len(trash.Excess(st, uid, 1)) == 0 {
		return false
	}
	if !slices.Contains(s.above, uid) {
		s.above = append(s.above, uid)
	}
	return true
}

// look finds out what has been written into the last of the space, and who is above his quota.
func (s *trashSpace) look() {
	l := s.k.l
	all := l.space(1)
	if all.Total == s.total && all.Free < s.free && !l.cfg.KeepTrash { // else a server has come or gone
		s.want(min(s.wanted+s.free-all.Free, s.missing()))
	}
	s.looked, s.free, s.total = l.now, all.Free, all.Total
	if l.st.HasQuotas() {
		for _, a := range l.st.Trash().Accounts() {
			s.removed(a.Uid)
		}
	}
}

// missing is how much less is free than trashRoom.
func (s *trashSpace) missing() uint64 {
	all := s.k.l.space(1)
	room := all.Total / trashRoom
	return room - min(room, all.Free)
}

func (s *trashSpace) want(bytes uint64) {
	l := s.k.l
	if bytes <= s.wanted || s.k.bytes() == 0 {
		return
	}
	if s.wanted == 0 && l.now.Sub(s.freed) > trashSettle {
		l.slog.Warn("disks run full: the trash is given up early, first of those who have the most there", "wanted", bytes, "trash", s.k.bytes())
	}
	s.wanted = bytes
}

// next gives the next op that gives something up early; nil: none for now.
func (s *trashSpace) next() state.Op {
	l := s.k.l
	for ; len(s.above) > 0; s.above = s.above[1:] {
		if list := trash.Excess(l.st, s.above[0], trashStep); len(list) > 0 {
			return &state.PurgeEntries{Entries: list}
		}
	}
	if s.wanted == 0 {
		return nil
	}
	if !l.st.Trash().Upgraded() { // version 1 has only the order of expiry
		if due, ok := l.st.TrashDue(); ok && s.k.bytes() > 0 {
			return &state.Expire{Until: due, Max: trashStep}
		}
		s.end()
		return nil
	}
	list, _, done := s.evict.Next(l.st, s.wanted, trashStep, s.helps())
	if len(list) > 0 {
		return &state.PurgeEntries{Entries: list}
	}
	if done {
		s.end()
	}
	return nil
}

// helps gives a function that says whether giving a file up frees space on a chunkserver that is short of it. If none
// has reported that it is, any will do.
func (s *trashSpace) helps() func(inode.Ino) bool {
	l := s.k.l
	short := map[chunk.Server]bool{}
	for id, server := range l.chunks.servers {
		if server.conn != nil && slices.ContainsFunc(server.beat.Disks, func(d wire.Disk) bool { return !d.Failed && d.Free < d.Total/trashRoom }) {
			short[id] = true
		}
	}
	return func(ino inode.Ino) (frees bool) {
		if len(l.st.Holds(ino)) > 0 {
			return false
		}
		l.st.FileChunks(ino, 0, math.MaxUint32, func(k state.ChunkSlot) bool {
			frees = !k.Shared && (len(short) == 0 || slices.ContainsFunc(l.validCopies(k.ID), func(id chunk.Server) bool { return short[id] }))
			return !frees
		})
		return frees
	}
}

// gaveUp notes that the trash has so many bytes less.
func (s *trashSpace) gaveUp(bytes uint64) {
	if s.wanted == 0 || bytes == 0 {
		return
	}
	if s.freed = s.k.l.now; bytes >= s.wanted {
		s.end()
		return
	}
	s.wanted -= bytes
}

// end answers the mounts that have asked for space: enough was given up, or all that helps.
func (s *trashSpace) end() {
	for _, q := range s.asked {
		s.answer(q)
	}
	s.wanted, s.asked, s.evict = 0, nil, trash.Eviction{}
}

// answer has a mount try again if space is about to be free.
func (s *trashSpace) answer(q *request) {
	if l := s.k.l; !s.freed.IsZero() && l.now.Sub(s.freed) < trashSettle {
		l.reply(q, &wire.Empty{})
	} else {
		l.refuse(q, status.NoSpace)
	}
}

// makeRoom answers wire.MakeRoom.
func (s *trashSpace) makeRoom(q *request, m *wire.MakeRoom) {
	l, have := s.k.l, s.k.bytes()
	switch {
	case l.cfg.KeepTrash, have > 0 && m.Bytes > have+l.space(1).Free:
		l.refuse(q, status.NoSpace)
	case have == 0:
		s.answer(q)
	default:
		s.want(max(m.Bytes, s.missing(), 1))
		s.asked = append(s.asked, q)
		s.k.tick()
	}
}

// hasRoom answers wire.HasRoom.
func (s *trashSpace) hasRoom(q *request, m *wire.HasRoom) {
	if l := s.k.l; l.cfg.KeepTrash || m.Bytes > s.k.bytes() {
		l.refuse(q, status.NoSpace)
	} else {
		l.reply(q, &wire.Empty{})
	}
}
