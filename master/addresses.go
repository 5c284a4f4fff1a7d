package master

import (
	"net/netip"
	"slices"

	"github.com/varvefs/varve/internal/net/routes"
	"github.com/varvefs/varve/wire"
)

// clientAddrs is wire.VoterBeat.Addrs.
func (l *loop) clientAddrs() []string {
	if l.net == nil {
		return nil
	}
	list := slices.DeleteFunc(routes.Listening(l.cfg.ClientAddr), func(addr string) bool {
		return slices.ContainsFunc(l.cfg.VIP, func(p netip.Prefix) bool { return p.Addr() == routes.IP(addr) })
	})
	named := routes.IP(l.cfg.Peers[l.cfg.ID])
	if !named.IsValid() {
		named = l.net.Host()
	}
	if i := routes.Nearest(list, named); i > 0 {
		list[0], list[i] = list[i], list[0]
	}
	return list[:min(len(list), wire.MaxAddresses)]
}

// masterAddr is where the sender of q is most likely to reach a master.
func (l *loop) masterAddr(q *request, b *wire.VoterBeat) string {
	if q.conn == nil || len(b.Addrs) < 2 {
		return b.Clients
	}
	return addrBeside(hostOf(q.conn.LocalAddr().String()), l.published.self.Load(), b)
}

// addrBeside is the address of a master for a peer that has reached self at via. That need not be in the network of
// cluster.voters.
func addrBeside(via netip.Addr, self, master *wire.VoterBeat) string {
	if i := routes.Nearest(master.Addrs, via); i > 0 && via.IsGlobalUnicast() && routes.Nearest(self.Addrs, via) > 0 {
		return master.Addrs[i]
	}
	return master.Clients
}

// masters lists where the sender of q finds masters, this one first. The addresses of cluster.voters follow if they are
// others. A master that is alone names none: the sender has found it.
func (l *loop) masters(q *request) []string {
	if l.net == nil {
		return nil
	}
	var near, far []string
	add := func(b *wire.VoterBeat) {
		addr := l.masterAddr(q, b)
		if near = append(near, addr); addr != b.Clients {
			far = append(far, b.Clients)
		}
	}
	add(l.published.self.Load())
	for _, b := range l.net.Beats() {
		if b.What == wire.VoterMaster && b.Clients != "" && !l.foreign(&b.VoterBeat) {
			add(&b.VoterBeat)
		}
	}
	return append(near, far...)
}

// serverAddresses answers wire.Addresses.
func (l *loop) serverAddresses(q *request, m *wire.Addresses) {
	reply, err := l.chunks.Servers.Addresses(m.Server)
	l.respond(q, reply, err)
}
