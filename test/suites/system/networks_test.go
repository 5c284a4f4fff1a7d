package system

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

const (
	publicNet  = "10.77.5."
	privateNet = "10.78.5."
	fileMiB    = 12
)

// twoNetworks has servers with eth0 in a public and eth1 in a private network, and a client with only eth0.
type twoNetworks struct {
	*cluster
	servers []machine
	client  machine
}

func newTwoNetworks(t *testing.T, servers int) *twoNetworks {
	lan.Require(t, "nft")
	n := &twoNetworks{cluster: newCluster(t)}
	for i := range servers {
		m := n.machine(fmt.Sprint("s", i+1), publicNet, publicNet+"1", "1GiB")
		n.must(m.Card("eth1"))
		// Both cards are on one bridge, so each must answer ARP only for its own address. Every server also gets
		// 172.17.0.1, as from a container bridge.
		m.sh(fmt.Sprintf(`echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore; ip addr add 172.17.0.1/16 dev lo
			ip addr add %s%d/24 dev eth1; ip addr add fd77::%[2]d/64 dev eth0 nodad`, privateNet, i+1))
		n.servers = append(n.servers, m)
	}
	n.client = n.machine("client", publicNet, publicNet+"1", "1GiB")
	// For the client the private network is a black hole, and the container bridge is that of the first server.
	n.client.sh(fmt.Sprintf(`ip neigh add %s99 lladdr 02:00:00:00:00:99 dev eth0; ip route add %s0/24 via %[1]s99
		ip route add 172.17.0.1 via %[1]s1; head -c %[3]dM /dev/urandom >/root/data`, publicNet, privateNet, fileMiB))
	return n
}

// sent returns the MiB that the servers send on each network during do.
func (n *twoNetworks) sent(what string, do func()) (public, private int) {
	count := func(card string) (sum int) {
		for _, m := range n.servers {
			var bytes int
			_, err := fmt.Sscan(m.sh(`awk '$1 == "`+card+`:" {print $10}' /proc/net/dev`), &bytes)
			n.must(err)
			sum += bytes
		}
		return sum
	}
	public, private = count("eth0"), count("eth1")
	began := time.Now()
	do()
	public, private = (count("eth0")-public)>>20, (count("eth1")-private)>>20
	n.t.Logf("%s: servers sent %d MiB in the public and %d MiB in the private network, in %v", what, public, private,
		time.Since(began).Round(time.Millisecond))
	return public, private
}

// takes repeats do until the servers send its bytes in the given network only. It retries because on a busy machine a
// mount at times avoids chains.
func (n *twoNetworks) takes(network, what string, do func()) {
	n.t.Helper()
	n.must(n.Await(time.Minute, what+" takes the network "+network, func() bool {
		other, wanted := n.sent(what, do)
		if network == publicNet {
			other, wanted = wanted, other
		}
		if wanted >= fileMiB/2 && other < fileMiB/4 {
			return true
		}
		time.Sleep(2 * time.Second)
		return false
	}))
}

func (n *twoNetworks) write() { n.client.sh("dd if=/root/data of=/mnt/varve/f bs=4M conv=fsync") }

// verify reads the file through a new mount, which stays.
func (n *twoNetworks) verify(flags ...string) {
	n.client.sh("umount /mnt/varve")
	n.client.mount(flags...)
	n.client.sh("cmp /root/data /mnt/varve/f")
}

func (n *twoNetworks) varve(args string) string { return n.client.sh(n.Program + " " + args) }

// convert gives the file a class, and waits until fileinfo lists count replicas or parts.
func (n *twoNetworks) convert(class, word string, count int) {
	n.varve("class set " + class + " /mnt/varve/f")
	n.must(n.Await(time.Minute, "the file is stored as "+class, func() bool {
		return strings.Count(n.varve("fileinfo /mnt/varve/f"), word) == count
	}))
}

func onFallback(s *wire.Status) bool {
	return slices.ContainsFunc(s.Problems, func(p string) bool { return strings.Contains(p, "the cluster network") })
}

