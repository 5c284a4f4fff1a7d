package restarts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
)

func TestMain(m *testing.M) { rig.Main(m) }

// bed is a test's two mounts, with the programs that run on them.
type bed struct {
	t       *testing.T
	ctx     context.Context
	mounts  [2]*rig.Mount
	crashes bool
	running sync.WaitGroup
	rounds  []*atomic.Int64 // for each program, its rounds without an error
	eio     atomic.Int64
}

func program(t *testing.T) string {
	if name := os.Getenv("VARVE_PROGRAM"); name != "" {
		return name
	}
	return testbed.Build(t, testbed.Source, "./cmd/varve", "varve")
}

func TestReloads(t *testing.T) { run(t, false, (*rig.Mount).Reload) }
func TestCrashes(t *testing.T) { run(t, true, (*rig.Mount).Crash) }

func run(t *testing.T, crashes bool, disturb func(*rig.Mount) error) {
	c, o := rig.Start(t, rig.Options{Servers: 2, SessionLease: 10 * time.Second}), rig.MountOptions{Program: program(t)}
	t.Parallel()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	b := &bed{t: t, ctx: ctx, mounts: [2]*rig.Mount{c.MountWith(t, o), c.MountWith(t, o)}, crashes: crashes}
	checks := []func(){b.appends(), b.database()}
	if !crashes {
		b.cachedAppends()
	}
	var holders atomic.Int32
	for on := range b.mounts {
		b.locks(on, &holders)
		b.pages(on)
		b.names(on)
		b.unnamed(on)
	}
	length, _ := time.ParseDuration(os.Getenv("VARVE_RESTARTS"))
	var pauses []time.Duration
	for begin := time.Now(); !t.Failed() && (len(pauses) < 4 || time.Since(begin) < length); {
		time.Sleep(2 * time.Second) // the parent gives up if its worker crashes much more often
		m := b.mounts[len(pauses)%2]
		pauses = append(pauses, b.pause(m, func() {
			b.check(disturb(m))
			b.awaitRounds()
		}))
	}
	if stop(); t.Failed() {
		for _, m := range b.mounts {
			_ = syscall.Unmount(m.Dir, syscall.MNT_FORCE) // unblocks the programs
		}
		checks = nil
	}
	b.running.Wait()
	for _, check := range checks {
		check()
	}
	if slices.Sort(pauses); len(pauses) > 0 {
		t.Logf("%d times; pause: p50 %v, longest %v; %d calls gave EIO", len(pauses), pauses[len(pauses)/2], slices.Max(pauses), b.eio.Load())
	}
}

func (b *bed) check(err error) {
	if b.t.Helper(); err != nil {
		b.t.Error(err)
	}
}

// pause runs during, and returns the mount's longest response time meanwhile. It probes with a name that is too long,
// which the mount refuses without the master.
func (b *bed) pause(m *rig.Mount, during func()) time.Duration {
	var longest atomic.Int64
	ctx, stop := context.WithCancel(b.ctx)
	defer stop()
	b.running.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			begin := time.Now()
			_, _ = os.Lstat(fmt.Sprintf("%s/%0300d", m.Dir, 0))
			longest.Store(max(longest.Load(), int64(time.Since(begin))))
		}
	})
	during()
	return time.Duration(longest.Load())
}

// awaitRounds fails if a program hangs, or has only errors.
func (b *bed) awaitRounds() {
	var before []int64
	for _, n := range b.rounds {
		before = append(before, n.Load())
	}
	for i, n := range b.rounds {
		b.check(process.Await(process.Patience, fmt.Sprint("program ", i, " goes on"), func() bool {
			return n.Load() > before[i]+1 || b.t.Failed()
		}))
	}
}

// repeat calls round again and again in the background, with the files open. After a crash round may get EIO, and then
// the files are opened again.
func (b *bed) repeat(paths []string, flags int, round func(n int, files []*os.File) error) {
	rounds := new(atomic.Int64)
	b.rounds = append(b.rounds, rounds)
	b.running.Go(func() {
		for n := 0; b.ctx.Err() == nil; {
			var files []*os.File
			var err error
			for i := 0; i < len(paths) && err == nil; i++ {
				var f *os.File
				if f, err = os.OpenFile(paths[i], flags|os.O_CREATE, 0o644); err == nil {
					files = append(files, f)
				}
			}
			for ; err == nil && b.ctx.Err() == nil; time.Sleep(time.Duration(n*7%100) * time.Millisecond) {
				n++
				if err = round(n, files); err == nil {
					rounds.Add(1)
				}
			}
			for _, f := range files {
				err = cmp.Or(err, f.Close())
			}
			if !b.crashes || !errors.Is(err, syscall.EIO) {
				b.check(err)
				return
			}
			b.eio.Add(1)
		}
	})
}

func (b *bed) path(on int, name ...any) string { return b.mounts[on].Dir + "/" + fmt.Sprint(name...) }
