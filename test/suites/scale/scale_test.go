package scale

import (
	"cmp"
	"math"
	"os"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/hdd"
	"github.com/varvefs/varve/segment"
)

const (
	mib = 1 << 20
	tib = 1 << 40

	smallCache = mib       // bytes of the index cache while the heap is measured
	largeCache = 256 * mib // before a crash: checkpoints are rare then, and the tail of the log is long
)

// Upper limits on what a store may cost.
const (
	residentPerTiB   = 10 * mib // bytes of memory per TiB of large files
	residentPerChunk = 100      // bytes of memory per small chunk
	residentFixed    = mib      // bytes, whatever the size: open segments, pages that are partly used

	cleanStartSeeks = 500
	crashStartSeeks = 2000
	stopSeconds     = 10
	smallStopBytes  = 2 * mib // written by a stop after one write

	// Bytes that all checkpoints together write for each write of the workload.
	checkpointPerMiB   = 2048
	checkpointPerChunk = 400
)

// workload says how a store is filled: by streams that take turns, each with one write to its chunk.
type workload struct {
	streams   int
	writeSize int     // bytes
	chunkSize int     // bytes
	perSecond float64 // writes per second
}

var (
	largeFiles  = workload{streams: 8, writeSize: mib, chunkSize: chunk.Size, perSecond: hdd.BytesPerSecond / mib}
	smallChunks = workload{streams: 1, writeSize: 4096, chunkSize: 4096, perSecond: 10_000}
)

// batch is how many writes follow each other without a pause.
func (w workload) batch() int { return int(w.perSecond / 20) }

// place returns where write number i goes.
func (w workload) place(i int) (id chunk.ID, off uint32) {
	turn, perChunk := i/w.streams, w.chunkSize/w.writeSize
	return chunk.ID(1 + turn/perChunk*w.streams + i%w.streams), uint32(turn % perChunk * w.writeSize)
}

func TestLargeFiles(t *testing.T) {
	size, err := conf.ParseSize(cmp.Or(os.Getenv("VARVE_SCALE_SIZE"), "3GiB"))
	must(t, err)
	f := measure(t, largeFiles, int(size/mib))
	t.Logf("resident: %.2f MiB for a TiB", float64(f.resident)/mib/(float64(f.stored)/tib))
	f.check(t, f.stored/(tib/residentPerTiB), f.stored/mib*checkpointPerMiB)
}

func TestSmallChunks(t *testing.T) {
	chunks, err := strconv.Atoi(cmp.Or(os.Getenv("VARVE_SCALE_CHUNKS"), "50000"))
	must(t, err)
	f := measure(t, smallChunks, chunks)
	t.Logf("resident: %.1f bytes for a chunk", float64(f.resident)/float64(f.chunks))
	f.check(t, f.chunks*residentPerChunk, f.chunks*checkpointPerChunk)
}

// figures are what a store of some size costs.
type figures struct {
	stored, chunks int64 // when the heap was measured
	resident       int64 // bytes of heap beyond those of an empty store and the cache: after the fill or a start

	fill, cleanStart, crashStart, stop, smallStop, coldRead usage
	checkpoints                                             []usage // since the previous one ended
}

func measure(t *testing.T, w workload, writes int) (f figures) {
	if writes == 0 {
		t.Skip("the size is 0")
	}
	collect() // pools must not carry channels from one simulation into the next
	synctest.Test(t, func(t *testing.T) { f = newServer(t, w).measure(writes) })
	t.Logf("%.1f GiB in %d chunks; resident beside the cache: %d bytes", float64(f.stored)/(1<<30), f.chunks, f.resident)
	report := func(what string, u usage) {
		t.Logf("%-28s %8d seeks %9.2f disk seconds %7.2f processor seconds %13d bytes read %14d written, %11d to index files",
			what, u.Seeks, u.Seconds, u.processor, u.BytesRead, u.BytesWritten, u.indexBytes)
	}
	report("fill", f.fill)
	report("stop after the fill", f.stop)
	report("start after a clean stop", f.cleanStart)
	report("first read of a chunk", f.coldRead)
	report("stop after a small change", f.smallStop)
	report("start after kill -9", f.crashStart)
	if n := len(f.checkpoints); n > 0 {
		var sum, most, logged int64
		for _, c := range f.checkpoints {
			sum, most, logged = sum+c.indexBytes, max(most, c.indexBytes), logged+c.BytesWritten-c.indexBytes
		}
		t.Logf("%d checkpoints, one for %d MiB of log: %d bytes in the mean, %d at most", n, logged/int64(n)/mib, sum/int64(n), most)
	}
	return f
}

