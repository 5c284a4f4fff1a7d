package chunkd

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/internal/datadir"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
)

// shelf is the set of disks. Their places are fixed at start; a disk that fails stays
// in its place, marked, until it is put back (revive.go).
type shelf struct {
	places  atomic.Pointer[[]*disk] // replaced, never changed
	server  chunk.Server            // the same on all disks, for life
	cluster string                  // "" until a master has told; changed by agents under Server.mu
	epoch   uint64                  // highest on any disk at start

	known     known // the disks of this server; after the start the prober's
	forgetful bool  // a disk has not got the list
}

// all lists the disks in the order of their directories.
func (s *shelf) all() []*disk { return *s.places.Load() }

// push ends a row of writes: what has gathered goes to the disks.
func (s *shelf) push() {
	for _, d := range s.all() {
		if d.store != nil {
			d.store.Push()
		}
	}
}

// openShelf opens all disks. Those that were used before say who this server
// is and what other disks it has; empty ones are made for it. A disk that cannot
// be opened, or is not in its place, is an error, unless another one can: then it
// counts as failed and its chunks as lost.
func openShelf(cfg *Config, o owner) (*shelf, error) {
	s := new(shelf)
	all := make([]*disk, len(cfg.Dirs))
	for i, dir := range cfg.Dirs {
		all[i] = absent(cfg, o, dir, 0, errors.New("not opened yet"))
	}
	s.places.Store(&all)
	empty, err := s.openUsed(cfg, all, o)
	if err == nil && s.server == 0 {
		s.server = chunk.Server(random())
	}
	for _, i := range empty { // now that the others have said what belongs there
		if err == nil {
			all[i], err = s.makeDisk(cfg, cfg.Dirs[i], o)
		}
	}
	if err != nil {
		_ = s.close()
		return nil, err
	}
	s.dropDoubles(cfg)
	s.remember(cfg)
	return s, nil
}

// openUsed opens the disks that have a store, and lists the places of those that have none.
func (s *shelf) openUsed(cfg *Config, all []*disk, o owner) (empty []int, err error) {
	var first error
	for i, dir := range cfg.Dirs {
		if vacant(dir) {
			empty = append(empty, i)
			continue
		}
		d, fresh, err := openDisk(cfg, dir, o)
		switch {
		case err != nil:
			all[i] = absent(cfg, o, dir, 0, err)
			cfg.Log.Error("disk cannot be used", "dir", dir, "err", err)
			first = cmpErr(first, fmt.Errorf("disk %s: %w", dir, err))
			continue
		case fresh:
			_ = d.close() // makeDisk opens it again
			empty = append(empty, i)
			continue
		}
		if err := s.adopt(d); err != nil {
			_ = d.close()
			return nil, err
		}
		all[i] = d
		if err := s.known.learn(d.eng); err != nil {
			cfg.Log.Warn("the list of this server's disks is not readable", "dir", dir, "err", err)
		}
	}
	if s.server == 0 { // without a disk that knows it, a new identity would be drawn
		return empty, first
	}
	for i, d := range all {
		if d.ok() && s.displaced(d) {
			_ = d.close()
			all[i] = absent(cfg, o, d.path, s.known.Disks[d.path], missing(d.path, s.known.Disks[d.path], fmt.Sprintf("disk %016x is there", d.id)))
		}
	}
	return empty, nil
}

// absent is a disk that is not in its place.
func absent(cfg *Config, o owner, dir string, id uint64, why error) *disk {
	d := &disk{path: dir, log: cfg.Log, owner: o, id: id}
	d.markFailed(why)
	d.gone.Store(true)
	return d
}

// displaced tells whether a disk that nobody knows is in the place of another one, as when a
// store was once made below the mount point of a disk that is not mounted now.
func (s *shelf) displaced(d *disk) bool {
	id := s.known.Disks[d.path]
	return id != 0 && !s.known.has(d.id) && d.dir.IsDir() && !d.announced
}

