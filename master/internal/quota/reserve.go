package quota

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// grantWait is how long a change waits for mounts to return the unused part of their grants.
const grantWait = 3 * time.Second

// reserve reserves room for a use until the change's attempt is over. It returns QuotaExceeded if there is none, and
// wait.ErrWaiting while there would be without the grants and reservations of others. So do all Reserve methods.
func (m *Manager) reserve(c pipeline.Pending, quotas []state.Quota, use inode.Usage) error {
	if len(quotas) == 0 || use == (inode.Usage{}) {
		return nil
	}
	left, most := m.room(quotas...)
	if fits(&use, &left) {
		reserved := m.promised.add(quotas, &use)
		c.Defer(func() { m.promised.release(reserved) })
		return nil
	}
	deadline := c.Deadline(m.host.Now().Add(grantWait))
	if !fits(&use, &most) || m.host.Now().After(deadline) {
		return m.exceeded(quotas, &use)
	}
	m.host.Waits().Until(wait.For(wait.QuotaReturned), c.Retry)
	return wait.ErrWaiting
}

// Reserve reserves room in one quota, if that exists.
func (m *Manager) Reserve(c pipeline.Pending, of state.QuotaOf, use inode.Usage) error {
	q, exists := m.st.Quota(of)
	if !exists {
		return nil
	}
	return m.reserve(c, []state.Quota{q}, use)
}

// ReserveInDir reserves room in the quotas of a directory and of those above it, but not in those of owners.
func (m *Manager) ReserveInDir(c pipeline.Pending, dir inode.Ino, use inode.Usage) error {
	return m.reserve(c, m.quotasOfDir(dir), use)
}

// ReserveGrowth reserves room in all quotas that count a file.
func (m *Manager) ReserveGrowth(c pipeline.Pending, ino inode.Ino, use inode.Usage) error {
	a := m.attr(ino)
	return m.reserve(c, m.quotasOfInode(&a), use)
}

// ReserveMake reserves room for a new inode.
func (m *Manager) ReserveMake(c pipeline.Pending, req *wire.Make) error {
	if req.Time != 0 || !m.st.HasQuotas() || req.Name == "" {
		return nil // an async operation, or an inode that counts only when it gets a name
	}
	gid := req.Gid
	if dir := m.attr(req.Parent); dir.Mode&0o2000 != 0 {
		gid = dir.Gid
	}
	use := inode.Usage{inode.UsedInodes: 1 + m.inherited(req).ExtraInodes()}
	return m.reserve(c, m.quotasFor(req.Parent, req.Uid, gid), use)
}

// ReserveSetAttr reserves room for a greater size, or in the quota of a new group.
func (m *Manager) ReserveSetAttr(c pipeline.Pending, req *wire.SetAttr) error {
	ino := req.Ino
	a, ok := m.st.Attr(ino)
	if req.Time != 0 && req.Valid&inode.SetSize == 0 || !ok || !m.st.HasQuotas() {
		return nil
	}
	if req.Valid&inode.SetSize != 0 && req.Size > a.Size {
		more := inode.Usage{inode.UsedLength: req.Size - a.Size}
		if !m.CountsPages(ino) {
			more = m.writeUse(&a, a.Size, req.Size, req.Size)
		}
		if err := m.reserve(c, m.quotasOfInode(&a), more); err != nil {
			return err
		}
	}
	if req.Valid&inode.SetGid == 0 || req.Gid == a.Gid || req.Valid&inode.SetUid != 0 && req.Uid != a.Uid {
		return nil // only the superuser gives files away, and no quota prevents that
	}
	return m.Reserve(c, state.QuotaOf{Kind: state.GroupQuota, ID: uint64(req.Gid)}, m.useAlone(&a))
}

// CountsPages reports whether the changelog must record at once where a file has holes, because a quota counts it.
func (m *Manager) CountsPages(ino inode.Ino) bool {
	if !m.st.HasQuotas() {
		return false
	}
	a := m.attr(ino)
	return a.Kind == inode.File && a.Flags&inode.HasQuota != 0 && m.host.MastersHave(wire.ExactQuotas)
}

// useAlone is what an inode uses without what is below it.
func (m *Manager) useAlone(a *inode.Attr) inode.Usage {
	if a.Kind == inode.Dir {
		return inode.Usage{inode.UsedInodes: 1 + state.FootprintOf(m.st, a.Ino).ExtraInodes()}
	}
	return m.st.UseOf(a.Ino)
}

