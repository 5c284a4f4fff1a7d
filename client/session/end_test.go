package session

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/wire"
)

// ending begins End.
func ending(t *testing.T, s *Session) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- s.End(t.Context()) }()
	return ended
}

// TestEndOutlastsPings: while the master logs the end of a session it refuses its pings.
func TestEndOutlastsPings(t *testing.T) {
	m := startMaster(t, "127.0.0.1:0", 7)
	s, o := connect(t, m.srv.Addr().String())
	ended := ending(t, s)
	r := m.next(t, &wire.SessionClose{})
	m.mu.Lock()
	m.closing, m.session = true, 8
	m.mu.Unlock()
	eventually(t, "two pings are refused", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.refused > 1
	})
	r.Reply(&wire.Empty{}, nil, nil)
	if err := <-ended; err != nil || slices.Contains(o.all(), "lost") {
		t.Errorf("End returns %v; the owner has heard %v", err, o.all())
	}
}

// TestEndOutlastsTheConnection: End learns from the next connection whether the session has ended, and opens no other.
func TestEndOutlastsTheConnection(t *testing.T) {
	for _, logged := range []bool{false, true} {
		m := startMaster(t, "127.0.0.1:0", 7)
		s, o := connect(t, m.srv.Addr().String())
		ended := ending(t, s)
		m.next(t, &wire.SessionClose{})
		m.mu.Lock()
		if logged {
			m.session++
		}
		m.mu.Unlock()
		s.hangUp()
		if !logged {
			m.next(t, &wire.SessionClose{}).Reply(&wire.Empty{}, nil, nil)
		}
		if err := <-ended; err != nil || slices.Contains(o.all(), "lost") || s.ID() != 7 {
			t.Errorf("logged %v: End returns %v with session %d; the owner has heard %v", logged, err, s.ID(), o.all())
		}
	}
}
