package ssd_test

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/internal/chunkd/ssd/ssdtest"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/daemon/checks"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

// server is a supervisor with imagined disks, on a simulated clock.
type server struct {
	*ssd.SSD
	t    *testing.T
	dirs []string
	view *ssdcache.View
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start starts a supervisor for so many disks of a kind, and waits until it is idle.
func start(t *testing.T, cfg ssd.Config, disks int, medium engine.Medium) *server {
	for i := range disks {
		cfg.Dirs = append(cfg.Dirs, fmt.Sprint("/disk", i))
	}
	cfg.Log = slog.New(slog.DiscardHandler)
	s := &server{SSD: ssd.Start(cfg), t: t, dirs: cfg.Dirs}
	t.Cleanup(func() { must(t, s.Close(time.Hour)) })
	s.view = s.Cache.NewView()
	s.SetMedium(cfg.Dirs[0], medium)
	synctest.Wait()
	return s
}

func startOn(t *testing.T, d *ssdtest.Drive) *server {
	return start(t, ssd.Config{Location: ssdtest.At(d)}, 1, engine.HDD)
}

// is checks the state after some time.
func (s *server) is(want checks.SSDState, after time.Duration) {
	s.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	h, serves := s.Health(), want == checks.SSDOK
	if h.State != want || (s.Logs.Err() == nil) != serves || !serves && s.Cache.Stats().Size > 0 {
		s.t.Fatalf("the SSD is %+v, want %s; the logs have the error %v, the cache has %+v", h, want, s.Logs.Err(), s.Cache.Stats())
	}
}

func (s *server) failing() (kinds []checks.Kind) {
	for _, f := range s.Failures("/ssd") {
		kinds = append(kinds, f.Kind)
	}
	return kinds
}

// makeLogs gives each disk a log.
func (s *server) makeLogs() (logs []*wal.Log) {
	s.t.Helper()
	for i := range s.dirs {
		l, err := s.Logs.Create(uint64(i), 1, nil)
		must(s.t, err)
		logs = append(logs, l)
	}
	return logs
}

// write writes records until one fails, or for some time.
func write(l *wal.Log, length time.Duration) {
	for end := time.Now().Add(length); l.Err() == nil && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		op, _ := l.Begin(1, 0, func([]byte) {})
		op.Err = engine.Do(l.File(), op.Kind, op.Buf, op.Off)
		l.Release(1)
		_ = l.End(op) // the log has the error
	}
}

// read looks up one region's worth of blocks in the cache and returns the number of hits. Like a store, it offers
// each missed block to the cache; then it waits until the cache is idle.
func (s *server) read() (hits int) {
	block := slices.Repeat([]byte{1}, ssdcache.BlockSize)
	for n := range uint32(ssdcache.RegionSize / ssdcache.BlockSize) {
		if o := (ssdcache.Object{Number: n}); s.view.Read(o, 0, make([]byte, len(block)), true) {
			hits++
		} else {
			s.view.Offer(o, 0, block)
		}
	}
	synctest.Wait()
	return hits
}

func TestLateAndReplacedSSD(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := new(ssdtest.Path)
		s := start(t, ssd.Config{Location: path, Size: gib}, 1, engine.HDD)
		s.is(checks.SSDAbsent, time.Hour)
		path.Drive.Store(ssdtest.NewDrive(2*gib, false))
		s.is(checks.SSDOK, time.Second)
		old := s.makeLogs()[0]
		path.Drive.Store(ssdtest.NewDrive(500*mib, true))
		if s.is(checks.SSDOK, 2*time.Second); old.Err() == nil || s.Cache.Stats().Size != 298*mib {
			t.Errorf("the log on the first SSD has the error %v; the cache has %+v", old.Err(), s.Cache.Stats())
		}
	})
}

