package master

import (
	"testing"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/wire"
)

// awaitVoters waits until both masters have applied the records of all three voters.
func (c *trio) awaitVoters() {
	for _, m := range c.masters {
		eventually(c.t, "the voters are logged", func() (ok bool) {
			onLoop(m, func(l *loop) { ok = len(state.VotersOf(l.st)) == 3 })
			return ok
		})
	}
}

// Two masters start from their images, and never hear the metalogger.
func TestVoterThatStaysOffKeepsItsFeatures(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	c.awaitVoters()
	_ = c.logger.Close()
	c.logger = nil
	for _, m := range c.masters {
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	c.start(1)
	c.start(2)
	onLoop(c.leader(), func(l *loop) {
		if !l.mastersHave(wire.Supported) || len(l.observeTLS(nil).Absent) > 0 || l.voterPeers()[2].Earlier {
			t.Errorf("the voters are %+v", l.otherVoters())
		}
		if m := l.status().Masters[2]; !m.Down || m.Role != "metalogger" || m.Name != "ml" {
			t.Errorf("the status has %+v", m)
		}
		logged := l.st
		l.st, l.features = state.New(1), nil
		if !l.mastersHave(wire.Release5|wire.Stripes) || l.mastersHave(wire.Release6) {
			t.Errorf("by a changelog of 0.5.0 the masters have %b", l.masterFeatures())
		}
		l.st, l.features = logged, nil
	})
}

func TestMasterBelowTheReachedFeaturesIsNotAdded(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	c.awaitVoters()
	lead, args := c.leader(), wire.VoterArgs{ID: 4, Addr: ports.Free(t)}
	lead.net.Invite(args.ID, args.Addr)
	old, err := link.Dial(t.Context(), "tcp", lead.cfg.RaftAddr, link.Config{
		Key: testKey, Role: wire.RoleVoter, Want: wire.RoleVoter, Log: lead.cfg.Log, Name: func() string { return "4" },
		Omit: wire.Release6,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	var required wire.Features
	onLoop(lead, func(l *loop) { required = l.requiredFeatures() })
	done := make(chan error, 1)
	go func() { done <- addMember(lead.net, lead.log, args, required) }()
	eventually(t, "the order ends", func() bool {
		old.Notify(&wire.VoterBeat{ID: 4, What: wire.VoterMaster, Founder: 1})
		return len(done) > 0
	})
	if err := <-done; status.CodeOf(err) != status.Unsupported {
		t.Fatal(err)
	}
}

func TestChooseStandby(t *testing.T) {
	beat := func(id uint64, what uint8, applied uint64) voters.Beat {
		return voters.Beat{VoterBeat: wire.VoterBeat{ID: id, What: what, Applied: applied}, At: time.Now(), Due: 9000}
	}
	replays, current := beat(2, wire.VoterMaster, 10), beat(3, wire.VoterMaster, 8999)
	all := []voters.Beat{replays, current, beat(4, wire.VoterMetalogger, 9000), beat(5, wire.VoterMaster, 9000)}
	log := &journal.Status{Peers: []journal.Peer{
		{ID: 2, Match: 9001, Active: true}, {ID: 3, Match: 9000, Active: true}, {ID: 4, Match: 9001, Active: true},
		{ID: 5, Match: 9001},
	}}
	for id, want := range []status.Code{status.OK, status.Invalid, status.Again, status.OK, status.Invalid, status.Again} {
		if next, err := chooseStandby(uint64(id), all, log); status.CodeOf(err) != want || err == nil && next.ID != current.ID {
			t.Errorf("to %d: %+v, %v", id, next, err)
		}
	}
	if _, err := chooseStandby(0, []voters.Beat{replays}, log); status.CodeOf(err) != status.Again {
		t.Errorf("the only standby replays: %v", err)
	}
}
