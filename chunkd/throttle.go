package chunkd

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/sched/fair"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// A credential's limits for reads and writes hold for all chunkservers together, so each pays the leader for what it
// serves (fair.Account). A read waits before it has memory or a place at a disk. A write is stored and passed on at
// once, and only its answer waits: so it keeps no memory, and no connection that a chain shares with other mounts.

const (
	// chargePatience is how long the leader may take to answer. Without it the server keeps to its part of the limit.
	chargePatience = 500 * time.Millisecond
	// unansweredMost is how many bytes of requests may wait for their answers, or a second of the limit if that is more.
	// Mounts stop long before. One that does not is read no further.
	unansweredMost = 256 << 20
	// leastPrice is what the shortest read counts for, so that the above bounds their number.
	leastPrice = 512
)

// throttle has the accounts of the limited keys.
type throttle struct {
	mu       sync.Mutex // held by set, before account.mu
	accounts atomic.Pointer[map[accountKey]*account]
}

type accountKey struct {
	key   auth.PublicKey
	write bool
}

// account is one limit of one key.
type account struct {
	accountKey

	mu          sync.Mutex // a leaf
	core        fair.Account[flow, heldRequest]
	leader      *link.Conn
	epoch       uint64
	resets      int       // so that the answer to an older charge does not count
	due         time.Time // when the charge under way ends if the leader does not answer; zero: there is none
	exempt      []uint64
	exemptUntil time.Duration
}

// heldRequest waits for an account.
type heldRequest struct {
	resume func()
	reader *link.Conn // of a read, which ends with it; nil: a write, which is stored already
}

func (h heldRequest) void() bool { return h.reader != nil && h.reader.Err() != nil }

// set puts the limits of a leader in force, in place of all others.
func (t *throttle) set(leader *link.Conn, epoch uint64, list []wire.LimitedKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, next := t.all(), map[accountKey]*account{}
	for _, k := range list {
		for i, rate := range [...]uint64{k.Rates.Read, k.Rates.Write} {
			if key := (accountKey{k.Key, i == 1}); rate > 0 {
				if next[key] = old[key]; next[key] == nil {
					next[key] = &account{accountKey: key}
					next[key].core.Void = heldRequest.void
				}
				next[key].reset(leader, epoch, rate)
			}
		}
	}
	t.accounts.Store(&next)
	for key, a := range old {
		if next[key] == nil {
			a.reset(nil, 0, 0)
		}
	}
}

func (t *throttle) all() map[accountKey]*account {
	if all := t.accounts.Load(); all != nil {
		return *all
	}
	return nil
}

// of is the account for the reads or writes that come on a connection; nil: they have no limit. What a chunkserver
// passes on has been paid at the head of its chain.
func (t *throttle) of(c *link.Conn, write bool) *account {
	key, confined := c.Credential()
	if !confined {
		return nil
	}
	return t.all()[accountKey{key, write}]
}

// exempt takes a wire.Exempt.
func (t *throttle) exempt(r *link.Request) {
	var m wire.Exempt
	err := r.Decode(&m)
	r.Free()
	for _, write := range [...]bool{false, true} {
		if a := t.all()[accountKey{m.Key, write}]; a != nil && err == nil {
			a.mu.Lock()
			a.exempt, a.exemptUntil = m.Sessions, time.Since(processStart)+wire.ExemptMillis*time.Millisecond
			a.settle()
		}
	}
}

// reset follows a new list. Another leader knows of no payment, so it could not end a wait for it. The same one may have
// taken the charge under way, whether or not its answer has come. So on a new connection it gets an empty charge, by
// which it learns whom to send exemptions, and whose answer says when all that it has taken is earned.
func (a *account) reset(leader *link.Conn, epoch, rate uint64) {
	a.mu.Lock()
	if epoch != a.epoch || rate != a.core.Rate() {
		a.epoch, a.resets, a.due = epoch, a.resets+1, time.Time{}
		a.core.Reset(rate)
	} else if leader != a.leader && !a.due.IsZero() {
		a.resets++
		go a.pay(leader, fair.Charge{}, a.due, a.resets)
	}
	a.leader = leader
	a.settle()
}

// holds reports whether a request has to wait. Then it is resumed, perhaps before holds returns, which must not block.
func (a *account) holds(who flow, bytes int, h heldRequest) bool {
	a.mu.Lock()
	passes := a.core.Add(who, h, int64(bytes), time.Since(processStart))
	a.settle()
	return !passes
}

