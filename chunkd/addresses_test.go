package chunkd

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

func TestAnnouncedAddresses(t *testing.T) {
	network := []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}
	for want, cfg := range map[string]Config{
		"[10.1.0.1:7 10.2.0.1:7]": {},
		"[10.2.0.1:7 10.1.0.1:7]": {ClusterNetwork: network},
		"[]":                      {Advertise: "a:7"},
		"[10.1.0.1:7]":            {Advertise: "a:7", ClusterNetwork: network},
		"[b:7 c:80]":              {Addresses: []string{"b:7", "c:80"}},
	} {
		if got := cfg.announced([]string{"10.1.0.1:7", "10.2.0.1:7"}); fmt.Sprint(got) != want {
			t.Errorf("%v, want %s", got, want)
		}
	}
	var many []string
	for i := range 100 {
		many = append(many, fmt.Sprintf("10.%d.0.1:7", 100-i))
	}
	cfg := Config{ClusterNetwork: network}
	if got := cfg.announced(many); len(got) != wire.MaxAddresses || !slices.Contains(got, "10.1.0.1:7") {
		t.Errorf("of many: %v", got)
	}
}

// When a chain leaves a fallback address, no write fails, and none overtakes one on the old connection.
func TestChainChangesItsConnectionInOrder(t *testing.T) {
	s := start(t, newMaster(t))
	arrived := make(chan *link.Request, 2)
	hold := link.HandlerFunc(func(_ *link.Conn, r *link.Request) { arrived <- r })
	next, err := link.Listen("127.0.0.1:0", link.Config{Keys: s.cfg.Keys, Role: wire.RoleChunkd}, link.Only(hold, wire.RoleChunkd))
	if err != nil {
		t.Fatal(err)
	}
	defer next.Close()
	p := s.peers.get(peerKey{Replica: wire.Replica{Server: 5, Addr: next.Addr().String()}})
	var answers sync.WaitGroup
	send := func() {
		answers.Add(1)
		p.do(0, func(c *link.Conn, err error) {
			if err != nil {
				panic(err)
			}
			c.Start(&wire.Write{}, nil, func(r *link.Reply) {
				defer answers.Done()
				if r.Free(); r.Err != nil {
					t.Error(r.Err)
				}
			})
		})
	}
	send()
	first, old := <-arrived, p.live.Load()
	s.leaveFallback(old)
	eventually(t, "the change begins", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.dialing || p.conn != old
	})
	send()
	if time.Sleep(50 * time.Millisecond); len(arrived) > 0 {
		t.Error("a write has overtaken another one")
	}
	first.Reply(nil, nil, nil)
	second := <-arrived
	if second.Conn() == first.Conn() {
		t.Error("the old connection is still used")
	}
	second.Reply(nil, nil, nil)
	answers.Wait()
}

// A heartbeat replaces the addresses, also the one that precedes the first report.
func TestEachHeartbeatHasTheAddresses(t *testing.T) {
	m := newMaster(t)
	beats := make(chan wire.Beat, 1000)
	serve := link.HandlerFunc(func(c *link.Conn, r *link.Request) {
		if b := new(wire.Beat); r.Kind == wire.KindBeat && r.Decode(b) == nil {
			beats <- *b
		}
		m.serve(c, r)
	})
	cfg := testConfig(t, m, t.TempDir())
	front, err := link.Listen("127.0.0.1:0", link.Config{Key: cfg.Key, Role: wire.RoleMaster}, link.Only(serve, wire.RoleChunkd))
	if err != nil {
		t.Fatal(err)
	}
	defer front.Close()
	cfg.Masters, cfg.Addresses = []string{front.Addr().String()}, []string{"other:1"}
	startWith(t, cfg)
	for i := range 2 {
		if b := <-beats; !slices.Equal(b.Addrs, cfg.Addresses) {
			t.Errorf("heartbeat %d has %v", i, b.Addrs)
		}
	}
}

func TestCheckAddresses(t *testing.T) {
	for addr, good := range map[string]bool{
		"192.0.2.1:1": true, "[fe80::1%eth0]:1": true, "1st.example:1": true, "192.0.2.313:1": false, "0.0.0.0:1": false, "[::]:1": false,
	} {
		if err := checkAddresses([]string{addr}); (err == nil) != good {
			t.Errorf("%s: %v", addr, err)
		}
	}
}
