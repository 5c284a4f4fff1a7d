package dircache

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// leastDifference is how many changes a mount takes for a listing that has fewer entries.
const leastDifference = 4096

// outdated is a listing that was exactly right at a version of its directory. Nothing changes it until the
// wire.Difference comes, so that has the mount's own changes, too.
type outdated struct {
	listing   *listing // nil: there is none
	version   inode.Version
	connected uint64 // Host.Connected; with the connection the master's log of changes has probably gone
}

// Suspend is Drop for the loss of capability D. The listing stays as an outdated one.
func (d *Dir) Suspend() {
	d.outdate()
	d.dropNames()
}

// Shared reports whether the mount has a listing that has outlasted a revocation, or has come in a time slice.
func (d *Dir) Shared() bool { return d.listing.indexed() || d.outdated.listing != nil }

// outdate sets the listing aside, or drops it if it could not be brought up to date.
func (d *Dir) outdate() {
	if d.listing != nil && d.version != 0 && d.index() {
		d.outdated, d.listing = outdated{d.listing, d.version, d.host.Connected()}, nil
	}
	d.dropListing()
}

// index makes the listing independent of Dir.names, and reports false if the mount has no room for that.
func (d *Dir) index() bool {
	l := d.listing
	if l.indexed() {
		return true
	}
	size := l.len()
	if size >= d.host.ListingRoom() {
		return false
	}
	l.index = make(map[string]binding, size)
	for _, block := range l.blocks {
		for _, e := range block {
			l.index[e.Name] = binding{e.Ino, e.Cookie}
		}
	}
	d.host.CountListed(len(l.index))
	return true
}

func (d *Dir) dropListing() {
	d.host.CountListed(-d.listing.indexLen())
	d.listing = nil
}

func (d *Dir) dropOutdated() {
	d.host.CountListed(-d.outdated.listing.indexLen())
	d.outdated = outdated{}
}

// Since returns what a wire.ReadDir says of the outdated listing.
func (d *Dir) Since() wire.Since {
	if d.outdated.listing == nil || d.outdated.connected != d.host.Connected() {
		d.dropOutdated()
		return wire.Since{}
	}
	return wire.Since{Version: d.outdated.version, Most: uint32(max(leastDifference, d.outdated.listing.indexLen()))}
}

// BeginLookup has a request ask for what the listing lacks, unless another one in flight does. EndLookup must follow.
func (d *Dir) BeginLookup(req *wire.Lookup) {
	if d.asking != nil {
		return
	}
	d.asking, req.Since = req, d.Since()
	l := d.listing
	if l == nil {
		l = d.outdated.listing
	}
	if l == nil || l.floor != 0 {
		req.Fill.Room = uint32(max(0, d.host.ListingRoom()+l.indexLen()))
	}
	if l != nil && l.floor != start {
		req.Fill.Cookie = l.floor
	}
}

// EndLookup follows the reply to a request, or its failure.
func (d *Dir) EndLookup(req *wire.Lookup) {
	if d.asking == req {
		d.asking = nil
	}
}

// catchUp brings the outdated listing up to date, if the difference is the one since its version.
func (d *Dir) catchUp(since inode.Version, diff *wire.Difference) {
	if diff == nil || !d.Since().Version.Matches(since) {
		return
	}
	if diff.Lost {
		d.dropOutdated()
		return
	}
	d.listing, d.outdated = d.outdated.listing, outdated{}
	d.listAll(diff.Names)
}

// fill extends the listing by a page of names, unless that would leave a gap.
func (d *Dir) fill(after uint64, page *wire.NamePage) {
	if page == nil || !page.End && len(page.Names) == 0 {
		return
	}
	if d.beginListing(after); d.listing == nil || position(after) < d.listing.floor || !d.index() {
		return
	}
	if page.End {
		d.listing.floor = 0
	} else {
		d.listing.floor = min(d.listing.floor, page.Names[len(page.Names)-1].Cookie)
	}
	d.listAll(page.Names)
}

// listAll updates a listing that has an index. The names stay out of Dir.names until a program uses them.
func (d *Dir) listAll(names []wire.NameEntry) {
	for _, b := range names {
		d.list(Entry{Name: b.Name, Ino: b.Ino, Cookie: b.Cookie})
	}
}

// unindex moves the names of the index to Dir.names.
func (d *Dir) unindex() {
	l := d.listing
	if !l.indexed() {
		return
	}
	for name, b := range l.index {
		d.cache(name, b)
	}
	d.host.CountListed(-len(l.index))
	l.index, d.complete = nil, d.complete || l.floor == 0
}
