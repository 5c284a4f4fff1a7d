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

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/internal/daemon/datadir"
	"github.com/varvefs/varve/segment"
)

// label is what a disk says of itself before its store is opened.
type label struct {
	segment.Identity // zero: the disk is fresh
	epoch            uint64
	mark             chunk.Mark
	list             known // of the disks of its server
	announced        bool  // an operator has said that it is a new one
}

// fresh tells whether the disk is empty, or the making of a store on it was cut short before it held anything.
func (l *label) fresh() bool { return l.Disk == 0 }

// examine reads the label of a directory or device, which takes a few seeks however much it holds. A directory without
// files is left as it is, and gets no engine: it may be the mount point of a disk that is not mounted.
func (s *Server) examine(dir string) (*disk, error) {
	d := &disk{path: dir, log: s.cfg.Log, owner: s, marked: s.shelf.marked(dir), audits: make(chan chan struct{})}
	d.reads.Places, d.copyReads.Places, d.syncs.Places = readLane, readLane, orderLane
	if vacant(dir) {
		if d.label.announced = saidNew(dir); d.label.announced {
			return d, nil
		}
		return d, mountPoints(s.cfg.State).check(dir)
	}
	return d, d.openEngine(&s.cfg)
}

// openEngine opens the directory, which it makes if need be, or the device, and reads the label.
func (d *disk) openEngine(cfg *Config) (err error) {
	defer func() {
		if err = datadir.Explain(err, d.path); err != nil && hasSuperblock(d.path) {
			err = d.withRemedy(err)
		}
	}()
	if err := datadir.Check(d.path); err != nil {
		return err
	}
	if err := makeDir(d.path); err != nil {
		return err
	}
	if d.dir, err = os.Stat(d.path); err != nil {
		return err
	}
	if d.dir.Mode().IsRegular() && d.dir.Size() < minSegment {
		return fmt.Errorf("it is a file of %d bytes; name a directory or a block device", d.dir.Size())
	}
	if err = d.openDir(cfg); err != nil {
		return err
	}
	d.backend = d.eng.Backend()
	if err = d.readLabel(); err != nil {
		_ = d.eng.Close()
		d.eng = nil
	}
	return err
}

func (d *disk) readLabel() error {
	files, err := d.eng.List()
	if i := slices.Index(files, newDiskName); i >= 0 && err == nil {
		d.label.announced = true
		files, err = slices.Delete(files, i, i+1), d.eng.Remove(newDiskName)
	}
	fresh := len(files) == 0
	if err == nil && len(files) == 1 {
		fresh, err = segment.Unmade(d.eng)
	}
	if err != nil || fresh {
		return err
	}
	if d.label.Identity, d.label.epoch, err = segment.Identify(d.eng); err != nil {
		return err
	}
	if d.label.mark, err = segment.ReadMark(d.eng); err != nil {
		return err
	}
	if err := d.label.list.learn(d.eng); err != nil {
		d.log.Warn("the list of this server's disks is not readable", "dir", d.path, "err", err)
	}
	return nil
}

// makeDir makes a directory unless there is something: a directory, or a device. What is
// missing below /dev is a device that is not there, and not for us to make.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if dir := filepath.Clean(dir); strings.HasPrefix(dir, "/dev/") && !strings.HasPrefix(dir, "/dev/shm/") {
		return fmt.Errorf("there is no device %s: %w", dir, fs.ErrNotExist)
	}
	return os.MkdirAll(dir, 0o700)
}

// openStore opens the store of a disk that was examined, or makes one for a server if the disk is fresh. It
// gets the memory of one of so many disks.
func (d *disk) openStore(cfg *Config, shared *ssd.SSD, server segment.Identity, disks int, findLog findLog) error {
	if cfg.opening != nil {
		cfg.opening(d.path)
	}
	if d.eng == nil {
		if err := d.openEngine(cfg); err != nil {
			return err
		}
		if !d.label.fresh() {
			return errors.New("another process has filled it meanwhile")
		}
	}
	var create *segment.Identity
	if d.label.fresh() && !d.readOnly {
		server.Disk, create = random(), &server
	}
	medium, why, err := open.Medium(d.path, cfg.DiskKind)
	if err != nil {
		return err
	}
	cfg.Log.Info("kind of disk", "dir", d.path, "kind", medium, "why", why)
	store, err := segment.Open(useSSD(shared, d.path, segment.Config{
		Medium: medium, Buffers: cfg.diskBuffers(disks), IndexCache: cfg.firstShare(disks), Cache: cfg.ReadCache,
		Disk: d.eng, Limit: cfg.Limit, Share: cfg.Share, Scrub: cfg.Scrub, SlowAfter: cfg.SlowAfter, SegmentSize: segmentSize(cfg), ContainerSegments: cfg.ContainerSegments,
		Metrics: cfg.Metrics, Log: cfg.Log.With("dir", d.path), Create: create, Checks: &d.checks,
		FindWAL: findLog,
	}))
	if err != nil {
		return datadir.Explain(err, d.path)
	}
	d.store, d.id, d.medium = store, store.Identity().Disk, medium
	if medium == engine.HDD {
		d.reads.Shallow, d.writes.Places = shallowLane, writeLane
	}
	return nil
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

// Bounds of the segments of a new store. A small store gets small ones, so that
// there are enough of them to clean one while others fill.
const (
	minSegment  = 4 << 20
	maxSegment  = 16 << 20
	segmentsMin = 64
	usualFrom   = 4 << 30 // bytes of a store that gets the segments and containers of package segment
)

// segmentSize chooses the size of the segments of a new store, in bytes.
func segmentSize(cfg *Config) uint32 {
	if cfg.SegmentSize != 0 || cfg.Limit == 0 || cfg.Limit >= usualFrom {
		return cfg.SegmentSize
	}
	size := uint32(maxSegment)
	for size > minSegment && cfg.Limit/uint64(size) < segmentsMin {
		size /= 2
	}
	return size
}
