package chunks

import (
	"net"
	"net/netip"
	"strings"
)

// locator works out which chunkservers share a host, and tells placement.
//
// A chunkserver's host is what it says (chunkd.host). One that says nothing, as those of the releases, is on the host
// that another with the same IP address has named, so that the setting can be introduced one chunkserver at a time.
// Failing that its address is the name. Nothing of this is stored: chunkservers register with every master.
type locator struct {
	servers  *Servers
	replicas *Replicas

	own   netip.Addr        // Servers.ownHost, as of the last update
	named map[string]string // hosts, by the address of a chunkserver that has named one
}

// loopback stands for all loopback addresses while the master does not know another address of its host.
const loopback = "127.0.0.1"

// hostName is the one form of all the ways to write a host: in lower case, with single spaces between words and none
// around them, without the dot that may end a domain name, and an IP address as package netip writes it.
func hostName(text string) string {
	name := strings.ToLower(strings.Join(strings.Fields(text), " "))
	if ip, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
		return ip.Unmap().WithZone("").String()
	}
	return strings.TrimSuffix(name, ".")
}

// addressOf is the address without its port, or loopback for any that can only mean the master's own host.
func addressOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	name := hostName(addr)
	if ip, _ := netip.ParseAddr(name); name == "" || name == "localhost" || ip.IsLoopback() || ip.IsUnspecified() {
		return loopback
	}
	return name
}

// note takes in what a chunkserver's registration says of its host.
func (l *locator) note(s *server) {
	s.named, s.at = hostName(s.reg.Host), addressOf(s.addr)
	if local, remote := s.conn.Ends(); addressOf(s.reg.Addr) == loopback && (remote.IsLoopback() || remote == local) {
		s.at = loopback // whichever address the master gives out for it, now or later
	}
}

// tick follows a change of the address by which others reach the master's host.
func (l *locator) tick() {
	if l.servers.ownHost() != l.own {
		l.update()
	}
}

// update finds the hosts of all chunkservers: what one has said may concern others.
func (l *locator) update() {
	l.own, l.named = l.servers.ownHost(), map[string]string{}
	for _, s := range l.servers.byID {
		if at := l.resolve(s.at); s.named != "" && (l.named[at] == "" || s.named < l.named[at]) {
			l.named[at] = s.named
		}
	}
	for _, s := range l.servers.byID {
		if s.host = s.named; s.host == "" {
			s.host = l.hostAt(s.at)
		}
		l.replicas.plan.SetHost(s.id, s.host)
	}
}

// resolve replaces loopback by the address of the master's host, if that is known.
func (l *locator) resolve(at string) string {
	if at == loopback && l.own.IsValid() {
		return hostName(l.own.String())
	}
	return at
}

// hostAt is the host of a chunkserver that has not named one, by a result of addressOf.
func (l *locator) hostAt(at string) string {
	at = l.resolve(at)
	if name := l.named[at]; name != "" {
		return name
	}
	return at
}
