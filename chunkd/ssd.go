package chunkd

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/internal/datadir"
	"github.com/varvefs/varve/internal/ssdcache"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/internal/wal"
	"github.com/varvefs/varve/segment"
)

// The files on the SSD.
const (
	logPrefix = wal.FilePrefix
	cacheName = "read-cache"
)

const (
	leastSSD   = 64 << 20 // bytes
	largestLog = 1 << 30  // bytes
	spareLogs  = 4        // for disks that are added while the server runs, and those that have failed
)

// ssd is the SSD that serves a server's hard disks as log and as second level of the read cache. It is opened before the
// stores and closed after them. Its fields are constant.
type ssd struct {
	path string      // "": the server has none
	disk engine.Disk // nil: it has none, or cannot open it
	err  error       // why it is not used, but for replaying its logs
	logs *wal.Device // nil without disk

	logSize, cacheSize int64 // bytes

	cache *ssdcache.Cache // nil without disk, and with err
}

// ssdRefusal is a mistake in the settings. It stops the start, which a fault of the SSD does not.
type ssdRefusal struct{ error }

func refuseSSD(format string, a ...any) error { return ssdRefusal{fmt.Errorf(format, a...)} }

// checkSSD refuses settings of the SSD that are wrong whatever it holds.
func (c *Config) checkSSD(dirs dirList) error {
	switch _, listed := dirs.find(c.SSD); {
	case c.SSD == "" && c.SSDSize != 0:
		return errors.New("chunkd.ssd-size is set, and chunkd.ssd is not; name the SSD's directory, or remove the size")
	case c.SSD == "":
		return nil
	case c.SSDSize != 0 && c.SSDSize < leastSSD:
		return fmt.Errorf("chunkd.ssd-size is %s; it must be at least %s", units.Bytes(c.SSDSize), units.Bytes(leastSSD))
	case listed:
		return fmt.Errorf("chunkd.ssd %s is in chunkd.dirs, too; give the SSD a directory of its own", c.SSD)
	}
	return nil
}

// openSSD opens the SSD of the settings. Its error is a refusal; an SSD that is missing, fails or hangs has ssd.err.
func openSSD(cfg *Config) (*ssd, error) {
	if cfg.SSD == "" {
		return new(ssd), nil
	}
	opened, abandoned := make(chan *ssd), make(chan struct{})
	go func() {
		d := &ssd{path: cfg.SSD}
		if d.err = datadir.Explain(d.open(cfg), d.path); d.err != nil && d.disk != nil {
			d.logs = wal.New(d.disk, 0) // what a crash has left there may still be readable
			d.logs.Fail(d.err)
		}
		select {
		case opened <- d:
		case <-abandoned:
			_ = d.close(cfg.StopTimeout) // it was never used
		}
	}()
	var d *ssd
	select {
	case d = <-opened:
	case <-time.After(cfg.ssdWait):
		close(abandoned)
		d = &ssd{path: cfg.SSD, err: fmt.Errorf("it is not open after %v", cfg.ssdWait)}
	}
	switch {
	case errors.As(d.err, new(ssdRefusal)):
		_ = d.close(cfg.StopTimeout) // d.err says more
		return new(ssd), fmt.Errorf("chunkd.ssd %s: %w", d.path, d.err)
	case d.err != nil:
		cfg.Log.Warn("SSD cannot be used; the server goes on without it", "dir", d.path, "err", d.err)
	default:
		cfg.Log.Info("SSD serves", "dir", d.path, "log", units.Bytes(uint64(d.logSize)), "cache", units.Bytes(uint64(d.cacheSize)))
	}
	return d, nil
}

// open does all that may wait for the SSD.
func (d *ssd) open(cfg *Config) error {
	if err := d.openDisk(cfg); err != nil {
		return err
	}
	size, err := d.size(cfg)
	if err != nil {
		return err
	}
	disks := int64(max(len(cfg.Dirs), 1))
	d.logSize = min(size/4, largestLog, (disks+spareLogs)*wal.MaxSize) &^ (1<<20 - 1)
	d.logs = wal.New(d.disk, d.logSize/disks)
	d.cacheSize = size - d.logSize
	return d.openCache(cfg)
}

// openCache starts the read cache, with no more of the SSD than its memory can index.
func (d *ssd) openCache(cfg *Config) error {
	if most := cfg.SSDIndex * ssdcache.BytesPerMemory; most > 0 && most < d.cacheSize {
		cfg.Log.Warn("the read cache uses a part of the SSD only; to index more, the chunkserver needs more memory",
			"dir", d.path, "used", units.Bytes(uint64(most)), "of", units.Bytes(uint64(d.cacheSize)))
		d.cacheSize = most
	}
	total, _, err := d.disk.Space()
	if err != nil {
		return err
	}
	d.cache = ssdcache.Open(ssdcache.Config{
		Disk: d.disk, Name: cacheName, Size: d.cacheSize, Daily: int64(cmp.Or(cfg.SSDWrites, total)), Log: cfg.Log.With("dir", d.path),
	})
	return nil
}

