package fuse

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/timeout"
)

// How long a pause waits for the requests in work. One of them may wait for another that is not read, by way of a
// notification. Then the mount serves for a moment and tries again, twice as long.
const (
	firstPause   = 100 * time.Millisecond
	longestPause = 4 * time.Second
)

// ownCallPause is how long a pause waits for a cache.OwnCall. No longer one would help if its requests are not read.
const ownCallPause = 10 * time.Millisecond

var (
	errNoState = errors.New("a mount without Config.State can have no successor")
	errOwnCall = errors.New("the mount waits for a request of its own")
	errBusy    = errors.New("calls of programs do not end; see 'varve status' for what they wait for, and try again")
)

// Devices are the descriptors of /dev/fuse. Another process must keep them open, for Resume.
func (s *Server) Devices() []int { return s.conn.Devices() }

// DumpState prints a Config.State, which another process may have.
func DumpState(w io.Writer, file *os.File) error { return state.Dump(w, file) }

// Suspend writes what is dirty and stops serving. Then the process must be killed, and programs wait for Resume in
// another one. After an error the mount serves on. One goroutine at a time may call it.
func (s *Server) Suspend(ctx context.Context) error {
	if !s.resumable {
		return errNoState
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(s.fs.ctx, stop)()
	select {
	case <-s.connected:
	case <-ctx.Done():
		return errors.New("the mount has not reached a master yet; see its log, and try again")
	}
	for limit := firstPause; ; {
		if err := cmp.Or(s.fs.store.Err(), s.fs.client.Drain(ctx)); err != nil {
			return err
		}
		switch err := s.trySuspend(ctx, limit); {
		case err == errOwnCall:
			s.serveBlockers(ctx, ownCallPause)
		case err != errBusy:
			return err
		case s.serveBlockers(ctx, limit/2):
			limit = min(2*limit, longestPause)
		default:
			limit = firstPause
		}
		if ctx.Err() != nil {
			return errBusy
		}
	}
}

// serveBlockers waits between two pauses, and reports whether the requests that have outlasted the last one are
// answered. If not, they wait for something else, such as an absent server, and a long pause would stall all in vain.
func (s *Server) serveBlockers(ctx context.Context, step time.Duration) bool {
	remain := s.fs.calls.Blockers()
	for begin := time.Now(); time.Since(begin) < longestPause && !timeout.Within(step, ctx.Done()); {
		if !remain() {
			return true
		}
	}
	return false
}

func (s *Server) trySuspend(ctx context.Context, limit time.Duration) (err error) {
	pause := s.conn.NextPause()
	drained := s.fs.drainAppends(ctx, pause, limit)
	endPause := s.fs.notify.Pause()
	pause.Begin()
	defer func() {
		if err != nil {
			pause.End()
			endPause()
		}
	}()
	if !drained {
		return errBusy
	}
	begin := time.Now()
	for quiet := false; !quiet; {
		quiet = pause.Quiet() && s.fs.notify.Idle() && s.fs.failed.over()
		if !quiet && time.Since(begin) > ownCallPause && s.fs.notify.Calling() {
			return errOwnCall
		}
		if !quiet && (time.Since(begin) > limit || timeout.Within(time.Millisecond, ctx.Done())) {
			return errBusy
		}
	}
	if err := s.suspendClient(ctx, 2*limit); err != nil {
		return err
	}
	s.notifier.frozen.Store(true)
	s.handOver(pause.Held())
	return nil
}

// suspendClient gives up after limit only while a notification is in work: another mount waits for that. It also gives
// up without progress: a server has gone since Drain, which waits for it while the mount serves.
func (s *Server) suspendClient(ctx context.Context, limit time.Duration) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() {
		for !timeout.Within(limit, ctx.Done()) {
			if s.notifier.calls.Load() > 0 {
				stop(errBusy)
			}
		}
	}()
	go func() {
		awaitStall(ctx, func() int64 { return client.Backlog(s.fs.client) })
		stop(errBusy)
	}()
	err := s.fs.client.Suspend(ctx)
	if err != nil && context.Cause(ctx) == errBusy {
		return errBusy
	}
	return err
}

// awaitStall returns when backlog has stopped changing, within longestPause, or when ctx ends.
func awaitStall(ctx context.Context, backlog func() int64) {
	for {
		if before := backlog(); timeout.Within(longestPause/2, ctx.Done()) || backlog() == before {
			return
		}
	}
}

// handOver saves what is not kept up to date in the Store.
func (s *Server) handOver(held map[uint64][]byte) {
	f := s.fs
	left := f.notify.Export()
	left.Writes = held
	left.Tickets, left.Tools = f.tickets.All(), map[uint64]state.ToolAnswer{}
	for _, h := range f.open.all() {
		if last := h.tool.Last(); last.JSON != nil {
			left.Tools[uint64(h.fh)] = last
		}
	}
	f.store.Mount.Root.Store(uint64(f.client.Root()))
	if err := f.store.SetHandover(left); err != nil {
		panic("BUG: " + err.Error())
	}
}
