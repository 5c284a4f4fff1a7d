package chunkd

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/status"
)

// closeWait is how long the disks that a reload adds wait for those that it closes, which may be the same ones in
// other places.
const closeWait = 10 * time.Second

// errTakenOut is why a disk does not serve whose directory is not configured any more.
var errTakenOut = errors.New("it was taken out of the configuration")

// Reload makes dirs the server's disks, as a start with them in Config.Dirs would, while those that stay serve on. Disks
// that are no longer named are closed, and the masters are told that their copies are lost; disks that have failed are
// tried again, and so are those that are only read and have lost their *. It does not wait for any disk: Stats says
// what has become of each.
func (s *Server) Reload(dirs []string) error {
	list, err := parseDirs(dirs)
	if err == nil {
		err = s.cfg.checkSSD(list)
	}
	if err != nil {
		return err
	}
	dirs = list.paths()
	s.intake.reload.Lock()
	defer s.intake.reload.Unlock()
	added, dropped, err := s.rearrange(list)
	if err != nil {
		return err
	}
	if s.ssd != nil {
		s.ssd.Reload(dirs)
	}
	var closing sync.WaitGroup
	for _, d := range dropped {
		if !slices.Contains(dirs, d.path) {
			s.log.Info("disk is taken out", "dir", d.path)
			s.met.removeDisk(d.path)
		}
		closing.Add(1)
		s.intake.begin(s.shelf, func() {
			defer closing.Done()
			d.retire()
		})
	}
	closed := make(chan struct{})
	go func() {
		closing.Wait()
		close(closed)
	}()
	for _, place := range added {
		s.met.addDisk(s.shelf, place.path)
		s.intake.begin(s.shelf, func() {
			select {
			case <-closed:
			case <-time.After(closeWait):
			}
			d, err := s.examine(place.path)
			_ = s.takeIn(place, d, err, true) // the place has the error
		})
	}
	return nil
}

// rearrange makes the places those of dirs. It returns the stand-ins for the disks that are to be opened, and the disks
// that have lost their place.
func (s *Server) rearrange(dirs dirList) (added, dropped []*disk, err error) {
	sh := s.shelf
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.closed {
		return nil, nil, status.Errorf(status.Closed, "the chunkserver is stopping")
	}
	all := make([]*disk, len(dirs))
	sh.roles.dirs = dirs
	for i, dir := range dirs.paths() {
		var id uint64
		if d := sh.at(dir); d != nil {
			stays := d.ok() && (!d.readOnly || dirs[i].drain)
			if all[i], id = d, d.id; stays || d.retry.running.Swap(true) {
				continue
			}
		}
		all[i] = s.standIn(dir, id, errBeingOpened)
		all[i].retry.running.Store(true)
		added = append(added, all[i])
	}
	for _, d := range sh.all() {
		if !slices.Contains(all, d) {
			d.once.Do(func() { d.markFailed(errTakenOut) })
			dropped = append(dropped, d)
		}
	}
	sh.arrange(all)
	return added, dropped, nil
}
