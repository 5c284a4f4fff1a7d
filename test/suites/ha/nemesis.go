package ha

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/varvefs/varve/test/rig/lan"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/plan"
	"github.com/varvefs/varve/test/rig/process"
)

// fault is one kind of failure that the tests inject.
type fault struct {
	name  string
	short bool // TestShort injects it, too
	// overlap allows two hosts to have the virtual address for up to kernelLifetime, because the old leader is
	// unreachable or cannot run.
	overlap bool
	disk    bool // voters must have disks of their own
	// strike injects the fault and undoes it. active is the host that leads at the start.
	strike func(n *nemesis, active, standby string) error
}

// nemesis injects the faults.
type nemesis struct {
	*plan.Plan
	watch *watcher
	// newest is the highest voter ID so far, or 0 if no voter was added.
	newest uint64
}

// kernelLifetime is how long a host whose master cannot run may keep the virtual address, with a margin for sampling
// and a loaded machine.
const kernelLifetime = 3 * time.Second

const (
	metalogger = "metalogger"
	byHandName = "add the address by hand on the standby"
)

func (n *nemesis) master(host string) *plan.Unit { return n.Unit(host, "varve-master") }

// kill kills the master's process on a host, but not its supervisor.
func (n *nemesis) kill(host string) error {
	pid := n.master(host).Child()
	if pid == 0 {
		return fmt.Errorf("no master runs on %s", host)
	}
	return syscall.Kill(pid, syscall.SIGKILL)
}

// during applies faults of the network for a while.
func (n *nemesis) during(d time.Duration, faults ...lan.Fault) error {
	if err := n.LAN.SetFaults(faults...); err != nil {
		return err
	}
	time.Sleep(d)
	return n.LAN.SetFaults()
}

// stopped stops processes for a while.
func stopped(d time.Duration, pids ...int) error {
	for _, pid := range pids {
		syscall.Kill(pid, syscall.SIGSTOP)
	}
	time.Sleep(d)
	for _, pid := range pids {
		syscall.Kill(pid, syscall.SIGCONT)
	}
	return nil
}

// restart starts a unit whose process has ended, as systemd would.
func (n *nemesis) restart(host, unit string) error {
	if err := n.Unit(host, unit).Wait(latency.Bound(30 * time.Second)); err != nil {
		return err
	}
	return n.StartUnit(host, unit)
}

// powerCycle switches a host off and on again.
func (n *nemesis) powerCycle(host string, units ...string) error {
	h := n.Hosts[host]
	n.watch.detach(h)
	h.PowerOff()
	time.Sleep(2 * time.Second)
	if err := h.PowerOn(); err != nil {
		return err
	}
	n.watch.attach(h)
	for _, u := range units {
		if err := n.StartUnit(host, u); err != nil {
			return err
		}
	}
	return nil
}

// starved lets a process run for 5 ms in every 100 for a while, as the quota of a cgroup would.
func starved(d time.Duration, pid int) error {
	if pid == 0 {
		return errors.New("there is no process to starve")
	}
	var err error
	for end := time.Now().Add(d); err == nil && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		err = stopped(95*time.Millisecond, pid)
	}
	return err
}

// byHand adds the virtual address to a host that does not lead, waits until 'varve status' reports that, and removes
// it.
func (n *nemesis) byHand(host string) error {
	if err := n.Hosts[host].Do(func() error {
		return exec.Command("ip", "addr", "add", n.VIP.String()+"/32", "dev", "eth0").Run()
	}); err != nil {
		return err
	}
	err := n.Await(time.Minute, "status names the host that has the virtual address too", func() bool {
		out, err := n.Varve(plan.Operator, "status")
		return err == nil && strings.Contains(out, "answers for the virtual address "+n.VIP.String())
	})
	return errors.Join(err, n.Hosts[host].Do(func() error {
		return exec.Command("ip", "addr", "del", n.VIP.String()+"/32", "dev", "eth0").Run()
	}))
}

