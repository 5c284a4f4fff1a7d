package master

import (
	"net/netip"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestMastersAreNamedInTheAskersNetwork(t *testing.T) {
	self := &wire.VoterBeat{Addrs: []string{"10.9.1.1:1", "192.0.2.1:1", "[fd00:1::1]:1", "192.168.1.5:1", "172.16.0.1:1"}}
	other := &wire.VoterBeat{Clients: "b:1", Addrs: []string{"10.9.2.1:1", "172.17.0.1:1", "[fd00:2::1]:1", "192.0.2.2:1"}}
	for via, want := range map[string]string{
		"10.9.1.1": "b:1", "10.9.1.100": "b:1", "127.0.0.1": "b:1", "::1": "b:1",
		"192.168.1.5": "b:1", "172.16.0.1": "b:1",
		"192.0.2.1": "192.0.2.2:1", "192.0.2.100": "192.0.2.2:1", "fd00:1::1": "[fd00:2::1]:1",
	} {
		if got := addrBeside(netip.MustParseAddr(via), self, other); got != want {
			t.Errorf("by %s: %s, want %s", via, got, want)
		}
	}
}
