package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/clock"
)

// BootTime is the clock of all times of this package: it goes on while the host
// sleeps, and nobody can set it.
func BootTime() time.Duration { return clock.Boot() }

// device is the network interface that gets the addresses, with the sockets to speak to its
// neighbours. Handle and sockets belong to the network namespace of the thread that opened them.
// An interface may vanish and come again, with another number: then Add looks for it anew.
type device struct {
	name   string // as configured; empty: the one that has an address in the network of the first of addrs
	addrs  []netip.Prefix
	claims chan<- claim // what neighbours say

	route     *netlink.Handle
	link      netlink.Link
	linkName  atomic.Pointer[string] // of link, for other goroutines
	broadcast net.HardwareAddr       // nil: there are no neighbours to tell, as on loopback or in a tunnel
	arp       *socket                // nil without IPv4 addresses or neighbours
	ndp       *socket                // nil without IPv6 addresses or neighbours
	listeners sync.WaitGroup
	moved     bool // attached since the agent looked: the neighbours have to be told
}

func openDevice(name string, addrs []netip.Prefix, claims chan<- claim) (*device, error) {
	route, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	d := &device{name: name, addrs: addrs, claims: claims, route: route}
	if err := d.attach(); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func (d *device) setLink(link netlink.Link) {
	d.link = link
	d.linkName.Store(new(link.Attrs().Name))
}

// attach finds the interface and opens the sockets.
func (d *device) attach() (err error) {
	d.detach()
	name := d.name
	if name == "" {
		if name, err = d.find(d.addrs[0].Addr()); err != nil {
			return err
		}
	}
	link, err := d.route.LinkByName(name)
	if err != nil {
		return fmt.Errorf("network interface %s: %w", name, err)
	}
	d.setLink(link)
	d.moved = true
	at := link.Attrs()
	if d.broadcast = broadcastOf(at); d.broadcast == nil {
		return nil
	}
	for _, a := range d.addrs {
		if a.Addr().Is4() && d.arp == nil {
			d.arp, err = d.listen(at.Index, unix.ETH_P_ARP, nil, claimedByARP)
		}
		if a.Addr().Is6() && d.ndp == nil {
			d.ndp, err = d.listen(at.Index, unix.ETH_P_IPV6, &packet.Config{Filter: advertisements()}, claimedByNDP)
		}
		if err != nil {
			d.detach()
			return fmt.Errorf("open a packet socket on %s (it needs CAP_NET_RAW): %w", name, err)
		}
	}
	return nil
}

func (d *device) listen(index, protocol int, cfg *packet.Config, parse func([]byte) (claim, bool)) (*socket, error) {
	s, err := openSocket(index, protocol, cfg)
	if err == nil {
		d.listeners.Add(1)
		go s.listen(parse, d.claims, &d.listeners)
	}
	return s, err
}

// broadcastOf is the hardware address of all neighbours. That of InfiniBand depends on the
// partition; where sysfs does not tell it, as in some containers, it is the default partition's.
func broadcastOf(at *netlink.LinkAttrs) net.HardwareAddr {
	switch len(at.HardwareAddr) {
	case etherSize:
		return net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	case ibSize:
		if text, err := os.ReadFile("/sys/class/net/" + at.Name + "/broadcast"); err == nil {
			if mac, err := net.ParseMAC(strings.TrimSpace(string(text))); err == nil && len(mac) == ibSize {
				return mac
			}
		}
		return net.HardwareAddr{0, 0xff, 0xff, 0xff, 0xff, 0x12, 0x40, 0x1b, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff}
	}
	return nil
}

// advertisements lets only neighbour advertisements through, so that the host's
// other IPv6 traffic costs nothing here.
func advertisements() []bpf.RawInstruction {
	program, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 6, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: icmp6, SkipTrue: 3},
		bpf.LoadAbsolute{Off: ip6Header, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: neighbourTell, SkipTrue: 1},
		bpf.RetConstant{Val: 1 << 16},
		bpf.RetConstant{Val: 0},
	})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return program
}

// find gives the interface that has an address in the same network as addr.
func (d *device) find(addr netip.Addr) (string, error) {
	links, err := d.route.LinkList()
	if err != nil {
		return "", fmt.Errorf("list the network interfaces: %w", err)
	}
	for _, l := range links {
		list, err := d.route.AddrList(l, unix.AF_UNSPEC)
		if err != nil {
			continue // the interface is gone again
		}
		for _, a := range list {
			if ones, bits := a.Mask.Size(); ones < bits && a.IPNet.Contains(addr.AsSlice()) {
				return l.Attrs().Name, nil
			}
		}
	}
	return "", fmt.Errorf("no network interface has an address in the network of %s; name one with vip-interface", addr)
}

