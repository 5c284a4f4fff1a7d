package trash

import (
	"iter"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
)

// Cost is what comes back with an entry, for quotas.
type Cost struct {
	Total  inode.Usage
	Owners map[state.QuotaOf]inode.Usage // of users and groups
	// Foreign: one of the names is that of a file outside the caller's fence.
	Foreign bool
}

// Measure is a plan whose last step has the cost of moving an entry out of the trash. who may be nil.
func Measure(st *state.State, who *access.Caller, e state.TrashEntry) iter.Seq[Step] {
	return func(yield func(Step) bool) {
		w := Query{State: st, Caller: who}.walk(yield)
		w.emit(Step{Cost: w.measure(&e)})
	}
}

func (w *walk) measure(top *state.TrashEntry) *Cost {
	cost, counted := &Cost{Owners: map[state.QuotaOf]inode.Usage{}}, map[inode.Ino]bool{}
	links := map[inode.Ino]int{} // that come back, by file
	var add func(e *state.TrashEntry)
	add = func(e *state.TrashEntry) {
		ino, use := e.Ino, inode.Usage{inode.UsedInodes: 1 + state.FootprintOf(w.State, e.Ino).ExtraInodes()}
		if e.Role == state.RemovedLink {
			ino = e.Target
			cost.Foreign = cost.Foreign || w.outside(ino)
			links[ino]++
			if a, _ := w.State.Attr(ino); (int(a.Nlink)+links[ino])%inode.LinksPerInode == 0 {
				cost.add(&a, &inode.Usage{inode.UsedInodes: 1})
			}
		}
		if counted[ino] || !w.State.InTrash(ino) { // a file that lives counts already
			return
		}
		if e.Role == state.RemovedLink || w.trash.HasLinks(ino) {
			counted[ino] = true
		}
		if !e.IsDir() {
			use = w.State.UseOf(ino)
		}
		a, _ := w.State.Attr(ino)
		cost.add(&a, &use)
		if e.IsDir() {
			w.each(ino, 0, func(in *state.TrashEntry) {
				if w.trash.Selects(in, w.Selection, e.Removal) {
					add(in)
				}
			})
		}
	}
	add(top)
	return cost
}

func (c *Cost) add(a *inode.Attr, use *inode.Usage) {
	c.Total.Add(use)
	for _, of := range [...]state.QuotaOf{{Kind: state.UserQuota, ID: uint64(a.Uid)}, {Kind: state.GroupQuota, ID: uint64(a.Gid)}} {
		sum := c.Owners[of]
		sum.Add(use)
		c.Owners[of] = sum
	}
}
