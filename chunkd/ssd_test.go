package chunkd

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/blockcache"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/internal/chunkd/ssd/ssdtest"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/wire"
)

// ssdConfig is a server with a hard disk and an SSD.
func ssdConfig(t *testing.T, m *testMaster) Config {
	cfg := testConfig(t, m)
	cfg.DiskKind, cfg.SSD, cfg.SSDSize = "hdd", t.TempDir(), ssd.MinSize
	cfg.ssdWait = time.Minute
	return cfg
}

// ssdFailure is what a server reports of its SSD; "": nothing.
func ssdFailure(s *Server) string {
	for _, f := range s.failures() {
		if f.Kind == checks.SSD {
			text, _ := f.Explain()
			return text
		}
	}
	return ""
}

func TestSSDRefusals(t *testing.T) {
	running := ssdConfig(t, nil)
	running.State = t.TempDir()
	server := startWith(t, running)
	stopped := testConfig(t, nil)
	link := filepath.Join(t.TempDir(), "link")
	if err := errors.Join(startWith(t, stopped).Close(), os.Symlink(stopped.Dirs[0], link)); err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*Config){
		"chunkd.ssd is not":        func(c *Config) { c.SSD = "" },
		"must be at least 64":      func(c *Config) { c.SSDSize = 800 },
		"smaller chunkd.ssd-size":  func(c *Config) { c.SSDSize = 1 << 60 },
		"is in chunkd.dirs, too":   func(c *Config) { c.SSD = c.Dirs[0] + "/" },
		"of chunkd.dirs":           func(c *Config) { c.SSD, c.Dirs = link, stopped.Dirs },
		"is a file of":             func(c *Config) { c.SSD = filepath.Join(stopped.Dirs[0], "superblock") },
		"holds a store":            func(c *Config) { c.SSD = stopped.Dirs[0] },
		"in use by another proces": func(c *Config) { c.SSD = running.SSD },
	} {
		cfg := ssdConfig(t, nil)
		change(&cfg)
		if s, err := Start(cfg); err == nil {
			t.Errorf("%s: the server starts, and closes with %v", want, s.Close())
		} else if !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %q", err, want)
		}
	}
	if err := server.Reload(append(running.Dirs, running.SSD)); err == nil {
		t.Error("a reload makes a disk of the SSD")
	}
	if err := server.Close(); err != nil {
		t.Fatal(err)
	}
	if why := ssdFailure(startWith(t, running)); why != "" {
		t.Errorf("after a restart it %s", why)
	}
}

// deviceImage makes a file that stands for a device.
func deviceImage(t *testing.T, size int64) string {
	path := filepath.Join(t.TempDir(), "device")
	must(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)))
	return path
}

// awaitSSD waits for a state of a server's SSD, in which its first disk has a log or not.
func awaitSSD(t *testing.T, s *Server, state checks.SSDState) {
	t.Helper()
	eventually(t, "the SSD is "+string(state), func() bool {
		use := s.ssdUse()
		return use.State == state && (use.LogSize > 0) == (state == checks.SSDOK)
	})
}

func TestStartWithoutItsSSD(t *testing.T) {
	m := newMaster(t)
	for want, change := range map[string]func(*Config){
		"no such directory": func(c *Config) { c.SSD += "/gone" },
		"nothing is mounted": func(c *Config) {
			c.State = t.TempDir()
			must(t, os.WriteFile(mountPoints(c.State).file(c.SSD), nil, 0o600))
		},
		"it is full": func(c *Config) { c.ssdAt, c.SSDSize = ssdtest.At(ssdtest.NewDrive(1<<20, false)), 0 },
		"another name before": func(c *Config) {
			c.State = t.TempDir()
			must(t, knownSSDs(c.State).note(c.SSD))
			c.SSD += "x"
		},
		"holds a store of chunks; names of devices change": func(c *Config) {
			other := testConfig(t, nil)
			other.Dirs = []string{deviceImage(t, 256<<20)}
			must(t, startWith(t, other).Close())
			c.SSD = other.Dirs[0]
		},
		"locked); names of devices change": func(c *Config) {
			other := ssdConfig(t, nil)
			other.SSD = deviceImage(t, 128<<20)
			startWith(t, other)
			c.SSD = other.SSD
		},
	} {
		cfg := ssdConfig(t, m)
		change(&cfg)
		s := startWith(t, cfg)
		ready(t, s)
		use(t, s).write(wire.Write{Chunk: 1, Create: true, Sync: true}, []byte("data"))
		eventually(t, "the server reports "+want, func() bool {
			why := ssdFailure(s)
			return strings.Contains(why, want) && strings.Contains(why, cfg.SSD)
		})
	}
}

