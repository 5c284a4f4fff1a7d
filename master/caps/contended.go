package caps

import "github.com/varvefs/varve/inode"

// maxWatched bounds the directories that are watched.
const maxWatched = 1 << 16

// Contended knows the directories that more than one session has changed lately.
// There D is neither granted nor kept: with it, every change of a name would
// have to wait until each of the others has heard of it.
type Contended struct {
	dirs map[inode.Ino]changes
}

// NewContended knows none yet.
func NewContended() *Contended { return &Contended{dirs: map[inode.Ino]changes{}} }

// changes are those of one directory.
type changes struct {
	last  uint64 // session that changed it
	at    int64  // of the last change
	until int64  // contended until then
	row   uint32 // changes by last alone
	since uint32 // changes since it became contended

	looker uint64 // the first session that has looked up a name since the last change
	looks  uint32 // how often it has
}

// Changed notes that a session changes a name in dir and tells whether dir is contended.
func (c *Contended) Changed(dir inode.Ino, session uint64, now int64) bool {
	d, known := c.dirs[dir]
	if d.since++; now >= d.until {
		d.since = 0
	}
	if known && d.last != session && now-d.at < inode.ContendedFor {
		d.until = now + inode.ContendedFor
	}
	if len(c.dirs) >= maxWatched && !known {
		c.sweep(now)
	}
	if d.row++; d.last != session {
		d.row = 1
	}
	d.last, d.at, d.looks = session, now, 0
	c.dirs[dir] = d
	return now < d.until
}

// quietAfter is how many lookups of one session without a change between them show that D would pay again.
const quietAfter = 32

// Looked notes a lookup, which may end the contention of dir before its time. It tells whether dir is contended.
func (c *Contended) Looked(dir inode.Ino, session uint64, now int64) bool {
	d := c.dirs[dir]
	if now >= d.until {
		return false
	}
	if d.looks == 0 || d.looker == session {
		if d.looker, d.looks = session, d.looks+1; d.looks == quietAfter {
			d.until = now
		}
		c.dirs[dir] = d
	}
	return now < d.until
}

// namesPerChange is how many names a mount expires in its kernel in the time of one revocation of a name.
const namesPerChange = 64

// Outweighs tells whether the changes in a contended directory of so many names have cost as much, in revocations of
// single names, as it costs a holder to give up all.
func (c *Contended) Outweighs(dir inode.Ino, names uint64) bool {
	return uint64(c.dirs[dir].since) >= names/namesPerChange
}

// InRow is how many changes session has made since another made one.
func (c *Contended) InRow(dir inode.Ino, session uint64) uint32 {
	if d := c.dirs[dir]; d.last == session {
		return d.row
	}
	return 0
}

// Is tells whether dir is contended.
func (c *Contended) Is(dir inode.Ino, now int64) bool {
	d, known := c.dirs[dir]
	return known && now < d.until
}

// sweep forgets directories that have been quiet, or all when none has.
func (c *Contended) sweep(now int64) {
	for dir, d := range c.dirs {
		if now-d.at >= inode.ContendedFor {
			delete(c.dirs, dir)
		}
	}
	if len(c.dirs) >= maxWatched {
		clear(c.dirs)
	}
}
