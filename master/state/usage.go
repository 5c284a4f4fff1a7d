package state

import (
	"iter"
	"maps"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
)

// owners is what users and groups have. Who has nothing is not in it.
// INVARIANT: it is the sum of all inodes that have a name and are not uncounted: of those below the root. What comes back from the
// trash in a large directory is added bit by bit (trash_return.go).
type owners struct {
	users  map[uint32]inode.Usage
	groups map[uint32]inode.Usage
	named  classSizes
}

func newOwners() owners {
	return owners{users: map[uint32]inode.Usage{}, groups: map[uint32]inode.Usage{}, named: classSizes{}}
}

// of is what a user or group has.
func (o owners) of(who QuotaOf, classes *classTable) inode.Usage {
	sums := o.groups
	if who.Kind == UserQuota {
		sums = o.users
	}
	use := sums[uint32(who.ID)]
	use[inode.UsedReal] += o.named.real(who, classes)
	return use
}

// change adds to what the owners of an inode have in a class, and takes from it.
func (o owners) change(t *traits, number uint8, more, less *weight) {
	plus, minus := more.use(fixedPrice(number)), less.use(fixedPrice(number))
	change(o.users, t.uid, &plus, &minus)
	change(o.groups, t.gid, &plus, &minus)
	o.named.change(QuotaOf{UserQuota, uint64(t.uid)}, number, more.sizes(), less.sizes())
	o.named.change(QuotaOf{GroupQuota, uint64(t.gid)}, number, more.sizes(), less.sizes())
}

func change(sums map[uint32]inode.Usage, id uint32, more, less *inode.Usage) {
	sum := sums[id]
	for i := range sum {
		sum[i] += more[i] - less[i]
	}
	if sum == (inode.Usage{}) {
		delete(sums, id)
		return
	}
	sums[id] = sum
}

// The other arguments of change.
var (
	nothing    inode.Usage
	weightless weight
)

// use is what inodes with this weight use at a price.
func (w *weight) use(price class.Price) inode.Usage {
	return inode.Usage{w.files + w.dirs + w.symlinks + w.others + w.extra, w.length, w.filled(), w.sizes().real(price)}
}

// filled is what du(1) counts.
func (w *weight) filled() uint64 { return w.size - w.holes }

// owned tells whether an inode counts for its owners.
func (s *State) owned(slot uint32) bool {
	n := s.inodes.at(slot)
	return n.name != 0 && n.flags&uncounted == 0
}

// counts notes that an inode of weight w has got the name by which it counts, or that it has lost it.
func (s *State) counts(slot uint32, w *weight, named bool) {
	n := s.inodes.at(slot)
	more, less := w, &weightless
	if !named {
		more, less = less, more
	}
	s.quotas.owners.change(s.traitsOf(n), n.goal, more, less)
	if c := s.copying; c != nil && c.working {
		c.hidden.change(s.traitsOf(n), n.goal, more, less)
	}
}

// handOver notes that an inode is about to get other owners.
func (s *State) handOver(slot uint32, to *traits) {
	n := s.inodes.at(slot)
	from := s.traitsOf(n)
	if from.uid == to.uid && from.gid == to.gid || !s.owned(slot) {
		return
	}
	w := s.weigh(slot)
	s.quotas.owners.change(from, n.goal, &weightless, &w)
	s.quotas.owners.change(to, n.goal, &w, &weightless)
}

// sumOwners makes the sums of the owners anew. run runs its parts, which only read and may run side by side.
func (s *State) sumOwners(run func([]func() error) error) (owners, error) {
	var parts []owners
	var work []func() error
	for from := uint64(1); from < uint64(s.inodes.n); from += checkSlice {
		part, to := newOwners(), uint32(min(from+checkSlice, uint64(s.inodes.n)))
		parts = append(parts, part)
		work = append(work, func() error {
			for slot := uint32(from); slot < to; slot++ {
				if n := s.inodes.at(slot); n.mode != 0 && s.owned(slot) {
					w := s.weigh(slot)
					part.change(s.traitsOf(n), n.goal, &w, &weightless)
				}
			}
			return nil
		})
	}
	sum := newOwners()
	if err := run(work); err != nil {
		return sum, err
	}
	for _, part := range parts {
		sum.named.add(part.named)
		for id, use := range part.users {
			change(sum.users, id, &use, &nothing)
		}
		for id, use := range part.groups {
			change(sum.groups, id, &use, &nothing)
		}
	}
	return sum, nil
}

// usedBelow is what lies below a directory.
func (s *State) usedBelow(slot uint32) (sum inode.Usage) {
	for t := s.dirs.at(s.inodes.at(slot).ext).tally; t != 0; {
		rec := s.tallies.at(t)
		use := rec.use(s.classes.price(rec.goal))
		sum.Add(&use)
		t = rec.next
	}
	return sum
}

// used is what a quota counts.
func (s *State) used(of QuotaOf) inode.Usage {
	if of.Kind == UserQuota || of.Kind == GroupQuota {
		use := s.quotas.owners.of(of, s.classes)
		if s.copying != nil { // a snapshot counts when it gets its name
			hidden := s.copying.hidden.of(of, s.classes)
			use.Sub(&hidden)
		}
		return use
	}
	if slot, isDir := s.dirOf(inode.Ino(of.ID)); isDir {
		return s.usedBelow(slot)
	}
	return inode.Usage{}
}

// Owners yields the users, or the groups, that own anything, in no order.
func Owners(s *State, kind QuotaKind) iter.Seq[uint32] {
	if kind == UserQuota {
		return maps.Keys(s.quotas.owners.users)
	}
	return maps.Keys(s.quotas.owners.groups)
}
