package reader

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

var (
	rewrite   = flag.Bool("rewrite", false, "write testdata/decisions.txt")
	sequences = flag.Uint64("sequences", 40, "random sequences of reads in testdata/decisions.txt")
)

const kib, mib = int64(1 << 10), int64(1 << 20)

// sizedFile is a File for which reads are planned, and never carried out.
type sizedFile struct {
	File
	size int64
}

func (f *sizedFile) Ino() inode.Ino                { return 1 }
func (f *sizedFile) Size() uint64                  { return uint64(f.size) }
func (f *sizedFile) Unsettled(_, _, _ uint32) bool { return false }
func (f *sizedFile) Unwritten(_, off uint32, p []byte) []wire.Range {
	return []wire.Range{{Off: off, Len: uint32(len(p))}}
}

// recorder plans reads, and writes a line for each with what the Reader has decided.
type recorder struct {
	strings.Builder
	r       *Reader
	f       *sizedFile
	marker  *block    // the oldest in the cache, but for retired blocks
	streams []*Stream // in the order of their first reads

	// What the loads would tell a stream.
	hdd, waits               bool
	width, transfer, awaited int64
}

var unusedBytes = make([]byte, 5*mib)

func newRecorder(size int64) *recorder {
	c := &recorder{r: New(bg, Config{Metrics: metrics.NewSet(), NoShort: true}), f: &sizedFile{size: size}}
	c.r.Limit(Limits{Cache: 128 * mib, Ahead: 8 * mib, AheadHDD: 96 * mib})
	c.marker, _ = c.r.cache.get(new(sizedFile), 0, 1)
	c.r.cache.put(c.marker)
	return c
}

func (c *recorder) read(s *Stream, off, n int64) {
	off = max(min(off, c.f.size-1), 0)
	n = min(n, c.f.size-off)
	cache := c.r.cache
	cache.bytes = 0 // so nothing is evicted: the order would depend on that of a map
	rd := c.r.Plan(c.f, s, unusedBytes[:n], off)
	if s = rd.stream; !slices.Contains(c.streams, s) {
		c.streams = append(c.streams, s)
	}
	line := fmt.Sprintf("%d+%d: s%d", off/kib, n/kib, slices.Index(c.streams, s))
	for _, mark := range []struct {
		name string
		set  bool
	}{{" whole", rd.wants[0].stream != nil}, {" cached", rd.wants[0].block != nil}, {" ahead", s.ahead.Load()}} {
		if mark.set {
			line += mark.name
		}
	}
	for b := cache.byUse.Oldest; b != c.marker; b = cache.byUse.Oldest {
		line += fmt.Sprintf(" retire(%d)", int64(b.index)*blockSize/kib)
		cache.remove(b)
	}
	for _, u := range rd.runs {
		line += describeRun(u)
		for _, b := range u.blocks {
			close(b.ready)
			cache.put(b)
		}
	}
	for _, w := range rd.wants {
		if w.block != nil {
			cache.consume(w.block, int64(len(w.dst)), rd.size)
			cache.put(w.block)
		}
	}
	c.WriteString(line + fmt.Sprintf(" /%d\n", cache.streams))
	s.hdd.Store(c.hdd)
	s.width.Store(c.width)
	s.transfer.Store(c.transfer)
	s.awaited.Store(c.awaited)
	if c.waits {
		s.waited.Add(n)
	}
}

func describeRun(u *run) (text string) {
	var bytes int64
	for _, b := range u.blocks {
		if bytes += b.size; b.isSlice() {
			text += fmt.Sprintf(" slice(%d+%d)", int64(b.index&^sliceKey)*pageSize/kib, b.size/kib)
		}
	}
	if text != "" {
		return text
	}
	kind := "run"
	if u.survey != nil {
		kind = "queue"
	}
	return fmt.Sprintf(" %s(%d+%d)", kind, int64(u.blocks[0].index)*blockSize/kib, bytes/kib)
}

// every makes count reads of n bytes at one distance, rounded to pages as the kernel's are.
func (c *recorder) every(s *Stream, first, distance, n, count int64) {
	for i := range count {
		off, length := pagesOf(first+i*distance, n)
		c.read(s, off, length)
	}
}

// programs are sequences of reads that are typical of some program, in a file of 256 MiB.
var programs = []struct {
	name string
	run  func(c *recorder, s *Stream)
}{
	{"cat, from SSDs that keep up", func(c *recorder, s *Stream) { c.every(s, 0, 256*kib, 256*kib, 12) }},
	{"cp, waiting for hard disks", func(c *recorder, s *Stream) {
		c.hdd, c.waits = true, true
		c.every(s, 0, mib, mib, 18)
	}},
	{"cp, from stripes on hard disks", func(c *recorder, s *Stream) {
		c.hdd, c.width = true, 4
		c.every(s, 0, mib, mib, 24)
	}},
	{"a request that others overtake, and a seek back", func(c *recorder, s *Stream) {
		c.every(s, 40*mib, mib, mib, 10)
		c.read(s, 42*mib, mib)
		c.read(s, 50*mib, mib)
		c.read(s, 2*mib, mib)
	}},
	{"a database", func(c *recorder, s *Stream) {
		for _, place := range []int64{50, 3, 200, 40, 10, 11} {
			c.read(s, place*mib, 8*kib)
		}
	}},
	{"stride: one of eight hosts reads its records", func(c *recorder, s *Stream) { c.every(s, 47008, 8*47008, 47008, 16) }},
	{"interleaved: two threads of nfsd", func(c *recorder, s *Stream) {
		for i := range int64(22) {
			c.read(s, i%2*100*mib+i/2*256*kib, 256*kib)
		}
	}},
	{"scatter: tensors are copied out of a mapping", func(c *recorder, s *Stream) {
		for _, place := range []int64{20, 3, 90, 9, 60, 41} {
			for _, fault := range []int64{0, 7, 1, 2, 3, 4, 5, 6} {
				c.read(s, place*2*mib+fault*256*kib, 256*kib)
			}
		}
	}},
	{"starts: a gateway reads adjacent ranges, the later one first", func(c *recorder, s *Stream) {
		c.every(s, 8*mib, mib, mib, 3)
		s.Close()
		c.r.Forget(c.f)
		c.every(new(Stream), 2*mib, mib, mib, 8)
	}},
}

