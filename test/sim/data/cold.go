package data

import (
	"fmt"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// The files that programs use are under lease most of the time. Cold files are written once and then seldom touched,
// so that the master has chunks to move.

const (
	coldFiles = 5
	coldOdds  = 30 // of so many calls one is about a cold file
)

// makeCold makes the cold files, empty.
func (m *mount) makeCold() {
	for i := range coldFiles {
		var reply wire.EntryReply
		req := &wire.Make{Parent: inode.Root, Name: fmt.Sprint("cold ", i), What: inode.File, Mode: 0o644}
		if err := m.do(req, &reply, nil); err != nil {
			m.w.Failf("make cold files: %v", err)
		}
		m.w.cold = append(m.w.cold, reply.Attr.Ino)
	}
}

// useCold opens a cold file, writes to it or reads it, and closes it.
func (m *mount) useCold(ino inode.Ino, write bool) {
	f := m.openFile(ino)
	defer f.close()
	off := uint64(m.w.Rng.IntN(2 * pageSize))
	var err error
	if !write {
		err = f.look(off, pageSize)
	} else if err = f.write(off, pageSize, false); err == nil {
		err = f.fsync(false)
	}
	if err != nil {
		m.w.stats.Errors++
		m.w.Notef("%s: file %d: %v", m.host, ino, err)
	}
}
