package dircache

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Reply is what one reply of the master says about the names of a directory.
type Reply struct {
	kind    replyKind
	rights  inode.Rights  // on the directory. Without D the reply may not be cached, although the mount may hold D
	version inode.Version // of the directory
	entry   Entry
	kept    *Contents
	page    *wire.ReadDirReply
	fill    *wire.NamePage
	after   uint64 // the cookie at which page or fill begins

	difference *wire.Difference
	since      inode.Version
}

type replyKind uint8

const (
	ofLookup replyKind = iota
	ofSeries
	ofListing
	ofEmpty
	ofKept
	ofChange
	ofAsync
)

// Found is the reply to the lookup of a name, which may not exist.
func Found(req *wire.Lookup, r *wire.EntryReply) Reply {
	return Reply{
		kind: ofLookup, rights: r.DirRights, version: r.DirVersion, entry: Entry{Name: req.Name, Ino: r.Attr.Ino},
		fill: r.Page, after: req.Fill.Cookie, difference: r.Difference, since: req.Since.Version,
	}
}

// Page is the reply to a wire.ReadDir: a part of the listing, or a series of numbered names.
func Page(req *wire.ReadDir, r *wire.ReadDirReply) Reply {
	if req.After != "" {
		return Reply{kind: ofSeries, rights: r.DirRights, version: r.DirVersion, page: r}
	}
	return Reply{
		kind: ofListing, rights: r.DirRights, version: r.DirVersion, page: r, after: req.Cookie,
		difference: r.Difference, since: req.Since.Version,
	}
}

// Empty is a Reply that says that the directory has no names.
func Empty(dir *inode.Attr, rights inode.Rights) Reply {
	return Reply{kind: ofEmpty, rights: rights, version: dir.Version}
}

// Revalidated is the reply to a wire.Revalidate of a directory from the Inactive list.
func Revalidated(k Kept, r *wire.Revalidated) Reply {
	return Reply{kind: ofKept, rights: r.Rights, version: r.Attr.Version, kept: k.Contents}
}

// Changed is the reply to the mount's own change of a name. async is set if the change was passed to Dir.Queue.
func Changed(e Entry, dir *inode.Attr, rights inode.Rights, async bool) Reply {
	if async {
		return Reply{kind: ofAsync, rights: rights, version: dir.Version, entry: e}
	}
	return Reply{kind: ofChange, rights: rights, version: dir.Version, entry: e}
}

// Install applies the reply to call number call, and reports whether the reply could be cached. It cannot if the mount
// has given up capabilities since the call. The caller first installs the capabilities that the reply grants.
//
// An expired session lease does not matter: it may be renewed, and no revocation would report the mount's own changes.
func (d *Dir) Install(call uint64, r Reply) bool {
	good := r.rights&inode.D != 0 && d.caps.May(inode.D) && d.caps.Fresh(call)
	resent := call < d.host.Connected()
	if good {
		defer d.setVersion(call, r.version, resent) // a listing that the reply outdates keeps the version before
		d.catchUp(r.since, r.difference)
	}
	switch {
	case r.kind == ofChange || r.kind == ofAsync:
		return d.change(call, r, good, resent)
	case !good:
	case r.kind == ofLookup:
		d.fill(r.after, r.fill)
		d.learn(r.entry)
	case r.kind == ofEmpty:
		d.complete = true
	case r.kind == ofKept:
		return r.kept.validAt(r.version) && d.restore(r.kept.layer)
	case r.kind == ofSeries:
		d.learnAll(r.page.Entries)
	default:
		d.extend(r.after, r.page)
	}
	return good
}

func (d *Dir) setVersion(call uint64, v inode.Version, resent bool) {
	if d.version, d.versionCall = v, call; resent { // v may include own changes whose replies are yet to be repeated
		d.version = 0
	}
}

// change applies the reply to the mount's own change of a name. If resent is set, the master may have executed the
// change long ago, and only repeats the result.
func (d *Dir) change(call uint64, r Reply, good, resent bool) bool {
	e, versioned := r.entry, good || d.version == 0
	good = good && !resent && d.hasRoom(e.Name)
	if r.kind == ofAsync {
		// If D has covered the name all the time, the kernel may have cached it, so it stays. Otherwise the operation
		// may have overtaken another mount's change, which will not revoke the name again.
		q := d.dequeue(e.Name)
		if good = !q.doubted; q.ops == 0 {
			e.Ino = q.ino // a repeated reply may lack the inode
		}
	}
	switch {
	case resent, good && e.Ino != 0 && e.Cookie == 0: // masters before wire.Release6 send no cookie
		d.dropListing()
	case good && versioned:
	case call == d.versionCall: // the listing has one name of a rename and the version after it, and would lack the other
		d.dropListing()
	default:
		d.outdate()
	}
	if !good {
		d.Revoke(e.Name)
		return false
	}
	d.set(e)
	return true
}

// Failed handles the error of a synchronous change of a name. If the call may have been resent, it forgets the name and
// reports true: the master may have executed the change, and refuse to repeat the reply.
func (d *Dir) Failed(call uint64, name string) bool {
	resent := call < d.host.Connected()
	if resent {
		d.dropListing()
		d.Revoke(name)
	}
	return resent
}

// restore caches revalidated names again, and reports false if they add nothing or the cache is full. Names that the
// mount has learned since stay.
func (d *Dir) restore(kept layer) bool {
	if d.complete && (d.listing != nil || !kept.complete) || d.host.Crowded() {
		return false
	}
	d.dropListing()
	d.dropOutdated()
	learned := d.names
	d.host.CountNames(len(kept.names) - len(learned))
	d.layer = kept
	for name, b := range learned {
		if _, ok := d.names[name]; !ok {
			d.set(Entry{Name: name, Ino: b.ino, Cookie: b.cookie})
		}
	}
	return true
}

func (d *Dir) hasRoom(name string) bool { return !d.host.Crowded() || d.Has(name) }

// learn caches an entry from a lookup or a listing.
func (d *Dir) learn(e Entry) {
	if !d.hasRoom(e.Name) {
		d.dropListing()
		d.complete = false
		return
	}
	if old, known := d.bound(e.Name); known && e.Cookie == 0 {
		if old.ino == e.Ino {
			d.cache(e.Name, old)
			return
		}
		d.dropListing() // the entry contradicts it
	}
	d.set(e)
}

func (d *Dir) learnAll(entries []wire.DirEntry) {
	for i := range entries {
		e := &entries[i]
		d.learn(Entry{Name: e.Name, Ino: e.Attr.Ino, Cookie: e.Cookie})
	}
}

// extend caches a page of the listing. The cached listing grows by the page unless that would leave a gap.
func (d *Dir) extend(after uint64, page *wire.ReadDirReply) {
	d.beginListing(after)
	last := position(after)
	for i := range page.Entries {
		cookie := page.Entries[i].Cookie
		if cookie >= last { // cookies do not descend, as in .snapshot
			d.dropListing()
		}
		last = cookie
	}
	if page.End {
		last = 0
	}
	if l := d.listing; l != nil && position(after) >= l.floor {
		l.floor = min(l.floor, last)
	}
	d.learnAll(page.Entries)
	d.complete = d.complete || d.listing != nil && !d.listing.indexed() && d.listing.floor == 0
}

// beginListing makes an empty listing for a first page, unless there is one. An outdated one is worth more than the page.
func (d *Dir) beginListing(after uint64) {
	if after == 0 && d.listing == nil && d.Since().Version == 0 {
		d.listing = &listing{floor: start}
	}
}
