package master

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// unnamed counts the files that are open and have no name: removed ones, in the trash or not, and those made with
// O_TMPFILE. The tree counts them nowhere, but they take space and can grow, so they stay in the quotas that they had.
// Since the last close may be on its way, they count like a loan: a writer waits a while before he is refused.
//
// It is volatile. A new leader finds the files in the tree, and counts them for their owners only.
type unnamed struct {
	st      *state.State
	files   map[inode.Ino]*unnamedFile
	sums    ledger
	scanned bool        // all such files that the tree had were looked at
	parents []inode.Ino // of the inodes that the entry which is being applied touches, before it
}

// unnamedFile is one of them.
type unnamedFile struct {
	dirs   []inode.Ino // that had a quota above its last name, the nearest first
	charge *charge
}

func newUnnamed(st *state.State) *unnamed {
	return &unnamed{st: st, files: map[inode.Ino]*unnamedFile{}, sums: newLedger()}
}

// before is called before the entry of a change is applied, and after behind it.
func (u *unnamed) before(c *change) {
	if u.parents = u.parents[:0]; u.st.HasQuotas() {
		for _, ino := range c.marked {
			u.parents = append(u.parents, u.st.ParentOf(ino))
		}
	}
}

func (u *unnamed) after(c *change, op state.Op, res *state.Result) {
	if !u.st.HasQuotas() && len(u.files) == 0 {
		return
	}
	for i, dir := range u.parents {
		u.update(c.marked[i], dir)
	}
	switch op := op.(type) {
	case *state.Make:
		if op.Name == "" && c.s.knows.Has(wire.ExactQuotas) { // other mounts pay for all of it when it gets a name
			u.update(res.Ino, op.Parent)
		}
	case *state.ReleaseHold:
		for _, ino := range op.Inos {
			u.refresh(ino)
		}
	case *state.SetQuota:
		u.scan()
	case *state.SessionClose:
		for ino := range u.files {
			u.refresh(ino)
		}
	default:
		u.refresh(res.Ino)
	}
}

// scan looks at all files that are open and have no name.
func (u *unnamed) scan() {
	u.scanned = true
	for ino := range u.files {
		u.refresh(ino)
	}
	u.st.Orphans(func(ino inode.Ino, _ []uint64) bool {
		u.update(ino, 0)
		return true
	})
}

// refresh counts a file anew if it is among them.
func (u *unnamed) refresh(ino inode.Ino) {
	if u.files[ino] != nil {
		u.update(ino, 0)
	}
}

// update counts an inode as it is now. from is the directory that it was in, if it has just lost its name.
func (u *unnamed) update(ino, from inode.Ino) {
	f := u.files[ino]
	if f != nil {
		u.sums.giveBack(f.charge)
		delete(u.files, ino)
	}
	if len(u.st.Holds(ino)) == 0 || !u.st.HasQuotas() {
		return
	}
	a, _ := u.st.Attr(ino)
	if a.Nlink > 0 && a.Flags&inode.Trashed == 0 {
		return
	}
	if f == nil {
		f = &unnamedFile{}
		for _, q := range u.st.QuotasFor(nil, from, noOwner, noOwner) {
			f.dirs = append(f.dirs, inode.Ino(q.Of.ID))
		}
	}
	use := u.st.UseOf(ino)
	u.files[ino] = f
	f.charge = u.sums.take(u.st.QuotasFor(nil, u.countedIn(ino), a.Uid, a.Gid), &use)
}

// countedIn is the directory whose quotas count an inode; 0: none.
func (u *unnamed) countedIn(ino inode.Ino) inode.Ino {
	f := u.files[ino]
	if f == nil {
		return u.st.ParentOf(ino)
	}
	for _, dir := range f.dirs {
		if a, exists := u.st.Attr(dir); exists && a.Flags&inode.Trashed == 0 {
			return dir
		}
	}
	return 0
}

// mark adds to the attributes of such a file that quotas count it.
func (u *unnamed) mark(a *inode.Attr) {
	if u == nil || len(u.files) == 0 {
		return
	}
	if f := u.files[a.Ino]; f != nil && len(f.charge.of) > 0 {
		a.Flags |= inode.HasQuota
	}
}

// missing removes from quotas those that count a file already; false: it is not among these files.
func (u *unnamed) missing(ino inode.Ino, quotas []state.Quota) ([]state.Quota, bool) {
	f := u.files[ino]
	if f == nil {
		return quotas, false
	}
	return slices.DeleteFunc(quotas, func(q state.Quota) bool { return slices.Contains(f.charge.of, q.Of) }), true
}

// used is what is shown of a quota: with the bytes of these files, but not their inodes. Mounts hold every small file for
// a second after its removal, and a user who has removed one expects to see one less.
func (u *unnamed) used(of state.QuotaOf) inode.Usage {
	use, open := u.st.Used(of), u.sums.taken[of]
	open[inode.UsedInodes] = 0
	use.Add(&open)
	return use
}
