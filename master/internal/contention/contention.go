// Package contention keeps one record for each directory that sessions have changed lately. Its Mode says which
// capabilities are worth granting there. A wrong guess costs time, and never coherence.
//
// grants.Manager owns a Table. The package is pure; times are monotonic nanoseconds.
package contention

import (
	"maps"

	"github.com/varvefs/varve/inode"
)

// Mode is how sessions change the names in a directory.
type Mode uint8

// The modes.
const (
	Exclusive Mode = iota // at most one does, which may get W
	Shared                // several do, side by side. Each change would revoke D: see Record.HasTurn
	Rotating              // several do, one at a time. For the owner of the time slice it is as if Exclusive
)

const (
	maxRecords     = 1 << 16
	crowdedFor     = 100e6 // after changes of two sessions have overlapped
	quietAfter     = 32    // lookups of one session without a change between them, which show that D would pay again
	namesPerChange = 64    // that a mount expires in its kernel in the time of one revocation of a name
)

// Table has the records. The zero value is empty.
type Table struct{ dirs map[inode.Ino]Record }

// Record is the recent use of one directory.
type Record struct {
	last uint64 // the session that has changed it
	at   int64  // and when
	row  uint32 // changes by last alone

	until   int64  // when it is Exclusive again
	changes uint32 // since it has ceased to be
	crowded int64  // until when

	looker uint64 // the first session that has looked up a name since the last change
	looks  uint32 // how often it has

	rotation *rotation // nil: no changes have overlapped
}

// Of returns the record of a directory.
func (t *Table) Of(dir inode.Ino) Record { return t.dirs[dir] }

// Changed notes that a session changes a name. overlaps: another session's change is in progress there.
func (t *Table) Changed(dir inode.Ino, session uint64, overlaps bool, now int64) Record {
	r, known := t.dirs[dir]
	if r.changes++; now >= r.until {
		r.changes, r.rotation = 0, nil
	}
	if !known {
		t.makeRoom(now)
	} else if r.last != session && now-r.at < inode.ContendedFor {
		r.until = now + inode.ContendedFor
	}
	if overlaps {
		r.crowded = now + crowdedFor
	}
	if r.rotation != nil {
		r.rotation.changed(session, now, now-r.at >= crowdedFor)
	} else if overlaps {
		r.rotation = &rotation{since: now, changes: map[uint64]int{}}
	}
	if r.row++; r.last != session {
		r.row = 1
	}
	r.last, r.at, r.looks = session, now, 0
	t.dirs[dir] = r
	return r
}

// makeRoom has a full table forget the quiet directories, or all if none is.
func (t *Table) makeRoom(now int64) {
	if len(t.dirs) >= maxRecords {
		maps.DeleteFunc(t.dirs, func(_ inode.Ino, r Record) bool { return now-r.at >= inode.ContendedFor })
	}
	if t.dirs == nil || len(t.dirs) >= maxRecords {
		t.dirs = map[inode.Ino]Record{}
	}
}

// Looked notes a session's lookup. Many of those in a row make the directory Exclusive before its time.
func (t *Table) Looked(dir inode.Ino, session uint64, now int64) Record {
	r := t.dirs[dir]
	if r.Contended(session, now) && (r.looks == 0 || r.looker == session) {
		if r.looker, r.looks = session, r.looks+1; r.looks == quietAfter {
			r.until = now
		}
		t.dirs[dir] = r
	}
	return r
}

// Mode returns the directory's mode.
func (r Record) Mode(now int64) Mode {
	switch {
	case now >= r.until:
		return Exclusive
	case r.Owner() == 0:
		return Shared
	}
	return Rotating
}

// Owner is the session that has the time slice of a Rotating directory.
func (r Record) Owner() uint64 {
	if r.rotation == nil {
		return 0
	}
	return r.rotation.owner
}

// Contended reports whether a session should get neither D nor W.
func (r Record) Contended(session uint64, now int64) bool {
	mode := r.Mode(now)
	return mode == Shared || mode == Rotating && r.Owner() != session
}

// Crowded reports whether even R would be revoked before it is of use to a session. Mounts that merely alternate do not
// crowd a directory: each uses R for several calls.
func (r Record) Crowded(session uint64, now int64) bool {
	return now < r.crowded && r.Owner() != session
}

// HasTurn reports whether a session is the first that has looked at a Shared directory since its last change, and changes
// do not overlap there. It follows Table.Looked.
func (r Record) HasTurn(session uint64, now int64) bool {
	return r.Mode(now) == Shared && !r.Crowded(session, now) && r.looker == session
}

// Outweighs reports whether the changes in a contended directory of so many names have cost as much, in revocations of
// single names, as it costs a holder to give up all.
func (r Record) Outweighs(names uint64) bool { return uint64(r.changes) >= names/namesPerChange }

// InRow is how many changes a session has made since another made one.
func (r Record) InRow(session uint64) uint32 {
	if r.last != session {
		return 0
	}
	return r.row
}
