package session

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/internal/net/backoff"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	whoWait    = 5 * time.Second // how long a master may hold the question who leads
	scoutPause = time.Second     // before a leader that was not wanted is asked again

	electionTime = 250 * time.Millisecond // in which a leader that has hung up is replaced
	takeUpTime   = 400 * time.Millisecond // in which a new leader takes up all sessions
	returnSpread = time.Second            // over which mounts then make their other connections again

	// The three hold for up to so many sessions, and grow with their number to mostStretch times as long.
	fewSessions = 200
	mostStretch = 5
)

// scout keeps a connection to one master open and asks it all the time who
// leads. A master that begins to lead answers at once: so the client hears of a
// takeover without waiting for anything, also when the old leader is silent
// instead of dead. The connection to the leader is the one the session uses.
type scout struct {
	s    *Session
	addr string
}

// offer is a connection to a master that says that it leads.
type offer struct {
	conn  *link.Conn
	epoch uint64
	taken chan bool // one element; true: the session uses the connection from now on
}

// scoutFor makes sure that there is a scout for addr. used is the connection to
// it that the session has, or nil.
func (s *Session) scoutFor(addr string, used *link.Conn) {
	s.mu.Lock()
	known := slices.Contains(s.scouts, addr)
	if !known {
		s.scouts = append(s.scouts, addr)
	}
	s.mu.Unlock()
	if known {
		return
	}
	s.saveMasters()
	if used != nil {
		s.stir(+1)
	}
	sc := &scout{s, addr}
	s.wg.Go(func() { sc.run(used) })
}

// run works until the client is closed.
func (sc *scout) run(conn *link.Conn) {
	s := sc.s
	var lost time.Time // the last connection
	if conn != nil {
		sc.away(conn)
		s.stir(-1)
		lost = time.Now()
	}
	var p reconnect.Pace
	said := ""
	for s.ctx.Err() == nil {
		sc.giveWay(lost)
		begun, lived := time.Now(), time.Duration(0)
		conn, err := s.dial(s.ctx, sc.addr)
		if err == nil {
			s.stir(+1)
			err = sc.ask(conn)
			part(conn)
			s.lockedOut(conn, err)
			s.stir(-1)
			lived, lost = time.Since(begun), time.Now()
		}
		if s.ctx.Err() != nil {
			return
		}
		if text := err.Error(); text != said && err != errUsedUp {
			said = text
			s.log.Info("master is not connected", "addr", sc.addr, "err", err, "unanswered", s.Waiting())
		}
		quiet, stirs := s.quiet()
		wait := p.Next(lived, quiet)
		if !p.Slow() {
			stirs = nil
		}
		select {
		case <-time.After(wait):
		case <-stirs:
			p = reconnect.Pace{}
		case <-s.ctx.Done():
			return
		}
	}
}

// giveWay keeps the scout's handshake out of a failover. That runs on connections which were made before, while all
// mounts have lost others, and a handshake with TLS costs the processors many times what taking up a session does.
// Nothing is put off when no master is connected.
func (sc *scout) giveWay(lost time.Time) {
	s := sc.s
	stretch := time.Duration(min(max(s.sessions.Load()/fewSessions, 1), mostStretch))
	election, takeUp := stretch*electionTime, stretch*(takeUpTime+rand.N(returnSpread))
	for {
		s.mu.Lock()
		wait := time.Until(lost.Add(election))
		if sc.addr != s.newLeader { // the session needs that one
			wait = max(wait, time.Until(s.failedOver.Add(takeUp)))
		}
		reached, stirs := s.reached, s.stirs
		s.mu.Unlock()
		if wait <= 0 || reached == 0 {
			return
		}
		select {
		case <-time.After(wait):
		case <-stirs:
		case <-s.ctx.Done():
			return
		}
	}
}

// stir tells all scouts that a master was reached (+1) or lost (-1): the others are likely to
// follow, so that nobody shall rest for long.
func (s *Session) stir(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reached += change
	s.stirred = time.Now()
	close(s.stirs)
	s.stirs = make(chan struct{})
}

// quiet is for how long no master was reached or lost, and what ends with that.
func (s *Session) quiet() (time.Duration, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.stirred), s.stirs
}

// away waits while the session uses a connection.
func (sc *scout) away(conn *link.Conn) {
	select {
	case <-conn.Done():
	case <-sc.s.ctx.Done():
	}
}

// errUsedUp ends a connection that the session has used. It is no news: the next attempt tells what has happened.
var errUsedUp = status.Errorf(status.Closed, "the connection was lost")

