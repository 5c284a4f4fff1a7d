package chunkd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/blockcache"
	"github.com/varvefs/varve/internal/checks"
	"github.com/varvefs/varve/internal/ssdcache"
	"github.com/varvefs/varve/internal/wal"
	"github.com/varvefs/varve/wire"
)

// ssdConfig is a server with a hard disk and an SSD.
func ssdConfig(t *testing.T, m *testMaster) Config {
	cfg := testConfig(t, m)
	cfg.DiskKind, cfg.SSD, cfg.SSDSize = "hdd", t.TempDir(), leastSSD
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
		"another name before":      func(c *Config) { c.SSD, c.State = running.SSD+"x", running.State },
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

// stuckDisk does not list its files until a channel is closed.
type stuckDisk struct {
	engine.Disk
	until <-chan struct{}
}

func (d stuckDisk) List() ([]string, error) {
	<-d.until
	return d.Disk.List()
}

func TestStartWithoutItsSSD(t *testing.T) {
	m := newMaster(t)
	for want, change := range map[string]func(*Config){
		"no such directory": func(c *Config) { c.SSD += "/gone" },
		"nothing is mounted": func(c *Config) {
			c.State = t.TempDir()
			if err := os.WriteFile(mountPoints(c.State).file(c.SSD), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		},
		"it is full": func(c *Config) { c.ssdDisk, c.SSDSize = sim.New(sim.Config{Capacity: 1 << 20}), 0 },
		"mount the SSD": func(c *Config) {
			c.SSD, c.State = c.SSD+"/died", t.TempDir()
			if err := knownSSDs(c.State).note(c.SSD); err != nil {
				t.Fatal(err)
			}
		},
		"closed": func(c *Config) {
			c.ssdDisk = sim.New(sim.Config{})
			_ = c.ssdDisk.Close()
		},
		"not open after": func(c *Config) {
			c.ssdDisk, c.ssdWait = stuckDisk{sim.New(sim.Config{}), t.Context().Done()}, time.Millisecond
		},
	} {
		cfg := ssdConfig(t, m)
		change(&cfg)
		s := startWith(t, cfg)
		ready(t, s)
		use(t, s).write(wire.Write{Chunk: 1, Create: true, Sync: true}, []byte("data"))
		if why := ssdFailure(s); !strings.Contains(why, want) || !strings.Contains(why, cfg.SSD) {
			t.Errorf("the server reports %q; want %q", why, want)
		}
	}
}

// TestRoomForLogs: the cache gets what the logs cannot use.
func TestRoomForLogs(t *testing.T) {
	for disks, want := range map[int]int64{1: 160 << 20, 12: 512 << 20, 36: 1 << 30} {
		cfg := &Config{SSDSize: 8 << 30, Dirs: make([]string, disks), ssdDisk: roomy{sim.New(sim.Config{})}, SSDIndex: 1 << 16, Log: testLog}
		d := new(ssd)
		if err := errors.Join(d.open(cfg), d.close(time.Hour)); err != nil || d.logSize != want {
			t.Errorf("%d disks: %d bytes for logs, want %d; error: %v", disks, d.logSize, want, err)
		}
	}
}

// roomy is a disk that claims a terabyte.
type roomy struct{ engine.Disk }

func (roomy) Space() (total, free uint64, err error) { return 1 << 40, 1 << 40, nil }

// spaceless is a disk that cannot tell its space.
type spaceless struct{ engine.Disk }

func (spaceless) Space() (total, free uint64, err error) { return 0, 0, syscall.EIO }

func TestLogsOfAFaultySSDAreRead(t *testing.T) {
	disk := sim.New(sim.Config{})
	left, err := wal.New(disk, 0).Create(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	d, err := openSSD(&Config{SSD: "/ssd", ssdDisk: spaceless{disk}, ssdWait: time.Hour, Log: testLog})
	if err != nil || d.failure() == nil || d.logs.Err() == nil {
		t.Fatalf("it is refused or in use: %v", err)
	}
	if _, err := d.logs.Read(wal.Wanted{Disk: 1, ID: left.ID(), From: 1}); errors.Join(err, d.close(time.Hour)) != nil {
		t.Error(err)
	}
}

func TestSSDSizes(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct{ capacity, own, setting, want int64 }{
		{capacity: 1000 * mib, want: 800 * mib},
		{capacity: 1000 * mib, own: 200 * mib, want: 800 * mib},
		{capacity: 1000 * mib, own: 200 * mib, setting: 1000 * mib, want: 1000 * mib},
		{capacity: 200 * mib, own: 200 * mib, setting: 800 * mib, want: 200 * mib},
	} {
		d := ssd{disk: sim.New(sim.Config{Capacity: c.capacity})}
		if c.own > 0 {
			if _, err := d.disk.Create(logPrefix+"1", c.own); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := d.size(&Config{SSDSize: uint64(c.setting), Log: testLog}); got != c.want || err != nil {
			t.Errorf("%+v: %d bytes, %v", c, got, err)
		}
		_ = d.disk.Close()
	}
}

// TestSSDInBeats follows an SSD from its first hits to its failure.
func TestSSDInBeats(t *testing.T) {
	const size = 4 << 20
	m, disk := newMaster(t), sim.New(sim.Config{})
	memory, err := blockcache.New(64 << 20)
	if err != nil {
		t.Fatal(err)
	}
	cfg := ssdConfig(t, m)
	cfg.ssdDisk, cfg.ReadCache, cfg.SSDIndex = disk, memory, 32<<20/ssdcache.BytesPerMemory+1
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
	disk.Inject(sim.Fault{Effect: sim.Fail})
	readUntil("it has failed", func(d wire.SSDUse) bool { return d.Failed && d.Cache.Bytes == 0 })
	if why := ssdFailure(s); !strings.Contains(why, "input/output error") {
		t.Errorf("the server reports %q", why)
	}
	u.write(wire.Write{Chunk: 2, Create: true, Sync: true}, []byte("data"))
	eventually(t, "the log is named", func() bool { return strings.Contains(ssdFailure(s), "the log has failed") })
}