// detach closes the sockets.
func (d *device) detach() {
	for _, s := range []*socket{d.arp, d.ndp} {
		if s != nil {
			_ = s.conn.Close()
		}
	}
	d.arp, d.ndp = nil, nil
	d.listeners.Wait()
}

func (d *device) close() {
	d.detach()
	d.route.Close()
}

// kernelAddr is p as netlink wants it. With no preferred lifetime the kernel
// never chooses it as the source of connections that this host opens.
func kernelAddr(p netip.Prefix, lifetime time.Duration) *netlink.Addr {
	a := &netlink.Addr{IPNet: &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}}
	a.ValidLft = int(lifetime / time.Second)
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD // asking first whether it is free takes a second
	}
	return a
}

// follow goes on to another interface when that of the addresses was made a part of a bridge or
// bond, and the network's address has moved there.
func (d *device) follow() error {
	if d.name != "" || d.link.Attrs().MasterIndex == 0 {
		return nil
	}
	name, err := d.find(d.addrs[0].Addr())
	if err != nil || name == d.link.Attrs().Name {
		return nil // not yet, or it is a part of a routing domain (VRF) only
	}
	for _, p := range d.addrs {
		if _, err := d.Remove(p); err != nil {
			return err
		}
	}
	return d.attach()
}

// Add takes an address, or renews its lifetime.
func (d *device) Add(p netip.Prefix, lifetime time.Duration) error {
	if err := d.follow(); err != nil {
		return err
	}
	err := d.route.AddrReplace(d.link, kernelAddr(p, lifetime))
	if errors.Is(err, unix.ENODEV) {
		if err = d.attach(); err == nil {
			err = d.route.AddrReplace(d.link, kernelAddr(p, lifetime))
		}
	}
	if err != nil {
		if errors.Is(err, unix.EPERM) {
			err = fmt.Errorf("%w; it needs CAP_NET_ADMIN", err)
		}
		return fmt.Errorf("add %s to %s: %w", p, d.link.Attrs().Name, err)
	}
	return nil
}

// Remove drops an address; that it is not there is no error.
func (d *device) Remove(p netip.Prefix) (had bool, err error) {
	err = d.route.AddrDel(d.link, kernelAddr(p, 0))
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("remove %s from %s: %w", p, d.link.Attrs().Name, err)
	}
	return true, nil
}

// sweep removes every trace of the addresses from all interfaces, with whatever
// prefix length and lifetime they have.
func (d *device) sweep(addrs []netip.Prefix) (found []string, err error) {
	links, err := d.route.LinkList()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	for _, l := range links {
		list, err := d.route.AddrList(l, unix.AF_UNSPEC)
		if err != nil {
			continue // the interface is gone again
		}
		for _, a := range list {
			have, ok := netip.AddrFromSlice(a.IP)
			if !ok || !contains(addrs, have.Unmap()) {
				continue
			}
			if err := d.route.AddrDel(l, &a); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
				return found, fmt.Errorf("remove %s, left from a former life, from %s: %w", a.IPNet, l.Attrs().Name, err)
			}
			found = append(found, a.IPNet.String()+" on "+l.Attrs().Name)
		}
	}
	return found, nil
}

func contains(addrs []netip.Prefix, a netip.Addr) bool {
	for _, p := range addrs {
		if p.Addr() == a {
			return true
		}
	}
	return false
}

// Announce tells the neighbours that addr is here.
func (d *device) Announce(addr netip.Addr) error {
	me := d.link.Attrs().HardwareAddr
	if addr.Is6() && d.ndp != nil {
		return d.ndp.send(claimNDP(me, addr), multicast(allNodes, d.broadcast))
	}
	if addr.Is6() || d.arp == nil {
		return nil
	}
	var errs error
	for _, b := range claimsARP(me, d.broadcast, addr) {
		errs = errors.Join(errs, d.arp.send(b, d.broadcast))
	}
	return errs
}

// Probe asks whether somebody else has addr; the answer comes as a claim.
func (d *device) Probe(addr netip.Addr) error {
	if addr.Is6() && d.ndp != nil {
		b, group := probeNDP(addr)
		return d.ndp.send(b, multicast(group, d.broadcast))
	}
	if addr.Is6() || d.arp == nil {
		return nil
	}
	return d.arp.send(probeARP(d.link.Attrs().HardwareAddr, addr), d.broadcast)
}
