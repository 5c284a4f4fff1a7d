package quota

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Limits of one inode for confined mounts: the state walks its lists of names and of attributes. The leader
// enforces them, not the state, so that what earlier versions have logged beyond them still replays.
const (
	maxLinks      = 65_000
	maxXattrs     = 256
	maxXattrBytes = 128 << 10
)

// A mount without wire.Footprints may have acknowledged any link, and any value of up to oldAsyncXattr bytes. These
// count, but no room is reserved: after "ln f g; rm f" the file could lose its names. Only a confined mount, which could
// choose its version, meets the limits of one inode and the hard stop.
const oldAsyncXattr = 8 << 10

// Mount is who asks for a link or an extended attribute.
type Mount struct {
	Features wire.Features
	Confined bool
}

// ReserveXattr reserves room for an extended attribute. One that does not grow needs none.
func (m *Manager) ReserveXattr(c pipeline.Pending, by Mount, req *wire.SetXattr) error {
	before := state.FootprintOf(m.st, req.Ino)
	after := before
	old, has := m.st.Xattr(req.Ino, req.Name)
	if has {
		after.XattrBytes += len(req.Value) - len(old)
	} else {
		after.Xattrs++
		after.XattrBytes += inode.XattrSize(len(req.Name), len(req.Value))
	}
	switch {
	case after.XattrBytes <= before.XattrBytes, len(req.Value) > inode.XattrMax: // the state refuses the latter
		return nil
	case by.Confined && (!has && after.Xattrs > maxXattrs || after.XattrBytes > maxXattrBytes):
		return status.Limitf(status.NoSpace, "a file has at most %d extended attributes, of %d KiB together; remove some",
			maxXattrs, maxXattrBytes>>10)
	case after.XattrBytes < inode.XattrBytesPerInode: // which may be an async operation
		return nil
	case !by.Features.Has(wire.Footprints) && len(req.Value) <= oldAsyncXattr:
		return m.stopOld(by, req.Ino)
	}
	return m.reserveFootprint(c, req.Ino, before, after)
}

// reserveName reserves room for one more name of a file that has one.
func (m *Manager) reserveName(c pipeline.Pending, by Mount, ino inode.Ino) error {
	before := state.FootprintOf(m.st, ino)
	after := before
	switch after.Links++; {
	case after.Links < inode.LinksPerInode: // which may be an async operation
		return nil
	case by.Confined && after.Links > maxLinks:
		return status.Errorf(status.TooManyLinks, "a file has at most %d hard links", maxLinks)
	case !by.Features.Has(wire.Footprints):
		return m.stopOld(by, ino)
	}
	return m.reserveFootprint(c, ino, before, after)
}

// stopOld is the hard stop for what a mount without wire.Footprints may have acknowledged.
func (m *Manager) stopOld(by Mount, ino inode.Ino) error {
	if !by.Confined {
		return nil
	}
	return m.stop(m.quotasOfInode(new(m.attr(ino))), inode.UsedInodes)
}

// reserveFootprint reserves the extra inodes that a change adds. Concurrent changes and restored links can add one
// unreserved, so above a hard limit a footprint does not grow at all.
func (m *Manager) reserveFootprint(c pipeline.Pending, ino inode.Ino, before, after inode.Footprint) error {
	a := m.attr(ino)
	quotas := m.quotasOfInode(&a)
	if err := m.stop(quotas, inode.UsedInodes); err != nil {
		return err
	}
	return m.reserve(c, quotas, inode.Usage{inode.UsedInodes: after.ExtraInodes() - before.ExtraInodes()})
}

// inherited is the footprint that a new inode gets from the default access list of its directory.
func (m *Manager) inherited(req *wire.Make) (f inode.Footprint) {
	if list, has := m.st.Xattr(req.Parent, inode.XattrDefault); has && req.What != inode.Symlink {
		f.XattrBytes = inode.XattrSize(len(inode.XattrAccess), len(list))
		if req.What == inode.Dir {
			f.XattrBytes += inode.XattrSize(len(inode.XattrDefault), len(list))
		}
	}
	return f
}
