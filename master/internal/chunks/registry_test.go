package chunks

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestRegisterAndReport(t *testing.T) {
	c := newCluster(t, 0)
	s := c.addServer()
	reply, err := s.register()
	c.must(err)
	if want := (wire.RegisterReply{Cluster: "cluster", Epoch: c.host.epoch, BeatMillis: 1000}); *reply != want {
		t.Errorf("reply %+v, want %+v", *reply, want)
	}
	if known := c.host.State().Servers(); len(known) != 1 || known[0].Addr != s.reg.Addr {
		t.Errorf("the changelog has %+v", known)
	}
	if v, _ := c.Servers.Get(1); !v.Connected || v.Reported || !c.Servers.Missing() || c.Census.Complete() {
		t.Errorf("before its report the chunkserver counts as ready: %+v", v)
	}
	c.must(s.report())
	if v, _ := c.Servers.Get(1); !v.Reported || c.Servers.Missing() || !c.Census.Complete() {
		t.Errorf("after its report the chunkserver is not ready: %+v", v)
	}

	_, loc := c.store()
	old, logged := s.conn, len(c.host.Logged)
	_, err = s.register()
	c.must(err)
	if old.Err() == nil || len(c.host.Logged) != logged {
		t.Errorf("registered again: old connection %v, new entries %v", old.Err(), c.host.Logged[logged:])
	}
	wantCode(t, "heartbeat of the old connection", c.Registry.Beat(old, &wire.Beat{}), status.Stale)
	c.Registry.Disconnected(old)
	c.wantValid(loc.Chunk)
	c.must(s.report())
	c.wantValid(loc.Chunk, 1)
}

func TestRegistrationRefused(t *testing.T) {
	for name, x := range map[string]struct {
		spoil    func(*wire.Register)
		code     status.Code
		conflict string
	}{
		"no identity":   {func(m *wire.Register) { m.Server = 0 }, status.Invalid, ""},
		"other cluster": {func(m *wire.Register) { m.Cluster = "other" }, status.Invalid, ""},
		"same address":  {func(m *wire.Register) { m.Addr = "192.0.2.1:9422" }, status.Busy, "have the address"},
		"other disks":   {func(m *wire.Register) { m.Server = 1 }, status.Busy, "It has other disks"},
		"copied disks":  {func(m *wire.Register) { m.Server, m.Disks[0].ID = 1, 1 }, status.Busy, "are a copy"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, 1)
			s := c.addServer()
			x.spoil(&s.reg)
			_, err := s.register()
			wantCode(t, "register", err, x.code)
			conflicts := strings.Join(c.Registry.Conflicts(), "")
			if c.Servers.Len() != 1 || !strings.Contains(conflicts, x.conflict) || (conflicts == "") != (x.conflict == "") {
				t.Errorf("%d chunkservers, conflicts %q", c.Servers.Len(), conflicts)
			}
		})
	}
}

// A new leader knows the copies that were reported to it as a standby, as soon as the chunkservers have answered it.
func TestTakeover(t *testing.T) {
	c := newCluster(t, 2)
	_, loc := c.store()
	c.stepDown()
	wantCode(t, "report for the deposed leader", c.server(1).report(), status.Stale)
	c.server(1).join()
	c.server(2).join()
	c.must(c.Registry.Trouble(c.server(2).conn, &wire.Trouble{Lost: slices.Collect(maps.Keys(c.server(2).copies))}))
	if _, err := c.addServer().register(); !errors.Is(err, pipeline.ErrDeposed) {
		t.Errorf("a standby answers an unknown chunkserver with %v", err)
	}

	fenced := c.ordered(wire.KindLead)
	c.lead()
	c.wantValid(loc.Chunk, 1)
	if n := c.ordered(wire.KindLead) - fenced; n != 2 || !c.Census.Complete() || c.Census.Counts().Endangered != 1 {
		t.Errorf("%d chunkservers fenced, complete %v, %+v", n, c.Census.Complete(), c.Census.Counts())
	}
}

func TestOrderEndsOnce(t *testing.T) {
	c := newCluster(t, 1)
	var results []status.Code
	send := func() {
		c.Registry.orders.send(1, time.Second, &wire.Lead{}, nil, func(err error) {
			results = append(results, status.CodeOf(err))
		})
	}
	send()
	c.server(1).silent = true
	send()
	c.pass(2 * time.Second)
	send()
	c.stepDown()
	c.host.Advance(2 * time.Second)
	if !slices.Equal(results, []status.Code{status.OK, status.Timeout}) {
		t.Errorf("an answered order, an unanswered one and one of an ended term have ended with %v", results)
	}
}

// Other hosts are not sent to their own loopback address.
func TestAdvertised(t *testing.T) {
	c := newCluster(t, 0)
	loopback := netip.MustParseAddr("127.0.0.1")
	conn := &fakeConn{local: loopback, remote: loopback}
	for _, x := range []struct{ host, registered, want string }{
		{"", "127.0.0.1:9422", "127.0.0.1:9422"},
		{"192.0.2.1", "127.0.0.1:9422", "192.0.2.1:9422"},
		{"192.0.2.1", "127.0.1.1:9422", "192.0.2.1:9422"},
		{"192.0.2.1", "localhost:9422", "192.0.2.1:9422"},
		{"2001:db8::1", "[::1]:9422", "[2001:db8::1]:9422"},
		{"192.0.2.1", "192.0.2.7:9422", "192.0.2.7:9422"},
		{"192.0.2.1", "name:9422", "name:9422"},
	} {
		if x.host != "" {
			c.Servers.MountConnected(&fakeConn{local: netip.MustParseAddr(x.host), remote: netip.MustParseAddr("192.0.2.9")})
		}
		c.stepDown() // the address outlasts the term
		if got := c.Servers.advertised(conn, &wire.Register{Addr: x.registered}); got != x.want {
			t.Errorf("host %q: %s is advertised as %s, not %s", x.host, x.registered, got, x.want)
		}
	}
}
