package session

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/clock"
	"github.com/varvefs/varve/test/rig/ports"
)

// A host that wakes after its lease has run out does not wait until it shows that the master has hung up.
func TestWake(t *testing.T) {
	addr := ports.Free(t)
	startMaster(t, addr, 7)
	s, o := connect(t, addr)
	alarm, err := clock.NewAlarm()
	if err != nil {
		t.Fatal(err)
	}
	defer alarm.Close()
	var slept time.Duration
	go s.watch(alarm, func() time.Duration { slept += time.Hour; return slept })
	eventually(t, "the owner learns that the host has slept", func() bool { return slices.Contains(o.all(), "woke") })
	conn := s.connected()
	eventually(t, "the lease has run out in the sleep", func() bool { // unless an answer was being read
		s.core.Lease.Store(int64(clock.Boot() - time.Hour))
		s.woke()
		return slices.Contains(o.all(), "woke without a lease")
	})
	<-conn.Done()
	eventually(t, "the lease is renewed", s.Alive)
}

// Files are stamped with the master's time where this host's clock is far from it, and with
// this host's, to the nanosecond, where it is not.
func TestWallTime(t *testing.T) {
	s := New(testConfig(""), &testOwner{})
	for _, ahead := range []time.Duration{-15 * time.Minute, 0, 100 * time.Millisecond, 24 * time.Hour} {
		s.time.Heard(time.Now().Add(ahead), clock.Boot())
		before := time.Now()
		got := time.Unix(0, s.WallTime())
		if ahead.Abs() > clockSlack {
			before = before.Add(ahead)
		}
		if d := got.Sub(before); d < -time.Second/2 || d > time.Minute || ahead.Abs() <= clockSlack && d < 0 {
			t.Errorf("with a master that is %v ahead a file is stamped %v after the call", ahead, d)
		}
	}
}
