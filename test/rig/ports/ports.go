// Package ports finds addresses for tests whose servers are started, killed and started again on
// the same one, so that the kernel cannot choose it when they listen. Tests of any room call it.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"testing"
)

// Below where the kernel looks for the ports of outgoing connections (ip_local_port_range): one of
// those would take the port between two starts of its server.
const first, end = 12000, 32000

// Free is a loopback address, HOST:PORT, on which nobody listens now. Until the test ends, no other test gets it, in
// whatever process: a socket with an abstract name claims it.
func Free(t testing.TB) string {
	t.Helper()
	syscall.ForkLock.RLock() // a child that is being started would keep the probe open
	defer syscall.ForkLock.RUnlock()
	for range 1000 {
		addr := fmt.Sprintf("127.0.0.1:%d", first+rand.IntN(end-first))
		claim, err := net.Listen("unix", "@varve-test-"+addr)
		if err != nil {
			continue
		}
		t.Cleanup(func() { _ = claim.Close() })
		if probe, err := net.Listen("tcp", addr); err == nil && probe.Close() == nil {
			return addr
		}
	}
	t.Fatal("no port is free")
	return ""
}