// faults lists all faults that the tests can inject.
var faults = []fault{
	{name: "kill the leader", short: true, strike: func(n *nemesis, active, _ string) error { return n.kill(active) }},
	{name: "hand over", short: true, strike: func(n *nemesis, _, _ string) error {
		_, err := n.Varve(plan.Operator, "master", "handover")
		return err
	}},
	{name: "isolate the leader", short: true, overlap: true, strike: func(n *nemesis, active, _ string) error {
		return n.during(3*time.Second, lan.Isolate(n.Hosts[active])...)
	}},
	{name: "kill the standby", strike: func(n *nemesis, _, standby string) error { return n.kill(standby) }},
	{name: "kill leader and supervisor", overlap: true, strike: func(n *nemesis, active, _ string) error {
		n.master(active).Kill()
		return n.restart(active, "varve-master")
	}},
	{name: "kill the supervisor", overlap: true, strike: func(n *nemesis, active, _ string) error {
		u := n.master(active)
		child := u.Child()
		u.Signal(syscall.SIGKILL)
		// The master gets SIGTERM, hands over and ends.
		if err := n.Await(time.Minute, "the master ends with its supervisor", func() bool { return process.Ended(child) }); err != nil {
			return err
		}
		return n.restart(active, "varve-master")
	}},
	{name: "stop the leader's unit", strike: func(n *nemesis, active, _ string) error {
		n.master(active).Signal(syscall.SIGTERM)
		return n.restart(active, "varve-master")
	}},
	{name: "stop the leader's process for 2 s", strike: func(n *nemesis, active, _ string) error {
		return stopped(2*time.Second, n.master(active).Child())
	}},
	{name: "stop leader and supervisor for 4 s", overlap: true, strike: func(n *nemesis, active, _ string) error {
		return stopped(4*time.Second, n.master(active).Child(), n.master(active).Pid())
	}},
	{name: "switch the leader's machine off", overlap: true, strike: func(n *nemesis, active, _ string) error {
		return n.powerCycle(active, "varve-master")
	}},
	{name: "isolate the standby", strike: func(n *nemesis, _, standby string) error {
		return n.during(3*time.Second, lan.Isolate(n.Hosts[standby])...)
	}},
	{name: "isolate the metalogger", strike: func(n *nemesis, _, _ string) error {
		return n.during(3*time.Second, lan.Isolate(n.Hosts[metalogger])...)
	}},
	{name: "cut the masters from each other", overlap: true, strike: func(n *nemesis, active, standby string) error {
		return n.during(3*time.Second, lan.Cut([]*lan.Host{n.Hosts[active]}, []*lan.Host{n.Hosts[standby]})...)
	}},
	{name: "nothing leaves the leader", overlap: true, strike: func(n *nemesis, active, _ string) error {
		return n.during(3*time.Second, lan.Fault{From: n.Hosts[active]})
	}},
	{name: "nothing reaches the leader", overlap: true, strike: func(n *nemesis, active, _ string) error {
		return n.during(3*time.Second, lan.Fault{To: n.Hosts[active]})
	}},
	{name: "flapping", overlap: true, strike: func(n *nemesis, active, _ string) error {
		for range 8 {
			if err := n.during(400*time.Millisecond, lan.Isolate(n.Hosts[active])...); err != nil {
				return err
			}
			time.Sleep(300 * time.Millisecond)
		}
		return nil
	}},
	{name: "lose a fifth of all frames", overlap: true, strike: func(n *nemesis, _, _ string) error {
		return n.during(4*time.Second, lan.Fault{Percent: 20})
	}},
	{name: "lose all datagrams", strike: func(n *nemesis, _, _ string) error {
		return n.during(6*time.Second, lan.Fault{UDP: true})
	}},
	{name: "starve the leader", overlap: true, strike: func(n *nemesis, active, _ string) error {
		return starved(5*time.Second, n.master(active).Child())
	}},
	{name: byHandName, overlap: true, strike: func(n *nemesis, _, standby string) error { return n.byHand(standby) }},
	{name: "kill all voters at once", overlap: true, strike: func(n *nemesis, active, standby string) error {
		n.kill(active)
		n.kill(standby)
		n.Unit(metalogger, "varve-metalogger").Signal(syscall.SIGKILL)
		return n.restart(metalogger, "varve-metalogger")
	}},
	{name: "freeze the leader's disk", disk: true, overlap: true, strike: func(n *nemesis, active, _ string) error { return n.freeze(active) }},
	{name: "fill the leader's disk", disk: true, overlap: true, strike: func(n *nemesis, active, _ string) error { return n.fill(active) }},
	{name: "lie to the gossip", strike: func(n *nemesis, _, _ string) error { return n.forge() }},
	{name: "cut the tail of the standby's changelog", disk: true, overlap: true, strike: func(n *nemesis, _, standby string) error { return n.cutTail(standby) }},
	{name: "wipe the standby, and add it anew", disk: true, strike: func(n *nemesis, active, standby string) error { return n.wipe(active, standby) }},
	{name: "switch a chunkserver off", strike: func(n *nemesis, _, _ string) error { return n.powerCycle("chunk1", "varve-chunkd") }},
}
