package chunks

import (
	"net"
	"net/netip"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A chunkserver that reaches its master by a loopback address, as is usual on the same host, registers with that
// address too. On any other host it means that host, which may have a chunkserver of its own. So the master gives out
// the address by which others reach the host in question: the one that chunkservers elsewhere use, since mounts pass
// addresses on to them; if there are none, each mount gets the one that it uses itself.

// ownAddress is what the master has learned of how other hosts reach its own.
type ownAddress struct {
	addr          netip.Addr // the zero Addr while none has
	remoteServers bool       // chunkservers have connected from other hosts
}

// external is the address by which the peer of c has reached this host; the zero Addr if the peer is on this host.
func external(c Conn) netip.Addr {
	local, remote := c.Ends()
	if local.IsLoopback() || local == remote {
		return netip.Addr{}
	}
	return local
}

// SameHost reports whether two connections come from one address.
func SameHost(a, b Conn) bool {
	_, x := a.Ends()
	_, y := b.Ends()
	return x == y
}

// MountConnected learns from a mount's connection by which address other hosts reach this one.
func (t *Servers) MountConnected(c Conn) { t.learnAddress(c, false) }

func (t *Servers) learnAddress(c Conn, fromServer bool) {
	addr := external(c)
	if !addr.IsValid() || t.own.remoteServers && !fromServer {
		return
	}
	t.own.remoteServers = t.own.remoteServers || fromServer
	if addr == t.own.addr {
		return
	}
	t.own.addr = addr
	for _, s := range t.sorted() {
		if !s.connected() {
			continue
		}
		if s.addr = t.advertised(s.conn, &s.reg); t.otherAt(s.addr, s.id) != nil {
			s.conn.Close() // it registers again, and is refused with the reason
		}
		s.reach.next = time.Time{}
	}
}

// otherAt returns a chunkserver other than id that is alive and has the address, or nil.
func (t *Servers) otherAt(addr string, id chunk.Server) *server {
	for _, s := range t.byID {
		if s.id != id && s.addr == addr && s.alive() {
			return s
		}
	}
	return nil
}

// ownHost is the address by which other hosts reach this one; the zero Addr while none has. A mount may have come by a
// virtual address, which moves; other voters do not.
func (t *Servers) ownHost() netip.Addr {
	if t.cfg.VoterHost != nil {
		if a := t.cfg.VoterHost(); a.IsValid() {
			return a
		}
	}
	return t.own.addr
}

// advertised is the address at which others are to find a chunkserver that registers through c.
func (t *Servers) advertised(c Conn, m *wire.Register) string {
	host, port, err := net.SplitHostPort(m.Addr)
	parsed, _ := netip.ParseAddrPort(m.Addr) // a name is no loopback address
	if err != nil || host != "localhost" && !parsed.Addr().Unmap().IsLoopback() {
		return m.Addr
	}
	local, remote := c.Ends()
	if remote.IsLoopback() || remote == local {
		remote = t.ownHost()
	}
	if !remote.IsValid() {
		return m.Addr // all peers are on this host
	}
	return net.JoinHostPort(remote.String(), port)
}

// addrFor is the address at which a mount finds s. A nil mount stands for another chunkserver.
func (t *Servers) addrFor(mount Conn, s *server) string {
	if mount == nil || t.own.remoteServers || t.cfg.VoterHost != nil || !t.own.addr.IsValid() || s.addr == s.reg.Addr {
		return s.addr
	}
	host := external(mount)
	_, port, err := net.SplitHostPort(s.addr)
	if err != nil || !host.IsValid() {
		return s.reg.Addr
	}
	return net.JoinHostPort(host.String(), port)
}

// Addresses answers wire.Addresses.
func (t *Servers) Addresses(id chunk.Server) (*wire.AddressesReply, error) {
	s := t.byID[id]
	if !s.connected() {
		return nil, status.Errorf(status.NotKnown, "chunkserver %v", id)
	}
	return &wire.AddressesReply{Addrs: s.beat.Addrs}, nil
}

// outdated reports whether a fault is with an address that s has left. Its reporter would probe that for ever.
func (t *Servers) outdated(mount Conn, s *server, f *wire.Fault) bool {
	return f.At != 0 && f.At != wire.AddrSum(s.addr) && f.At != wire.AddrSum(t.addrFor(mount, s))
}

// sources returns the addresses, as addrFor has them, of those chunkservers that are connected.
func (t *Servers) sources(mount Conn, ids []chunk.Server) []wire.Replica {
	list := make([]wire.Replica, 0, len(ids))
	for _, id := range ids {
		if s := t.byID[id]; s.connected() {
			list = append(list, wire.Replica{Server: id, Addr: t.addrFor(mount, s)})
		}
	}
	return list
}

// members returns the addresses of a lease's set. A chunkserver that is away stays in it: the writer will report that
// it failed, and the version is raised before the set shrinks.
func (t *Servers) members(mount Conn, ids []chunk.Server) []wire.Replica {
	list := make([]wire.Replica, 0, len(ids))
	for _, id := range ids {
		if s := t.byID[id]; s != nil {
			list = append(list, wire.Replica{Server: id, Addr: t.addrFor(mount, s)})
		}
	}
	return list
}