// openDisk opens the directory or device. It makes no directory, which would be on the system's disk after a typing error.
func (d *ssd) openDisk(cfg *Config) (err error) {
	if cfg.ssdDisk != nil {
		d.disk = cfg.ssdDisk
		return nil
	}
	info, err := os.Stat(d.path)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && knownSSDs(cfg.State).onlyOthers(d.path):
		return refuseSSD("there is no such directory or device, and the SSD had another name before; correct it, or make the " +
			"directory. After a crash, a start without the right SSD gives its last writes up")
	case missing:
		return errors.New("there is no such directory or device; mount the SSD, or make the directory")
	case err != nil:
		return err
	case info.Mode().IsRegular() && info.Size() < leastSSD:
		return refuseSSD("it is a file of %d bytes; name a directory or a block device", info.Size())
	}
	for _, dir := range cfg.Dirs {
		if sameFile(info, dir) {
			return refuseSSD("it is %s of chunkd.dirs; give the SSD a directory of its own", dir)
		}
	}
	if err := datadir.Check(d.path); err != nil {
		return ssdRefusal{err}
	}
	points := mountPoints(cfg.State)
	if at := points.unmounted(d.path); at != "" && vacant(d.path) && !saidNew(d.path) {
		return fmt.Errorf("nothing is mounted on %s; to use the directory all the same, create the file %s",
			at, filepath.Join(d.path, newDiskName))
	}
	if d.disk, err = open.Open(d.path, cfg.Backend, cfg.Log); errors.Is(err, engine.ErrInUse) {
		return refuseSSD("%w; chunkservers that share an SSD need a directory each", err)
	} else if err != nil {
		return err
	}
	if err := errors.Join(points.note(d.path), knownSSDs(cfg.State).note(d.path)); err != nil {
		cfg.Log.Warn("the SSD's mount point is not recorded; make chunkd.state writable", "dir", d.path, "err", err)
	}
	if medium, why, _ := open.Medium(d.path, open.Auto); medium == engine.HDD {
		cfg.Log.Warn("chunkd.ssd seems to be on a hard disk, which makes the server slower", "dir", d.path, "why", why)
	}
	return nil
}

// sameFile reports whether a path leads to a file. A hard disk that hangs does not hold up the SSD.
func sameFile(info fs.FileInfo, path string) bool {
	same := make(chan bool, 1)
	go func() {
		other, err := os.Stat(path)
		same <- err == nil && os.SameFile(info, other)
	}()
	select {
	case is := <-same:
		return is
	case <-time.After(100 * time.Millisecond):
		return false
	}
}

// size is how many bytes of the SSD the server may use.
func (d *ssd) size(cfg *Config) (int64, error) {
	names, err := d.disk.List()
	if err != nil {
		return 0, err
	}
	if slices.Contains(names, segment.SuperblockName) {
		return 0, refuseSSD("it holds a store of chunks; give the SSD a directory of its own")
	}
	var own uint64
	for _, name := range names {
		switch {
		case name == newDiskName:
			err = d.disk.Remove(name)
		case name == cacheName, strings.HasPrefix(name, logPrefix):
			var f engine.File
			if f, err = d.disk.Open(name); err == nil {
				own, err = own+uint64(f.Size()), f.Close()
			}
		}
		if err != nil {
			return 0, err
		}
	}
	total, free, err := d.disk.Space()
	if err != nil {
		return 0, err
	}
	room, want := own+free, cfg.SSDSize
	if want == 0 {
		want = max(room/5*4, leastSSD)
	}
	switch {
	case cfg.SSDSize > total && own == 0:
		return 0, refuseSSD("it has room for %s, not for %s; set a smaller chunkd.ssd-size", units.Bytes(room), units.Bytes(want))
	case room < leastSSD && want > room:
		return 0, fmt.Errorf("it is full; it has room for %s, and %s are the least", units.Bytes(room), units.Bytes(leastSSD))
	case want > room: // other files have filled it since the last start
		cfg.Log.Warn("SSD has less room than chunkd.ssd-size", "dir", d.path, "room", units.Bytes(room))
		want = max(room/5*4, own, leastSSD)
	}
	return int64(want), nil
}

// failure says why the server does not use its SSD, or a part of it.
func (d *ssd) failure() error {
	if d.cache == nil {
		return d.err
	}
	if err := d.logs.Err(); err != nil {
		return fmt.Errorf("the log has failed: %w", err)
	}
	if err := d.cache.Err(); err != nil {
		return fmt.Errorf("the read cache has failed: %w", err)
	}
	return nil
}

// close waits no longer than so long for an SSD that hangs.
func (d *ssd) close(wait time.Duration) error {
	if d.disk == nil {
		return nil
	}
	closed := make(chan error, 1)
	go func() {
		if d.cache != nil {
			d.cache.Close()
		}
		closed <- d.disk.Close()
	}()
	select {
	case err := <-closed:
		return err
	case <-time.After(wait):
		return fmt.Errorf("it hangs for more than %v", wait)
	}
}
