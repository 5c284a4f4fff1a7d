package session

import (
	"net"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/mount/reconnect"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/ports"
)

// A scout that has rested for long is called when another master is reached.
func TestStir(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	tries := make(chan time.Time, 1000)
	go func() { // accepts, and says nothing
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			_ = nc.Close()
			tries <- time.Now()
		}
	}()
	addr := ports.Free(t)
	startMaster(t, addr, 7)
	s, _ := connect(t, addr)
	s.mu.Lock()
	s.stirred = s.stirred.Add(-2 * reconnect.Weary)
	s.mu.Unlock()
	s.scoutFor(l.Addr().String(), nil)
	last := <-tries
	for at := range tries {
		if at.Sub(last) > reconnect.Slowest-50*time.Millisecond {
			break
		}
		last = at
	}
	_, before := s.quiet()
	s.stir(0)
	select {
	case <-before:
	default:
		t.Fatal("nobody was called")
	}
	<-tries
	if quiet, _ := s.quiet(); quiet > reconnect.Weary {
		t.Errorf("no news for %v", quiet)
	}
}

// A scout makes no handshake during a failover, unless the last connection to a master is lost.
func TestGiveWay(t *testing.T) {
	later := time.Now().Add(time.Hour)
	for name, at := range map[string]struct{ lost, failedOver time.Time }{
		"election": {lost: later}, "take-up": {failedOver: later},
	} {
		s := New(testConfig(""), &testOwner{})
		t.Cleanup(s.Close)
		s.failedOver = at.failedOver
		s.newLeader = "leader"
		s.stir(+2)
		(&scout{s, "leader"}).giveWay(time.Time{}) // does not wait
		went := make(chan struct{})
		go func() { (&scout{s, "standby"}).giveWay(at.lost); close(went) }()
		s.stir(-1)
		select {
		case <-went:
			t.Errorf("%s: it does not wait", name)
		case <-time.After(20 * time.Millisecond):
		}
		s.stir(-1)
		select {
		case <-went:
		case <-time.After(latency.Bound(20 * time.Second)):
			t.Errorf("%s: it waits without any connection", name)
		}
	}
}
