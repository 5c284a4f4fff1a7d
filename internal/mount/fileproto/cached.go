package fileproto

import "github.com/varvefs/varve/inode"

// Cached bytes outlive R in two ways.
//
// Programs reach the mount's own cache, and the kernel's pages of a closed file, only through a call that acquires R. So
// these stay, with the version that they have. The attributes that come with the next R say whether they are valid.
//
// The kernel shows the pages of an open file without asking. They stay only if the master leaves the mount D on the file,
// and so revokes again before the bytes change.

// cached is what an Inode knows of its cached bytes.
type cached struct {
	version inode.Version // 0: the master has given none, or the mount has changed bytes since
	backed  bool          // the file is open, and D backs its pages
}

// Version is that of the cached bytes, or of the target of a symbolic link.
func (f *Inode) Version() inode.Version { return f.cached.version }

// Remember gives a new Inode the Version of an earlier one.
func (f *Inode) Remember(v inode.Version) { f.cached.version = v }

// LastClosed follows the end of the last open. The master need not keep D from then on.
func (f *Inode) LastClosed() { f.cached.backed = false }

// Claim is what the mount claims on a new connection, and leaves to its successor. D on a file is claimed as R, since a
// master of 0.5.0 would confirm it and never revoke it.
func (f *Inode) Claim() inode.Rights {
	if f.cached.backed {
		return f.caps.Held() | inode.R
	}
	return f.caps.Held()
}

// validate precedes the attributes of a file that come under a capability. It never replaces a version: if that changes
// while R is held, the cache is dropped at its next validation.
func (f *Inode) validate(a *inode.Attr) {
	if !*f.known && !f.cached.version.Matches(a.Version) {
		f.outdate()
	}
	if f.cached.version == 0 && (f.data == nil || !f.data.Pending()) {
		f.cached.version = a.Version
	}
}

func (f *Inode) outdate() {
	f.cached.version = 0
	f.owner.Outdated()
}

// staysBacked reports whether a revocation that is about to begin leaves D on an open file whose pages are valid.
func (f *Inode) staysBacked(keep inode.Rights) bool {
	return keep == inode.D && f.attr.Kind == inode.File && f.owner.Presence().Open &&
		f.Claim().Allows()&inode.R != 0 && !f.caps.Revoking(inode.R)
}

// revoked is forget for a revocation, and decides about the kernel's pages.
func (f *Inode) revoked(it *Revocation) {
	f.forget()
	it.KeepsPages = it.KeepsPages || f.cached.version != 0 && f.attr.Kind != inode.Symlink && !f.owner.Presence().Open
}
