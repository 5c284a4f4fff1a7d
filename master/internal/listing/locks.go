package listing

import (
	"strconv"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/locks"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// locksPerFile is how many locks of one file are listed.
const locksPerFile = 1000

// lockList describes the locks of one page.
type lockList struct {
	st    *state.State
	table *locks.Table
	next  inode.Ino // where the next step begins
	reply *wire.LockList
}

// Locks lists the locks that are held or waited for, from an inode on.
func Locks(st *state.State, table *locks.Table, from inode.Ino) Job[wire.LockList] {
	j := &lockList{st: st, table: table, next: from, reply: &wire.LockList{Locks: []wire.LockInfo{}}}
	return j.step
}

func (j *lockList) step() *wire.LockList {
	files := 0
	for ino, flock := range j.table.From(j.next) {
		switch {
		case ino < j.next: // the second kind of the same inode
		case len(j.reply.Locks) >= pageSize:
			j.reply.Next = uint64(ino)
			return j.reply
		case files >= pathsPerStep:
			return nil
		}
		j.describe(ino, flock)
		j.next, files = ino+1, files+1
	}
	return j.reply
}

// describe adds the locks of a file to the reply.
func (j *lockList) describe(ino inode.Ino, flock bool) {
	held, waiting, more := j.table.Of(ino, flock, locksPerFile)
	j.reply.LeftOut += uint64(more)
	path := j.st.PathOf(ino)
	add := func(k *locks.Lock, waits bool) {
		info := wire.LockInfo{
			Session: strconv.FormatUint(k.Owner.Session, 10), Ino: uint64(ino), Path: path, Kind: "posix",
			Type:  "shared",
			Owner: k.Owner.Number, Pid: k.Pid, Start: k.Start, End: k.End, Waits: waits,
		}
		if flock {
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
