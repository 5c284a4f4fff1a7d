package cache

import (
	"context"
	"math"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/fuse/internal/timeout"
)

// Host is all that the waits for names, sizes and pages need of Linux. They start no goroutine and block on nothing but through
// it, so that the tests of package isize can run them against a model.
type Host interface {
	Now() time.Time
	Sleep(most time.Duration, done <-chan struct{}) (closed bool)

	Go(run func(by *notify.Sender)) notify.Notice
	Then(notify.Notice, func())
	Send(by *notify.Sender, tell func([]byte) error, message []byte) error
	Await(n notify.Notice, asleep time.Duration) (done bool)

	Shows(thread uint32) bool
	State(thread uint32) proc.State
	Walk(thread uint32) proc.Walk
	RunTime(thread uint32) (d time.Duration, known bool)
	FileLock(thread uint32, forRead bool) proc.FileLock

	OnThread(run func(inRequests, inProc uint32)) // the numbers of a thread that runs nothing else meanwhile
	OpensHandles() bool
	Open(node uint64, byName bool) (self.Opened, error)
}

// linux is the real Host.
type linux struct{ inodes *Inodes }

func (linux) Now() time.Time                            { return time.Now() }
func (linux) Go(run func(*notify.Sender)) notify.Notice { return notify.NewNotice(run) }
func (linux) Then(n notify.Notice, f func())            { n.Then(f) }
func (linux) Send(by *notify.Sender, tell func([]byte) error, b []byte) error {
	return by.Send(tell, b)
}
func (linux) Await(n notify.Notice, d time.Duration) bool { return n.Await(d) }
func (linux) Shows(t uint32) bool                         { return proc.Shows(t) }
func (linux) Walk(t uint32) proc.Walk                     { return proc.WalkOf(t) }
func (linux) State(t uint32) proc.State                   { return proc.StateOf(t) }
func (linux) RunTime(t uint32) (time.Duration, bool)      { return proc.RunTime(t) }
func (linux) FileLock(t uint32, read bool) proc.FileLock  { return proc.FileLockOf(t, read) }
func (linux) OpensHandles() bool                          { return self.OpensHandles() }

func (linux) Sleep(d time.Duration, done <-chan struct{}) bool {
	if done == nil && d < time.Millisecond { // no timer is that short
		_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(d))), nil)
		return false
	}
	return timeout.Within(d, done)
}

func (linux) OnThread(run func(inRequests, inProc uint32)) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	run(uint32(unix.Gettid()), proc.OwnThread())
}

func (l linux) Open(node uint64, byName bool) (self.Opened, error) {
	return self.Mount{Dir: l.inodes.Store.Mountpoint(), Connection: l.inodes.Store.Mount.Connection}.Open(node, byName)
}

// The pauses between looks at something in the kernel.
const shortestPause, longestPause = 50 * time.Microsecond, 5 * time.Millisecond

// forever is the limit of a wait that has none.
const forever = time.Duration(math.MaxInt64)

func (o *Inode) since(t time.Time) time.Duration { return o.host.Now().Sub(t) }

// poll waits for something in the kernel that sends no signal: until holds is true or done is closed, and at most for
// limit. The end of ctx does not end it: the step is also for the sake of other programs.
func (o *Inode) poll(ctx context.Context, done <-chan struct{}, limit time.Duration, holds func() bool) {
	for begin, pause := o.host.Now(), shortestPause; !holds() && o.since(begin) <= limit; pause = min(2*pause, longestPause) {
		if caller.Waits(ctx); o.host.Sleep(pause, done) {
			return
		}
	}
}

// pollUntil is poll without a limit, which fails if ctx ends first.
func (o *Inode) pollUntil(ctx context.Context, done <-chan struct{}, holds func() bool) (err error) {
	o.poll(ctx, done, forever, func() bool {
		held := holds()
		if !held && ctx.Err() != nil {
			err = caller.Error(ctx)
		}
		return held || err != nil
	})
	return err
}
