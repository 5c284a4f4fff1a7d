package chunkd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
)

// A start reads the labels of all disks at once, which say who this server is and what other disks it has. Then it opens
// their stores at once, and each serves as soon as it is open (intake.go).

const (
	// labelWait is how long the start waits for the labels of the other disks when it has one: they may have to spin up.
	labelWait = 15 * time.Second

	// openWait is how long the masters are kept from repairing what may be on a disk that is being opened. They
	// themselves wait for ten minutes at most.
	openWait = 8 * time.Minute
)

// examination is examine under way.
type examination struct {
	dir  string
	done chan struct{} // closed when the next two are set
	disk *disk
	err  error
}

// used is the label of a disk that has a store; nil if it has none, or has not said so yet.
func (e *examination) used() *label {
	select {
	case <-e.done:
		if e.err == nil && !e.disk.label.fresh() {
			return &e.disk.label
		}
	default:
	}
	return nil
}

// examineAll examines all disks. One that hangs keeps it for labelWait, if another has a store.
func (s *Server) examineAll() (all []*examination) {
	ended := make(chan *examination, len(s.cfg.Dirs))
	for _, dir := range s.cfg.Dirs {
		e := &examination{dir: dir, done: make(chan struct{})}
		all = append(all, e)
		go func() {
			e.disk, e.err = s.examine(dir)
			close(e.done)
			ended <- e
		}()
	}
	var enough <-chan time.Time
	for range all {
		select {
		case e := <-ended:
			if enough == nil && e.used() != nil {
				enough = time.After(labelWait)
			}
		case <-enough:
			return all
		}
	}
	return all
}

// claimant is a server that some of the disks say they belong to.
type claimant struct {
	server  chunk.Server
	cluster string
	list    known
	disks   []uint64
}

// complete is the part of the disks in its list that is here.
func (c *claimant) complete() float64 {
	here := 0
	for _, id := range c.list.Disks {
		if slices.Contains(c.disks, id) {
			here++
		}
	}
	return float64(here) / float64(max(1, len(c.list.Disks)))
}

// claimantOf says which server this is, when disks of others were put into it: one that has joined a cluster, the one that
// is most complete, the first. nil: no disk has a store.
func claimantOf(labels []*label) *claimant {
	var all []*claimant
	for _, l := range labels {
		i := slices.IndexFunc(all, func(c *claimant) bool { return c.server == l.Server })
		if i < 0 {
			i, all = len(all), append(all, &claimant{server: l.Server})
		}
		c := all[i]
		c.cluster, c.disks = cmp.Or(c.cluster, l.Cluster), append(c.disks, l.Disk)
		if l.list.Number > c.list.Number {
			c.list = l.list
		}
	}
	if len(all) == 0 {
		return nil
	}
	return slices.MaxFunc(all, func(a, b *claimant) int {
		return cmp.Or(cmp.Compare(oneIf(a.cluster != ""), oneIf(b.cluster != "")), cmp.Compare(a.complete(), b.complete()))
	})
}

// identify takes the identity of the server, its epoch and its mark from the labels.
func (s *Server) identify(found []*examination) error {
	var labels, writable []*label
	for _, e := range found {
		if l := e.used(); l != nil {
			if labels = append(labels, l); !e.disk.readOnly {
				writable = append(writable, l)
			}
		}
	}
	// A disk that is only read goes on naming the server that it has come from.
	c := cmp.Or(claimantOf(writable), claimantOf(labels))
	if c == nil {
		for _, e := range found {
			// Such a disk has the identity, and the empty directories may be mount points that only it knows.
			if e.err != nil && hasSuperblock(e.dir) || errors.Is(e.err, errNotMounted) {
				return fmt.Errorf("%w: disk %s: %w", ErrNoDisk, e.dir, e.err)
			}
		}
		c = &claimant{server: chunk.Server(random())}
	}
	var epoch uint64
	for _, l := range labels {
		if l.Cluster == c.cluster || l.Cluster == "" && l.Server == c.server {
			epoch = max(epoch, l.epoch)
			s.mark.heard(l.mark, nil)
		}
	}
	s.shelf.server, s.shelf.cluster, s.shelf.known.now = c.server, c.cluster, c.list
	s.shelf.roles.draining = c.list.Draining
	s.fence = newFence(epoch, s.shelf.setEpoch)
	return nil
}

