package routes

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// rescanAfter is the age at which the addresses of the host are read again.
const rescanAfter = 2 * time.Second

var host struct {
	mu      sync.Mutex
	addrs   []netip.Addr
	read    time.Time
	reading bool
}

// hostAddrs returns the host's addresses, as last scanned. Only the first call waits for the kernel, which can take
// seconds while a network card is reset.
func hostAddrs() []netip.Addr {
	host.mu.Lock()
	defer host.mu.Unlock()
	if host.read.IsZero() {
		host.addrs, host.read = scan(), time.Now()
	} else if !host.reading && time.Since(host.read) > rescanAfter {
		host.reading = true
		go func() {
			addrs := scan()
			host.mu.Lock()
			defer host.mu.Unlock()
			host.addrs, host.read, host.reading = addrs, time.Now(), false
		}()
	}
	return host.addrs
}

// scan lists the addresses of the host, but for those of loopback and link-local ones. An address on an interface
// that is down counts: Linux answers for it on the others.
func scan() (list []netip.Addr) {
	all, _ := net.InterfaceAddrs() // on error, a server has only its primary address
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			list = append(list, p.Addr())
		}
	}
	return alternate(list)
}

// alternate puts IPv4 and IPv6 addresses in turns, so that a list that is cut short has both.
func alternate(addrs []netip.Addr) (list []netip.Addr) {
	v4, v6 := slices.DeleteFunc(slices.Clone(addrs), netip.Addr.Is6), slices.DeleteFunc(addrs, netip.Addr.Is4)
	for i := range max(len(v4), len(v6)) {
		for _, family := range [][]netip.Addr{v4, v6} {
			if i < len(family) {
				list = append(list, family[i])
			}
		}
	}
	return list
}

// Listening lists the addresses, as IP:PORT, at which other hosts may reach a socket that is bound to addr.
func Listening(addr string) (list []string) {
	name, port, err := net.SplitHostPort(addr)
	ip, _ := netip.ParseAddr(name)
	if ip.IsGlobalUnicast() {
		return []string{addr}
	}
	if err == nil && (name == "" || ip.IsUnspecified()) {
		for _, ip := range hostAddrs() {
			list = append(list, net.JoinHostPort(ip.String(), port))
		}
	}
	return list
}

// Down reports whether the host has ip only on interfaces that are down or have no carrier. It waits for the kernel.
func Down(ip netip.Addr) (down bool) {
	cards, _ := net.Interfaces() // on error, no interface is known to be down
	for _, card := range cards {
		addrs, _ := card.Addrs()
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err != nil || p.Addr() != ip {
				continue
			}
			if card.Flags&net.FlagRunning != 0 {
				return false
			}
			down = true
		}
	}
	return down
}
