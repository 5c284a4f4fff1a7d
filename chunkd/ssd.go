package chunkd

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/open"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/internal/daemon/datadir"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/segment"
)

// checkSSD refuses settings of the SSD that are wrong whatever it holds.
func (c *Config) checkSSD(dirs dirList) error {
	switch _, listed := dirs.find(c.SSD); {
	case c.SSD == "" && c.SSDSize != 0:
		return errors.New("chunkd.ssd-size is set, and chunkd.ssd is not; name the SSD's directory, or remove the size")
	case c.SSD == "":
		return nil
	case c.SSDSize != 0 && c.SSDSize < ssd.MinSize:
		return fmt.Errorf("chunkd.ssd-size is %s; it must be at least %s", units.Bytes(c.SSDSize), units.Bytes(ssd.MinSize))
	case listed:
		return fmt.Errorf("chunkd.ssd %s is in chunkd.dirs, too; give the SSD a directory of its own", c.SSD)
	}
	return nil
}

// startSSD starts the supervisor of the SSD, if the settings name one. Its error is a mistake in them.
func (s *Server) startSSD() error {
	cfg := &s.cfg
	if cfg.SSD == "" {
		return nil
	}
	at := cfg.ssdAt
	if at == nil {
		at = &ssdPath{cfg: cfg}
	}
	s.ssd = ssd.Start(ssd.Config{
		Location: at, Dirs: cfg.Dirs, Size: int64(min(cfg.SSDSize, math.MaxInt64)), Daily: int64(min(cfg.SSDWrites, math.MaxInt64)),
		Index: cfg.SSDIndex, Log: cfg.Log.With("dir", cfg.SSD),
	})
	if err := s.ssd.Refused(cfg.ssdWait); err != nil {
		return fmt.Errorf("chunkd.ssd %s: %w", cfg.SSD, err)
	}
	return nil
}

// closeSSD comes after the disks are closed, which do not need the SSD then.
func (s *Server) closeSSD() {
	if s.ssd == nil {
		return
	}
	if err := s.ssd.Close(s.cfg.StopTimeout); err != nil {
		s.log.Warn("SSD is not closed in good order", "dir", s.cfg.SSD, "err", err)
	}
}

// useSSD lets the store of a disk have a log and use the cache, if the server has an SSD.
func useSSD(d *ssd.SSD, dir string, store segment.Config) segment.Config {
	if d != nil {
		d.SetMedium(dir, store.Medium)
		store.WAL, store.SSDCache = d.Logs, d.Cache
	}
	return store
}

// ssdPath is the directory or device Config.SSD as an ssd.Location.
type ssdPath struct {
	cfg    *Config
	found  fs.FileInfo // by the last Open
	served bool        // since the start
}

// Open makes no directory, which would be on the system's disk after a typing error.
func (p *ssdPath) Open(dirs []string) (_ engine.Disk, err error) {
	path := p.cfg.SSD
	if p.found, err = p.find(); err != nil {
		return nil, datadir.Explain(err, path)
	}
	if p.found.Mode().IsRegular() && p.found.Size() < ssd.MinSize {
		return nil, ssd.Refusal{Err: fmt.Errorf("it is a file of %d bytes; name a directory or a block device", p.found.Size())}
	}
	for _, dir := range dirs {
		if sameFile(p.found, dir) {
			return nil, p.Refuse(fmt.Errorf("it is %s of chunkd.dirs", dir))
		}
	}
	if err := datadir.Check(path); err != nil {
		return nil, ssd.Refusal{Err: err}
	}
	disk, err := open.Open(path, p.cfg.Backend, p.cfg.Log)
	if errors.Is(err, engine.ErrInUse) {
		return nil, p.Refuse(err)
	}
	return disk, datadir.Explain(err, path)
}

// find returns what is at the path, unless that is only the place where the SSD belongs.
func (p *ssdPath) find() (fs.FileInfo, error) {
	path := p.cfg.SSD
	info, err := os.Stat(path)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && knownSSDs(p.cfg.State).onlyOthers(path):
		return nil, fmt.Errorf("%w: no such directory or device, and the SSD had another name before; check chunkd.ssd", ssd.ErrAbsent)
	case missing:
		return nil, fmt.Errorf("%w: no such directory or device; mount the SSD, or make the directory", ssd.ErrAbsent)
	case err != nil:
		return nil, err
	}
	if at := mountPoints(p.cfg.State).unmounted(path); at != "" && vacant(path) && !saidNew(path) {
		return nil, fmt.Errorf("%w: nothing is mounted on %s; to use the directory all the same, create the file %s",
			ssd.ErrAbsent, at, filepath.Join(path, newDiskName))
	}
	return info, nil
}

func (p *ssdPath) Check() error {
	info, err := os.Stat(p.cfg.SSD)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(info, p.found) {
		return fmt.Errorf("%w: it was unmounted, removed or covered while in use", ssd.ErrAbsent)
	}
	return err
}

// Refuse stops no start for a device, whose name may have been the SSD's until the last boot.
func (p *ssdPath) Refuse(why error) error {
	if !p.found.IsDir() {
		return fmt.Errorf("%w; names of devices change between boots, so set chunkd.ssd to one in /dev/disk/by-id", why)
	}
	return ssd.Refusal{Err: fmt.Errorf("%w; give the SSD a directory of its own, also if chunkservers share it", why)}
}

func (p *ssdPath) Known() bool { return p.served || knownSSDs(p.cfg.State).has(p.cfg.SSD) }

func (p *ssdPath) Remember() {
	path, log := p.cfg.SSD, p.cfg.Log.With("dir", p.cfg.SSD)
	if err := errors.Join(mountPoints(p.cfg.State).note(path), knownSSDs(p.cfg.State).note(path)); err != nil {
		log.Warn("the SSD's mount point is not recorded; make chunkd.state writable", "err", err)
	}
	_ = os.Remove(filepath.Join(path, newDiskName)) // there is none, or it has done its job
	if medium, why, _ := open.Medium(path, open.Auto); medium == engine.HDD && !p.served {
		log.Warn("chunkd.ssd seems to be on a hard disk, which makes the server slower", "why", why)
	}
	p.served = true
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