// check fails the test if a figure exceeds its limit.
func (f figures) check(t *testing.T, resident, checkpoints int64) {
	for _, c := range []struct {
		what      string
		got, most int64
	}{
		{"resident bytes", f.resident, resident + residentFixed},
		{"seeks of a start after a clean stop", f.cleanStart.Seeks, cleanStartSeeks},
		{"seeks of a start after kill -9", f.crashStart.Seeks, crashStartSeeks},
		{"disk seconds of a stop", int64(math.Ceil(f.stop.Seconds)), stopSeconds},
		{"bytes of a stop after a small change", f.smallStop.BytesWritten, smallStopBytes},
		{"bytes of all checkpoints", f.fill.indexBytes + f.stop.indexBytes, checkpoints},
	} {
		if c.got > c.most {
			t.Errorf("%s: %d, want at most %d", c.what, c.got, c.most)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// server is a store on a medium, through stops and starts.
type server struct {
	t      *testing.T
	load   workload
	medium *medium
	disk   *disk
	store  *segment.Store
	rooms  chan []byte // buffers to lend
	sums   []uint32
	cache  int64 // size of the index cache at the next start
	writes int

	taken       *metrics.Counter // counts the checkpoints
	seen        uint64
	lastUsage   usage // at the last checkpoint
	checkpoints []usage
}

func newServer(t *testing.T, w workload) *server {
	const rooms = 256
	s := &server{t: t, load: w, cache: smallCache, medium: newMedium(t), rooms: make(chan []byte, rooms)}
	size := segment.HeadRoom + w.writeSize
	// Untouched memory maps the kernel's one page of zeros, which stays in the processor's cache.
	memory := offHeap(rooms * size)
	t.Cleanup(func() {
		if s.store != nil {
			s.kill()
		}
		release(memory)
	})
	for i := range rooms {
		s.rooms <- memory[i*size:][:size:size]
	}
	s.sums = chunk.AppendSums(nil, 0, memory[:w.writeSize])
	return s
}

func (s *server) measure(writes int) (f figures) {
	if s.load == largeFiles {
		s.medium.hollowUpTo = int64(writes)*mib - 4<<30 // a start reads the end of the log
	}
	s.start()
	empty := s.heap()
	s.stop()
	empty -= s.heap()

	s.start()
	f.fill = s.cost(func() { s.write(writes) })
	f.stored, f.chunks, f.checkpoints = int64(writes)*int64(s.load.writeSize), int64(s.store.Space().Chunks), s.checkpoints
	s.t.Logf("%d containers, and %d bytes of other files; space: %+v", len(s.medium.containers), s.medium.besideContainers(), s.store.Space())
	filled := s.heap()
	f.stop = s.stop()
	filled -= s.heap()

	f.cleanStart = s.start()
	f.coldRead = s.cost(func() { s.read(writes / 2) })
	s.verify()
	time.Sleep(time.Minute) // an idle store gives back what it has read ahead
	s.write(1)
	started := s.heap()
	f.smallStop = s.stop()
	started -= s.heap()
	f.resident = max(0, max(filled, started)-empty-smallCache)

	// The worst moment for a crash is just before a checkpoint: find how far apart they are, and go most of the way.
	s.cache = largeCache
	s.start()
	before := s.writes
	for s.seen == 0 && s.writes < before+writes {
		s.write(s.load.batch())
	}
	if s.seen > 0 {
		s.write((s.writes - before) * 9 / 10)
	}
	s.kill()
	f.crashStart = s.start()
	s.verify()
	s.stop()
	return f
}

// cost returns what the disk does for an action, and for the background work that follows at once.
func (s *server) cost(action func()) usage {
	before := s.medium.usage()
	action()
	synctest.Wait()
	return s.medium.usage().since(before)
}

func (s *server) start() usage {
	set := metrics.NewSet()
	s.disk = s.medium.attach()
	u := s.cost(func() {
		var err error
		s.store, err = segment.Open(segment.Config{Disk: s.disk, Medium: engine.HDD, IndexCache: s.cache, Metrics: set, Create: &segment.Identity{Server: 1, Cluster: "scale"}})
		must(s.t, err)
	})
	s.taken, s.seen = set.GetOrCreateCounter("varve_segment_checkpoints_total"), 0
	s.lastUsage = s.medium.usage()
	return u
}

func (s *server) stop() usage {
	store := s.store
	s.store, s.taken = nil, nil
	return s.cost(func() { must(s.t, store.Close()) })
}

func (s *server) kill() {
	s.disk.kill()
	_ = s.store.Close() // only ends the goroutines: its writes fail
	s.store = nil
}

// write goes on with the workload, and waits until all of it is durable.
func (s *server) write(n int) {
	w := s.load
	batch := w.batch()
	last := make([]segment.Ticket, w.streams)
	for range n {
		id, off := w.place(s.writes)
		room := <-s.rooms
		ticket, err := s.store.Write(segment.Write{Chunk: id, Version: 1, Create: true, Off: off, Data: room[segment.HeadRoom:],
			Sums: s.sums, More: true, Room: room, Done: func() { s.rooms <- room }})
		if err != nil {
			s.t.Fatal(err)
		}
		last[s.writes%w.streams] = ticket
		if s.writes++; s.writes%batch == 0 {
			s.store.Push()
			time.Sleep(time.Duration(float64(batch) / w.perSecond * float64(time.Second)))
			s.noteCheckpoint()
		}
	}
	s.store.Push()
	for _, ticket := range last {
		must(s.t, ticket.Wait())
	}
}

func (s *server) noteCheckpoint() {
	if n := s.taken.Get(); n > s.seen {
		now := s.medium.usage()
		s.checkpoints = append(s.checkpoints, now.since(s.lastUsage))
		s.seen, s.lastUsage = n, now
	}
}

// read reads the first block of write number i, which the store checks against its checksum.
func (s *server) read(i int) {
	id, off := s.load.place(i)
	buf := engine.Alloc(blockSize)
	defer engine.Free(buf)
	_, err := s.store.Read(id, 1, 1, off, buf, nil)
	must(s.t, err)
}

// verify checks that the lengths of all chunks add up, and reads a thousand places.
func (s *server) verify() {
	var bytes int64
	s.store.Chunks(func(_ chunk.ID, info segment.Info) bool {
		bytes += int64(info.Length)
		return true
	})
	if want := int64(s.writes) * int64(s.load.writeSize); bytes != want {
		s.t.Fatalf("the chunks have %d bytes, %d were written", bytes, want)
	}
	for i := s.writes - 1; i >= 0; i -= 1 + s.writes/1000 {
		s.read(i)
	}
	select {
	case e := <-s.store.Events():
		s.t.Fatalf("the store reports %+v", e)
	default:
	}
}

// heap returns the bytes in use while the store has nothing to do.
func (s *server) heap() int64 {
	least := uint64(math.MaxUint64)
	for range 2 {
		synctest.Wait()
		collect()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		least = min(least, m.HeapAlloc)
	}
	return int64(least)
}

// collect frees all garbage; the second collection frees what the first took out of pools.
func collect() {
	runtime.GC()
	runtime.GC()
}
