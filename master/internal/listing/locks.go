package listing

import (
	"strconv"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

const (
	lockedPerStep = 50_000 // files with locks that one step looks at
	locksPerFile  = 1000   // that are listed
)

// lockedFile is a file with locks of one kind.
type lockedFile struct {
	ino   inode.Ino
	flock bool
}

// lockList scans the table for locked files, and then describes the locks of one page.
type lockList struct {
	st    *state.State
	table *locks.Table
	at    int // where the scan goes on
	found page[lockedFile]
	files []lockedFile   // of the page, not described yet
	reply *wire.LockList // nil during the scan
}

// Locks lists the locks that are held or waited for, from an inode on.
func Locks(st *state.State, table *locks.Table, from inode.Ino) Job[wire.LockList] {
	j := &lockList{st: st, table: table}
	j.found = page[lockedFile]{from: from, ino: func(f *lockedFile) inode.Ino { return f.ino }}
	return j.step
}

func (j *lockList) step() *wire.LockList {
	if j.reply == nil {
		j.at = j.table.Each(j.at, lockedPerStep, func(ino inode.Ino, flock bool) {
			j.found.add(lockedFile{ino,
				flock})
		})
		if j.at != 0 {
			return nil
		}
		j.reply = &wire.LockList{Locks: []wire.LockInfo{}}
		j.files, j.reply.Next = j.found.result()
	}
	for range min(pathsPerStep, len(j.files)) {
		f := j.files[0]
		if n := len(j.reply.Locks); n >= pageSize && j.reply.Locks[n-1].Ino != uint64(f.ino) {
			j.reply.Next = uint64(f.ino)
			return j.reply
		}
		j.describe(f)
		j.files = j.files[1:]
	}
	if len(j.files) > 0 {
		return nil
	}
	return j.reply
}

// describe adds the locks of a file to the reply.
func (j *lockList) describe(f lockedFile) {
	held, waiting, more := j.table.Of(f.ino, f.flock, locksPerFile)
	j.reply.LeftOut += uint64(more)
	path := j.st.PathOf(f.ino)
	add := func(k *locks.Lock, waits bool) {
		info := wire.LockInfo{
			Session: strconv.FormatUint(k.Owner.Session, 10), Ino: uint64(f.ino), Path: path, Kind: "posix",
			Type:  "shared",
			Owner: k.Owner.Number, Pid: k.Pid, Start: k.Start, End: k.End, Waits: waits,
		}
		if f.flock {
			info.Kind = "flock"
		}
		if k.Type == locks.Write {
			info.Type = "exclusive"
		}
		j.reply.Locks = append(j.reply.Locks, info)
	}
	for i := range held {
		add(&held[i], false)
	}
	for i := range waiting {
		add(&waiting[i], true)
	}
}