func TestSSDComesAndGoes(t *testing.T) {
	cfg := ssdConfig(t, nil)
	cfg.SSD += "/late"
	s := startWith(t, cfg)
	awaitSSD(t, s, checks.SSDAbsent)
	must(t, os.Mkdir(cfg.SSD, 0o700))
	awaitSSD(t, s, checks.SSDOK)
	logs := func() []string {
		names, _ := filepath.Glob(filepath.Join(cfg.SSD, wal.FilePrefix+"*"))
		return names
	}
	must(t, os.Remove(logs()[0]))
	eventually(t, "the log is replaced, and that is reported", func() bool {
		return len(logs()) == 1 && slices.ContainsFunc(s.failures(), func(f checks.Failure) bool { return f.Kind == checks.SSDDeletion })
	})
	must(t, os.Rename(cfg.SSD, cfg.SSD+".away"))
	awaitSSD(t, s, checks.SSDAbsent)
}

func TestSmallerSSDInThePlaceOfAnother(t *testing.T) {
	cfg := ssdConfig(t, nil)
	cfg.SSD, cfg.SSDSize, cfg.State = deviceImage(t, 128<<20), 1<<30, t.TempDir()
	for range 2 { // the first refusal does not make the path a known one
		if s, err := Start(cfg); err == nil {
			t.Fatalf("the server starts, and closes with %v", s.Close())
		}
	}
	must(t, knownSSDs(cfg.State).note(cfg.SSD))
	awaitSSD(t, startWith(t, cfg), checks.SSDOK)
}

// TestSparseCacheKeepsItsSize: on ZFS the file of the cache has no blocks until they are written.
func TestSparseCacheKeepsItsSize(t *testing.T) {
	cfg := ssdConfig(t, nil)
	if err := syscall.Mount("ssd", cfg.SSD, "tmpfs", 0, "size=100m"); err != nil {
		t.Skipf("mount: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(cfg.SSD, syscall.MNT_DETACH) })
	const size = 60 << 20
	cache := filepath.Join(cfg.SSD, "read-cache")
	must(t, errors.Join(os.WriteFile(cache, nil, 0o600), os.Truncate(cache, size)))
	cfg.SSDSize = 0
	s := startWith(t, cfg)
	eventually(t, "the cache serves", func() bool { return s.ssdUse().Cache.Limit > 0 })
	if got := s.ssdUse().Cache.Limit; got != size {
		t.Errorf("the cache has %d bytes, want %d", got, size)
	}
}

func TestReadOnlySSDStopsNoStart(t *testing.T) {
	cfg := ssdConfig(t, nil)
	if err := syscall.Mount("ssd", cfg.SSD, "tmpfs", 0, ""); err != nil {
		t.Skipf("mount: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(cfg.SSD, syscall.MNT_DETACH) })
	must(t, os.WriteFile(filepath.Join(cfg.SSD, wal.FilePrefix+"1"), nil, 0o600))
	must(t, syscall.Mount("", cfg.SSD, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	s := startWith(t, cfg)
	awaitSSD(t, s, checks.SSDReadOnly)
	must(t, syscall.Mount("", cfg.SSD, "", syscall.MS_REMOUNT, ""))
	must(t, s.Reload(cfg.Dirs))
	awaitSSD(t, s, checks.SSDOK)
}

// TestSSDInBeats follows an SSD from its first hits to its failure, and back.
func TestSSDInBeats(t *testing.T) {
	const size = 4 << 20
	m, drive := newMaster(t), ssdtest.NewDrive(1<<30, false)
	memory, err := blockcache.New(64 << 20)
	if err != nil {
		t.Fatal(err)
	}
	cfg := ssdConfig(t, m)
	cfg.ssdAt, cfg.ReadCache, cfg.SSDIndex = ssdtest.At(drive), memory, 32<<20/ssdcache.BytesPerMemory+1
	s := startWith(t, cfg)
	ready(t, s)
	u := use(t, s)
	for off := uint32(0); off < size; off += 1 << 20 {
		u.write(wire.Write{Chunk: 1, Create: true, Sync: true, Off: off}, make([]byte, 1<<20))
	}
	readUntil := func(what string, ok func(wire.SSDUse) bool) {
		eventually(t, what, func() bool {
			memory.Clear()
			for off := uint32(0); off < size; off += 1 << 20 {
				if _, err := u.read(1, 1, off, 1<<20); err != nil {
					t.Fatal(err)
				}
			}
			m.mu.Lock()
			defer m.mu.Unlock()
			return ok(m.last[s.ID()].SSD)
		})
	}
	readUntil("the SSD has hits", func(d wire.SSDUse) bool {
		return d.Path == cfg.SSD && !d.Failed && d.Cache.Hits > 0 && d.Cache.Limit == 32<<20 && d.Written > 0 && d.LogSize > 0
	})
	rule := drive.Medium.Inject(sim.Fault{Effect: sim.Fail})
	readUntil("it has failed", func(d wire.SSDUse) bool { return d.Failed && d.State == checks.SSDFailed && d.Cache.Bytes == 0 })
	if why := ssdFailure(s); !strings.Contains(why, "input/output error") {
		t.Errorf("the server reports %q", why)
	}
	u.write(wire.Write{Chunk: 2, Create: true, Sync: true}, []byte("data"))
	rule.Lift()
	must(t, s.Reload(cfg.Dirs))
	readUntil("it is back", func(d wire.SSDUse) bool { return d.State == checks.SSDOK && d.Cache.Bytes > 0 && d.LogSize > 0 })
}
