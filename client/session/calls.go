package session

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/internal/mount/memtable"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// States of a call, for the race between its reply and its caller's patience.
const (
	callWaiting int32 = iota
	callInstalling
	callAbandoned
)

// Call is one request to the master. It stays pending, and is sent
// again after every reconnect, until its reply has been installed.
type Call struct {
	Req, Reply wire.Message
	// Install (may be nil) runs on the connection's read goroutine, after Reply was decoded and
	// before any later frame of the master is looked at: that is where granted capabilities are noted.
	// It also runs when the caller has given up.
	Install func(k *Call, err error)

	fence  func() error                      // see Fenced; nil: there is none
	saved  memtable.Key                      // of a Lock; see savedLocks.ask
	entry  reconnect.Call[*Call, *link.Conn] // guarded by Session.mu
	encode sync.Mutex                        // held while Req is encoded
	state  atomic.Int32
	done   chan error // one element
}

// Num is greater than that of every call made before; see Mark.
func (k *Call) Num() uint64 { return k.entry.Num }

// Abandoned tells Install that nobody waits for its result.
func (k *Call) Abandoned() bool { return k.state.Load() == callAbandoned }

// end hands the result to the caller. Only the first one counts.
func (k *Call) end(err error) {
	select {
	case k.done <- err:
	default:
	}
}

// Do sends a request to the master and waits for the reply (nil: only success counts);
// install is Call.Install. A lost connection is not an error: the request is sent again on the next one.
// For a program that is being killed (caller.ErrKilled) nothing is sent any more, and of a change that
// was sent the outcome is awaited.
func (s *Session) Do(ctx context.Context, req, reply wire.Message, install func(*Call, error)) error {
	if reply == nil {
		reply = &wire.Empty{}
	}
	k := &Call{Req: req, Reply: reply, Install: install, fence: fenceOf(ctx), done: make(chan error, 1)}
	if t := s.cfg.Timeout; t > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, t)
		defer cancel()
	}
	defer s.calls.UpdateDuration(time.Now())
	if caller.Killed(ctx) {
		return status.Errorf(status.Interrupted, "%T", req)
	}
	if !s.begin(k) {
		err := k.fenced()
		if err == nil {
			return caller.Ended(s.ctx)
		}
		k.install(err)
		return err
	}
	caller.Send(ctx, s)
	if caller.Of(ctx) != nil {
		caller.Waits(ctx)
		s.waitsFor(req).Inc()
	}
	select {
	case err := <-k.done:
		return err
	case <-ctx.Done():
	}
	if caller.Killed(ctx) {
		if s.withdraw(k) {
			return status.Errorf(status.Interrupted, "%T", req)
		}
		if _, ok := req.(reconnect.Change); ok && req.Kind() != wire.KindAcquireChunk { // no program sees its outcome
			select {
			case err := <-k.done:
				return err
			case <-caller.Of(ctx).Over():
			}
		}
	}
	if !k.state.CompareAndSwap(callWaiting, callAbandoned) {
		return <-k.done
	}
	return status.Errorf(status.CodeOf(caller.Error(ctx)), "%T", req)
}

// waitsFor is the counter of programs that have waited for a kind of request.
func (s *Session) waitsFor(req wire.Message) *metrics.Counter {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.waits[req.Kind()]
	if c == nil {
		if req.Kind() == wire.KindAdmin { // which several types have
			req = &wire.Admin{}
		}
		c = s.cfg.Link.Metrics.GetOrCreateCounter(`varve_client_program_waits_total{for="` + strings.TrimPrefix(fmt.Sprintf("%T", req), "*wire.") + `"}`)
		s.waits[req.Kind()] = c
	}
	return c
}

// begin registers the call and queues it if there is a connection; false: closed, or fenced.
func (s *Session) begin(k *Call) bool {
	s.mu.Lock()
	if s.closed || k.fenced() != nil {
		s.mu.Unlock()
		return false
	}
	k.entry.Owner, k.entry.Req = k, k.Req
	conn := s.core.Begin(&k.entry)
	s.locks.saved.ask(k)
	s.mu.Unlock()
	if conn != nil {
		s.send(conn, k)
	}
	return true
}

// Queue sends a change that has its request ID from Number already, together with the next ones, or at
// Flush. Nobody waits for it but Install. false: the session is closed.
func (s *Session) Queue(k *Call) bool {
	k.entry.Queued = true
	return s.begin(k)
}

// Start is Do for a change whose caller does not wait. It leaves with the next call, or at Flush. Start returns its request
// ID, or 0 if the session is closed.
func (s *Session) Start(req, reply wire.Message, install func(*Call, error)) (id uint64) {
	if !s.begin(&Call{Req: req, Reply: reply, Install: install}) {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return req.(reconnect.Change).OnceOf().Seq
}

// Number gives a change its request ID, before it is given to Queue.
func (s *Session) Number(m wire.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.core.Number(m.(reconnect.Change))
}

// date is reconnect.Machine.Date.
func (s *Session) date(open *wire.SessionOpen, now time.Duration) {
	wall := s.WallTime()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.core.Date(open, now, wall)
}

// Mark returns a number greater than that of every call made so far: the reply
// to a call with a smaller one may speak of capabilities given back before.
func (s *Session) Mark() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.Mark()
}

// send queues a call, which leaves at Flush.
func (s *Session) send(conn *link.Conn, k *Call) {
	k.encode.Lock()
	defer k.encode.Unlock()
	conn.Queue(k.Req, nil, func(r *link.Reply) { s.answered(conn, k, r) })
}

// Flush sends what was queued.
func (s *Session) Flush() {
	if conn := s.connected(); conn != nil {
		conn.Flush()
	}
}

// answered runs on the read goroutine of conn, or when conn has died.
func (s *Session) answered(conn *link.Conn, k *Call, r *link.Reply) {
	err := r.Err
	if err == nil {
		err = r.Decode(k.Reply)
	}
	r.Free()
	if err != nil && (conn.Err() != nil || reconnect.Elsewhere(err)) {
		if conn.Err() == nil {
			conn.Close() // another master may lead; the loop looks for it
		}
		return
	}
	if !s.mine(conn, k) {
		return // a reply of a connection that has been replaced
	}
	s.core.Timeline.Saw(k.Reply)
	if l, ok := k.Req.(*wire.Lock); ok {
		s.locks.answered(l, err)
	}
	k.install(err)
	s.finish(k)
	k.end(err)
}

func (k *Call) install(err error) {
	k.state.CompareAndSwap(callWaiting, callInstalling)
	if k.Install != nil {
		k.Install(k, err)
	}
}

func (s *Session) mine(conn *link.Conn, k *Call) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core.Awaits(&k.entry, conn)
}

// withdraw takes a call out that no master can know of; false: it was sent, or ended.
func (s *Session) withdraw(k *Call) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.core.Awaits(&k.entry, nil) {
		return false
	}
	s.takeOut(k)
	return true
}

// finish takes an answered call out.
func (s *Session) finish(k *Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.takeOut(k)
}

// takeOut is finish with mu held.
func (s *Session) takeOut(k *Call) {
	s.core.End(&k.entry)
	s.locks.saved.end(k)
}
