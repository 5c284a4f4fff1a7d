package calls

import (
	"math/rand/v2"
	"slices"
)

// Limits say what a mount cannot do. The zero value describes a writable mount that root runs on the host.
type Limits struct {
	// ReadOnly leaves only the rows that change nothing. They open with O_RDONLY, and take shared locks.
	ReadOnly bool
	// Hidden means that the mount cannot see its callers' system calls in /proc. It may then ignore RWF_APPEND and
	// RWF_NOAPPEND, and refuse ftruncate with EINTR (docs/reference/known-faults.md).
	Hidden bool
	// Direct means that the mount's files bypass the page cache.
	Direct bool
}

// For selects the rows that work on a mount with the limits l.
func (s Selection) For(l Limits) Selection {
	if s.limits = l; l.ReadOnly {
		s = s.Of(Read, Load, Stat, SeekEnd, Lock, Access).Without(makesSibling)
	}
	if l.Hidden {
		s = s.Without(placedByFlag)
	}
	if l.Direct {
		s = s.ForDirectIO()
	}
	return s
}

// Mount is the path of a file or directory on one mount, with that mount's limits.
type Mount struct {
	Path string
	Name string // for reports
	Limits
}

func (m Mount) String() string { return m.Name }

// Writer returns the index of a random mount that is not read-only.
func Writer(mounts []Mount, random *rand.Rand) int {
	order := random.Perm(len(mounts))
	return order[slices.IndexFunc(order, func(i int) bool { return !mounts[i].ReadOnly })]
}
