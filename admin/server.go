package admin

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/varvefs/varve/internal/net/resolve"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// mostCandidates is how many chunkservers the error about an ambiguous name lists.
const mostCandidates = 12

// FindServers returns the chunkservers that a name fits: an identity, or a host with or without a port. A host is an IP
// address, a name that the status shows, such a name without its domain or, with a port, one that the resolver knows.
// Case does not count. It is an error if none fits.
func FindServers(ctx context.Context, st *wire.Status, name string) ([]*wire.ServerStatus, error) {
	return findServers(st, name, func(host string) ([]string, error) {
		return resolve.Host(ctx, host)
	})
}

func findServers(st *wire.Status, name string, lookup func(string) ([]string, error)) ([]*wire.ServerStatus, error) {
	host, port := splitHost(name)
	var found []*wire.ServerStatus
	search := func(fits func(s *wire.ServerStatus, at string) bool) bool {
		for i := range st.Servers {
			s := &st.Servers[i]
			if at, its := splitHost(s.Addr); host != "" && (port == "" || port == its) && fits(s, at) {
				found = append(found, s)
			}
		}
		return len(found) > 0
	}
	if search(func(s *wire.ServerStatus, at string) bool { return s.ID == host || port != "" && at == host }) ||
		search(func(s *wire.ServerStatus, at string) bool { return at == host || s.Host == host || s.Name == host }) {
		return found, nil
	}
	if _, err := netip.ParseAddr(host); err != nil && host != "" {
		if search(func(s *wire.ServerStatus, _ string) bool { return strings.HasPrefix(s.Name, host+".") }) {
			return found, nil
		}
		if port != "" {
			ips, _ := lookup(host) // a name that it does not know is one that the cluster does not have
			if search(func(_ *wire.ServerStatus, at string) bool { return slices.Contains(ips, at) }) {
				return found, nil
			}
		}
	}
	return nil, fmt.Errorf("chunkserver %q: %w", name, status.NotKnown)
}

// splitHost divides HOST or HOST:PORT, and writes the host as the master does.
func splitHost(name string) (host, port string) {
	host = strings.ToLower(strings.Join(strings.Fields(name), " "))
	if h, p, err := net.SplitHostPort(host); err == nil && strings.Trim(p, "0123456789") == "" {
		host, port = h, p
	}
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return ip.Unmap().String(), port
	}
	return strings.TrimSuffix(host, "."), port
}

// ambiguous is the error about a name that fits several chunkservers.
func ambiguous(name string, found []*wire.ServerStatus) error {
	var list []string
	for _, s := range found[:min(len(found), mostCandidates)] {
		list = append(list, fmt.Sprintf("\n  %s  %s  %s", s.ID, s.Where(), s.State))
	}
	if more := len(found) - len(list); more > 0 {
		list = append(list, fmt.Sprintf("\n  and %d more", more))
	}
	return fmt.Errorf("%q fits %d chunkservers; name one by its identity, or by host and port:%s", name, len(found),
		strings.Join(list, ""))
}

// serverAt is what the master calls the chunkserver that an operator has named: see FindServers.
func (c *Client) serverAt(ctx context.Context, name string) (string, error) {
	if _, err := netip.ParseAddrPort(name); err == nil || name == "" {
		return name, nil
	}
	found, err := c.findServers(ctx, name)
	switch {
	case err != nil:
		return "", err
	case len(found) > 1:
		return "", ambiguous(name, found)
	}
	return found[0].ID, nil
}

// hostAt is the identity of a chunkserver on the host that an operator has named.
func (c *Client) hostAt(ctx context.Context, name string) (string, error) {
	found, err := c.findServers(ctx, name)
	if err != nil {
		return "", err
	}
	if slices.ContainsFunc(found, func(s *wire.ServerStatus) bool { return s.Host != found[0].Host }) {
		return "", ambiguous(name, found)
	}
	return found[0].ID, nil
}

func (c *Client) findServers(ctx context.Context, name string) ([]*wire.ServerStatus, error) {
	st, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	return FindServers(ctx, st, name)
}
