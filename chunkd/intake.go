package chunkd

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/segment"
)

// intake is the disks on their way from being examined to serving, each in a goroutine of its own: at the start, after
// a reload, or when one is put back.
type intake struct {
	running atomic.Int32             // goroutines
	opening atomic.Int32             // those of them that are still at their disk
	seen    atomic.Pointer[idFilter] // the chunks of the disks that serve; only while those of the start arrive
	reload  sync.Mutex               // held by Reload

	emptying sync.Mutex // held by MakeEmpty, so that only one disk gets each copy

	mu      sync.Mutex
	claimed map[uint64]string // the directories of the disks that are being opened
}

// begin runs what takes a disk in. The last to end brings the list of disks up to date.
func (in *intake) begin(sh *shelf, run func()) {
	in.running.Add(1)
	in.opening.Add(1)
	go func() {
		defer in.running.Add(-1)
		run()
		if in.opening.Add(-1) == 0 {
			sh.remember()
		}
	}()
}

// claim reserves the identity of a disk for a directory, and returns the directory that has it.
func (in *intake) claim(id uint64, dir string) string {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.claimed == nil {
		in.claimed = make(map[uint64]string)
	}
	if _, taken := in.claimed[id]; !taken {
		in.claimed[id] = dir
	}
	return in.claimed[id]
}

// release ends a directory's claim.
func (in *intake) release(id uint64, dir string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.claimed[id] == dir {
		delete(in.claimed, id)
	}
}

// takeIn has a disk serve in a place, after examine has returned it with err. asked says that an operator wants it, by a
// start or a reload; else only the disk that was there before is taken. If it cannot be used, the place says why.
func (s *Server) takeIn(place, d *disk, err error, asked bool) error {
	defer place.retry.running.Store(false)
	defer s.intake.release(d.label.Disk, d.path)
	if err == nil && !asked {
		err = s.same(place, d)
	} else if err == nil {
		err = s.wanted(d)
	}
	if err == nil {
		err = s.prepare(place, d)
	}
	if err == nil {
		defer place.held.Store(nil)
		err = s.discardSuspects(place, d)
	}
	if err == nil {
		err = s.adopt(d)
	}
	if err == nil {
		if old := s.shelf.known.get().Disks[d.path]; old != 0 && old != d.id { // else a start after a crash would refuse it
			s.shelf.remember(d)
		}
		s.resendTo(d)
		d.unlisted.Store(true)
		if s.shelf.replace(place, d) {
			s.arrived(d)
			return nil
		}
		return d.close() // the server stops, or the directory was taken out
	}
	_ = d.close()
	if text := err.Error(); errors.Is(err, errTakenOut) || s.ctx.Err() != nil {
		s.log.Info("disk is closed before it has served", "dir", d.path, "err", err)
	} else if asked {
		s.log.Error("disk cannot be used", "dir", d.path, "err", err)
		s.shelf.replace(place, s.standIn(place.path, place.id, err))
	} else if old := place.refused.Swap(&text); old == nil || *old != text {
		s.log.Warn("disk is not taken back", "dir", d.path, "err", err)
	}
	return fmt.Errorf("disk %s: %w", d.path, err)
}

// wanted says why a disk that an operator has configured is not taken: it may only be what lies below the mount point
// of another one, or it does not belong here.
func (s *Server) wanted(d *disk) error {
	list := s.shelf.known.get()
	switch id := list.Disks[d.path]; {
	case id == 0 || d.label.announced:
	case d.eng == nil:
		return missing(d.path, id, "there is nothing in it")
	case !d.label.fresh() && !list.has(d.label.Disk) && d.dir.IsDir():
		return missing(d.path, id, fmt.Sprintf("disk %016x is there", d.label.Disk))
	}
	return s.belongs(d)
}

// belongs says why a disk cannot be one of this server's. That it was another server's of the cluster is no reason.
func (s *Server) belongs(d *disk) error {
	l, cluster := &d.label, s.cluster()
	if l.fresh() {
		return nil
	}
	foreign := l.Server != s.shelf.server
	switch {
	case l.Cluster != "" && cluster != "" && l.Cluster != cluster:
		return fmt.Errorf("it belongs to cluster %s, this server to %s; give it back, or empty it if nothing on it is needed", l.Cluster, cluster)
	case foreign && l.Cluster != "" && (cluster == "" || l.epoch > s.fence.Epoch()):
		return fmt.Errorf("it belongs to chunkserver %v, and is taken in when a master of cluster %s and of epoch %d or later has registered this one", l.Server, l.Cluster, l.epoch)
	}
	other := s.intake.claim(l.Disk, d.path)
	for _, o := range s.shelf.alive() { // after the claim, which another disk gives up only when it serves
		if o.id == l.Disk {
			return copyOf(o.path, l.Disk)
		}
	}
	if other != d.path {
		return copyOf(other, l.Disk)
	}
	return nil
}

func copyOf(dir string, id uint64) error {
	return fmt.Errorf("it is a copy of %s (the same disk %016x); use one of them", dir, id)
}

// cluster is the one that this server has joined; "": none.
func (s *Server) cluster() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.shelf.cluster
}

// prepare opens the store of a disk that is to take a place, and tells it the epoch that it has missed.
func (s *Server) prepare(place, d *disk) error {
	id := segment.Identity{Server: s.shelf.server, Cluster: s.cluster()}
	if err := d.openStore(&s.cfg, s.ssd, id, len(s.shelf.all()), s.logFinder(place, d)); err != nil {
		return err
	}
	return d.store.SetEpoch(s.fence.Epoch())
}

// adopt makes a disk this server's. Until then it names the chunkserver under whose leases it was written.
func (s *Server) adopt(d *disk) error {
	from := d.store.Identity().Server
	if from == s.shelf.server {
		return nil
	}
	// First: after a crash in between, the other server's list of disks must not pass for ours.
	if err := d.eng.Remove(knownName); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.store.SetServer(s.shelf.server); err != nil {
		return err
	}
	d.label.list = known{}
	s.log.Warn("disk of another chunkserver is taken in with its chunks", "dir", d.path, "from", from, "chunks", d.store.Space().Chunks)
	return nil
}

// arrived does what is due when a disk has got its place. The masters hear of its copies when it has no duplicates.
func (s *Server) arrived(d *disk) {
	s.shelf.known.met(d.label.list)
	if err := d.setCluster(s.cluster()); err != nil {
		s.log.Warn("disk has not joined the cluster", "err", err)
	}
	if err := mountPoints(s.cfg.State).note(d.path); err != nil {
		s.log.Warn("the disk's mount point is not recorded; make chunkd.state writable", "dir", d.path, "err", err)
	}
	s.removeDuplicatesOf(d)
	go d.watch()
	s.startAudit(d)
	s.tellAll(func(n *news) { n.arrive(d) })
	d.unlisted.Store(false)
	s.log.Info("disk serves", "dir", d.path, "disk", fmt.Sprintf("%016x", d.id), "chunks", d.store.Space().Chunks)
}

// tellAll adds urgent news for all masters.
func (s *Server) tellAll(add func(*news)) {
	for _, a := range s.agents {
		a.tell(add, true)
	}
}