// makeDisk makes a store in an empty place, unless another disk belongs there.
func (s *shelf) makeDisk(cfg *Config, dir string, o owner) (*disk, error) {
	if id := s.known.Disks[dir]; id != 0 && vacant(dir) && !saidNew(dir) {
		err := missing(dir, id, "there is nothing in it")
		cfg.Log.Error("disk is not in its place", "dir", dir, "err", err)
		return absent(cfg, o, dir, id, err), nil
	}
	d, fresh, err := openDisk(cfg, dir, o)
	if err == nil && !fresh {
		err = errors.New("somebody else fills it")
	}
	if err == nil {
		err = d.openStore(cfg, &segment.Identity{Disk: random(), Server: s.server, Cluster: s.cluster})
	}
	if err != nil {
		_ = d.close()
		return d, fmt.Errorf("disk %s: %w", dir, err)
	}
	return d, nil
}

func cmpErr(a, b error) error {
	if a != nil {
		return a
	}
	return b
}

// random draws an identity that is not 0.
func random() uint64 {
	var b [8]byte
	for {
		rand.Read(b[:])
		if id := binary.LittleEndian.Uint64(b[:]); id != 0 {
			return id
		}
	}
}

// adopt checks that a used disk belongs to the others.
func (s *shelf) adopt(d *disk) error {
	id := d.store.Identity()
	if s.server == 0 {
		s.server = id.Server
	}
	if id.Server != s.server {
		return fmt.Errorf("%s belongs to chunkserver %v, another directory to %v; give each chunkserver its own directories: "+
			"a disk cannot move to another chunkserver", d.path, id.Server, s.server)
	}
	if s.cluster == "" {
		s.cluster = id.Cluster
	}
	if id.Cluster != "" && id.Cluster != s.cluster {
		return fmt.Errorf("%s belongs to cluster %s, another directory of this server to %s", d.path, id.Cluster, s.cluster)
	}
	for _, o := range s.all() {
		if o.store != nil && o.store.Identity().Disk == id.Disk {
			return fmt.Errorf("%s is a copy of %s (the same disk %016x); use one of them", d.path, o.path, id.Disk)
		}
	}
	s.epoch = max(s.epoch, d.store.Epoch())
	return nil
}

// dropDoubles removes the older copy of chunks that are on two disks, as after
// a disk that had failed comes back.
func (s *shelf) dropDoubles(cfg *Config) {
	type place struct {
		d *disk
		v chunk.Version
	}
	if len(s.all()) < 2 {
		return
	}
	seen := make(map[chunk.ID]place)
	drop := make(map[*disk][]chunk.ID)
	for _, d := range s.alive() {
		d.store.Chunks(func(id chunk.ID, info segment.Info) bool {
			old, double := seen[id]
			switch {
			case double && old.v >= info.Version:
				drop[d] = append(drop[d], id)
				return true
			case double:
				drop[old.d] = append(drop[old.d], id)
			}
			seen[id] = place{d, info.Version}
			return true
		})
	}
	for d, ids := range drop {
		cfg.Log.Warn("chunks that are also on another disk are removed", "dir", d.path, "chunks", len(ids))
		if err := d.store.Delete(ids); err != nil {
			d.check(err)
		}
	}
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
	for _, d := range s.all() {
		if d.ok() {
			if info, ok := d.store.Stat(id); ok {
				return d, info, nil
			}
		}
	}
	return nil, segment.Info{}, status.Errorf(status.NoChunk, "chunk %v", id)
}

// findAt is find for a copy whose version must be in lo..hi.
func (s *shelf) findAt(id chunk.ID, lo, hi chunk.Version) (*disk, segment.Info, error) {
	d, info, err := s.find(id)
	if err == nil && (info.Version < lo || info.Version > hi) {
		err = status.Errorf(status.StaleVersion, "chunk %v: version %v here, %v..%v asked for", id, info.Version, lo, hi)
	}
	return d, info, err
}

// roomiest picks the disk for a new chunk: the one with the most free space, a slow one
// only if there is no other with room.
func (s *shelf) roomiest() (*disk, error) {
	var best *disk
	var most uint64
	for _, d := range s.all() {
		if !d.ok() {
			continue
		}
		free := d.store.Space().Free
		if _, slow := d.slow(); slow {
			free /= slowShare
		}
		if best == nil || free > most {
			best, most = d, free
		}
	}
	if best == nil {
		return nil, status.Errorf(status.DiskFailed, "all disks of this server")
	}
	return best, nil
}

