package chunkd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
)

// shelf is the set of disks, with one place for each configured directory. While a disk is being opened, or cannot be,
// a disk without a store stands in its place; one that fails stays there, marked, until it is put back (revive.go).
type shelf struct {
	places  atomic.Pointer[[]*disk] // replaced under mu, never changed
	lookup  atomic.Pointer[lookup]  // replaced with places
	server  chunk.Server            // the same on all disks that serve; constant after the start
	cluster string                  // "" until a master has told; changed by agents under Server.mu

	// awaited counts the disks that were there at the start and are still being opened. Until it is 0 the server cannot
	// tell that it does not have a chunk.
	awaited atomic.Int32

	mu     sync.Mutex
	closed bool
	roles  roles

	moves atomic.Uint64 // counts the batches of chunks that were about to leave a disk for another

	known  diskList
	placer placer
}

// lookup is where chunks are looked for.
type lookup struct {
	// disks are in the order in which they began to serve. Of two copies of a chunk the first is found, so that a disk
	// which arrives changes nothing until its duplicates are removed (duplicates.go).
	disks    []*disk
	departed []departure
}

func newShelf() *shelf {
	s := new(shelf)
	s.lookup.Store(new(lookup))
	s.arrange(nil)
	return s
}

// all lists the disks in the order of their directories.
func (s *shelf) all() []*disk { return *s.places.Load() }

// at is the disk in a directory's place, or nil.
func (s *shelf) at(dir string) *disk {
	for _, d := range s.all() {
		if d.path == dir {
			return d
		}
	}
	return nil
}

// arrange makes all the places. mu is held, or the shelf is not shared yet.
func (s *shelf) arrange(all []*disk) {
	s.roles.assign(all)
	old := s.lookup.Load()
	next := &lookup{departed: slices.Clone(old.departed)}
	for _, d := range slices.Concat(old.disks, all) {
		switch {
		case d.store == nil || slices.Contains(next.disks, d):
		case slices.Contains(all, d):
			next.disks = append(next.disks, d)
		default:
			next.departed = append(next.departed, departure{d, time.Now()})
		}
	}
	s.lookup.Store(next)
	s.places.Store(&all)
}

// replace puts a disk in the place of old; false: old has no place any more.
func (s *shelf) replace(old, d *disk) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.all(), old)
	if i < 0 || s.closed {
		return false
	}
	all := slices.Clone(s.all())
	all[i] = d
	s.arrange(all)
	return true
}

// push ends a row of requests: what has gathered goes to the disks.
func (s *shelf) push() {
	l := s.lookup.Load()
	for _, gone := range l.departed { // perhaps within the row
		gone.disk.pushReads()
	}
	for _, d := range l.disks {
		d.pushReads()
		d.store.Push()
	}
}

func cmpErr(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

// alive lists the disks that have not failed.
func (s *shelf) alive() []*disk {
	list := make([]*disk, 0, len(s.all()))
	for _, d := range s.all() {
		if d.ok() {
			list = append(list, d)
		}
	}
	return list
}

// find returns the disk that has a copy, and what it says of it.
func (s *shelf) find(id chunk.ID) (*disk, segment.Info, error) {
	for {
		moves := s.moves.Load()
		if d, info, err := s.search(id); err == nil || s.moves.Load() == moves {
			return d, info, err
		}
	}
}

// search is find, but it misses a copy that moves meanwhile to a disk at which it has looked already.
func (s *shelf) search(id chunk.ID) (*disk, segment.Info, error) {
	opening := s.awaited.Load() > 0 // before the disks are looked at: the last one may arrive meanwhile
	for _, d := range s.lookup.Load().disks {
		if !d.ok() {
			continue
		}
		if info, ok := d.store.Stat(id); ok {
			return d, info, nil
		}
	}
	if opening {
		return nil, segment.Info{}, replica.ErrOpening
	}
	return nil, segment.Info{}, status.Errorf(status.NoChunk, "chunk %v", id)
}

// findAt is find for a copy that is to be read, and whose version must be in lo..hi.
func (s *shelf) findAt(id chunk.ID, lo, hi chunk.Version) (*disk, segment.Info, error) {
	d, info, err := s.find(id)
	if err == nil {
		err = cmp.Or(replica.CheckVersion(id, info.Version, lo, hi), replica.CheckTrusted(id, replica.Info(info)))
	}
	return d, info, err
}

// setEpoch makes an epoch durable. One disk would do; all are asked, so that
// any of them may fail later. One that hangs gets it when it moves again.
func (s *shelf) setEpoch(epoch uint64) error {
	done, err := onMost(s.keepers(), epochWait, func(d *disk) error { return d.check(d.store.SetEpoch(epoch)) })
	if done > 0 {
		return nil
	}
	if err == nil {
		err = status.Errorf(status.DiskFailed, "all disks of this server")
	}
	return fmt.Errorf("epoch %d cannot be stored: %w", epoch, err)
}

// epochWait is how long a new epoch waits for the other disks when one has it. All orders wait meanwhile.
const epochWait = 250 * time.Millisecond

// onMost runs f for all disks at once. It returns when all have ended, or patience after the first has succeeded, with
// how many have succeeded and one of the errors.
func onMost(disks []*disk, patience time.Duration, f func(*disk) error) (done int, err error) {
	results := make(chan error, len(disks))
	for _, d := range disks {
		go func() { results <- f(d) }()
	}
	var enough <-chan time.Time
	for range disks {
		select {
		case e := <-results:
			if e != nil {
				err = e
			} else if done++; done == 1 {
				enough = time.After(patience)
			}
		case <-enough:
			return done, err
		}
	}
	return done, err
}

// setCluster notes on all disks which cluster they belong to.
func (s *shelf) setCluster(name string) error {
	done, err := onMost(s.keepers(), epochWait, func(d *disk) error { return d.setCluster(name) })
	if done == 0 && err != nil {
		return err
	}
	s.cluster = name
	return nil
}

// close closes all disks at once.
func (s *shelf) close() error {
	s.mu.Lock()
	s.closed = true
	all := s.all()
	s.mu.Unlock()
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, d := range all {
		wg.Go(func() { errs[i] = d.close() })
	}
	wg.Wait()
	return errors.Join(errs...)
}
