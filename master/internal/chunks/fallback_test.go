package chunks

import (
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

func (s *fakeServer) forget() {
	s.c.t.Helper()
	_, err := await(s.c, func(done func(*wire.ForgetReply, error)) {
		s.c.Decommission.ForgetServer(&wire.ForgetArgs{Server: s.reg.Server.String()}, done)
	})
	s.c.must(err)
}

// fill has a chunkserver report a disk of 100 GiB that is full to so many per cent.
func (s *fakeServer) fill(percent uint64) {
	d := &s.reg.Disks[0]
	d.Total, d.Used, d.Free = 100<<30, percent<<30, (100-min(percent, 100))<<30
	s.c.must(s.c.Registry.Beat(s.conn, &wire.Beat{Disks: s.reg.Disks}))
}

func (s *fakeServer) maintain() {
	s.c.t.Helper()
	_, err := await(s.c, func(done func(*wire.ForgetReply, error)) {
		s.c.Maintenance.Set(&wire.MaintainArgs{Server: s.reg.Server.String(), On: true}, done)
	})
	s.c.must(err)
}

func TestStripesBecomeCopiesWhenHostsAreGoneForGood(t *testing.T) {
	c := codingCluster(t, 6, "", "ec(4,2)")
	ino := c.coded()
	wantCoded := func(when string) {
		t.Helper()
		if c.pass(2 * stripeDelay); c.first(ino).Stripe == nil {
			t.Fatalf("the stripe is given up %s", when)
		}
	}
	c.servers[4].die()
	c.servers[5].die()
	wantCoded("while its hosts may come back")
	c.changeLeader()
	wantCoded("by a leader that has not seen them")
	c.fillAll(85)
	c.servers[4].forget()
	c.servers[5].forget()
	wantCoded("though the disks are nearly full")
	c.fillAll(50)
	c.pass(recallEvery + time.Second)
	c.wantCopies(ino, 3)
	c.wantStored(3)
	c.wantSurvives(state.FirstNamedClass, &wire.Survives{Hosts: 2})
}

func TestStripeStaysUnderAnUnattainableCodeOnlyIfItIsAsSafe(t *testing.T) {
	for rule, copies := range map[string]int{"ec(8,2)": 0, "ec(8,3)": 4, "ec(4,2) apart=rack": 3} {
		c := codingCluster(t, 6, "", "ec(4,2)")
		c.setRacks("aaabbb")
		ino := c.coded()
		c.defineRoot("", rule)
		if c.pass(time.Second); copies == 0 {
			c.wantStripe(ino, stripe.Geometry{K: 4, M: 2})
		} else {
			c.wantCopies(ino, copies)
		}
	}
}

func TestMaintenanceRisk(t *testing.T) {
	want := func(c *cluster, says string) {
		t.Helper()
		if got := c.MaintenanceRisk(); (got == "") != (says == "") || !strings.Contains(got, says) {
			t.Errorf("the warning is %q, want %q", got, says)
		}
	}
	c := codingCluster(t, 6, "", "ec(4,2)")
	c.coded()
	for i, says := range []string{"", "", `hosts in maintenance: 3, but class "c" survives the loss of 2;`} {
		c.servers[i].maintain()
		want(c, says)
	}

	c = codingCluster(t, 6, "", "ec(4,2)")
	c.coded()
	c.servers[5].die()
	c.pass(time.Second)
	for i, says := range []string{"", "the loss of 1 more now"} {
		c.servers[i].maintain()
		want(c, says)
	}

	c = codingCluster(t, 4, "", "2 apart=rack")
	c.setRacks("aabb")
	c.written(1)
	c.pass(time.Second)
	for i, says := range []string{"", "", "the loss of 1;"} {
		c.servers[i].maintain()
		want(c, says)
	}
}

func TestStripeBelowItsClassIsUnderGoal(t *testing.T) {
	for name, raise := range map[string]func(*cluster, inode.Ino){
		"the class changes":    func(c *cluster, _ inode.Ino) { c.defineRoot("", "ec(2,2)") },
		"a snapshot asks more": func(c *cluster, ino inode.Ino) { c.giveOther(c.share(ino), "", "3") },
	} {
		c := codingCluster(t, 4, "", "ec(2,1)")
		ino := c.coded()
		raise(c, ino)
		if c.Census.Recount(); c.Census.Counts().UnderGoal != 1 {
			t.Errorf("%s: %+v", name, c.Census.Counts())
		}
		if c.pass(2 * stripeDelay); c.Census.Counts().UnderGoal != 0 {
			t.Errorf("%s, and after the conversion: %+v", name, c.Census.Counts())
		}
	}
}

func TestFallbackWaitsForRoomInAnotherRack(t *testing.T) {
	for _, rule := range []string{"ec(4,2) apart=rack", "ec(4,2)"} {
		c := codingCluster(t, 8, "", rule)
		c.setRacks("aaaabbcc")
		ino := c.coded()
		for _, s := range c.servers[4:] {
			s.fill(85)
		}
		c.giveOther(c.share(ino), "", "ec(8,3)")
		c.pass(2 * stripeDelay)
		c.wantStripe(ino, ec42)
		c.servers[7].fill(50)
		c.pass(recallEvery + time.Second)
		c.wantCopies(ino, 4)
		if got, _ := c.Replicas.plan.Layout().Tolerance(c.first(ino).Chunk); !got.Rack {
			t.Errorf("%s: the copies survive %+v", rule, got)
		}
	}
}