func TestFaultsAndRecovery(t *testing.T) {
	inject := func(f sim.Fault) func(*ssdtest.Drive) func() {
		return func(d *ssdtest.Drive) func() { return d.Medium.Inject(f).Lift }
	}
	for state, begin := range map[checks.SSDState]func(*ssdtest.Drive) (end func()){
		checks.SSDFailed:   inject(sim.Fault{Effect: sim.Fail}),
		checks.SSDReadOnly: inject(sim.Fault{Effect: sim.Fail, Err: syscall.EROFS}),
		checks.SSDSlow: func(d *ssdtest.Drive) func() {
			d.SetDelay(200 * time.Millisecond)
			return func() { d.SetDelay(0) }
		},
	} {
		for _, whole := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				drive := ssdtest.NewDrive(100*mib, whole)
				s := startOn(t, drive)
				s.read()
				s.read()
				for _, reload := range []bool{false, true} {
					log := s.makeLogs()[0]
					end := begin(drive)
					write(log, 10*time.Second)
					for range 3600 { // the probes do not let it in
						s.is(state, time.Second)
					}
					if f := s.Failures("/ssd"); len(f) != 1 || f[0].Kind != checks.SSD || f[0].SSD != state {
						t.Errorf("%s: the checks are %+v", state, f)
					}
					pause := 5 * time.Minute
					if end(); reload {
						s.Reload(s.dirs)
						pause = time.Second
					}
					if s.is(checks.SSDOK, pause); s.read() == 0 || s.failing() != nil {
						t.Errorf("%s: the cache has lost its index, or the checks are %v", state, s.failing())
					}
				}
			})
		}
	}
}

func TestHangingSSD(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := ssdtest.NewDrive(100*mib, true)
		rule := drive.Medium.Inject(sim.Fault{Effect: sim.Stall})
		s := startOn(t, drive)
		must(t, s.Refused(time.Second))
		s.is(checks.SSDOpening, 0)
		s.is(checks.SSDFailed, 20*time.Second)
		rule.Lift()
		s.is(checks.SSDOK, time.Second)
	})
}

func TestWrongBytesEndTheLogsUntilAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := ssdtest.NewDrive(100*mib, false)
		s := startOn(t, drive)
		s.Reload(s.dirs) // this one is too early
		s.read()
		s.read()
		log, rule := s.makeLogs()[0], drive.Medium.Inject(sim.Fault{Effect: sim.Flip, Kinds: []engine.Kind{engine.Read}})
		if s.read(); log.Err() == nil {
			t.Error("the log goes on")
		}
		s.Reload(s.dirs)
		s.is(checks.SSDDamaged, time.Second)
		rule.Lift()
		s.is(checks.SSDDamaged, 24*time.Hour)
		s.Reload(s.dirs)
		s.is(checks.SSDOK, 0)
	})
}

func TestDeletedFiles(t *testing.T) {
	for _, name := range []string{"wal-0000000000000000", "read-cache"} {
		synctest.Test(t, func(t *testing.T) {
			drive := ssdtest.NewDrive(100*mib, false)
			s := startOn(t, drive)
			log := s.makeLogs()[0]
			must(t, drive.Medium.Remove(name))
			s.is(checks.SSDOK, time.Second)
			if log.Err() == nil || s.Cache.Stats().Size == 0 || !slices.Equal(s.failing(), []checks.Kind{checks.SSDDeletion}) {
				t.Errorf("%s: the log has the error %v, the cache %+v; the checks are %v", name, log.Err(), s.Cache.Stats(), s.failing())
			}
			if s.is(checks.SSDOK, time.Hour); s.failing() != nil {
				t.Errorf("after an hour the checks are %v", s.failing())
			}
		})
	}
}

func TestUnusedSSDTakesNoSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := ssdtest.NewDrive(100*mib, false)
		s := startOn(t, drive)
		s.makeLogs()
		s.dirs = []string{"/nvme", "/hdd"}
		s.SetMedium("/nvme", engine.SSD)
		s.Reload(s.dirs)
		s.is(checks.SSDUnused, time.Second)
		files, err := drive.Files()
		if must(t, err); len(files) != 1 || !strings.HasPrefix(files[0].Name, wal.FilePrefix) {
			t.Errorf("it has %v, want only the log", files)
		}
		if !slices.Equal(s.failing(), []checks.Kind{checks.UnusedSSD}) {
			t.Errorf("the checks are %v", s.failing())
		}
		s.SetMedium("/hdd", engine.HDD)
		s.is(checks.SSDOK, 0)
	})
}

func TestFullSSD(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drive := ssdtest.NewDrive(100*mib, false)
		other, err := drive.Medium.Create("other", 90*mib)
		must(t, err)
		must(t, other.Close())
		s := startOn(t, drive)
		s.is(checks.SSDFull, time.Hour)
		must(t, drive.Medium.Remove("other"))
		s.is(checks.SSDOK, 5*time.Minute)
	})
}
