package state

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// ErrInMirror refuses a change. Neither error has a path, since a tenant may read it.
var (
	ErrInMirror = status.Errorf(status.ReadOnly,
		"a mirror cannot be changed; change its source, or make it writable with 'varve mirror promote'")
	errPartial = status.Errorf(status.Busy, "a mirror in this tree has received only a part of its next snapshot; try again "+
		"when 'varve mirror status' shows that it is complete")
)

// Is reports whether a directory is the root of a mirror.
func (t Mirrors) Is(dir inode.Ino) bool { return t.s.snaps.mirror(dir) != nil }

// Partial reports whether the living tree of a mirror may have a part of a delta.
func (t Mirrors) Partial(root inode.Ino) bool {
	m := t.s.snaps.mirror(root)
	return m != nil && m.begun && (m.Receipt.Open() || !t.Equals(root, m.Newest))
}

// CheckWhole refuses to copy or compare a living tree that is in a Partial mirror, or has one.
func (t Mirrors) CheckWhole(top inode.Ino) error { return t.CheckCopyable(top, false) }

// CheckCopyable is CheckWhole, but allows such mirrors below top if the caller takes care of Submirrors.
func (t Mirrors) CheckCopyable(top inode.Ino, submirrors bool) error {
	over := t.Over(top)
	for i := range t.s.snaps.mirrors {
		if root := t.s.snaps.mirrors[i].Root; t.Partial(root) && (root == over || !submirrors && t.s.Within(root, top)) {
			return errPartial
		}
	}
	return nil
}
