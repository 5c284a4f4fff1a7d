package system

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/internal/feed"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
)

// feedBench is a cluster of two masters, a metalogger and two chunkservers, with two mounts.
type feedBench struct {
	*testbed.Cluster
	b           *testing.B
	mnt, second string
}

func newFeedBench(b *testing.B) *feedBench {
	process.NeedFuse(b)
	dir := b.TempDir()
	c := &feedBench{&testbed.Cluster{Program: testbed.Program(), Dir: dir + "/state"}, b, dir + "/mnt", dir + "/second"}
	b.Cleanup(c.Close)
	c.must(c.Up("--mount", c.mnt, "--ha", "--servers", "2"))
	b.Cleanup(func() { c.must(errors.Join(c.Unmount(c.second), c.Down())) })
	c.must(errors.Join(c.Mount(nil, c.second), os.Mkdir(c.mnt+feedTop, 0o755)))
	return c
}

func (c *feedBench) must(err error) {
	if c.b.Helper(); err != nil {
		c.b.Fatal(err)
	}
}

// record starts a recorder on the metalogger's directory, and waits until its feed has begun.
func (c *feedBench) record(to string) *process.Process {
	p, err := c.Daemon(nil, "changes", "changes", "record", "--config", c.Config(), "--dir", c.Dir+"/metalogger", "--to", to)
	c.must(err)
	c.must(p.Await("the feed begins", func() bool { _, err := feed.EndOf(os.DirFS(c.mnt + to)); return err == nil }))
	return p
}

// load creates a file in a new directory every interval, or as fast as one program can, until stop is called.
func (c *feedBench) load(interval time.Duration) (stop func() (created int)) {
	dir, err := os.MkdirTemp(c.mnt+feedTop, "load")
	c.must(err)
	var stopped atomic.Bool
	var creator sync.WaitGroup
	n := 0
	creator.Go(func() {
		for begun := time.Now(); err == nil && !stopped.Load(); n++ {
			time.Sleep(time.Duration(n)*interval - time.Since(begun))
			err = syscall.Mknod(fmt.Sprint(dir, "/", n), syscall.S_IFREG|0o644, 0)
		}
	})
	return func() int {
		stopped.Store(true)
		creator.Wait()
		c.must(err)
		return n
	}
}

// BenchmarkFeedDelay measures from a mkdir on one mount until 'varve changes --follow' on another has printed it.
func BenchmarkFeedDelay(b *testing.B) {
	c := newFeedBench(b)
	recorder := c.record("/audit")
	defer func() { c.must(recorder.Stop(syscall.SIGTERM)) }()
	reader := exec.Command(c.Program, "changes", c.second+"/audit", "--follow")
	out, err := reader.StdoutPipe()
	c.must(errors.Join(err, reader.Start()))
	defer func() { _, _ = reader.Process.Kill(), reader.Wait() }()
	seen := make(chan time.Time, 1)
	go func() {
		defer close(seen)
		for in := bufio.NewScanner(out); in.Scan(); {
			if strings.Contains(in.Text(), "/probe") {
				seen <- time.Now()
			}
		}
	}()
	measure := func(b *testing.B) {
		var delays []time.Duration
		for b.Loop() {
			time.Sleep(rand.N(100 * time.Millisecond)) // not in step with the recorder
			begun := time.Now()
			_, err := os.MkdirTemp(c.mnt+feedTop, "probe")
			at, ok := <-seen
			if err != nil || !ok {
				b.Fatal(cmp.Or(err, errors.New("the reader has ended")))
			}
			delays = append(delays, at.Sub(begun))
		}
		slices.Sort(delays)
		b.ReportMetric(0, "ns/op")
		for name, percent := range map[string]int{"p50-ms": 50, "p99-ms": 99, "max-ms": 100} {
			b.ReportMetric(delays[(len(delays)-1)*percent/100].Seconds()*1000, name)
		}
	}
	b.Run("idle", measure)
	b.Run("busy", func(b *testing.B) {
		stop := c.load(0)
		measure(b)
		b.ReportMetric(float64(stop())/b.Elapsed().Seconds(), "creates/s")
	})
}

// BenchmarkFeedLeader measures the leader's processor time for a create, in turns without and with a recorder. That
// time depends on the rate, which sets the size of the batches. And the highest rate falls where the recorder takes a
// core that the mount would have used. So only the steady rate shows what the recorder costs the leader.
func BenchmarkFeedLeader(b *testing.B) {
	b.Run("steady", func(b *testing.B) { benchmarkFeedLeader(b, time.Second/2000) })
	b.Run("highest", func(b *testing.B) { benchmarkFeedLeader(b, 0) })
}

func benchmarkFeedLeader(b *testing.B, interval time.Duration) {
	c := newFeedBench(b)
	out, err := c.Tool(nil, "status", "--leader")
	c.must(err)
	leader, err := strconv.Atoi(strings.TrimSpace(out))
	c.must(err)
	leaderTime := func() int64 {
		var t unix.Timespec
		c.must(unix.ClockGettime(int32(^leader<<3|2), &t)) // as clock_getcpuclockid(3) makes it
		return t.Nano()
	}
	var nanos, creates [2]float64
	turn := func(i int) {
		before, stop := leaderTime(), c.load(interval)
		time.Sleep(time.Second)
		creates[i] += float64(stop())
		nanos[i] += float64(leaderTime() - before)
	}
	for round := 0; b.Loop(); round++ {
		turn(0)
		recorder := c.record(fmt.Sprint("/feed", round))
		turn(1)
		c.must(recorder.Stop(syscall.SIGTERM))
	}
	b.ReportMetric(0, "ns/op")
	for i, name := range []string{"without", "with"} {
		b.ReportMetric(nanos[i]/creates[i]/1000, "leader-µs/create-"+name)
		b.ReportMetric(creates[i]/float64(b.N), "creates/s-"+name)
	}
}
