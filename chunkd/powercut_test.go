package chunkd

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/ssd"
	"github.com/varvefs/varve/internal/chunkd/ssd/ssdtest"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/test/rig/seeds"
)

var powerCutSeeds = flag.Int("power-cuts", 40, "seeds of TestPowerCuts")

// simFile is a chunk that is written with a sync after each write.
type simFile struct {
	id     chunk.ID
	dir    string
	synced []byte
	maybe  []byte // with the write that the power cut has interrupted; nil: there is none
}

// write appends to the chunk and overwrites it, until that fails or off is closed.
func (f *simFile) write(store *segment.Store, rnd *rand.Rand, off <-chan struct{}) {
	for {
		data := bytes.Repeat([]byte{byte(1 + rnd.IntN(255))}, 1+rnd.IntN(6000))
		at := min(rnd.IntN(2*len(f.synced)+1), len(f.synced), 200<<10)
		f.maybe = slices.Concat(f.synced[:at], data, f.synced[min(at+len(data), len(f.synced)):])
		_, err := store.Write(segment.Write{Chunk: f.id, Version: 1, Create: true, Off: uint32(at), Data: data})
		if err != nil || store.Sync([]chunk.ID{f.id}) != nil {
			return
		}
		f.synced, f.maybe = f.maybe, nil
		select {
		case <-off:
			return
		case <-time.After(time.Duration(rnd.IntN(200_000)) * time.Microsecond):
		}
	}
}

// check compares the chunk with what was synced. Each byte of an interrupted write may be there or not.
func (f *simFile) check(store *segment.Store) error {
	info, _ := store.Stat(f.id)
	got := make([]byte, info.Length)
	if len(got) < len(f.synced) || len(got) > max(len(f.synced), len(f.maybe)) {
		return fmt.Errorf("chunk %v has %d bytes, and %d were synced", f.id, len(got), len(f.synced))
	}
	if len(got) > 0 {
		if _, err := store.Read(f.id, 1, 1, 0, got, nil); err != nil {
			return err
		}
	}
	for i, b := range got {
		if (i >= len(f.synced) || b != f.synced[i]) && (i >= len(f.maybe) || b != f.maybe[i]) {
			return fmt.Errorf("byte %d of chunk %v is not the one that was synced", i, f.id)
		}
	}
	f.synced, f.maybe = got, nil
	return nil
}

// crashingHost is a host that loses its power again and again.
type crashingHost struct {
	*simHost
	dirs    []string // of all disks, also those that are not in the machine
	files   []*simFile
	foreign map[int]wal.Wanted // the logs of another server, by their drives
	tally   map[string]int
}

// mishaps are what a host may meet when the power is back. None breaks a device.
var mishaps = []struct {
	name   string
	strike func(*crashingHost)
}{
	{"none", func(*crashingHost) {}},
	{"late", func(w *crashingHost) { w.late = time.Second << w.rnd.IntN(11) }},
	{"renamed", func(w *crashingHost) { w.named = -1 }},
	{"swapped", func(w *crashingHost) { w.addDrive(); w.addForeignLog() }},
	{"slow", func(w *crashingHost) { w.delay = 10 * time.Millisecond << w.rnd.IntN(12) }},
	{"another SSD", func(w *crashingHost) { w.addDrive() }},
	{"another ssd-size", func(w *crashingHost) { w.cfg.SSDSize = uint64(w.rnd.IntN(5)) * ssd.MinSize }},
	{"other disks", func(w *crashingHost) { w.drawDisks() }},
	{"other memory", func(w *crashingHost) { w.cfg.SSDIndex = int64(1+w.rnd.IntN(64)) << 20 / ssdcache.BytesPerMemory }},
}

func drawDrive(rnd *rand.Rand) *ssdtest.Drive {
	return ssdtest.NewDrive(int64(80+rnd.IntN(100))<<20, rnd.IntN(2) == 0)
}

// addDrive puts an empty SSD of some size under the name of the last one.
func (w *crashingHost) addDrive() {
	w.named, w.drives = len(w.drives), append(w.drives, drawDrive(w.rnd))
}

// addForeignLog makes the named SSD one on which another server has crashed.
func (w *crashingHost) addForeignLog() {
	const disk = 0xf0
	eng, err := w.drives[w.named].Open()
	must(w.t, err)
	log, err := wal.New(eng, 4<<20).Create(disk, 1, nil)
	must(w.t, err)
	w.foreign[w.named] = wal.Wanted{Disk: disk, ID: log.ID(), From: 1}
	must(w.t, eng.Close())
}

// drawDisks takes disks out and puts others in. The first one stays, and with it the server's identity.
func (w *crashingHost) drawDisks() {
	w.cfg.Dirs = slices.DeleteFunc(slices.Clone(w.dirs), func(dir string) bool { return dir != w.dirs[0] && w.rnd.IntN(2) == 0 })
}

