package scale

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment"
)

var lives = []struct {
	name  string
	begin func() life
}{
	{"mixed", func() life { return wholeFiles{writers: 4, size: mixedSize} }},
	{"large", func() life { return wholeFiles{writers: 8, size: largeSize} }},
	{"backups", func() life { return wholeFiles{writers: 2, size: largeSize, inOrder: true} }},
	{"images", func() life { return new(images) }},
}

// cost is the disk work that a phase of writing has caused.
type cost struct {
	seconds       float64 // of disk time per GB written
	seeks         float64 // per GB written
	amplification float64 // bytes written to the disk for each byte of the user
	moved         float64 // bytes that the cleaner has moved for each byte of the user
	longest       time.Duration
}

// aged has the figures of a store that has been overwritten at a constant fill level.
type aged struct {
	cost
	rest     float64 // seconds for which the disk has worked when it was left alone
	burst    cost    // of writing a twentieth of the disk after the rest
	readBack float64 // MB/s after the rest
}

// ageing is a store under one pattern of use, with its simulated disk.
type ageing struct {
	*user
	life  life
	disk  *timedDisk
	moved *metrics.Counter
}

// age opens a new store on a simulated disk, and calls run with it and the pattern of use l. A segment size of 0
// selects the default.
func age(t *testing.T, l life, medium engine.Medium, size int64, segmentSize uint32, run func(*ageing)) {
	collect() // pools must not carry channels from one simulation into the next
	defer collect()
	synctest.Test(t, func(t *testing.T) {
		d, set := newTimedDisk(size, medium), metrics.NewSet()
		defer d.Close()
		s, err := segment.Open(segment.Config{Disk: d, Medium: medium, SegmentSize: segmentSize, Metrics: set,
			Create: &segment.Identity{Server: 1}})
		must(t, err)
		defer func() { must(t, s.Close()) }()
		run(&ageing{newUser(t, s), l, d, set.GetOrCreateCounter("varve_segment_moved_bytes_total")})
	})
}

func (a *ageing) cost(write func()) cost {
	before, written, moved := a.disk.work(), a.written, a.moved.Get()
	a.longest = 0
	write()
	w, n := a.disk.work().Since(before), float64(a.written-written)
	return cost{w.Seconds / n * 1e9, float64(w.Seeks) / n * 1e9, float64(w.BytesWritten) / n,
		float64(a.moved.Get()-moved) / n, a.longest}
}

func (a *ageing) level(percent int) int64 { return a.disk.size * int64(percent) / 100 }

func (a *ageing) fill(percent int) cost {
	return a.cost(func() { a.life.fill(a.user, a.level(percent)) })
}

// readBack measures the speed of reading, in MB per second of disk time.
func (a *ageing) readBack() float64 {
	before := a.disk.work()
	n := a.read(a.disk.size / 32)
	return float64(n) / 1e6 / a.disk.work().Since(before).Seconds
}

// rest leaves the store alone until its disk has been idle for minutes, and returns the seconds that it has worked.
func (a *ageing) rest() float64 {
	before := a.disk.work()
	for last := -1.0; a.disk.work().Seconds > last+0.1; time.Sleep(3 * time.Minute) {
		last = a.disk.work().Seconds
	}
	return a.disk.work().Since(before).Seconds
}

// at fills the disk to a percentage, writes two thirds of its size, and measures a further third.
func (a *ageing) at(percent int) (f aged) {
	level, size := a.level(percent), a.disk.size
	a.life.fill(a.user, level)
	a.life.churn(a.user, level, size*2/3)
	f.cost = a.cost(func() { a.life.churn(a.user, level, size/3) })
	f.rest, f.readBack = a.rest(), a.readBack()
	time.Sleep(10 * time.Second) // the store no longer expects small reads
	f.burst = a.cost(func() { a.life.churn(a.user, level, size/20) })
	return f
}

// TestLives prints the cost of each pattern of use in lives; "make aged" runs it.
func TestLives(t *testing.T) {
	if os.Getenv("VARVE_AGED_SIZE") == "" {
		t.Skip("it is a benchmark: make aged")
	}
	size, err := conf.ParseSize(os.Getenv("VARVE_AGED_SIZE"))
	must(t, err)
	segmentSize, err := conf.ParseSize(cmp.Or(os.Getenv("VARVE_AGED_SEGMENT"), "0"))
	must(t, err)
	var fills []int
	for f := range strings.SplitSeq(cmp.Or(os.Getenv("VARVE_AGED_FILLS"), "60,75,85"), ",") {
		percent, err := strconv.Atoi(f)
		must(t, err)
		fills = append(fills, percent)
	}
	fmt.Println("| disk | life | fill | s/GB | seeks/GB | amplification | moved | longest wait | rest, s | then s/GB | read, MB/s |")
	for _, medium := range []engine.Medium{engine.HDD, engine.SSD} {
		for _, l := range lives {
			row := func(fill string, f aged) {
				fmt.Printf("| %v | %s | %s | %.2f | %.0f | %.2f | %.2f | %.2f s | %.0f | %.2f | %.0f |\n", medium, l.name, fill,
					f.seconds, f.seeks, f.amplification, f.moved, f.longest.Seconds(), f.rest, f.burst.seconds, f.readBack)
			}
			t.Run(fmt.Sprintf("%v/%s", medium, l.name), func(t *testing.T) {
				age(t, l.begin(), medium, int64(size), uint32(segmentSize), func(a *ageing) {
					row("fresh", aged{cost: a.fill(fills[0]), readBack: a.readBack()})
					for _, percent := range fills {
						row(fmt.Sprint(percent, " %"), a.at(percent))
					}
				})
			})
		}
	}
}

// TestAgedStore checks the cost of writing to a small aged disk, against limits with a margin for chance.
func TestAgedStore(t *testing.T) {
	age(t, lives[0].begin(), engine.HDD, 4<<30, 0, func(a *ageing) {
		fresh, old := a.fill(65), a.at(65)
		t.Logf("fresh: %+v\naged: %+v", fresh, old)
		if fresh.seconds > 7.5 || old.seconds > 20 || old.amplification > 1.8 {
			t.Error("it has become slower")
		}
		if c := a.store.Cleaning(); c.Amplification <= 1.01 || c.Taken < uint64(a.written)/10*9 {
			t.Errorf("the store says %+v of %d bytes", c, a.written)
		}
	})
}

// TestAgedImages: on a full disk the defragmenter needs the cleaner's help for each chunk.
func TestAgedImages(t *testing.T) {
	age(t, new(images), engine.HDD, 3<<30, 0, func(a *ageing) {
		a.fill(72)
		fresh := a.readBack()
		a.life.churn(a.user, 0, a.disk.size/6)
		scattered := a.readBack()
		if a.rest(); scattered > fresh/3 || a.readBack() < fresh*2/3 {
			t.Errorf("images read at %.0f MB/s when fresh, %.0f when overwritten, %.0f after a rest", fresh, scattered, a.readBack())
		}
	})
}