// slowShare is how many times as much room a slow disk must have to be chosen.
const slowShare = 1 << 20

// setEpoch makes an epoch durable. One disk would do; all are asked, so that
// any of them may fail later. One that hangs gets it when it moves again.
func (s *shelf) setEpoch(epoch uint64) error {
	done, err := onMost(s.alive(), epochWait, func(d *disk) error { return d.check(d.store.SetEpoch(epoch)) })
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
	for _, d := range s.alive() {
		if d.store.Identity().Cluster != name {
			if err := d.store.SetCluster(name); err != nil {
				return fmt.Errorf("disk %s: %w", d.path, err)
			}
		}
	}
	s.cluster = name
	return nil
}

func (s *shelf) close() error {
	var errs []error
	for _, d := range s.all() {
		errs = append(errs, d.close())
	}
	return errors.Join(errs...)
}

// openDisk opens the directory or device and, unless it is fresh, its store. Fresh is one that is
// empty, or in which the making of a store was cut short before it held anything.
func openDisk(cfg *Config, dir string, o owner) (d *disk, fresh bool, err error) {
	d = &disk{path: dir, log: cfg.Log, owner: o}
	d.reads.limit, d.syncs.limit = readLane, orderLane
	defer func() { err = datadir.Explain(err, dir) }()
	if err := datadir.Check(dir); err != nil {
		return d, false, err
	}
	if err := makeDir(dir); err != nil {
		return d, false, err
	}
	if d.dir, err = os.Stat(dir); err != nil {
		return d, false, err
	}
	if d.eng, err = open.Open(dir, cfg.Backend, cfg.Log); err != nil {
		return d, false, err
	}
	d.backend = d.eng.Backend()
	files, err := d.eng.List()
	if i := slices.Index(files, newDiskName); i >= 0 && err == nil {
		d.announced = true
		files, err = slices.Delete(files, i, i+1), d.eng.Remove(newDiskName)
	}
	fresh = len(files) == 0
	if err == nil && !fresh {
		fresh, err = segment.Unmade(d.eng)
	}
	if err == nil && !fresh {
		err = d.openStore(cfg, nil)
	}
	if err != nil {
		d.eng.Close()
	}
	return d, fresh, err
}

// makeDir makes a directory unless there is something: a directory, or a device. What is
// missing below /dev is a device that is not there, and not for us to make.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if strings.HasPrefix(filepath.Clean(dir), "/dev/") {
		return fmt.Errorf("there is no device %s: %w", dir, fs.ErrNotExist)
	}
	return os.MkdirAll(dir, 0o700)
}

// openStore opens the disk's store, or makes it for an identity.
func (d *disk) openStore(cfg *Config, create *segment.Identity) error {
	medium, why, err := open.Medium(d.path, cfg.DiskKind)
	if err != nil {
		return err
	}
	cfg.Log.Info("kind of disk", "dir", d.path, "kind", medium, "why", why)
	store, err := segment.Open(segment.Config{
		Medium: medium, Buffers: cfg.diskBuffers(),
		Disk: d.eng, Limit: cfg.Limit, Share: cfg.Share, Scrub: cfg.Scrub, SlowAfter: cfg.SlowAfter, SegmentSize: segmentSize(cfg), ContainerSegments: cfg.ContainerSegments,
		Metrics: cfg.Metrics, Log: cfg.Log.With("dir", d.path), Create: create,
	})
	if err != nil {
		return err
	}
	d.store, d.id = store, store.Identity().Disk
	d.watched = make(chan struct{})
	go d.watch()
	return nil
}

// Bounds of the segments of a new store. A small store gets small ones, so that
// there are enough of them to clean one while others fill.
const (
	minSegment  = 4 << 20
	maxSegment  = 64 << 20
	segmentsMin = 64
)

// segmentSize chooses the size of the segments of a new store, in bytes.
func segmentSize(cfg *Config) uint32 {
	if cfg.SegmentSize != 0 || cfg.Limit == 0 {
		return cfg.SegmentSize
	}
	size := uint32(maxSegment)
	for size > minSegment && cfg.Limit/uint64(size) < segmentsMin {
		size /= 2
	}
	return size
}