// mix reads through three descriptors in random patterns, and changes the disks and limits between them.
func (c *recorder) mix(random *rand.Rand) {
	oneOf := func(list ...int64) int64 { return list[random.IntN(len(list))] }
	open := []*Stream{{}, {}, {}}
	for range 30 {
		c.hdd, c.waits, c.width = random.IntN(2) == 0, random.IntN(2) == 0, oneOf(0, 0, 2, 4, 8)
		c.transfer, c.awaited = oneOf(0, 1e6, 15e6), oneOf(0, 0, 2*mib, 16*mib)
		i, count := random.IntN(len(open)), 1+random.Int64N(40)
		s, n := open[i], oneOf(kib, 4*kib, 16*kib, 32*kib, 47008, 128*kib, 256*kib, 512*kib, mib, 4*mib)
		place := func() int64 { return random.Int64N(c.f.size) &^ (oneOf(pageSize, mib) - 1) }
		switch at := oneOf(0, place(), place(), random.Int64N(16)*mib); random.IntN(9) {
		case 0:
			c.every(s, at, n, n, count)
		case 1:
			c.every(s, at, n*oneOf(2, 3, 4, 8, 100)+oneOf(0, 1000), n, count)
		case 2: // requests overtake each other
			for k := range 2 * count {
				c.read(s, at+(k-oneOf(0, 0, 0, 0, 0, 1, 2, 12))*n, n)
			}
		case 3:
			threads := make([]int64, oneOf(2, 4, 8, 10))
			for k := range threads {
				threads[k] = place()
			}
			for k := range 4 * count {
				c.read(s, threads[k%int64(len(threads))]+k/int64(len(threads))*n, n)
			}
		case 4, 5:
			length, n := oneOf(mib, 2*mib, 3*mib, 20*mib), oneOf(256*kib, 512*kib)
			for range 1 + count/4 {
				c.every(s, place(), n, n, length/n+oneOf(0, 0, 0, 1, 6))
			}
		case 6:
			for range count {
				c.read(s, place(), n)
			}
		case 7:
			s.Close()
			c.every(s, at, oneOf(n, 8*n), n, count)
			open[i] = new(Stream)
		case 8:
			time.Sleep(time.Duration(oneOf(0, 6e9)))
			c.r.Drop(c.f, 0, uint64(c.f.size))
			c.r.Limit(Limits{Cache: oneOf(128, 512) * mib, Ahead: oneOf(0, 3, 8, 32) * mib, AheadHDD: oneOf(0, 3, 24, 96) * mib})
			c.r.cfg.NoAhead = random.IntN(8) == 0
		}
	}
}

const decisionsLegend = `# Written by 'go test -run TestRecordedDecisions -rewrite'. Offsets and lengths are in KiB.
# OFFSET+LENGTH of a read: its stream; whether it reads whole blocks, is cached, and its stream has read ahead;
# the blocks to evict first; what is fetched (a queued run waits for a hard disk); /the streams with unread blocks.
`

// TestRecordedDecisions compares what is fetched for sequences of reads with a recording. The clock is simulated.
func TestRecordedDecisions(t *testing.T) {
	const path = "testdata/decisions.txt"
	got := decisionsLegend
	synctest.Test(t, func(*testing.T) {
		for _, p := range programs {
			c := newRecorder(256 * mib)
			p.run(c, new(Stream))
			got += fmt.Sprintf("\n# %s\n%s", p.name, c.String())
		}
		got += "\n# random sequences: the seed, the number of reads, and a hash of their lines\n"
		for seed := range *sequences {
			c := newRecorder([]int64{256 * mib, 40*mib + 123, 4096 * mib, 256 * mib, 3 * mib}[seed%5])
			c.mix(rand.New(rand.NewPCG(seed, 1)))
			got += fmt.Sprintf("%d %d %.8x\n", seed, strings.Count(c.String(), "\n"), sha256.Sum256([]byte(c.String())))
		}
	})
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	gotLines, wantLines := strings.Split(got+"(end)", "\n"), strings.Split(string(want)+"(end)", "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Fatalf("%s:%d:\n got %s\nwant %s\nif the change is meant, run with -rewrite", path, i+1, gotLines[i], wantLines[i])
		}
	}
}
