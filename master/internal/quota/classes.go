package quota

import (
	"cmp"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// price is that by which the real size of an inode counts.
func (m *Manager) price(ino inode.Ino) class.Price {
	if c := state.ClassesOf(m.st).Of(ino); c != nil {
		return c.Price()
	}
	return class.Of(1).Price()
}

// growthUnder is the real size that an inode adds to its quotas if it gets a class.
func (m *Manager) growthUnder(a *inode.Attr, to *state.StorageClass) uint64 {
	if a.Kind != inode.File {
		return 0
	}
	use := m.st.UseOf(a.Ino)
	after := state.ClassesOf(m.st).RealUnder(a.Ino, to)
	return after - min(after, use[inode.UsedReal])
}

// Demands sums up in a plan what ReserveGoal would ask of each quota.
type Demands struct {
	m     *Manager
	who   *access.Caller
	plan  *wire.ClassPlan
	index map[state.QuotaOf]int // into plan.Quotas; -1: the quota does not limit the real size
}

// Demands begins to fill in the quotas of a plan.
func (m *Manager) Demands(who *access.Caller, plan *wire.ClassPlan) *Demands {
	return &Demands{m: m, who: who, plan: plan, index: map[state.QuotaOf]int{}}
}

// name is that of a quota, as the caller may see it.
func (d *Demands) name(of state.QuotaOf) string {
	if of.Kind != state.DirQuota {
		return d.m.name(of)
	}
	return cmp.Or(d.who.Show(d.m.st, d.m.name(of)), "a directory outside this mount")
}

// Add counts an inode that would get a class.
func (d *Demands) Add(a *inode.Attr, to *state.StorageClass) {
	need := d.m.growthUnder(a, to)
	if need == 0 {
		return
	}
	for _, q := range d.m.quotasOfInode(a) {
		i, known := d.index[q.Of]
		if !known {
			i = -1
			if _, most := d.m.room(q); most[inode.UsedReal] != wire.NoLimit {
				i = len(d.plan.Quotas)
				d.plan.Quotas = append(d.plan.Quotas, wire.QuotaDemand{Of: d.name(q.Of), Left: most[inode.UsedReal]})
			}
			d.index[q.Of] = i
		}
		if i >= 0 {
			d.plan.Quotas[i].Need += need
		}
	}
}

// surcharge converts real sizes between a mount, which knows only the goal of a file, and the tree, which counts up to
// state.StorageClass.Charged copies. Under an erasure code the tree mostly counts less than was granted: the rest is
// free again as soon as the mount has committed its bytes.
type surcharge struct{ charged, goal uint64 }

// surchargeBelow is the highest surcharge of a directory and all below it: a grant is for any file there.
func (m *Manager) surchargeBelow(dir inode.Ino) surcharge {
	highest, table := surcharge{1, 1}, state.ClassesOf(m.st)
	var below map[uint8]state.Counters
	for _, c := range table.Named() {
		s := surcharge{uint64(c.Charged()), uint64(c.Policy(class.Keep).Goal())}
		if s.charged*highest.goal <= highest.charged*s.goal {
			continue
		}
		if below == nil {
			below = table.Below(dir)
		}
		if below[c.Number].Inodes > 0 || table.Of(dir) == c {
			highest = s
		}
	}
	return highest
}

// inTree is the most that the tree will count for a use that a mount names.
func (s surcharge) inTree(use inode.Usage) inode.Usage {
	use[inode.UsedReal] = (use[inode.UsedReal]*s.charged + s.goal - 1) / s.goal
	return use
}

// forMount is what a mount may accept of some room.
func (s surcharge) forMount(room inode.Usage) inode.Usage {
	if room[inode.UsedReal] != wire.NoLimit {
		room[inode.UsedReal] = room[inode.UsedReal] * s.goal / s.charged
	}
	return room
}