// owe counts bytes that were not known beforehand. Later requests wait for them. a may be nil.
func (a *account) owe(who flow, bytes int) {
	if a != nil {
		a.holds(who, bytes, heldRequest{resume: func() {}})
	}
}

// overrun reports whether more requests wait for their answers than a mount has in flight.
func (a *account) overrun() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return uint64(a.core.Waiting()) > max(unansweredMost, a.core.Rate())
}

// settle resumes the requests that may go on, and pays what is due. mu is held, and released.
func (a *account) settle() {
	var ready []heldRequest
	now := time.Since(processStart)
	for f, ok := a.core.Next(now); ok; f, ok = a.core.Next(now) {
		ready = append(ready, f)
	}
	if now < a.exemptUntil && len(a.exempt) > 0 {
		is := func(who flow) bool { return slices.Contains(a.exempt, who.session) }
		for f, ok := a.core.Exempt(is); ok; f, ok = a.core.Exempt(is) {
			ready = append(ready, f)
		}
	}
	if c, ok := a.core.Due(now); ok {
		a.due = time.Now().Add(a.core.Alone(c))
		go a.pay(a.leader, c, a.due, a.resets)
	}
	a.mu.Unlock()
	for _, f := range ready {
		f.resume()
	}
}

// charge returns the leader's answer; nil: there is none in time.
func (a *account) charge(leader *link.Conn, c fair.Charge) *wire.ChargeReply {
	ctx, cancel := context.WithTimeout(context.Background(), chargePatience)
	defer cancel()
	reply := new(wire.ChargeReply)
	if leader.Call(ctx, &wire.Charge{Key: a.key, Write: a.write, Bytes: c.Bytes, Exempted: c.Exempted}, nil, reply) != nil {
		return nil
	}
	return reply
}

// pay makes a charge, and ends it when the leader says, or without an answer when it is due.
func (a *account) pay(leader *link.Conn, c fair.Charge, due time.Time, resets int) {
	reply := a.charge(leader, c)
	if reply == nil {
		reply = &wire.ChargeReply{Wait: int64(time.Until(due))}
	}
	time.AfterFunc(time.Duration(reply.Wait), func() {
		if a.mu.Lock(); a.resets == resets {
			a.due = time.Time{}
			a.core.Paid(int(reply.Servers), time.Since(processStart))
			time.AfterFunc(fair.WindowLife, func() { a.mu.Lock(); a.settle() })
		}
		a.settle()
	})
}

// hold is account.holds for a request that is under way. While it waits it does not count as load of this server. If the
// account is overrun, passed is closed when the wait is over; else it is nil.
func (s *Server) hold(a *account, who flow, bytes int, h heldRequest) (passed chan struct{}, held bool) {
	var over chan struct{}
	if a.overrun() {
		over = make(chan struct{})
	}
	s.met.queue.Add(-1)
	resume := func() {
		s.met.queue.Add(1)
		if h.resume(); over != nil {
			close(over)
		}
	}
	if !a.holds(who, bytes, heldRequest{resume, h.reader}) {
		s.met.queue.Add(1)
		return nil, false
	}
	return over, true
}

// holdRead reports whether a read has to wait for its account. It runs on the read goroutine. resume must read nothing if c
// has ended.
func (s *Server) holdRead(a *account, c *link.Conn, who flow, bytes int, resume func()) bool {
	passed, held := s.hold(a, who, max(bytes, leastPrice), heldRequest{resume, c})
	if passed != nil {
		s.readNoFurther(c, passed)
	}
	return held
}

// holdAnswer is hold for the answer to a write. Each byte counts once, whether it goes along a chain or to each replica by
// itself.
func (w *writing) holdAnswer(a *account) (passed chan struct{}, held bool) {
	bytes := w.size * (1 + len(w.m.Chain)) / max(w.pass.to.Targets.Len(), 1+len(w.m.Chain))
	w.answers.Add(1)
	w.refs.Add(1)
	resume := func() {
		w.step()
		w.drop()
	}
	if passed, held = w.s.hold(a, flowOf(w.r.Conn(), w.m.Session), bytes, heldRequest{resume: resume}); !held {
		resume()
	}
	return passed, held
}

// readNoFurther keeps the read goroutine of a connection until a request has passed its account.
func (s *Server) readNoFurther(c *link.Conn, answered <-chan struct{}) {
	s.shelf.push()
	c.Flush()
	select {
	case <-answered:
	case <-c.Done():
	}
}
