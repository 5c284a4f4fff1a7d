package session

import (
	"context"
	"slices"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/saved"
	"github.com/varvefs/varve/clock"
	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/internal/net/resolve"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A successor counts its tries and request IDs from the nanoseconds since boot. So they are above those of the dead
// process, which need not save them.

// inherit takes up the session in Config.State, if there is one.
func (s *Session) inherit() {
	state := s.cfg.State
	if !state.Inherited() {
		return
	}
	origin := state.Origin()
	resolve.Learn(origin.Hosts)
	s.cluster, s.cfg.Masters = origin.Cluster, withMasters(origin.Masters, s.cfg.Masters)
	s.core.ID.Store(state.Session.ID.Load())
	s.core.Epoch.Store(state.Session.Epoch.Load())
	s.core.Root.Store(state.Session.Root.Load())
	s.core.Lease.Store(state.Session.Lease.Load())
	s.core.Tries.Store(uint64(clock.Boot()))
}

// save leaves the session to a successor. It runs when lost locks have been reported: under a new ID or epoch no master
// would tell a successor of them.
func (s *Session) save() {
	if state := s.cfg.State; state != nil {
		s.saveMasters()
		state.Session.Root.Store(s.core.Root.Load())
		state.Session.Epoch.Store(s.Epoch())
		state.Session.ID.Store(s.ID())
	}
}

func (s *Session) saveMasters() {
	if state := s.cfg.State; state != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		origin, leader := state.Origin(), s.latest.Load().Value().(*handler).addr
		origin.Cluster, origin.Masters = s.cluster, withMasters([]string{leader}, slices.Concat(s.scouts, s.cfg.Masters))
		origin.Hosts = resolve.Known(origin.Masters)
		state.SetOrigin(origin)
	}
}

// SaveIntents tells a successor where the intent log is.
func (s *Session) SaveIntents(path string) {
	s.SaveOrigin(func(o *saved.Origin) { o.Intents = path })
}

// SaveOrigin changes what a successor is told.
func (s *Session) SaveOrigin(change func(*saved.Origin)) {
	if state := s.cfg.State; state != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		origin := state.Origin()
		change(&origin)
		state.SetOrigin(origin)
	}
}

// extendLease notes a new end of the lease.
func (s *Session) extendLease(sent, lease time.Duration) {
	if state := s.cfg.State; state != nil {
		state.Session.Lease.Store(int64(sent + lease))
	}
	s.core.Renew(sent, lease)
}

// openFirst is openOn for the first connection, when an inherited session or its key may have been forgotten.
func (s *Session) openFirst(ctx context.Context, conn *link.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, connectTime) // no scout tells of another leader yet
	defer cancel()
	err := s.openOn(ctx, conn, 0)
	switch code := status.CodeOf(err); {
	case !s.cfg.State.Inherited():
	case reconnect.Expired(err) && s.ID() != 0:
		s.lost()
		return s.openOn(ctx, conn, 0)
	case code == status.LockedOut && s.cfg.Credential != nil:
		if err = s.readmit(conn, err); err == nil {
			return status.Errorf(status.Again, "the key of the mount was enrolled again")
		}
	}
	return err
}

// Probe reports whether the leader would let a successor go on with the session in cfg.State. It changes nothing.
func Probe(ctx context.Context, cfg Config) error {
	s := &Session{cfg: cfg}
	s.inherit()
	for wait := backoffMin; ; wait = min(2*wait, backoffMax) {
		err := tryEach(s.cfg.Masters, func(addr string) ([]string, error) { return s.probe(ctx, addr) })
		if err == nil || hopeless(err) || !sleep(ctx, wait) {
			return err
		}
	}
}

func (s *Session) probe(ctx context.Context, addr string) (named []string, _ error) {
	conn, err := s.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer part(conn)
	if !conn.Has(wire.Successors) {
		return nil, status.Errorf(status.Unsupported,
			"the master at %s cannot pass a session to a new process; upgrade the masters first, or unmount and mount again", addr)
	}
	ctx, cancel := context.WithTimeout(ctx, connectTime)
	defer cancel()
	err = conn.Call(ctx, &wire.SessionOpen{Session: s.ID(), Path: s.cfg.Path, Root: s.Root(), Probe: true}, nil, nil)
	if err == nil || status.CodeOf(err) == status.Stale {
		return nil, nil
	}
	return append(namedBy(ctx, conn), addr), err
}

// within is a fence for calls that mean nothing in another session.
func (s *Session) within(id uint64) func() error {
	return func() error {
		if s.ID() != id {
			return ErrEnded
		}
		return nil
	}
}

// Replay sends the changes that the dead process of session id has answered, one batch after the other. refused hears
// of each that the master does not make. No other change may be sent before it returns.
func (s *Session) Replay(ctx context.Context, id uint64, batches [][]*Call, refused func(wire.Message, error)) error {
	first := &s.cfg.State.Session.Replay
	first.CompareAndSwap(0, uint64(clock.Boot())) // a replay that is repeated has the same numbers
	seq := first.Load()
	for _, batch := range batches {
		for _, k := range batch {
			if once := k.Req.(reconnect.Change).OnceOf(); once.Seq == 0 {
				once.Seq = seq
				seq++
			}
			if k.fence, k.done = s.within(id), make(chan error, 1); !s.Queue(k) {
				k.end(ErrEnded)
			}
		}
		s.Flush()
		for _, k := range batch {
			select {
			case err := <-k.done:
				if s.ctx.Err() != nil {
					return caller.Ended(s.ctx)
				} else if err != nil {
					refused(k.Req, err)
				}
			case <-ctx.Done():
				return caller.Error(ctx)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ID() == id {
		s.core.SkipTo(uint64(clock.Boot()))
	}
	return nil
}
