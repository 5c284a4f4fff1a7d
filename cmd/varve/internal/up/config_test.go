package up

import (
	"net"
	"slices"
	"testing"

	"github.com/varvefs/varve/test/rig/ports"
)

// No daemon of either cluster listens here, as when they start at once, or while one is started again.
func TestTwoUpsShareNoPort(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		var claims portClaims
		defer claims.release()
		p, err := choosePorts(t.TempDir(), 3, true, &claims)
		if err != nil {
			t.Fatal(err)
		}
		masters := []string{p.Clients, p.Chunkservers, p.HTTP, p.Clients2, p.Chunkservers2, p.HTTP2, p.HTTP3}
		for _, addr := range slices.Concat(masters, p.Data, p.Metrics, p.Voters[:], p.Gossip[:]) {
			if seen[addr] {
				t.Errorf("%s was chosen twice", addr)
			}
			seen[addr] = true
		}
	}
}

func TestUpKeepsAFreePort(t *testing.T) {
	var claims portClaims
	defer claims.release()
	addr := ports.Free(t)
	for range 2 {
		if got, err := claims.take(addr); got != addr || err != nil {
			t.Fatalf("got %s, %v; want %s", got, err, addr)
		}
		claims.release()
	}
	other, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if got, err := claims.take(addr); got == addr || err != nil {
		t.Errorf("got %s, %v, where another program listens", got, err)
	}
}
