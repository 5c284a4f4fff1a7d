package dircache

import (
	"slices"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Host is what a Dir needs from its mount.
type Host interface {
	// Alive reports whether the session lease is still valid.
	Alive() bool
	// Connected returns a call number above those of all calls made before the current connection to the master.
	Connected() uint64
	// CountNames adjusts the count of cached names in all directories. Crowded reports whether the count is too high.
	CountNames(int)
	Crowded() bool
	// CountListed adjusts the count of names in the listings of shared directories, which have a limit of their own.
	// ListingRoom returns how many more they may have. It is 0 if the master sends no differences.
	CountListed(int)
	ListingRoom() int
}

// Entry is a name in a directory and the inode that it refers to.
type Entry struct {
	Name   string
	Ino    inode.Ino  // 0: the name does not exist
	Cookie uint64     // the entry's position in the listing; 0: not known
	Kind   inode.Kind // set only in a listing, by NoteKind; else 0
}

// binding is an Entry without the name.
type binding struct {
	ino    inode.Ino
	cookie uint64
}

// queued is the state of a name with unanswered async operations.
type queued struct {
	ino     inode.Ino // the name's inode after the last operation
	ops     int
	doubted bool // another mount may have changed the name, too, or the master may refuse the operations
}

// layer is the cached part of a directory as the master has it, without the mount's async operations.
type layer struct {
	names    map[string]binding // all that the kernel may have
	complete bool               // a name that is not in names does not exist
	listing  *listing           // nil: the order is not known
	version  inode.Version      // the directory's version for which the other fields are valid
}

// Dir is the cached names of one directory.
type Dir struct {
	host Host
	caps *caps.State

	layer
	versionCall uint64 // whose reply had layer.version

	outdated outdated     // only while layer has no listing
	asking   *wire.Lookup // the one that asks for what the listing lacks

	overlay map[string]queued
	locked  []string
}

// New returns an empty Dir for the directory that has these capabilities.
func New(host Host, caps *caps.State) Dir { return Dir{host: host, caps: caps} }

// usable reports whether the mount may answer from the cache now.
func (d *Dir) usable() bool { return d.caps.May(inode.D) && d.host.Alive() }

// Lookup returns the inode of a name, or 0 if the name does not exist. If known is false, the mount has to ask the
// master.
func (d *Dir) Lookup(name string) (ino inode.Ino, known bool) {
	if !d.usable() {
		return 0, false
	}
	return d.meaning(name)
}

// meaning is Lookup without the checks of capability D and the session lease.
func (d *Dir) meaning(name string) (ino inode.Ino, known bool) {
	if q, ok := d.overlay[name]; ok {
		if q.doubted {
			return 0, false
		}
		return q.ino, true
	}
	b, known := d.bound(name)
	return b.ino, known
}

// bound is meaning without the async operations.
func (d *Dir) bound(name string) (b binding, known bool) {
	if b, known = d.names[name]; known || d.complete || !d.listing.indexed() {
		return b, known || d.complete
	}
	b, known = d.listing.index[name]
	return b, known || d.listing.floor == 0
}

// Means reports whether name is known to refer to ino, or known not to exist if ino is 0.
func (d *Dir) Means(name string, ino inode.Ino) bool {
	have, known := d.Lookup(name)
	return known && have == ino
}

// Lend is Means for an answer that the kernel will cache. If it reports true, Names includes the name, so that a
// revocation can invalidate it in the kernel.
func (d *Dir) Lend(name string, ino inode.Ino) bool {
	if !d.Means(name, ino) {
		return false
	}
	if !d.Has(name) {
		if d.host.Crowded() {
			return false
		}
		d.cache(name, binding{ino: ino})
	}
	return true
}

// Has reports whether name is among Names.
func (d *Dir) Has(name string) bool {
	_, ok := d.names[name]
	return ok || d.Queued(name)
}

// Names returns the names that the kernel may have cached, in no order.
func (d *Dir) Names() []string {
	list := make([]string, 0, len(d.names)+len(d.overlay))
	for name := range d.names {
		list = append(list, name)
	}
	for name := range d.overlay {
		if _, ok := d.names[name]; !ok {
			list = append(list, name)
		}
	}
	return list
}

// Len is the number of Names, without those that only async operations have added.
func (d *Dir) Len() int { return len(d.names) }

// Empty reports whether no name is cached and none has unanswered async operations.
func (d *Dir) Empty() bool { return len(d.names)+len(d.overlay) == 0 }

// Queue records that an async operation binds name to ino, or removes it if ino is 0. Install or Refused must follow.
func (d *Dir) Queue(name string, ino inode.Ino) {
	if d.overlay == nil {
		d.overlay = make(map[string]queued)
	}
	_, known := d.meaning(name) // a revocation may have come since the caller has looked
	d.overlay[name] = queued{ino: ino, ops: d.overlay[name].ops + 1, doubted: !known}
}

// Queued reports whether name has async operations that the master has not answered.
func (d *Dir) Queued(name string) bool { return d.overlay[name].ops > 0 }

// dequeue ends the oldest async operation on a name, and returns the name's remaining state.
func (d *Dir) dequeue(name string) queued {
	q := d.overlay[name]
	if q.ops--; q.ops > 0 {
		d.overlay[name] = q
	} else if delete(d.overlay, name); len(d.overlay) == 0 {
		d.overlay = nil
	}
	return q
}

// Refused ends an async operation that has failed. The mount was wrong about the directory, so all cached names are
// dropped.
func (d *Dir) Refused(name string) {
	d.dequeue(name)
	d.Drop()
}

// Revoke forgets names that another mount is about to change. The listing stays as an outdated one.
func (d *Dir) Revoke(names ...string) {
	for _, name := range names {
		if _, ok := d.names[name]; ok {
			delete(d.names, name)
			d.host.CountNames(-1)
		}
		d.doubt(name)
	}
	d.complete = false
	d.outdate()
}

// Drop forgets the cached names. Names with async operations count as unknown until the master has answered the
// operations.
func (d *Dir) Drop() {
	d.dropListing()
	d.dropOutdated()
	d.dropNames()
}

func (d *Dir) dropNames() {
	d.host.CountNames(-len(d.names))
	d.layer = layer{}
	for name := range d.overlay {
		d.doubt(name)
	}
}

func (d *Dir) doubt(name string) {
	if q, ok := d.overlay[name]; ok {
		q.doubted = true
		d.overlay[name] = q
	}
}

// set caches an entry that the master has reported, and updates the listing.
func (d *Dir) set(e Entry) {
	d.list(e)
	d.cache(e.Name, binding{e.Ino, e.Cookie})
}

func (d *Dir) cache(name string, b binding) {
	if d.names == nil {
		d.names = make(map[string]binding)
	}
	had := len(d.names)
	if d.names[name] = b; len(d.names) > had {
		d.host.CountNames(1)
	}
}

// list updates the listing, if there is one, before names has the entry.
func (d *Dir) list(e Entry) {
	l := d.listing
	if l == nil {
		return
	}
	old, had := l.index[e.Name]
	if !l.indexed() {
		old = d.names[e.Name]
	}
	if old.cookie != 0 && old.cookie != e.Cookie {
		l.remove(old.cookie, e.Name)
	}
	listed := e.Cookie != 0 && e.Cookie >= l.floor
	if listed {
		l.put(e)
	}
	switch {
	case had && listed:
		l.index[e.Name] = binding{e.Ino, e.Cookie}
	case had:
		delete(l.index, e.Name)
		d.host.CountListed(-1)
	case listed && l.indexed():
		l.index[e.Name] = binding{e.Ino, e.Cookie}
		if d.host.CountListed(1); d.host.ListingRoom() < 0 {
			d.dropListing()
		}
	}
}

// TryLock reserves a name for a call that changes it, and reports false if another call has reserved it. Without the
// reservation, W could be granted while one change waits for the master, and the next change be answered from the
// outdated cache. The empty name, for unnamed files, can be reserved any number of times.
func (d *Dir) TryLock(name string) bool {
	if name != "" && slices.Contains(d.locked, name) {
		return false
	}
	d.locked = append(d.locked, name)
	return true
}

// Unlock releases a name that TryLock has reserved.
func (d *Dir) Unlock(name string) {
	i := slices.Index(d.locked, name)
	d.locked = slices.Delete(d.locked, i, i+1)
}

// Locked reports whether any call is changing a name.
func (d *Dir) Locked() bool { return len(d.locked) > 0 }