// startAndCheck switches the host on, and checks all chunks on its disks.
func (w *crashingHost) startAndCheck() {
	w.switchOn()
	w.await("all disks serve", w.late+100*w.delay+30*time.Second, w.serves)
	for _, f := range w.files {
		if d := w.boot.server.shelf.at(f.dir); d != nil {
			if err := f.check(d.store); err != nil || (segment.Ledger{Store: d.store}).LogLost() {
				w.fatalf("a log is lost, or: %v", err)
			}
		}
	}
}

// writeAndCut lets the writers work, mostly with logs, until the power fails.
func (w *crashingHost) writeAndCut() {
	if w.named >= 0 && w.rnd.IntN(4) > 0 {
		for _, d := range w.drives {
			d.SetDelay(time.Duration(w.rnd.IntN(2000)) * time.Microsecond)
		}
		w.await("all disks have logs", w.late+10*w.delay+6*time.Minute, w.hasLogs)
	}
	b := w.boot
	for _, f := range w.files {
		if d := b.server.shelf.at(f.dir); d != nil {
			rnd := rand.New(rand.NewPCG(w.rnd.Uint64(), 0))
			b.users.Go(func() { f.write(d.store, rnd, b.off) })
		}
	}
	w.cutSoon(1+w.rnd.IntN(40), time.Duration(w.rnd.IntN(4000))*time.Millisecond)
}

func (w *crashingHost) play() {
	w.drawDisks()
	w.startAndCheck()
	for range 2 {
		w.writeAndCut()
		m := mishaps[w.rnd.IntN(len(mishaps))]
		w.late, w.delay, w.name = 0, 0, w.name+", "+m.name
		m.strike(w)
		w.tally[m.name]++
		if w.rnd.IntN(3) == 0 {
			w.switchOn()
			w.cutSoon(1+w.rnd.IntN(60*len(w.cfg.Dirs)), time.Duration(w.rnd.Int64N(int64(2*w.late+20*w.delay+time.Second))))
			w.tally["cut during the start"]++
		}
		w.startAndCheck()
	}
	if len(w.cfg.Dirs) < len(w.dirs) { // the logs of the other disks must have been kept
		w.cut()
		w.cfg.Dirs, w.late, w.delay = w.dirs, 0, 0
		w.startAndCheck()
	}
	w.cut()
	for i, log := range w.foreign {
		if _, err := w.drives[i].ReadLog(log); err != nil {
			w.fatalf("the log of another server: %v", err)
		}
	}
}

// TestPowerCuts: no synced byte is lost, whatever the next start meets. A seed fixes the events, but not the order of the
// goroutines, so a failure may need -count to show again.
func TestPowerCuts(t *testing.T) {
	dirs, tally := simDirs(t, 3), map[string]int{}
	for seed := range seeds.Of(t, *powerCutSeeds) {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(time.Hour) // what was slow comes to its end
			name := fmt.Sprint("seed ", seed)
			h := newSimHost(t, name, seed, dirs, drawDrive(rand.New(rand.NewPCG(seed, 2))))
			w := &crashingHost{simHost: h, dirs: dirs, foreign: map[int]wal.Wanted{}, tally: tally}
			for i := range 2 * len(dirs) {
				w.files = append(w.files, &simFile{id: chunk.ID(i + 1), dir: dirs[i/2]})
			}
			w.play()
			tally["logs with records"] += int(w.replayed.Load())
		})
	}
	if t.Log(tally); !seeds.Replay() && len(tally) < len(mishaps)+2 || !seeds.Replay() && tally["logs with records"] == 0 {
		t.Error("a mishap has never happened, or no log was needed")
	}
}

// TestLargeServerStartsInSeconds has 36 disks and a whole device of 8 TB, and another amount of memory after its crash.
func TestLargeServerStartsInSeconds(t *testing.T) {
	dirs := simDirs(t, 36)
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour)
		w := &crashingHost{simHost: newSimHost(t, "36 disks", 1, dirs, ssdtest.NewDrive(8e12, true))}
		for i, dir := range dirs {
			w.files = append(w.files, &simFile{id: chunk.ID(i + 1), dir: dir})
		}
		w.delay = time.Millisecond
		for _, index := range []int64{100 << 20, 80 << 20} { // enough for a cache whose zeros would take a minute
			began := time.Now()
			w.cfg.SSDIndex = index
			w.startAndCheck()
			w.await("all disks have logs, and the cache serves", 30*time.Second-time.Since(began), func(s *Server) bool {
				return w.hasLogs(s) && s.ssdUse().Cache.Limit > 100<<30
			})
			t.Logf("it serves after %v", time.Since(began))
			b := w.boot
			for i, f := range w.files {
				b.users.Go(func() { f.write(b.server.shelf.at(f.dir).store, rand.New(rand.NewPCG(1, uint64(i))), b.off) })
			}
			time.Sleep(300 * time.Millisecond)
			w.cut()
		}
		if n := w.replayed.Load(); n != int64(len(dirs)) {
			t.Errorf("%d logs had records", n)
		}
	})
}
