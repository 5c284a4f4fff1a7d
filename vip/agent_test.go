package vip

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/latency"
)

// holderVariable makes the test binary a process that holds the address for
// ever, to be killed or stopped.
const holderVariable = "VARVE_VIP_TEST_HOLD"

func TestMain(m *testing.M) {
	if os.Getenv(holderVariable) == "" {
		os.Exit(m.Run())
	}
	a, err := Open(Config{Addresses: vips})
	for err == nil {
		if err = a.Hold(BootTime() + time.Minute); err == nil {
			fmt.Println("held")
			time.Sleep(10 * time.Second)
		}
	}
	fmt.Println(err)
	os.Exit(1)
}

var vips = []netip.Prefix{netip.MustParsePrefix("10.77.2.100/32"), netip.MustParsePrefix("fd77:2::100/128")}

// host is a machine with a handle to look at its addresses from outside.
type host struct {
	*lan.Host
	route *netlink.Handle
	t     *testing.T
}

func hosts(t *testing.T, n int) (all []*host) {
	t.Helper()
	lan.Require(t)
	l, err := lan.New("10.77.2.0/24")
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(l.Close)
	for i := range n {
		lh, err := l.Host(fmt.Sprintf("h%d", i), fmt.Sprintf("10.77.2.%d", i+1), t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		h := &host{Host: lh, t: t}
		if _, err := h.Run("ip", "addr", "add", fmt.Sprintf("fd77:2::%d/64", i+1), "dev", "eth0", "nodad"); err != nil {
			t.Skip("no IPv6 here: ", err)
		}
		if err := h.Do(func() (err error) { h.route, err = netlink.NewHandle(unix.NETLINK_ROUTE); return }); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(h.route.Close)
		all = append(all, h)
	}
	return all
}

// holds counts the virtual addresses on the host.
func (h *host) holds() (n int) {
	h.t.Helper()
	list, err := h.route.AddrList(nil, unix.AF_UNSPEC)
	if err != nil {
		h.t.Fatal(err)
	}
	for _, a := range list {
		if ip, _ := netip.AddrFromSlice(a.IP); contains(vips, ip.Unmap()) {
			n++
		}
	}
	return n
}

// mac is the hardware address of one of its cards.
func (h *host) mac(card string) string {
	h.t.Helper()
	link, err := h.route.LinkByName(card)
	if err != nil {
		h.t.Fatal(err)
	}
	return link.Attrs().HardwareAddr.String()
}

// sh runs a script on the host.
func (h *host) sh(script string) {
	h.t.Helper()
	if _, err := h.Run("sh", "-ec", script); err != nil {
		h.t.Fatal(err)
	}
}

// holder starts a process on the host that holds the addresses for ever.
func (h *host) holder() *exec.Cmd {
	h.t.Helper()
	p := exec.Command(os.Args[0])
	p.Env = append(os.Environ(), holderVariable+"=1")
	p.Stdout, p.Stderr = os.Stderr, os.Stderr
	if err := h.Start(p); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _, _ = p.Process.Kill(), p.Wait() })
	eventually(h.t, "the process holds the address", func() bool { return h.holds() == len(vips) })
	return p
}

func (h *host) open() *Agent {
	h.t.Helper()
	var a *Agent
	if err := h.Do(func() (err error) { a, err = Open(Config{Addresses: vips}); return }); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { a.Close() })
	return a
}

// neighbour gives the hardware address at which the host sees addr.
func (h *host) neighbour(addr netip.Addr) string {
	out, err := h.Run("ip", "neigh", "show", addr.String())
	if err != nil {
		h.t.Fatal(err)
	}
	words := strings.Fields(out)
	for i := range words {
		if words[i] == "lladdr" {
			return words[i+1]
		}
	}
	return ""
}

// resolve makes the host ask where addr is.
func (h *host) resolve(addr netip.Addr) {
	h.Run("timeout", "0.3", "bash", "-c", "</dev/tcp/"+addr.String()+"/9")
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("not within 30 s: ", what)
		}
	}
}

