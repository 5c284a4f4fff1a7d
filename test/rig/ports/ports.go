// Package ports finds addresses for test servers that restart on the same port, and so cannot let the kernel choose
// one. The tests of any package may call it.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"testing"
)

// The ports lie below the kernel's range for outgoing connections (ip_local_port_range). An outgoing connection could
// otherwise take a port between two starts of its server.
const first, end = 12000, 32000

// Free returns an unused loopback address, HOST:PORT. An abstract Unix socket reserves it until the test ends, so that
// no other test gets it, even in another process.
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
