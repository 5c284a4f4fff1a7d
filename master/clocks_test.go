package master

import (
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// A host whose clock is off is named, with what to do, until it is right.
func TestClockThatIsOff(t *testing.T) {
	m := startMaster(t, testConfig(t, t.TempDir()))
	mt, s := newMount(t, m), newChunkd(t, m, 7)
	tell := func(off time.Duration) {
		t.Helper()
		var there wire.Clock
		now := time.Now()
		mt.must(&wire.Clock{Time: now.Add(off).UnixNano()}, &there)
		if d := time.Unix(0, there.Time).Sub(now); d < 0 || d > time.Minute {
			t.Errorf("the master's clock is %v off", d)
		}
		if err := s.conn.Call(t.Context(), &wire.Clock{Time: time.Now().Add(-off).UnixNano()}, nil, &there); err != nil {
			t.Fatal(err)
		}
	}
	said := func() string {
		var list []string
		for _, p := range m.Status().Problems {
			if strings.Contains(p, "clock") {
				list = append(list, p)
			}
		}
		return strings.Join(list, "\n")
	}
	tell(15 * time.Minute)
	for _, want := range []string{"chunkserver " + s.addr + " is 15m0s behind", " is 15m0s ahead of", "timedatectl"} {
		if text := said(); !strings.Contains(text, want) {
			t.Errorf("the problems do not say %q: %q", want, text)
		}
	}
	tell(0)
	if text := said(); text != "" {
		t.Errorf("all clocks are right, and a problem stays: %s", text)
	}
}

// So is a voter: another one may have to lead by its clock.
func TestVoterClockThatIsOff(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	m := c.leader()
	_ = c.logger.Close()
	c.logger = nil
	conn, err := link.Dial(t.Context(), "tcp", c.peers[m.cfg.ID], link.Config{Key: testKey, Role: wire.RoleVoter, Want: wire.RoleVoter}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	eventually(t, "the voter's clock is a problem", func() bool {
		conn.Notify(&wire.VoterBeat{ID: 3, What: wire.VoterMetalogger, Raft: c.peers[3]})
		conn.Notify(&wire.Clock{Time: time.Now().Add(15 * time.Minute).UnixNano()})
		return strings.Contains(strings.Join(m.Status().Problems, "\n"), "The clock of voter 3 ("+c.peers[3]+") is 15m0s ahead")
	})
}