func TestTakeAndDrop(t *testing.T) {
	all := hosts(t, 3)
	a, b, client := all[0], all[1], all[2]
	first, second := a.open(), b.open()
	if name := first.Interface(); name != "eth0" {
		t.Errorf("the interface is %q", name)
	}
	if err := first.Hold(BootTime() + time.Minute); err != nil {
		t.Fatal(err)
	}
	if a.holds() != len(vips) || b.holds() != 0 {
		t.Fatalf("held %d and %d addresses", a.holds(), b.holds())
	}
	for _, p := range vips {
		eventually(t, "the client finds the address", func() bool {
			client.resolve(p.Addr())
			return client.neighbour(p.Addr()) == a.mac("eth0")
		})
	}
	if err := first.Drop(); err != nil {
		t.Fatal(err)
	}
	if a.holds() != 0 {
		t.Fatal("an address is there after Drop")
	}
	if err := second.Hold(BootTime() + time.Minute); err != nil {
		t.Fatal(err)
	}
	// The client asks nobody: the announcements alone must tell it.
	for _, p := range vips {
		eventually(t, "the client learns that the address moved", func() bool {
			return client.neighbour(p.Addr()) == b.mac("eth0")
		})
	}
}

// The agent drops the address when the time of Hold is over, not later than it
// could notice, and renews it until then for longer than the kernel's lifetime.
func TestHoldEnds(t *testing.T) {
	h := hosts(t, 1)[0]
	a := h.open()
	until := BootTime() + 3*time.Second
	if err := a.Hold(until); err != nil {
		t.Fatal(err)
	}
	var last time.Duration
	eventually(t, "the address expires", func() bool {
		now := BootTime()
		if h.holds() == 0 {
			return true
		}
		last = now
		return false
	})
	if last < until-500*time.Millisecond || last > until+time.Second {
		t.Errorf("the address was last seen %v after the end of the right", last-until)
	}
	if e := <-a.Events(); !e.Expired {
		t.Errorf("told %+v", e)
	}
	if err := a.Hold(until); err == nil {
		t.Error("took the address with a right that had ended")
	}
}

// Whatever becomes of the holder's process, the kernel takes the address away
// within its lifetime; the next agent removes what a former life left.
func TestKernelTakesItAway(t *testing.T) {
	for _, c := range []struct {
		what string
		sig  syscall.Signal
	}{{"killed", syscall.SIGKILL}, {"stopped", syscall.SIGSTOP}} {
		t.Run(c.what, func(t *testing.T) {
			t.Parallel()
			h := hosts(t, 1)[0]
			_ = h.holder().Process.Signal(c.sig)
			begin := time.Now()
			eventually(t, "the kernel takes the address away", func() bool { return h.holds() == 0 })
			if d := time.Since(begin); d > latency.Bound(4*time.Second) { // 2.1 s on an idle machine
				t.Errorf("it took %v", d)
			}
		})
	}
}

func TestStaleAddressIsRemovedAtStart(t *testing.T) {
	h := hosts(t, 1)[0]
	for _, stale := range []string{"10.77.2.100/24", "fd77:2::100/64"} {
		if _, err := h.Run("ip", "addr", "add", stale, "dev", "eth0"); err != nil {
			t.Fatal(err)
		}
	}
	h.open()
	if n := h.holds(); n != 0 {
		t.Errorf("%d stale addresses are still there", n)
	}
}

