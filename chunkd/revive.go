package chunkd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/varvefs/varve/segment"
)

// A disk that was pulled and put back goes on where it was, without a restart. What it
// holds may be old by then: the master compares versions and has the rest removed. A disk
// that failed with errors stays out until an operator reloads the server: it would only
// fail again. A new disk in the place of one that is gone is taken in when an operator has said
// that it is one (known.go).

// retryMost is how many probes pass at most between two attempts to open what was refused.
const retryMost = 32

// retry is the attempts to put a disk in the place of one that does not serve.
type retry struct {
	running atomic.Bool // one is under way

	// These are the prober's.
	tried      os.FileInfo // what was in the place at the last one
	wait, left int         // probes between two attempts with that, and until the next
}

// due tells whether an attempt is to be made with what is in the place now. Each lists the whole directory.
func (r *retry) due(now os.FileInfo, announced bool) bool {
	if announced || r.tried == nil || !os.SameFile(now, r.tried) {
		r.tried, r.wait, r.left = now, 0, 0
	}
	if r.left--; r.left > 0 {
		return false
	}
	r.wait = min(max(2*r.wait, 1), retryMost)
	r.left = r.wait
	return true
}

// revive looks whether disks that were gone are back.
func (s *Server) revive() {
	for _, d := range s.shelf.all() {
		if d.ok() || !d.gone.Load() || d.retry.running.Load() {
			continue
		}
		info, err := os.Stat(d.path)
		if err != nil {
			continue
		}
		// What a device holds is seen when it is opened.
		announced := saidNew(d.path)
		if (announced || !info.IsDir() || hasSuperblock(d.path)) && d.retry.due(info, announced) && !d.retry.running.Swap(true) {
			s.intake.begin(s.shelf, func() {
				d.retire() // else its lock would be ours already
				back, err := s.examine(d.path)
				_ = s.takeIn(d, back, err, false) // the place has the error
			})
		}
	}
}

func hasSuperblock(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, segment.SuperblockName))
	return err == nil
}

// retire closes a disk that does not serve any more.
func (d *disk) retire() {
	d.reportLost()
	_ = d.close() // it logs what fails
}

// same checks that back is the disk that was in its place, or a new one that an operator has announced.
func (s *Server) same(d, back *disk) error {
	switch l := &back.label; {
	case l.announced:
	case l.fresh():
		return errors.New("the directory holds no store any more")
	case d.id != 0 && l.Disk != d.id && back.dir.IsDir():
		return fmt.Errorf("disk %016x is in the place of disk %016x; to take it, create the file %s", l.Disk, d.id, filepath.Join(d.path, newDiskName))
	case d.id != 0 && l.Disk != d.id:
		return fmt.Errorf("disk %016x is in the place of disk %016x; to take it, reload the chunkserver", l.Disk, d.id)
	}
	return s.belongs(back)
}
