// Package namelog records which names have lately changed in the directories that mounts share. From that the master
// tells a mount how a directory differs from the listing that the mount has kept.
//
// The log of a directory has the changed names in their order, and between them the versions that mounts were told. It
// has no gap, and loses only its oldest items or all. So if it has a version, it has every change since.
//
// The master's loop owns a Table, for one state and one term. The package is pure.
package namelog

import (
	"slices"

	"github.com/varvefs/varve/inode"
)

const (
	// DirBytes is the usual limit of one directory's log. It holds about 20,000 changes.
	DirBytes = 1 << 20

	fullLogs  = 16 // that fit into one of the two generations of a Table
	itemBytes = 32 // beside the name
	logBytes  = 128
)

// item is a changed name, or the version that followed the items before it, or both.
type item struct {
	name    string
	version inode.Version
}

func (it item) bytes() int { return itemBytes + len(it.name) }

type log struct {
	items  []item
	bytes  int
	unused int // bytes added since the last Open
}

// Table has the logs. When the recent ones exceed their limit, they replace the older ones. A log that is written to
// becomes recent again.
type Table struct {
	limit         int // bytes of one log
	recent, older map[inode.Ino]*log
	bytes         int // of recent
}

// New returns an empty table, which keeps up to limit bytes for a directory and about 32 times as many in all.
func New(limit int) *Table { return &Table{limit: limit, recent: map[inode.Ino]*log{}} }

// Open says that a mount is about to keep its listing of a directory at a version. It starts the directory's log.
func (t *Table) Open(dir inode.Ino, v inode.Version) {
	l := t.find(dir)
	if l == nil {
		l = &log{bytes: logBytes}
		t.recent[dir] = l
		t.bytes += l.bytes
	}
	l.unused = 0
	t.Told(dir, v)
}

// Told notes the present version of a directory, if that has a log.
func (t *Table) Told(dir inode.Ino, v inode.Version) {
	l := t.find(dir)
	if l == nil || v == 0 {
		return
	}
	if last := len(l.items) - 1; last >= 0 && (l.items[last].version == 0 || l.items[last].version == v) {
		l.items[last].version = v
		return
	}
	t.add(dir, l, item{version: v})
}

// Changed notes the change of a name, if its directory has a log. It must be called for every change.
func (t *Table) Changed(dir inode.Ino, name []byte) {
	if l := t.find(dir); l != nil {
		t.add(dir, l, item{name: string(name)})
	}
}

// Since returns the names that have changed since a version, each once. It reports false if they are not known, or if
// that would take more than most items of the log.
func (t *Table) Since(dir inode.Ino, v inode.Version, most int) (names []string, known bool) {
	l := t.find(dir)
	if l == nil {
		return nil, false
	}
	for _, it := range slices.Backward(l.items[max(0, len(l.items)-1-most):]) {
		if it.version.Matches(v) {
			slices.Sort(names)
			return slices.Compact(names), true
		}
		if it.name != "" {
			names = append(names, it.name)
		}
	}
	return nil, false
}

// find returns the log of a directory as a recent one, or nil.
func (t *Table) find(dir inode.Ino) *log {
	if t.bytes > (fullLogs-1)*t.limit {
		t.recent, t.older, t.bytes = map[inode.Ino]*log{}, t.recent, 0
	}
	if l := t.older[dir]; l != nil {
		delete(t.older, dir)
		t.recent[dir] = l
		t.bytes += l.bytes
	}
	return t.recent[dir]
}

// add appends to a recent log. The log ends when it has lost all versions at which mounts may have kept a listing.
func (t *Table) add(dir inode.Ino, l *log, it item) {
	t.bytes -= l.bytes
	if l.unused += it.bytes(); l.unused > t.limit {
		delete(t.recent, dir)
		return
	}
	l.items, l.bytes = append(l.items, it), l.bytes+it.bytes()
	for l.bytes > t.limit && len(l.items) > 0 {
		l.bytes -= l.items[0].bytes()
		l.items[0], l.items = item{}, l.items[1:]
	}
	t.bytes += l.bytes
}
