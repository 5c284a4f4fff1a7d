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
	filter  wire.NameFilter
	kept    *Contents
	page    *wire.ReadDirReply
	after   uint64 // the cookie at which page begins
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
func Found(name string, r *wire.EntryReply) Reply {
	e := Entry{Name: name, Ino: r.Attr.Ino}
	return Reply{kind: ofLookup, rights: r.DirRights, version: r.DirVersion, entry: e, filter: r.Names}
}

// Page is a part of the listing, or a series of numbered names.
func Page(req *wire.ReadDir, r *wire.ReadDirReply) Reply {
	if req.After != "" {
		return Reply{kind: ofSeries, rights: r.DirRights, version: r.DirVersion, page: r}
	}
	return Reply{kind: ofListing, rights: r.DirRights, version: r.DirVersion, page: r, after: req.Cookie}
}

// Empty says that the directory has no names.
func Empty(dir *inode.Attr, rights inode.Rights) Reply {
	return Reply{kind: ofEmpty, rights: rights, version: dir.Version}
}

// Revalidated is the reply about a directory that was inactive.
func Revalidated(k Kept, r *wire.Revalidated) Reply {
	return Reply{kind: ofKept, rights: r.Rights, version: r.Attr.Version, kept: k.Contents}
}

// Changed is the reply to the mount's own change of a name. async: Queue was told of it.
func Changed(e Entry, dir *inode.Attr, rights inode.Rights, async bool) Reply {
	if async {
		return Reply{kind: ofAsync, rights: rights, version: dir.Version, entry: e}
	}
	return Reply{kind: ofChange, rights: rights, version: dir.Version, entry: e}
}

// Install takes the reply to a call, after the capabilities that it grants, and reports whether it is good for the cache.
// The call's number is the reply's generation: it is too old if the mount has given up capabilities since.
//
// The lease does not matter. It may be renewed, and no revocation would tell of the mount's own changes meanwhile.
func (d *Dir) Install(call uint64, r Reply) bool {
	good := r.rights&inode.D != 0 && d.caps.May(inode.D) && d.caps.Fresh(call)
	resent := call < d.host.Connected()
	if good && !resent { // else the version may include changes of this mount whose repeated replies have yet to come
		d.version = r.version
	}
	switch {
	case r.kind == ofChange || r.kind == ofAsync:
		return d.change(r, good, resent)
	case !good:
	case r.kind == ofLookup:
		if r.filter != nil {
			d.filter = r.filter
		}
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

// change follows the mount's own change. resent: the master may have executed it long ago, and only repeats the result.
func (d *Dir) change(r Reply, good, resent bool) bool {
	e := r.entry
	good = good && !resent && d.hasRoom(e.Name)
	if r.kind == ofAsync {
		// Either D has covered the name all the time, and the kernel may have it. Or the operation may have overtaken
		// another mount's change, which will not revoke the name again.
		q := d.dequeue(e.Name)
		if good = !q.doubted; q.ops == 0 {
			e.Ino = q.ino // a repeated reply may lack it
		}
	}
	if !good {
		d.Revoke(e.Name)
		return false
	}
	if resent || e.Ino != 0 && e.Cookie == 0 { // masters before wire.Release6 send no cookie
		d.listing = nil
	}
	d.set(e)
	return true
}

// Failed takes an error for a synchronous change of a name, and reports whether the name is forgotten. The master may refuse
// to repeat the reply to a change that it has executed.
func (d *Dir) Failed(call uint64, name string) bool {
	resent := call < d.host.Connected()
	if resent {
		d.Revoke(name)
	}
	return resent
}

// restore takes back kept names that are valid, unless it needs none. Those that the mount has learned since stay.
func (d *Dir) restore(kept layer) bool {
	if d.complete && (d.listing != nil || !kept.complete) || d.host.Crowded() {
		return false
	}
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

// learn stores a name that the mount has read.
func (d *Dir) learn(e Entry) {
	old, had := d.names[e.Name]
	if !d.hasRoom(e.Name) {
		d.Revoke()
		return
	}
	if e.Cookie == 0 {
		if had && old.ino == e.Ino {
			return
		}
		if had || d.complete && e.Ino != 0 { // it contradicts the listing
			d.listing = nil
		}
	}
	d.set(e)
}

func (d *Dir) learnAll(entries []wire.DirEntry) {
	for i := range entries {
		e := &entries[i]
		d.learn(Entry{Name: e.Name, Ino: e.Attr.Ino, Cookie: e.Cookie})
	}
}

// extend stores a page. The cached listing grows by it unless that would leave a gap.
func (d *Dir) extend(after uint64, page *wire.ReadDirReply) {
	if after == 0 && d.listing == nil {
		d.listing = &listing{floor: start}
	}
	last := position(after)
	for i := range page.Entries {
		cookie := page.Entries[i].Cookie
		if cookie >= last { // as in .snapshot
			d.listing = nil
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
	d.complete = d.complete || d.listing != nil && d.listing.floor == 0
}