// TestClusterNetwork: chains, repair and erasure coding use the cluster network while it works, also for a mount with a
// credential and with TLS.
func TestClusterNetwork(t *testing.T) {
	n := newTwoNetworks(t, 4)
	n.servers[0].daemon("master", "--stripe-delay", "200ms")
	for _, m := range n.servers {
		m.daemon("chunkd", "--cluster-network", privateNet+"0/24", "--encrypt-data", "remote")
	}
	n.client.await(4)
	n.varve("class create cold 'ec(2,1)'")
	n.varve("client add guest --path / --admin --out /root/credential")
	n.client.mount("--credential", "/root/credential")
	n.takes(privateNet, "a chain", n.write)

	for _, m := range n.servers {
		m.sh(`nft 'add table ip cut; add chain ip cut in { type filter hook input priority 0; }; add rule ip cut in iif eth1 drop'`)
	}
	n.varve("class set 4 /mnt/varve/f")
	n.sent("a write as the network fails", n.write)
	n.client.status("that the cluster network has failed", onFallback)
	t.Log(n.varve("status | grep -m1 'cluster network'"))
	n.verify()
	n.takes(publicNet, "a chain on the fallback", n.write)

	for _, m := range n.servers {
		m.sh("nft delete table ip cut")
	}
	n.client.status("that it has healed", func(s *wire.Status) bool { return !onFallback(s) })
	n.takes(privateNet, "a chain after the return", n.write)
	n.verify()
	n.takes(privateNet, "replication", func() { n.convert("2", publicNet, 2); n.convert("4", publicNet, 4) })
	n.takes(privateNet, "erasure coding", func() { n.convert("4", publicNet, 4); n.convert("cold", "part ", 3) })
	n.verify()
}

// TestClientOutsideTheServersNetwork: the servers know each other by private and IPv6 addresses. A client that has
// neither, and the address of one master, reaches all chunkservers and follows a handover.
func TestClientOutsideTheServersNetwork(t *testing.T) {
	n := newTwoNetworks(t, 3)
	voters := fmt.Sprintf("--voters=1=%s1:9419,2=%[1]s2:9419,3=%[1]s3:9419", privateNet)
	for i, role := range []string{"master", "master", "metalogger"} {
		n.servers[i].daemon(role, voters)
	}
	n.servers[0].daemon("chunkd", "--masters", "[fd77::1],[fd77::2]")
	n.servers[1].daemon("chunkd", "--masters", privateNet+"1,"+privateNet+"2")
	n.servers[2].daemon("chunkd", "--masters", privateNet+"1,[fd77::2]")
	n.client.await(3)
	n.must(n.Await(time.Minute, "masters in different networks both admit a chunkserver", func() bool {
		_, err := n.client.try(`grep 'msg=registered.*10.78' ` + n.Dir + `/s3-chunkd.log; grep 'msg=registered.*fd77' ` + n.Dir + `/s3-chunkd.log`)
		return err == nil
	}))
	n.client.mount()
	n.varve("class set 3 /mnt/varve")
	for range 2 {
		n.sent("a write", n.write)
		n.verify()
		n.must(n.Await(time.Minute, "a handover", func() bool {
			_, err := n.Tool(n.client.Host, "master", "handover")
			return err == nil
		}))
	}
	n.write()
}

// TestUpgradeToClusterNetwork: mounts of both versions work at each step of a rolling upgrade of three voters and two
// chunkservers that also sets a cluster network, and in the end the chains of an old mount use it.
func TestUpgradeToClusterNetwork(t *testing.T) {
	n := newTwoNetworks(t, 3)
	_, released := testbed.Released(t, testbed.ReleasesSince("0.5.0")[0])
	voters := fmt.Sprintf("--voters=1=%s1:9419,2=%[1]s2:9419,3=%[1]s3:9419", publicNet)
	masters := fmt.Sprintf("--masters=%s1,%[1]s2", publicNet)
	daemons := []struct { // in the order of the upgrade
		on   machine
		args []string
		kill func()
	}{
		{on: n.servers[0], args: []string{"chunkd", masters}},
		{on: n.servers[2], args: []string{"metalogger", voters}},
		{on: n.servers[1], args: []string{"master", voters}},
		{on: n.servers[0], args: []string{"master", voters}},
		{on: n.servers[1], args: []string{"chunkd", masters}},
	}
	current := n.Program
	n.Program = released
	for i, d := range daemons {
		daemons[i].kill = d.on.daemon(d.args...)
	}
	n.client.await(2)
	n.client.mount()
	n.Program = current
	n.must(n.Mount(n.client.Host, "/mnt/new"))
	both := func() {
		n.write()
		n.client.sh("dd if=/mnt/new/f of=/mnt/new/g bs=4M conv=fsync; cmp /root/data /mnt/varve/g")
	}
	n.takes(publicNet, "a chain of the old release", n.write)
	for _, d := range daemons {
		both()
		if d.kill(); d.args[0] == "chunkd" {
			d.args = append(d.args, "--cluster-network", privateNet+"0/24")
		}
		d.on.daemon(d.args...)
		n.client.await(2)
	}
	both()
	n.takes(privateNet, "a chain of the old mount", n.write)
	n.client.sh("umount /mnt/new")
}
