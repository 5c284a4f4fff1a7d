package fileproto

import "github.com/varvefs/varve/inode"

// Cached file data outlives capability R in two ways.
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

// Version returns the version of the cached data, or of the cached target of a symbolic link.
func (f *Inode) Version() inode.Version { return f.cached.version }

// Remember gives a new Inode the Version that the mount had kept from an earlier Inode of the same file.
func (f *Inode) Remember(v inode.Version) { f.cached.version = v }

// LastClosed records that no program has the file open any more, so the master need not keep D on it.
func (f *Inode) LastClosed() { f.cached.backed = false }

// Claim returns the capabilities that the mount claims on a new connection, or passes to the process that replaces it.
// D on a file is claimed as R, since a master of 0.5.0 would confirm D and never revoke it.
func (f *Inode) Claim() inode.Rights {
	if f.cached.backed {
		return f.caps.Held() | inode.R
	}
	return f.caps.Held()
}

// validate drops the cached data if attributes that come with a new capability have another version. Call it before
// storing them. It never replaces a version: if the version changes while R is held, the next validation drops the
// data.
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
	return keep == inode.D && f.attr.Kind == inode.File && f.life.Opens() > 0 &&
		f.Claim().Allows()&inode.R != 0 && !f.caps.Revoking(inode.R)
}

// revoked drops what was cached under R, and sets it.KeepsPages if the kernel may keep the file's pages.
func (f *Inode) revoked(it *Revocation) {
	f.forget()
	it.KeepsPages = it.KeepsPages || f.cached.version != 0 && f.attr.Kind != inode.Symlink && f.life.Opens() == 0
}
