package calls

import (
	"math/rand/v2"
	"slices"
)

// Limits say what a mount cannot do. The zero value is for root's.
type Limits struct {
	// ReadOnly: only rows that look are left. Their descriptors are opened with O_RDONLY, and their locks are shared.
	ReadOnly bool
	// Hidden: /proc does not show it the calls. By docs/reference/known-faults.md it may then ignore RWF_APPEND and
	// RWF_NOAPPEND, and refuse ftruncate once with EINTR.
	Hidden bool
	// Direct: its files bypass the page cache.
	Direct bool
}

// For selects the rows for a mount.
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

// Mount is where a file or a directory is on one mount.
type Mount struct {
	Path string
	Name string // for reports
	Limits
}

func (m Mount) String() string { return m.Name }

// Writer draws one of the mounts that are not read-only.
func Writer(mounts []Mount, random *rand.Rand) int {
	order := random.Perm(len(mounts))
	return order[slices.IndexFunc(order, func(i int) bool { return !mounts[i].ReadOnly })]
}
