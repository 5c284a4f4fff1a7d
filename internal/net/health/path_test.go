package health

import (
	"errors"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

func server(n int) wire.Replica { return wire.Replica{Server: chunk.Server(n), Addr: "host"} }

var errLost = errors.New("lost")

// TestSilentPaths: one failed connection blocks nothing, two do, and no path is held against its chunkserver when
// another one has just been mended.
func TestSilentPaths(t *testing.T) {
	m := New(link.Config{})
	a, b := server(1), server(2)
	miss := func(to wire.Replica) { m.checked(to, time.Now(), finding{fault: wire.FaultSilent, err: errLost}) }
	miss(a)
	if m.Blocked(a) != nil || len(m.faults()) > 0 {
		t.Error("one failure is a fault")
	}
	miss(a)
	miss(b)
	miss(b)
	if m.Blocked(a) == nil || m.Blocked(b) == nil || len(m.faults()) != 2 || m.Chains([]wire.Replica{a, server(3)}) {
		t.Error("two failures are none")
	}
	if at := m.faults()[0].At; at != wire.AddrSum(a.Addr) {
		t.Errorf("the fault is at address %x", at)
	}
	m.checked(a, time.Now(), finding{})
	if m.Blocked(b) != nil {
		t.Error("blocked by a check from before the network was mended")
	}
	m.heard(&wire.FaultsReply{Down: []chunk.Server{b.Server}})
	if m.troubled.Load() {
		t.Error("a chunkserver that is down is still probed")
	}
}

// TestOwnLink: when several paths lose large packets the next one begins with small ones, until it is known better.
func TestOwnLink(t *testing.T) {
	m := New(link.Config{})
	narrow := finding{fault: wire.FaultLargeOut, err: errLost, small: true}
	m.checked(server(1), time.Now(), narrow)
	if !m.SmallPackets(server(1)) || m.Blocked(server(1)) != nil || m.SmallPackets(server(3)) {
		t.Error("one path does not get small packets, or not alone")
	}
	m.checked(Master("host"), time.Now(), narrow)
	if !m.SmallPackets(server(3)) {
		t.Error("a third path is tried with large packets")
	}
	if was, _ := m.checked(server(3), time.Now(), finding{}); !was.small || m.SmallPackets(server(3)) {
		t.Error("a good path stays with small packets")
	}
}

// TestReplaceable: a slow replica is left only where the master has another chunkserver, and min-copies are left.
func TestReplaceable(t *testing.T) {
	for _, c := range []struct {
		master    wire.FaultsReply
		remaining int
		want      bool
	}{
		{wire.FaultsReply{}, 1, false}, // a master of an older version
		{wire.FaultsReply{Healthy: 1, MinCopies: 1}, 1, false},
		{wire.FaultsReply{Healthy: 2, MinCopies: 1}, 1, true},
		{wire.FaultsReply{Healthy: 9, MinCopies: 1}, 0, false},
		{wire.FaultsReply{Healthy: 9, MinCopies: 2}, 1, false},
	} {
		m := New(link.Config{})
		if m.heard(&c.master); m.replaceable(c.remaining) != c.want {
			t.Errorf("%+v", c)
		}
	}
}