// ErrNoDisk is in the error of a Start that has found no disk to serve.
var ErrNoDisk = errors.New("no disk can be used")

// openDisks opens the disks at the start. It fails only if none can be used; others that cannot count as failed.
func (s *Server) openDisks(dirs dirList) error {
	s.shelf = newShelf()
	s.shelf.roles.dirs = dirs
	if err := s.startSSD(); err != nil {
		return err
	}
	found := s.examineAll()
	if err := s.identify(found); err != nil {
		for _, e := range found { // all have ended
			_ = e.disk.close()
		}
		return err
	}
	list := s.shelf.known.get()
	places := make([]*disk, len(found))
	for i, e := range found {
		id := list.Disks[e.dir]
		if l := e.used(); l != nil && list.Disks[e.dir] == l.Disk { // the original, if there are copies of it
			_ = s.intake.claim(id, e.dir)
		}
		places[i] = s.standIn(e.dir, id, errBeingOpened)
		places[i].retry.running.Store(true)
		s.met.addDisk(s.shelf, e.dir)
	}
	s.shelf.arrange(places)
	if len(found) > 1 {
		s.intake.seen.Store(new(idFilter))
	}
	s.shelf.awaited.Store(int32(len(found)))
	late := newDeadline(len(found))
	results := make(chan error, len(found))
	for i, e := range found {
		var once sync.Once
		result := func(err error) { once.Do(func() { results <- err }) }
		places[i].onHold = func() { result(nil) } // the server must register before it can serve
		s.intake.begin(s.shelf, func() { result(s.openAtStart(places[i], e, late)) })
	}
	return s.awaitDisks(results, len(found))
}

// openAtStart takes a disk in. The masters wait for it until the deadline, and take no new chunk to the other disks.
func (s *Server) openAtStart(place *disk, e *examination, late *deadline) error {
	ended := sync.OnceFunc(func() {
		if s.shelf.awaited.Add(-1) == 0 {
			s.intake.seen.Store(nil)
			s.tellAll(func(*news) {})
		}
	})
	defer ended()
	defer context.AfterFunc(late.passed, func() {
		why := fmt.Sprintf("it is not open after %v; it serves as soon as it is", time.Since(late.began).Round(time.Second))
		s.log.Error("the server goes on without a disk", "dir", place.path, "err", why)
		place.failure.Store(&why)
		ended()
	})()
	<-e.done
	err := s.takeIn(place, e.disk, e.err, true)
	if err == nil {
		late.served()
	}
	return err
}

// deadline is when a start stops waiting for the disks that are not open: after openWait, but once half of all serve, after
// as long again as that has taken, or labelWait.
type deadline struct {
	passed context.Context
	began  time.Time
	pass   func()
	left   atomic.Int32 // disks until half of them serve
}

func newDeadline(disks int) *deadline {
	d := &deadline{began: time.Now()}
	d.passed, d.pass = context.WithTimeout(context.Background(), openWait)
	d.left.Store(int32(disks+1) / 2)
	return d
}

func (d *deadline) served() {
	if d.left.Add(-1) == 0 {
		time.AfterFunc(max(time.Since(d.began), labelWait), d.pass)
	}
}

// awaitDisks waits for the results of n disks, after the first success for Config.StartWait.
func (s *Server) awaitDisks(results <-chan error, n int) error {
	var errs []error
	var enough <-chan time.Time
	for range n {
		select {
		case err := <-results:
			if err != nil {
				errs = append(errs, err)
			} else if enough == nil && s.cfg.StartWait > 0 {
				enough = time.After(s.cfg.StartWait)
			}
		case <-enough:
			return nil
		}
	}
	if len(errs) == n {
		return fmt.Errorf("%w: %w", ErrNoDisk, errors.Join(errs...))
	}
	s.shelf.remember()
	return nil
}

// closeDisks closes the disks that serve, and gives those that are being opened Config.StopTimeout to get so far that
// they close, too. To end the process before does them no harm.
func (s *Server) closeDisks() error {
	s.stop()
	err := s.shelf.close()
	for end := time.Now().Add(s.cfg.StopTimeout); s.intake.running.Load() > 0 && time.Now().Before(end); {
		time.Sleep(2 * time.Millisecond)
	}
	s.closeSSD()
	return err
}
