package master

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/varvefs/varve/internal/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// Where others find a chunkserver. One that reaches its master by a loopback
// address, as is usual on the same host, announces itself by it, too. Everywhere else
// that address means another host, perhaps with a chunkserver of its own. So the
// master gives out the address by which others reach the host in question: the one that
// the chunkservers elsewhere use, since mounts pass addresses on to them; if there are none,
// each mount has the one that it uses itself.

const (
	tryEvery  = 30 * time.Second // between two looks whether a chunkserver is where mounts are sent to
	tryAgain  = 2 * time.Second  // when it was not
	tryFailed = 2                // failures in a row after which it counts as out of reach
)

// reach is what the master knows of the way to a chunkserver's data port.
type reach struct {
	trying bool
	next   time.Time      // when to look again
	fails  int            // in a row
	err    error          // of the last one
	narrow wire.FaultKind // large packets are lost this way; 0: they are not
}

// lost tells whether mounts are likely to look for the server in vain.
func (r *reach) lost() bool { return r.fails >= tryFailed }

// hostOf is the address of one end of a connection; the zero Addr if it has none.
func hostOf(addr string) netip.Addr {
	p, _ := netip.ParseAddrPort(addr)
	return p.Addr().Unmap()
}

// ends are the addresses of this side and of the other one of a connection.
func ends(c *link.Conn) (here, there netip.Addr) {
	_, peer := c.Peer()
	return hostOf(c.LocalAddr().String()), hostOf(peer)
}

// outside is the address by which another host has reached this one with a connection; the
// zero Addr when the other end is on this host.
func outside(c *link.Conn) netip.Addr {
	here, there := ends(c)
	if here.IsLoopback() || here == there {
		return netip.Addr{}
	}
	return here
}

// reachedBy learns from the connection of a mount or chunkserver by which address other hosts
// reach this one.
func (l *loop) reachedBy(c *link.Conn, server bool) {
	here := outside(c)
	if !here.IsValid() || l.spread && !server {
		return
	}
	l.spread = l.spread || server
	if here == l.host {
		return
	}
	l.host = here
	for _, s := range l.chunks.sortedServers() {
		if s.conn == nil {
			continue
		}
		if s.addr = l.announced(s.conn, &s.reg); l.holder(s.id, s.addr) != nil {
			s.conn.Close() // it comes again, and is told why it cannot stay
		}
		s.reach.next = time.Time{}
	}
}

// found notes where a chunkserver is that has just connected.
func (l *loop) found(s *chunkd) {
	l.reachedBy(s.conn, true)
	s.addr, s.reach = l.announced(s.conn, &s.reg), reach{}
	l.chunks.noteLost()
}

// ownHost is the address by which other hosts reach this one; the zero Addr while none has.
// A mount may have come by a virtual address, which moves; other voters do not.
func (l *loop) ownHost() netip.Addr {
	if l.net != nil {
		if a := l.net.Host(); a.IsValid() {
			return a
		}
	}
	return l.host
}

// addrFor is where the mount at the other end of c finds a chunkserver; nil: another chunkserver.
func (l *loop) addrFor(c *link.Conn, s *chunkd) string {
	if c == nil || l.spread || l.net != nil || !l.host.IsValid() || s.addr == s.reg.Addr {
		return s.addr
	}
	host := outside(c)
	_, port, err := net.SplitHostPort(s.addr)
	if err != nil || !host.IsValid() {
		return s.reg.Addr
	}
	return net.JoinHostPort(host.String(), port)
}

// announced is the address at which others are to look for a chunkserver.
func (l *loop) announced(c *link.Conn, m *wire.Register) string {
	host, port, err := net.SplitHostPort(m.Addr)
	if err != nil || host != "localhost" && !hostOf(m.Addr).IsLoopback() {
		return m.Addr
	}
	here, there := ends(c)
	if there.IsLoopback() || there == here {
		there = l.ownHost()
	}
	if !there.IsValid() {
		return m.Addr // all who are connected are on this host
	}
	return net.JoinHostPort(there.String(), port)
}

// tryAddresses looks whether chunkservers are where mounts are sent to.
func (l *loop) tryAddresses() {
	if l.hand != nil {
		return // there is no network to look at
	}
	for _, s := range l.chunks.servers {
		if s.conn == nil || s.reach.trying || l.now.Before(s.reach.next) {
			continue
		}
		s.reach.trying = true
		conn, addr, in := s.conn, s.addr, l.in
		cfg := link.Config{Key: l.cfg.Key, Role: wire.RoleMount, Want: wire.RoleChunkd, Client: "varve " + l.cfg.Version}
		go func() {
			fault, err := health.CheckPath(context.Background(), cfg, wire.Replica{Server: s.id, Addr: addr})
			in.post(func(l *loop) { l.tried(s, conn, addr, fault, err) })
		}()
	}
}

// tried notes what came of a look.
func (l *loop) tried(s *chunkd, conn *link.Conn, addr string, fault wire.FaultKind, err error) {
	r := &s.reach
	r.trying = false
	if s.conn != conn || s.addr != addr {
		return
	}
	was := r.lost()
	defer func() {
		if r.lost() != was {
			l.chunks.noteLost()
		}
	}()
	narrow := r.narrow
	switch r.err, r.narrow = err, 0; fault {
	case 0:
		r.fails, r.next = 0, l.now.Add(tryEvery)
	case wire.FaultLargeOut, wire.FaultLargeIn:
		r.fails, r.next, r.narrow = 0, l.now.Add(tryAgain), fault
	default:
		r.fails, r.next = r.fails+1, l.now.Add(tryAgain)
	}
	if narrow != 0 || r.narrow != 0 {
		l.chunks.reportOwn(l.nanos())
	}
	if r.lost() && !was {
		l.slog.Error("chunkserver is connected, but not reached where mounts look for it", "server", s.id, "addr", s.addr, "err", err)
	}
}

// noteLost lists the chunkservers on which nothing is placed while others have room.
func (r *chunkRoom) noteLost() {
	r.outOfReach = nil
	for _, s := range r.sortedServers() {
		if s.reach.lost() {
			r.outOfReach = append(r.outOfReach, s.id)
		}
	}
}

// reachProblem says that mounts do not find a chunkserver; "" if they do.
func (s *chunkd) reachProblem() string {
	if s.conn == nil || !s.reach.lost() {
		return ""
	}
	return fmt.Sprintf("Chunkserver %v is connected, but others do not reach it at %s: %v. Let it listen there (chunkd.listen) and open the port in the firewall, "+
		"or set chunkd.advertise to an address at which all hosts reach it.", s.id, s.addr, s.reach.err)
}
