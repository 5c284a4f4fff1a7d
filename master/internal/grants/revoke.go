package grants

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/caps"
	"github.com/varvefs/varve/master/internal/contention"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
)

// MaxRevoked bounds the items of one wire.Recall.
const MaxRevoked = 4096

// RevokeOthers revokes the capabilities in drop on ino from all sessions but one. w, which may be nil, waits for the
// answers.
func (m *Manager) RevokeOthers(w *wait.Group, but uint64, ino inode.Ino, drop inode.Rights) {
	var few [4]caps.Holder
	drop = m.withPages(ino, drop)
	for _, h := range m.Holders(few[:0], ino, but, drop) {
		if h.Held&drop&inode.D != 0 {
			m.sessions[h.Session].Outdates(ino)
		}
		m.Revoke(w, h.Session, ino, h.Held&^drop)
	}
}

// Flush revokes W on ino from the other sessions that have held it since before a moment. What was done under a later W
// came after the moment, so a request that has arrived then need not see it.
func (m *Manager) Flush(w *wait.Group, but uint64, ino inode.Ino, before Moment) {
	for _, h := range m.WritersBefore(but, ino, before) {
		m.Revoke(w, h.Session, ino, h.Held&^inode.W)
	}
}

// WritersBefore lists the sessions from which Flush would revoke.
func (m *Manager) WritersBefore(but uint64, ino inode.Ino, before Moment) []caps.Holder {
	return slices.DeleteFunc(m.table.Holders(nil, ino, but, inode.W), func(h caps.Holder) bool {
		return m.tenures[writer{h.Session, ino}].since >= before
	})
}

// Revoke asks a session to keep no more than keep on ino. w may be nil. A session that is gone is not asked.
func (m *Manager) Revoke(w *wait.Group, id uint64, ino inode.Ino, keep inode.Rights) {
	s := m.sessions[id]
	if s == nil {
		return
	}
	if keep&inode.W == 0 && m.Shares(id, ino) {
		keep = 0 // its kernel has pages, though it has no R
	}
	if keep&inode.R != 0 && m.isFile(ino) {
		keep |= inode.D // it keeps its pages, also if another revocation leaves it D for them meanwhile
	}
	// A mount that is asked for W on a directory first waits for its async operations there. Those that it has left from
	// before an expiry have no precedence, and may themselves be waiting for this revocation.
	if !m.writes(id, ino) && m.isDir(ino) {
		keep |= inode.W
	}
	delete(s.spared, ino)
	if s.Gone() {
		m.Seize(id, ino, keep)
	} else if m.table.Revoke(ino, id, keep, m.host.Nanos(), w.Add()) {
		m.asked(id, ino)
	}
}

// RevokeSparing is Revoke for a caller that can wait for a silent mount. A session that is gone, or expires instead of
// answering, keeps what it holds, and so loses nothing that it has written. It reports whether the session was asked.
func (m *Manager) RevokeSparing(w *wait.Group, id uint64, ino inode.Ino, keep inode.Rights) bool {
	s := m.sessions[id]
	if s.Gone() {
		return false
	}
	_, spared := s.spared[ino]
	spared = spared || !m.table.Revoking(ino, id)
	if m.Revoke(w, id, ino, keep); spared {
		s.spared[ino] = struct{}{}
	}
	return true
}

// SilentWriter returns a session that is gone, and still has W and a lease on a file that matches; 0: there is none.
func (m *Manager) SilentWriter(match func(inode.Ino) bool) (found uint64) {
	for id, s := range m.sessions {
		written := func(c state.ChunkInfo) bool { return m.writes(id, c.Ino) && match(c.Ino) }
		if id > found && s.Gone() && slices.ContainsFunc(m.host.State().LeasesOf(id), written) {
			found = id
		}
	}
	return found
}

// RevokeName tells the other sessions that hold D on a directory that a session is about to change a name there. In a
// contended directory they lose D altogether: a revocation for each name would cost more than asking for a name again.
// In a large one a few changes are not worth that.
func (m *Manager) RevokeName(w *wait.Group, by uint64, dir inode.Ino, name string) {
	// The holder of W only sends what another's change waits for.
	overlaps, now := by != 0 && !m.writes(by, dir) && m.host.MarkedByOthers(dir, by), m.host.Nanos()
	record := m.dirs.Changed(dir, by, overlaps, now)
	contended := record.Mode(now) != contention.Exclusive
	var few [4]caps.Holder
	holders := m.Holders(few[:0], dir, by, inode.D)
	if contended && len(holders) > 0 {
		a, _ := m.host.State().Attr(dir)
		contended = record.Outweighs(a.Size)
	}
	for _, h := range holders {
		m.sessions[h.Session].Outdates(dir)
		switch {
		case contended || m.sessions[h.Session].Gone():
			m.Revoke(w, h.Session, dir, 0)
		case m.table.RevokeName(dir, name, h.Session, now, w.Add()):
			m.asked(h.Session, dir)
		}
	}
}

