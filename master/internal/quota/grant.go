package quota

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A grant is what the mount needs, and 1/grantPart of the remaining room, up to grantMax.
const (
	grantPart = 8
	grantMax  = 1 << 30
)

// grantKey names the grant of one mount.
type grantKey struct {
	session  uint64
	dir      inode.Ino // the nearest one with a quota; 0: none
	uid, gid uint32
}

// Grant answers wire.Borrow: it replaces the grant of a session.
func (m *Manager) Grant(session uint64, req *wire.Borrow) (*wire.BorrowReply, error) {
	a, ok := m.st.Attr(req.Ino)
	if !ok {
		return nil, status.Errorf(status.Stale, "inode %d", req.Ino)
	}
	dir := req.Ino
	if a.Kind != inode.Dir {
		dir = m.orphans.countedIn(req.Ino)
	}
	quotas := m.quotasFor(dir, req.Uid, req.Gid)
	reply := &wire.BorrowReply{Need: req.Need}
	if len(quotas) > 0 && quotas[0].Of.Kind == state.DirQuota {
		reply.Dir = inode.Ino(quotas[0].Of.ID)
	}
	if req.Look {
		return reply, nil
	}
	key := grantKey{session, reply.Dir, req.Uid, req.Gid}
	if req.End > 0 {
		use := m.writeUse(&a, req.Size, req.Off, req.End)
		reply.Need.Add(&use)
	}
	m.promised.release(m.grants[key])
	delete(m.grants, key)
	rate := m.surchargeBelow(max(reply.Dir, inode.Root))
	held, need := rate.inTree(req.Held), rate.inTree(reply.Need)
	all := held
	all.Add(&need)
	left, most := m.room(quotas...)
	if !fits(&all, &left) && !fits(&need, &inode.Usage{}) {
		err := m.exceeded(quotas, &need)
		if held != (inode.Usage{}) {
			m.grants[key] = m.promised.add(quotas, &held)
		}
		if fits(&need, &most) {
			err = status.Busy
		}
		return nil, err
	}
	for what := range reply.Room {
		switch {
		case left[what] == wire.NoLimit:
			reply.Room[what] = wire.NoLimit
		case all == (inode.Usage{}): // the mount only returns its grant
		case left[what] > all[what]:
			reply.Room[what] = min((left[what]-all[what])/grantPart, grantMax)
			all[what] += reply.Room[what]
		}
	}
	reply.Room = rate.forMount(reply.Room)
	if all != (inode.Usage{}) && len(quotas) > 0 {
		m.grants[key] = m.promised.add(quotas, &all)
	}
	return reply, nil
}

// EndSession releases all grants of a session.
func (m *Manager) EndSession(session uint64) {
	for key, granted := range m.grants {
		if key.session == session {
			m.promised.release(granted)
			delete(m.grants, key)
		}
	}
}

// Ungrantable returns the capabilities on a directory that a mount with these features must not get. A mount without
// Quotas takes no grants, so it may not create names asynchronously below a quota.
func (m *Manager) Ungrantable(mount wire.Features, dir inode.Ino) inode.Rights {
	if mount.Has(wire.Quotas) || !m.st.HasQuotas() {
		return 0
	}
	if a := m.attr(dir); a.Kind == inode.Dir && a.Flags&inode.HasQuota != 0 {
		return inode.W
	}
	return 0
}

// CheckNewChunk checks that a file may get more chunks. A mount with Quotas holds a grant for them. Any other one learns
// here that there is no room, and fails the next write, fsync or close.
func (m *Manager) CheckNewChunk(mount wire.Features, ino inode.Ino) error {
	if mount.Has(wire.Quotas) || !m.st.HasQuotas() {
		return nil
	}
	a := m.attr(ino)
	quotas := m.quotasOfInode(&a)
	use := inode.Usage{inode.UsedLength: 1, inode.UsedSize: 1, inode.UsedReal: 1}
	if left, _ := m.room(quotas...); !fits(&use, &left) {
		return m.exceeded(quotas, &use)
	}
	return nil
}

// revokeWrites revokes W on the inodes that have come under other quotas, so that mounts ask for new grants. w, which
// may be nil, waits for them.
func (m *Manager) revokeWrites(w *wait.Group, affected func(inode.Ino) bool) {
	for _, ino := range m.host.Writable() {
		if affected(ino) {
			m.host.Revoke(w, ino, inode.W)
		}
	}
}

// Renamed is called after a rename. If a directory has come under other quotas, the grants below it are void.
func (m *Manager) Renamed(moved inode.Ino, req *wire.Rename) {
	if req.Parent == req.NewParent || !m.st.HasQuotas() || m.attr(moved).Kind != inode.Dir {
		return
	}
	from := slices.Clone(m.quotasFor(req.Parent, 0, 0))
	if slices.EqualFunc(from, m.quotasFor(req.NewParent, 0, 0), func(a, b state.Quota) bool { return a.Of == b.Of }) {
		return
	}
	m.revokeWrites(nil, func(ino inode.Ino) bool { return m.st.Below(ino, moved) })
}
