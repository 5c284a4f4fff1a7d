package chunks

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/wire"
)

// TestFaultsOfAnOldAddress: mounts and chunkservers go on probing the address that a chunkserver has left. That is not
// held against it, and they are told to stop.
func TestFaultsOfAnOldAddress(t *testing.T) {
	const old, now = "192.0.2.1:9422", "192.0.2.1:9500"
	for name, x := range map[string]struct {
		fault  wire.Fault
		counts bool
	}{
		"old address": {wire.Fault{Server: 1, What: wire.FaultRefused, At: wire.AddrSum(old)}, false},
		"new address": {wire.Fault{Server: 1, What: wire.FaultRefused, At: wire.AddrSum(now)}, true},
		"no address":  {wire.Fault{Server: 1, What: wire.FaultSlow}, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 3)
			c.server(1).die()
			c.server(1).reg.Addr = now
			c.server(1).join()
			c.pass(tick)
			id := x.fault.Server
			ofMount := c.Health.MountFaults(session, nil, &wire.Faults{List: []wire.Fault{x.fault}})
			ofServer, err := c.Health.ServerFaults(c.server(3).conn, &wire.Faults{List: []wire.Fault{x.fault}})
			c.must(err)
			for _, reply := range []*wire.FaultsReply{ofMount, ofServer} {
				if slices.Equal(reply.Down, []chunk.Server{id}) == x.counts {
					t.Errorf("to be probed no longer: %v", reply.Down)
				}
			}
			c.pass(tick)
			if v := c.Health.Verdict(); (len(v.Blamed) > 0) != x.counts {
				t.Errorf("verdict %+v", v)
			}
			used := false
			for range 30 {
				_, loc := c.create()
				used = used || slices.Contains(serversOf(loc), id)
			}
			if used == x.counts {
				t.Errorf("it gets new chunks: %v", used)
			}
		})
	}
}

// The work on a report grows with the square of its length, and a mount with a credential is not trusted with that.
func TestFaultsOfACredentialAreBounded(t *testing.T) {
	c := newCluster(t, 3)
	report := func() *wire.Faults {
		return &wire.Faults{List: slices.Repeat([]wire.Fault{{Server: 99, What: wire.FaultSlow}}, 1000)}
	}
	if n := len(c.Health.MountFaults(session, nil, report()).Down); n != 1000 {
		t.Errorf("%d faults of a key holder were looked at", n)
	}
	if n := len(c.Health.ConfinedFaults(session, nil, report()).Down); n != 2*3+maxApart {
		t.Errorf("%d faults of a credential were looked at", n)
	}
}