// Trim revokes what a session was granted longest ago, if it holds more than limit. Nothing waits for the answers.
func (m *Manager) Trim(id uint64, limit int) {
	for _, ino := range m.table.Surplus(id, limit, MaxRevoked) {
		m.Revoke(nil, id, ino, 0)
	}
}

// delay is what a mount's answer to a revocation waits for. That may in turn wait for another mount's answer of a
// lesser delay.
type delay int

const (
	noChange delay = iota
	commits        // W on a file
	asyncOps       // W on a directory
	delays
)

func (m *Manager) delayOf(id uint64, r *caps.Revocation) delay {
	switch {
	case r.Keep&inode.W != 0 || !m.writes(id, r.Ino):
		return noChange
	case m.isDir(r.Ino):
		return asyncOps
	}
	return commits
}

// Send hands out the revocations that have gathered. send reports whether the session can be reached. A list has one
// answer, so it has only one delay: otherwise two mounts could wait for each other.
func (m *Manager) Send(send func(id uint64, list []*caps.Revocation) bool) {
	m.table.Send(MaxRevoked, m.host.Nanos(), func(id uint64, all []*caps.Revocation) bool {
		var lists [delays][]*caps.Revocation
		for _, r := range all {
			d := m.delayOf(id, r)
			lists[d] = append(lists[d], r)
		}
		for _, list := range lists {
			if len(list) > 0 && !send(id, list) {
				return false
			}
		}
		return true
	})
}

// Answered takes a mount's answer to a list of Send. open has the inodes that are still open there.
func (m *Manager) Answered(id uint64, list []*caps.Revocation, open []inode.Ino) {
	s := m.sessions[id]
	if s == nil { // it has ended meanwhile
		return
	}
	for _, r := range list {
		if r.Chunk != nil {
			m.table.Answered(id, r)
			continue
		}
		if m.keep(id, r.Ino, r.Keep, true); r.Keep&inode.R == 0 {
			m.openers.remove(s, r.Ino)
		}
		delete(s.spared, r.Ino)
		m.table.Answered(id, r)
	}
	for _, ino := range open {
		if m.table.Held(ino, id)&inode.R == 0 {
			m.openers.add(s, ino)
		}
	}
}

// Release takes back all but keep from a session that needs no revocation: it has given that up itself, and committed
// what it did, or the inode is of no use to it. A shared W is revoked instead, so that the kernel drops its pages first.
func (m *Manager) Release(id uint64, ino inode.Ino, keep inode.Rights) {
	if keep&inode.SharedW != inode.SharedW && m.Shares(id, ino) {
		m.Revoke(nil, id, ino, 0)
		return
	}
	m.keep(id, ino, keep, true)
}

// Seize takes all but keep from a session without asking it. What it may have had open counts as open.
func (m *Manager) Seize(id uint64, ino inode.Ino, keep inode.Rights) {
	s, lost := m.sessions[id], m.table.Held(ino, id)&^keep
	if lost&(inode.R|inode.W) != 0 && m.table.Held(ino, id).Keep(keep)&inode.R == 0 {
		m.openers.add(s, ino)
	}
	if lost&inode.W != 0 {
		if a, _ := m.host.State().Attr(ino); !s.Gone() || a.Kind == inode.File { // an expired session inherits no directory
			s.LogLostWrite()
		}
		if m.Shares(id, ino) {
			m.noteSeized(s, ino)
		}
	}
	m.keep(id, ino, keep, false)
}

// SeizeRevoked seizes what a session that is gone has been asked for, so that nothing waits for it any more.
func (m *Manager) SeizeRevoked(id uint64) {
	s := m.sessions[id]
	if s == nil {
		return
	}
	m.table.EndAll(id, func(r *caps.Revocation) {
		if len(r.Names) > 0 { // the mount may come back, and has not heard of them
			m.Seize(id, r.Ino, r.Keep&^inode.D)
		} else if _, spared := s.spared[r.Ino]; !spared && r.Chunk == nil { // the queue of a chunk goes on by itself
			m.Seize(id, r.Ino, r.Keep)
		}
	})
	clear(s.spared)
}

// keep leaves a session no more than mask on ino. The leases that it has not ended go into recovery with W. committed:
// the mount has committed all that it did.
func (m *Manager) keep(id uint64, ino inode.Ino, mask inode.Rights, committed bool) {
	held := m.table.Held(ino, id)
	m.table.Keep(ino, id, mask)
	if held&^mask&inode.W != 0 {
		m.endTenure(id, ino, held)
		m.host.Recovery().StartFile(id, ino, committed)
	}
}

// Forget drops all capabilities on an inode that no longer exists, or only in the trash, and reports whether it has.
// It does not while a mount has a lease there: that needs W to commit, and can be asked to end the lease only under W.
func (m *Manager) Forget(ino inode.Ino) bool {
	written := func(k state.ChunkSlot) bool { return m.writes(k.Lease, ino) }
	if slices.ContainsFunc(state.LeasesIn(m.host.State(), ino), written) {
		return false
	}
	for _, h := range m.table.Holders(nil, ino, 0, inode.W) {
		m.keep(h.Session, ino, 0, true)
	}
	m.table.Forget(ino)
	return true
}