// Another host that has the addresses, too, is noticed, also when the own interface was down before.
func TestForeignClaim(t *testing.T) {
	all := hosts(t, 2)
	a := all[0].open()
	if err := a.Hold(BootTime() + time.Minute); err != nil {
		t.Fatal(err)
	}
	all[0].sh("ip link set eth0 down; ip link set eth0 up; ip addr replace fd77:2::1/64 dev eth0 nodad")
	for _, p := range vips {
		// Without nodad the kernel itself would refuse the IPv6 one.
		if _, err := all[1].Run("sh", "-c", "ip addr add "+p.String()+" dev eth0 nodad || ip addr add "+p.String()+" dev eth0"); err != nil {
			t.Fatal(err)
		}
	}
	want := map[netip.Addr]bool{vips[0].Addr(): true, vips[1].Addr(): true}
	timeout := time.After(30 * time.Second)
	for len(want) > 0 {
		select {
		case e := <-a.Events():
			if !e.Foreign || e.MAC.String() != all[1].mac("eth0") {
				t.Fatalf("told %+v", e)
			}
			delete(want, e.Addr)
		case <-timeout:
			t.Fatalf("no foreign claim was seen for %v", want)
		}
	}
}

// An address that somebody takes away by hand is back with the next renewal.
func TestRemovedByHand(t *testing.T) {
	h := hosts(t, 1)[0]
	a := h.open()
	if err := a.Hold(BootTime() + time.Minute); err != nil {
		t.Fatal(err)
	}
	for _, script := range []string{"ip addr del " + vips[0].String() + " dev eth0", "ip addr flush dev eth0", "ip link set eth0 down; ip link set eth0 name lan0; ip link set lan0 up"} {
		h.sh(script)
		eventually(t, "it is back after "+script, func() bool { return h.holds() == len(vips) })
	}
}

// Linux answers for all of a host's addresses on each of its cards: another card in the same
// network is no other host.
func TestSecondCard(t *testing.T) {
	all := hosts(t, 2)
	h := all[0]
	if err := h.Card("eth1"); err != nil {
		t.Fatal(err)
	}
	h.sh("ip addr add 10.77.2.51/24 dev eth1")
	a := h.open()
	if err := a.Hold(BootTime() + time.Minute); err != nil {
		t.Fatal(err)
	}
	// When the other host is reported, its answers and the second card's have come for seconds.
	all[1].sh("ip addr add " + vips[0].String() + " dev eth0")
	for range 2 {
		select {
		case e := <-a.Events():
			if !e.Foreign || e.MAC.String() != all[1].mac("eth0") {
				t.Fatalf("told %+v, the second card is %s", e, h.mac("eth1"))
			}
		case <-time.After(30 * time.Second):
			t.Fatal("the other host is not reported")
		}
	}
}

// The addresses follow an interface that was deleted and made anew, or became a part of a
// bridge, and neighbours who ask nobody hear where they are now.
func TestInterfaceMadeAnew(t *testing.T) {
	all := hosts(t, 2)
	h, client := all[0], all[1]
	h.holder()
	knows := func(card string) {
		t.Helper()
		for _, p := range vips {
			eventually(t, "the client learns where "+p.Addr().String()+" is on "+card, func() bool { return client.neighbour(p.Addr()) == h.mac(card) })
		}
	}
	for _, p := range vips {
		client.resolve(p.Addr())
	}
	knows("eth0")
	h.sh("ip link del eth0")
	eventually(t, "the addresses are gone", func() bool { return h.holds() == 0 })
	if err := h.Card("eth0"); err != nil {
		t.Fatal(err)
	}
	h.sh("ip addr add 10.77.2.1/24 dev eth0; ip addr add fd77:2::1/64 dev eth0 nodad")
	eventually(t, "the addresses are back", func() bool { return h.holds() == len(vips) })
	knows("eth0")
	h.sh("ip link add br0 address 02:00:00:00:00:77 type bridge stp_state 0 forward_delay 0; ip link set eth0 master br0; ip link set br0 up; ip addr flush dev eth0; " +
		"ip addr add 10.77.2.1/24 dev br0; ip addr add fd77:2::1/64 dev br0 nodad")
	knows("br0")
	if _, err := h.Run("sh", "-c", "ip addr show dev br0 | grep -q 10.77.2.100"); err != nil {
		t.Error("the address is not on the bridge: ", err)
	}
}
