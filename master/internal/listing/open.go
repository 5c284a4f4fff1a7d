package listing

import (
	"cmp"
	"iter"
	"slices"
	"strconv"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// leasesPerStep is how many leases one step looks at.
const leasesPerStep = 10_000

// Session is a mount with the files that it is known to have open.
type Session struct {
	ID   uint64
	Open iter.Seq[inode.Ino]
}

// openFile is one reason to take a file for open in a mount.
type openFile struct {
	session uint64
	ino     inode.Ino
	writes  bool
}

// openFiles scans orphans, sessions and leases, and then finds the paths of one page.
type openFiles struct {
	st       *state.State
	only     uint64
	sessions []Session // not scanned yet
	lease    uint32    // where the scan of leases goes on
	found    page[openFile]
	files    []openFile         // of the page, without paths yet
	reply    *wire.OpenFileList // nil during the scan
}

// OpenFiles lists open files from an inode on: those of the sessions, and the removed and leased files that the
// session only holds, or any session if only is 0.
func OpenFiles(st *state.State, sessions []Session, only uint64, from inode.Ino) Job[wire.OpenFileList] {
	j := &openFiles{st: st, only: only, sessions: sessions}
	j.found = page[openFile]{from: from, ino: func(f *openFile) inode.Ino { return f.ino }}
	st.Orphans(func(ino inode.Ino, holders []uint64) bool {
		for _, id := range holders {
			j.add(openFile{session: id, ino: ino})
		}
		return true
	})
	return j.step
}

func (j *openFiles) add(f openFile) {
	if j.only == 0 || f.session == j.only {
		j.found.add(f)
	}
}

func (j *openFiles) step() *wire.OpenFileList {
	if j.reply == nil {
		if !j.scan() {
			return nil
		}
		files, next := j.found.result()
		j.files = merged(files)
		j.reply = &wire.OpenFileList{Files: make([]wire.OpenFile, 0, len(j.files)), Next: next}
	}
	n := min(pathsPerStep, len(j.files))
	for _, f := range j.files[:n] {
		paths := appendPaths([]string{}, j.st, f.ino)
		j.reply.Files = append(j.reply.Files, wire.OpenFile{
			Session: strconv.FormatUint(f.session, 10), Ino: uint64(f.ino),
			Paths: paths, Removed: len(paths) == 0, Writes: f.writes,
		})
	}
	if j.files = j.files[n:]; len(j.files) > 0 {
		return nil
	}
	return j.reply
}

// scan looks at one session, or at some leases.
func (j *openFiles) scan() (done bool) {
	if len(j.sessions) > 0 {
		s := j.sessions[0]
		j.sessions = j.sessions[1:]
		for ino := range s.Open {
			j.add(openFile{session: s.ID, ino: ino})
		}
		return false
	}
	j.lease = j.st.LeasesFrom(j.lease, leasesPerStep, func(c state.ChunkInfo) {
		j.add(openFile{session: c.Lease, ino: c.Ino, writes: true})
	})
	return j.lease == 0
}

// merged makes one entry of those of one file in one mount.
func merged(files []openFile) []openFile {
	slices.SortFunc(files, func(a, b openFile) int {
		return cmp.Or(cmp.Compare(a.ino, b.ino), cmp.Compare(a.session, b.session))
	})
	out := files[:0]
	for _, f := range files {
		if n := len(out); n > 0 && out[n-1].ino == f.ino && out[n-1].session == f.session {
			out[n-1].writes = out[n-1].writes || f.writes
			continue
		}
		out = append(out, f)
	}
	return out
}
