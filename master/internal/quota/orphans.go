package quota

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// orphans counts the files that are open and have no name: removed ones, in the trash or not, and those made with
// O_TMPFILE. The tree counts them nowhere, but they take space and can grow, so they stay in the quotas that they had.
// Since the last close may be in flight, they count like a grant: a change waits a while before it is refused.
//
// A new leader finds the files in the tree, and counts them for their owners only.
type orphans struct {
	st      *state.State
	files   map[inode.Ino]*orphan
	sums    ledger
	scanned bool        // the orphans that the tree had at the start are in files
	parents []inode.Ino // between BeforeApply and AfterApply: where the touched inodes were
}

type orphan struct {
	dirs   []inode.Ino // that had a quota above its last name, the nearest first
	charge *charge
}

func newOrphans(st *state.State) orphans {
	return orphans{st: st, files: map[inode.Ino]*orphan{}, sums: ledger{}}
}

// BeforeApply is called before the leader applies the entry of a change that touches these inodes.
func (m *Manager) BeforeApply(touched []inode.Ino) {
	o := &m.orphans
	if o.parents = o.parents[:0]; o.st.HasQuotas() {
		for _, ino := range touched {
			o.parents = append(o.parents, o.st.ParentOf(ino))
		}
	}
}

// AfterApply follows BeforeApply when the entry is applied. mount has the features of the change's session, if any.
func (m *Manager) AfterApply(touched []inode.Ino, mount wire.Features, op state.Op, res *state.Result) {
	o := &m.orphans
	if !o.st.HasQuotas() && len(o.files) == 0 {
		return
	}
	if op, ok := op.(*state.Hold); ok {
		o.update(op.Ino, o.removedFrom(op.Ino))
	}
	for i, dir := range o.parents {
		o.update(touched[i], dir)
	}
	switch op := op.(type) {
	case *state.Make:
		if op.Name == "" && mount.Has(wire.ExactQuotas) { // for other mounts it counts when it gets a name
			o.update(res.Ino, op.Parent)
		}
	case *state.ReleaseHold:
		for _, ino := range op.Inos {
			o.refresh(ino)
		}
	case *state.SetQuota:
		o.scan()
	case *state.SessionClose:
		for ino := range o.files {
			o.refresh(ino)
		}
	default:
		o.refresh(res.Ino)
	}
}

// FlagOrphan sets inode.HasQuota in the attributes of an orphan that a quota counts.
func (m *Manager) FlagOrphan(a *inode.Attr) {
	if len(m.orphans.files) == 0 {
		return
	}
	if f := m.orphans.files[a.Ino]; f != nil && len(f.charge.of) > 0 {
		a.Flags |= inode.HasQuota
	}
}

// scan counts all orphans again.
func (o *orphans) scan() {
	o.scanned = true
	for ino := range o.files {
		o.refresh(ino)
	}
	o.st.Orphans(func(ino inode.Ino, _ []uint64) bool {
		o.update(ino, 0)
		return true
	})
}

// refresh counts an inode again if it is a known orphan.
func (o *orphans) refresh(ino inode.Ino) {
	if o.files[ino] != nil {
		o.update(ino, 0)
	}
}

// update counts an inode as it is now. from is the directory that it was in, if it has just lost its name.
func (o *orphans) update(ino, from inode.Ino) {
	f := o.files[ino]
	if f != nil {
		o.sums.release(f.charge)
		delete(o.files, ino)
	}
	if len(o.st.Holds(ino)) == 0 || !o.st.HasQuotas() {
		return
	}
	a, _ := o.st.Attr(ino)
	if a.Nlink > 0 && a.Flags&inode.Trashed == 0 {
		return
	}
	if f == nil {
		f = &orphan{}
		for _, q := range o.st.QuotasFor(nil, from, access.NoOwner, access.NoOwner) {
			f.dirs = append(f.dirs, inode.Ino(q.Of.ID))
		}
	}
	use := o.st.UseOf(ino)
	o.files[ino] = f
	f.charge = o.sums.add(o.st.QuotasFor(nil, o.countedIn(ino), a.Uid, a.Gid), &use)
}

// removedFrom is the nearest living directory above the former name of a file in the trash; 0: there is none.
func (o *orphans) removedFrom(ino inode.Ino) inode.Ino {
	for dir := o.st.ParentOf(ino); o.st.InTrash(dir); dir = o.st.ParentOf(dir) {
		if living := o.st.Mirrors(dir); living != 0 {
			return living
		}
	}
	return 0
}

// countedIn is the directory whose quotas count an inode; 0: none.
func (o *orphans) countedIn(ino inode.Ino) inode.Ino {
	f := o.files[ino]
	if f == nil {
		return o.st.ParentOf(ino)
	}
	for _, dir := range f.dirs {
		if a, exists := o.st.Attr(dir); exists && a.Flags&inode.Trashed == 0 {
			return dir
		}
	}
	return 0
}

// uncounted removes from quotas those that count an orphan already; false: the inode is no known orphan.
func (o *orphans) uncounted(ino inode.Ino, quotas []state.Quota) ([]state.Quota, bool) {
	f := o.files[ino]
	if f == nil {
		return quotas, false
	}
	return slices.DeleteFunc(quotas, func(q state.Quota) bool { return slices.Contains(f.charge.of, q.Of) }), true
}

// used is the usage that tools show: with the bytes of orphans, but not their inodes. Mounts hold a file for
// a moment after its removal, and a user who has removed one expects to see one less.
func (o *orphans) used(of state.QuotaOf) inode.Usage {
	use, open := o.st.Used(of), o.sums[of]
	open[inode.UsedInodes] = 0
	use.Add(&open)
	return use
}