// writeUse is for mounts and masters without ExactQuotas: an upper bound of what a write of off..end adds to a file
// of the given size. The stored size grows where there is no chunk yet, and where the end of the file moves.
func (m *Manager) writeUse(a *inode.Attr, size, off, end uint64) (use inode.Usage) {
	grown := max(size, end)
	use[inode.UsedLength] = grown - size
	stored := func(index uint64, from uint64) {
		start := index * chunk.Size
		if stop := min(start+chunk.Size, grown); stop > max(start, from) {
			use[inode.UsedSize] += stop - max(start, from)
		}
	}
	has := map[uint64]bool{}
	first, last := off/chunk.Size, max(end, 1)-1
	m.st.FileChunks(a.Ino, uint32(first), uint32(last/chunk.Size-first+1), func(k state.ChunkSlot) bool {
		has[uint64(k.Index)] = true
		return true
	})
	tail := uint64(0) // the index of the chunk at the end, plus one
	if size > 0 {
		m.st.FileChunks(a.Ino, uint32((size-1)/chunk.Size), 1, func(k state.ChunkSlot) bool {
			tail = uint64(k.Index) + 1
			return true
		})
	}
	if tail > 0 {
		stored(tail-1, size)
	}
	for index := first; off < end && index <= last/chunk.Size; index++ {
		if !has[index] && index+1 != tail {
			stored(index, 0)
		}
	}
	use[inode.UsedReal] = class.Of(a.Goal).Cost(use[inode.UsedSize])
	return use
}

// reserveMove reserves room for an inode in the quotas that it enters by moving to another directory.
func (m *Manager) reserveMove(c pipeline.Pending, ino, from, to inode.Ino) error {
	if from == to || ino == 0 || m.st.ParentOf(ino) != from {
		return nil // another name of it counts
	}
	a := m.attr(ino)
	var fresh, old []state.Quota
	if m.attr(from).Flags&inode.Trashed == 0 { // what is in the trash counts nowhere
		old = slices.Clone(m.quotasFor(from, a.Uid, a.Gid))
	}
	for _, q := range m.quotasFor(to, a.Uid, a.Gid) {
		if !slices.ContainsFunc(old, func(o state.Quota) bool { return o.Of == q.Of }) {
			fresh = append(fresh, q)
		}
	}
	return m.reserve(c, fresh, m.st.UseOf(ino))
}

// ReserveLink reserves room for a file that gets a name. A mount that has Quotas but not ExactQuotas holds a grant for
// the bytes of an orphan.
func (m *Manager) ReserveLink(c pipeline.Pending, by Mount, req *wire.Link) error {
	a := m.attr(req.Ino)
	if a.Nlink > 0 {
		return m.reserveName(c, by, req.Ino)
	}
	quotas, counted := m.orphans.uncounted(a.Ino, m.quotasFor(req.Parent, a.Uid, a.Gid))
	if !counted && by.Features.Has(wire.Quotas) && !by.Features.Has(wire.ExactQuotas) {
		return m.reserve(c, quotas, inode.Usage{inode.UsedInodes: 1})
	}
	return m.reserve(c, quotas, m.st.UseOf(a.Ino))
}

// ReserveRename reserves room for the one or two inodes that move.
func (m *Manager) ReserveRename(c pipeline.Pending, req *wire.Rename) error {
	if req.Time != 0 || req.Parent == req.NewParent || !m.st.HasQuotas() {
		return nil
	}
	moved, _ := m.st.Lookup(req.Parent, req.Name)
	if err := m.reserveMove(c, moved, req.Parent, req.NewParent); err != nil || req.Flags&wire.RenameExchange == 0 {
		return err
	}
	other, _ := m.st.Lookup(req.NewParent, req.NewName)
	return m.reserveMove(c, other, req.NewParent, req.Parent)
}

// ReserveGoal reserves room for the additional replicas of files, if op raises their goal.
func (m *Manager) ReserveGoal(c pipeline.Pending, op state.Op) error {
	set, ok := op.(*state.SetMany)
	if !ok || set.Valid&inode.SetGoal == 0 || !m.st.HasQuotas() {
		return nil
	}
	named := state.ClassesOf(m.st).Get(set.Goal)
	if named == nil {
		return status.Errorf(status.NotFound, "the class has been removed or renamed")
	}
	for _, ino := range set.Inos {
		a := m.attr(ino)
		if err := m.reserve(c, m.quotasOfInode(&a), inode.Usage{inode.UsedReal: m.growthUnder(&a, named)}); err != nil {
			return err
		}
	}
	return nil
}
