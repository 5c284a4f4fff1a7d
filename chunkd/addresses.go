package chunkd

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/internal/net/routes"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// routesEvery is the time between two rounds of routes.Table.Run.
const routesEvery = 2 * time.Second

// primaryAddr is the address of the data port in a registration on c. Unless the settings name one, it is that from
// which a master was first reached, for as long as a working interface has it. So it is the same for masters in
// different networks: a standby admits a chunkserver only with the address that the leader has logged.
func (s *Server) primaryAddr(c *link.Conn) string {
	if s.cfg.Advertise != "" {
		return s.cfg.Advertise
	}
	bound := s.Addr().String()
	if !routes.IP(bound).IsUnspecified() {
		return bound
	}
	_, master := c.Peer()
	local, remote := routes.IP(c.LocalAddr().String()).WithZone(""), routes.IP(master)
	_, port, _ := net.SplitHostPort(bound)
	addr := net.JoinHostPort(local.String(), port)
	if local.IsLoopback() || local == remote { // the master of this host, perhaps by a virtual address
		return addr
	}
	own := routes.Listening(bound)
	s.mu.Lock()
	last := s.primary
	s.mu.Unlock()
	down := last != "" && last != addr && routes.Down(routes.IP(last))
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(own, s.primary) || down && s.primary == last {
		s.primary = addr
	}
	return s.primary
}

// addresses are those that the server announces.
func (s *Server) addresses() []string {
	return s.cfg.announced(routes.Listening(s.Addr().String()))
}

// announced chooses from the addresses at which a server listens, and its settings. Those in the cluster network come
// last, for mounts, but are not cut off.
func (c *Config) announced(listening []string) []string {
	private, public := routes.Network(c.ClusterNetwork).Split(listening)
	if c.Advertise != "" || len(c.Addresses) > 0 {
		public = slices.DeleteFunc(slices.Clone(c.Addresses), func(a string) bool { return slices.Contains(private, a) })
	}
	private = private[:min(len(private), wire.MaxAddresses/2)]
	return append(public[:min(len(public), wire.MaxAddresses-len(private))], private...)
}

// checkAddresses checks Config.Addresses. A mistake would show only on the day when the primary address fails.
func checkAddresses(list []string) error {
	if most := wire.MaxAddresses / 2; len(list) > most {
		return fmt.Errorf("chunkd.addresses has %d addresses; list at most %d", len(list), most)
	}
	for _, addr := range list {
		host, _, _ := net.SplitHostPort(addr)
		if ip := net.ParseIP(host); ip.IsUnspecified() || ip == nil && strings.Trim(host, "0123456789.") == "" {
			return fmt.Errorf("chunkd.addresses: no peer can connect to %q; list addresses or names of this host", addr)
		}
	}
	return nil
}

// checkNetwork is the health check of the cluster network.
func (s *Server) checkNetwork() error {
	network := routes.Network(s.cfg.ClusterNetwork)
	if in, _ := network.Split(append(s.addresses(), s.cfg.Advertise)); len(network) > 0 && len(in) == 0 {
		return fmt.Errorf("it listens on no address in %v", network)
	}
	return s.routes.Fault()
}

// askAddresses is routes.Config.Ask.
func (s *Server) askAddresses(ctx context.Context, req, reply wire.Message) error {
	if c := s.leader.Load(); c.Has(wire.Release6) {
		return c.Call(ctx, req, nil, reply)
	}
	return status.Unsupported
}