// ask asks one master until the connection is dead, and offers it while it leads.
func (sc *scout) ask(conn *link.Conn) error {
	s := sc.s
	for {
		if s.outdated(conn) {
			return errOldKey
		}
		var who wire.WhoReply
		ctx, cancel := context.WithTimeout(s.ctx, 2*whoWait)
		err := conn.Call(ctx, &wire.Who{WaitMillis: uint32(whoWait.Milliseconds())}, nil, &who)
		cancel()
		if err != nil {
			return err
		}
		for _, addr := range who.Masters {
			s.scoutFor(addr, nil)
		}
		if !who.Leads {
			continue
		}
		o := offer{conn, who.Epoch, make(chan bool, 1)}
		select {
		case s.offers <- o:
		case <-conn.Done():
			return conn.Err()
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
		if <-o.taken {
			sc.away(conn)
			return errUsedUp
		}
		// Not wanted: the session has another connection to the same master. This one
		// may be needed as soon as that master, deposed and hung up, leads again.
		select {
		case <-time.After(scoutPause):
		case <-conn.Done():
			return conn.Err()
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
}

// dial connects to a master without opening a session. When there was one, the master must
// be of the same cluster: elsewhere its number is another mount's.
func (s *Session) dial(ctx context.Context, addr string) (*link.Conn, error) {
	cfg, file := s.cfg.linkConfig()
	h := &handler{owner: s.owner, addr: addr, file: file, paths: s.cfg.Paths, ended: make(chan struct{})}
	cfg.Peer, cfg.SmallPackets = s.Cluster(), h.paths != nil && h.paths.SmallPackets(addr)
	conn, err := s.handshakesWith(addr).Dial(ctx, addr, connectTime, cfg, h)
	if err == nil {
		conn.SetValue(h)
	}
	return conn, err
}

// handshakesWith returns the backoff for a master. Open uses it first, and then only that master's scout.
func (s *Session) handshakesWith(addr string) *backoff.Handshakes {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handshakes == nil {
		s.handshakes = map[string]*backoff.Handshakes{}
	}
	if s.handshakes[addr] == nil {
		s.handshakes[addr] = &backoff.Handshakes{AtStake: s.atStake}
	}
	return s.handshakes[addr]
}

// atStake is backoff.Handshakes.AtStake: no leader renews the lease, and there are locks, requests or files in use.
func (s *Session) atStake() time.Duration {
	if conn := s.latest.Load(); conn != nil && conn.Err() == nil && s.Left() > s.Lease()/2 {
		return 0
	}
	if s.locks.held() || s.Waiting() > 0 || s.cfg.InUse != nil && s.cfg.InUse() {
		return s.Lease()
	}
	return 0
}

// next waits for a leader that takes the session; nil: the client is closed or locked out, or End has ended it.
func (s *Session) next(first *offer) *link.Conn {
	for {
		var o offer
		if first != nil {
			o, first = *first, nil
		} else {
			select {
			case o = <-s.offers:
			case <-s.ctx.Done():
				return nil
			}
		}
		if !s.wants(o) {
			o.taken <- false
			continue
		}
		if o.epoch > s.Epoch() {
			s.mu.Lock()
			s.failedOver, s.newLeader = time.Now(), o.conn.Value().(*handler).addr
			s.mu.Unlock()
		}
		var err error
		if first, err = s.takeUp(o); first == nil && reconnect.Expired(err) && o.conn.Err() == nil {
			if s.ending.Load() {
				s.ended.Store(true)
				o.taken <- false
				return nil
			}
			s.lost()
			first, err = s.takeUp(o)
		}
		if first != nil {
			s.detach()
			part(o.conn)
			o.taken <- true
			continue
		}
		if err == nil {
			o.taken <- true
			return o.conn
		}
		if s.lockedOut(o.conn, err) {
			o.taken <- false
			return nil
		}
		s.log.Warn("the leading master does not take the session", "err", err, "unanswered", s.Waiting())
		o.conn.Close()
		o.taken <- true
	}
}

// takeUp opens the session at the master of an offer. If a later leader offers itself meanwhile, it closes the connection
// and returns that offer.
func (s *Session) takeUp(o offer) (later *offer, _ error) {
	done := make(chan error, 1)
	go func() { done <- s.openOn(s.ctx, o.conn, o.epoch) }()
	for offers := s.offers; ; {
		select {
		case err := <-done:
			return later, err
		case other := <-offers:
			if other.epoch <= o.epoch {
				other.taken <- false
				continue
			}
			later, offers = &other, nil
			o.conn.Close()
		}
	}
}
