package seed

import (
	"runtime"
	"testing"

	"github.com/varvefs/varve/buffer"
)

// Main runs the tests of a simulation, which allocates much, keeps little, and runs one goroutine at a time.
func Main(m *testing.M) {
	runtime.GOMAXPROCS(1)
	buffer.Spare(true)              // killed processes lose their buffers, each of which would keep a block of huge pages
	ballast := make([]byte, 64<<20) // else the collector empties the pools of package buffer several times in each run
	m.Run()
	runtime.KeepAlive(ballast)
}
