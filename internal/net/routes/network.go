package routes

import (
	"net/netip"
	"slices"
)

// IP returns the address in "IP:PORT"; the zero Addr for a host name.
func IP(addr string) netip.Addr {
	p, _ := netip.ParseAddrPort(addr)
	return p.Addr().Unmap()
}

// Network is one network, which may have several subnets.
type Network []netip.Prefix

// Split returns the addresses that are in the network, and the others, each once.
func (n Network) Split(addrs []string) (in, out []string) {
	for i, addr := range addrs {
		switch {
		case slices.Contains(addrs[:i], addr):
		case slices.ContainsFunc(n, func(p netip.Prefix) bool { return p.Contains(IP(addr)) }):
			in = append(in, addr)
		default:
			out = append(out, addr)
		}
	}
	return in, out
}

// nearBits is the shortest common prefix that suggests one network.
const nearBits = 16

// Nearest returns the index of the first address that has the longest prefix in common with ip; 0 if none has
// nearBits.
func Nearest(addrs []string, ip netip.Addr) int {
	for bits := ip.BitLen(); bits >= nearBits; bits-- {
		p := netip.PrefixFrom(ip, bits)
		if i := slices.IndexFunc(addrs, func(addr string) bool { return p.Contains(IP(addr)) }); i >= 0 {
			return i
		}
	}
	return 0
}
