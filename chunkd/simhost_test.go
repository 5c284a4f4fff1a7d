package chunkd

import (
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/ssd/ssdtest"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/segment"
)

// simHost is the machine of a chunkserver without a network: hard disks and SSDs of package sim, on the clock of
// testing/synctest. Its server runs the code of a real start.
type simHost struct {
	t    *testing.T
	name string // begins the message of a failure
	rnd  *rand.Rand
	cfg  Config

	disks  map[string]*sim.Disk // by their directories; cfg.Dirs has those that are in the machine
	drives []*ssdtest.Drive     // all SSDs that it has had; all stay attached, each under some name
	named  int                  // the one that chunkd.ssd leads to; -1: none
	late   time.Duration        // after which they appear at the next start
	delay  time.Duration        // of their operations after that start

	boot     *simBoot
	cutAfter atomic.Int64  // operations of the hard disks until cutDue gets an element
	cutDue   chan struct{} // of one element
	replayed atomic.Int64  // logs that were read and had records
}

// simBoot is the time from one start to the power cut.
type simBoot struct {
	path     ssdtest.Path
	attached atomic.Bool
	opened   chan struct{} // closed when the next two are set
	server   *Server
	err      error
	off      chan struct{} // closed by the power cut
	users    sync.WaitGroup
}

// simDirs makes directories that pass for those of so many disks. Their stores are elsewhere. It is called outside of a
// bubble, and also has the process make its cache of descriptors, whose channel must belong to none.
func simDirs(t *testing.T, n int) (dirs []string) {
	must(t, startWith(t, testConfig(t, nil)).Close())
	for range n {
		dirs = append(dirs, t.TempDir())
		must(t, os.WriteFile(filepath.Join(dirs[len(dirs)-1], segment.SuperblockName), nil, 0o600))
	}
	return dirs
}

func newSimHost(t *testing.T, name string, seed uint64, dirs []string, drive *ssdtest.Drive) *simHost {
	h := &simHost{
		t: t, name: name, rnd: rand.New(rand.NewPCG(seed, 1)), disks: map[string]*sim.Disk{}, drives: []*ssdtest.Drive{drive},
		cutDue: make(chan struct{}, 1),
		cfg: Config{
			Dirs: dirs, Key: testKey, DiskKind: "hdd", SSD: "/ssd", SegmentSize: 512 << 10, ContainerSegments: 4, Limit: 32 << 20,
			Log: testLog,
		},
	}
	for i, dir := range dirs {
		h.disks[dir] = sim.New(sim.Config{Seed: seed + uint64(i), Trace: h.countOperation})
	}
	return h
}

func (h *simHost) countOperation(string, ...any) {
	if h.cutAfter.Add(-1) == 0 {
		select {
		case h.cutDue <- struct{}{}:
		default:
		}
	}
}

func (h *simHost) fatalf(format string, a ...any) {
	h.t.Helper()
	if h.boot != nil {
		h.cut() // else the test would end with goroutines that wait
	}
	h.t.Fatalf("%s: %s", h.name, fmt.Sprintf(format, a...))
}

// switchOn begins a start.
func (h *simHost) switchOn() {
	b := &simBoot{opened: make(chan struct{}), off: make(chan struct{})}
	cfg, disks, drives, named := h.cfg, maps.Clone(h.disks), slices.Clone(h.drives), h.named
	cfg.ssdAt, cfg.logFinder = &b.path, b.finder(drives)
	cfg.openDisk = func(dir, _ string, _ *slog.Logger) (engine.Disk, error) { return disks[dir], nil }
	for _, d := range drives {
		d.SetDelay(h.delay)
	}
	read := cfg.logFinder.Read
	cfg.logFinder.Read = func(place string, w wal.Wanted) ([][]byte, error) {
		payloads, err := read(place, w)
		h.replayed.Add(int64(min(len(payloads), 1)))
		return payloads, err
	}
	attach := func() {
		if b.attached.Store(true); named >= 0 {
			b.path.Drive.Store(drives[named])
		}
	}
	if h.late == 0 {
		attach()
	} else {
		time.AfterFunc(h.late, attach)
	}
	b.path.Remember()
	h.boot = b
	go func() {
		defer close(b.opened)
		b.server, _, b.err = openServer(cfg)
	}()
}

// finder looks at the path of the SSD, and beside it at all drives.
func (b *simBoot) finder(drives []*ssdtest.Drive) *wal.Finder {
	return &wal.Finder{
		Places: []string{"/ssd"}, Patience: logPatience,
		Beside: func(string) (names []string) {
			for i := range drives {
				names = append(names, strconv.Itoa(i))
			}
			return names
		},
		Read: func(place string, w wal.Wanted) ([][]byte, error) {
			drive := b.path.Drive.Load()
			if i, err := strconv.Atoi(place); err == nil && b.attached.Load() {
				drive = drives[i]
			}
			if drive == nil {
				return nil, fs.ErrNotExist
			}
			return drive.ReadLog(w)
		},
	}
}

// await lets time pass until the server has started and ok says so, and fails after the limit.
func (h *simHost) await(what string, limit time.Duration, ok func(*Server) bool) {
	h.t.Helper()
	b, began := h.boot, time.Now()
	select {
	case <-b.opened:
	case <-time.After(limit):
		h.fatalf("the start has not ended after %v", limit)
	}
	if b.err != nil {
		h.fatalf("start: %v", b.err)
	}
	for !ok(b.server) {
		if time.Since(began) > limit {
			var disks []string
			for _, d := range b.server.shelf.all() {
				disks = append(disks, d.state().Error)
			}
			h.fatalf("not after %v: %s; the SSD is %+v, and the disks have the errors %q", limit, what, b.server.ssd.Health(), disks)
		}
		time.Sleep(max(time.Since(began)/8, time.Millisecond))
	}
}

func (h *simHost) serves(s *Server) bool { return len(s.shelf.alive()) == len(h.cfg.Dirs) }

func (h *simHost) hasLogs(s *Server) bool {
	return h.serves(s) && s.ssd.Logs.Stats().Logs == len(h.cfg.Dirs) && s.ssd.Logs.Err() == nil
}

// cutSoon cuts the power when the hard disks have done so many more operations, or after some time.
func (h *simHost) cutSoon(operations int, longest time.Duration) {
	select {
	case <-h.cutDue:
	default:
	}
	h.cutAfter.Store(int64(operations))
	select {
	case <-h.cutDue:
	case <-time.After(longest):
	}
	h.cut()
}

// cut cuts the power. All devices stop before any fails, so the server has no chance to react.
func (h *simHost) cut() {
	var all []*sim.Disk
	for _, dir := range slices.Sorted(maps.Keys(h.disks)) {
		all = append(all, h.disks[dir])
	}
	for _, d := range h.drives {
		all = append(all, d.Medium)
	}
	for _, d := range all {
		d.SetMode(sim.Manual)
	}
	left := map[*sim.Disk]*sim.Disk{}
	for _, d := range all {
		left[d] = d.CrashClone(sim.Random(h.rnd.Uint64()))
		left[d].SetMode(sim.Auto)
	}
	for _, d := range all {
		d.Crash(sim.Oldest)
		d.SetMode(sim.Auto)
	}
	for dir, d := range h.disks {
		h.disks[dir] = left[d]
	}
	for i, d := range h.drives {
		d.SetDelay(0)
		h.drives[i] = d.With(left[d.Medium])
	}
	b := h.boot
	h.boot = nil
	close(b.off)
	if <-b.opened; b.err == nil {
		b.users.Wait()
		_ = b.server.closeDisks() // they have all failed
	}
}
