package dircache

import (
	"slices"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Host is the mount, as its directories see it.
type Host interface {
	// Alive reports whether the session's lease lasts.
	Alive() bool
	// Connected returns a number greater than that of each call that was made before the present connection.
	Connected() uint64
	// CountNames adds to the number of names in all directories, and Crowded reports whether those are too many.
	CountNames(int)
	Crowded() bool
}

// Entry is a name and its meaning.
type Entry struct {
	Name   string
	Ino    inode.Ino  // 0: the name does not exist
	Cookie uint64     // its place in the listing; 0: not known
	Kind   inode.Kind // in a listing, after NoteKind; else 0
}

// binding is an Entry without the name.
type binding struct {
	ino    inode.Ino
	cookie uint64
}

// queued is a name that async operations change.
type queued struct {
	ino     inode.Ino // after the last of them
	ops     int
	doubted bool // another mount may have changed the name, too, or the master may refuse them
}

// layer is what the mount knows of the master's names.
type layer struct {
	names    map[string]binding
	complete bool            // what names lacks does not exist
	filter   wire.NameFilter // nor does what both names and this lack
	listing  *listing        // nil: the order is not known
	version  inode.Version   // if the directory has this one, all the above is true
}

// Dir is the cached names of one directory.
type Dir struct {
	host Host
	caps *caps.State

	layer
	overlay map[string]queued
	locked  []string
}

// New returns an empty Dir for the directory that has these capabilities.
func New(host Host, caps *caps.State) Dir { return Dir{host: host, caps: caps} }

// usable reports whether the mount may answer from the cache now.
func (d *Dir) usable() bool { return d.caps.May(inode.D) && d.host.Alive() }

// Lookup returns what a name means, 0 if it does not exist. If that is not known, the mount has to ask the master.
func (d *Dir) Lookup(name string) (ino inode.Ino, known bool) {
	if !d.usable() {
		return 0, false
	}
	return d.meaning(name)
}

// meaning is Lookup without regard to capability and lease.
func (d *Dir) meaning(name string) (ino inode.Ino, known bool) {
	if q, ok := d.overlay[name]; ok {
		if q.doubted {
			return 0, false
		}
		return q.ino, true
	}
	b, ok := d.names[name]
	return b.ino, ok || d.complete || d.filter.Lacks(name)
}

// Means reports whether a name is known to have this meaning.
func (d *Dir) Means(name string, ino inode.Ino) bool {
	have, known := d.Lookup(name)
	return known && have == ino
}

// Lend is Means for an answer that the kernel is to cache. If it reports true, Names has the name.
func (d *Dir) Lend(name string, ino inode.Ino) bool {
	if !d.Means(name, ino) {
		return false
	}
	if ino == 0 && !d.Has(name) {
		if d.host.Crowded() {
			return false
		}
		d.set(Entry{Name: name})
	}
	return true
}

// Has reports whether Names has a name.
func (d *Dir) Has(name string) bool {
	_, ok := d.names[name]
	return ok || d.Queued(name)
}

// Names returns the names that the kernel may have been lent, in no order.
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

// Len is how many names the Dir has counted with its Host.
func (d *Dir) Len() int { return len(d.names) }

// Empty reports whether Names has none.
func (d *Dir) Empty() bool { return len(d.names)+len(d.overlay) == 0 }

// Queue notes that an async operation gives a name a meaning. Install or Refused must follow.
func (d *Dir) Queue(name string, ino inode.Ino) {
	if d.overlay == nil {
		d.overlay = make(map[string]queued)
	}
	_, known := d.meaning(name) // a revocation may have come since the caller has looked
	d.overlay[name] = queued{ino: ino, ops: d.overlay[name].ops + 1, doubted: !known}
}

// Queued reports whether the master may know an older meaning of a name than the mount's programs do.
func (d *Dir) Queued(name string) bool { return d.overlay[name].ops > 0 }

// dequeue ends the oldest async operation on a name, and returns what is left.
func (d *Dir) dequeue(name string) queued {
	q := d.overlay[name]
	if q.ops--; q.ops > 0 {
		d.overlay[name] = q
	} else if delete(d.overlay, name); len(d.overlay) == 0 {
		d.overlay = nil
	}
	return q
}

// Refused ends an async operation that has failed. The mount was wrong about the directory, so all names go.
func (d *Dir) Refused(name string) {
	d.dequeue(name)
	d.Drop()
}

// Revoke forgets names that another mount is about to change.
func (d *Dir) Revoke(names ...string) {
	for _, name := range names {
		if _, ok := d.names[name]; ok {
			delete(d.names, name)
			d.host.CountNames(-1)
		}
		d.doubt(name)
	}
	d.complete, d.filter, d.listing = false, nil, nil
}

// Drop forgets the master's names. Those of queued operations are unknown until the master has answered these.
func (d *Dir) Drop() {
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

// set stores one of the master's names.
func (d *Dir) set(e Entry) {
	old, had := d.names[e.Name]
	if !had {
		if d.names == nil {
			d.names = make(map[string]binding)
		}
		d.host.CountNames(1)
	}
	d.names[e.Name] = binding{e.Ino, e.Cookie}
	if d.listing == nil {
		return
	}
	if old.cookie != 0 && old.cookie != e.Cookie {
		d.listing.remove(old.cookie, e.Name)
	}
	if e.Cookie != 0 && e.Cookie >= d.listing.floor {
		d.listing.put(e)
	}
}

// TryLock reserves a name for a call that changes it, and reports false if another call has it. Without that W could
// come while one change waits for the master, and the next be answered from what the name meant before. Any number of
// calls may make files without a name.
func (d *Dir) TryLock(name string) bool {
	if name != "" && slices.Contains(d.locked, name) {
		return false
	}
	d.locked = append(d.locked, name)
	return true
}

// Unlock ends TryLock.
func (d *Dir) Unlock(name string) {
	i := slices.Index(d.locked, name)
	d.locked = slices.Delete(d.locked, i, i+1)
}

// Locked reports whether any call is changing a name.
func (d *Dir) Locked() bool { return len(d.locked) > 0 }
