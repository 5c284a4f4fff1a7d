package routes

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// answer is what a dial meets.
type answer int

const (
	works answer = iota
	blackHole
	refuses
	busy
	mute     // accepts, and says nothing
	nameless // a server of release 0.1.0
)

const (
	limit = 500 * time.Millisecond
	every = 2 * time.Second
)

// site has chunkservers with the addresses 10.NETWORK.0.SERVER in three networks. Network 0 has the primary ones.
type site struct {
	*Table
	networks       [3]atomic.Int32 // an answer each
	noLeader       atomic.Bool
	lookups, dials atomic.Int32
	made           sync.Map // the network of each connection
}

func address(network int, id chunk.Server) string {
	return fmt.Sprintf("10.%d.0.%d:1", network, uint64(id))
}

func newSite(prefer ...netip.Prefix) *site {
	s := new(site)
	s.Table = New(Config{
		Prefer: prefer, Leave: (*link.Conn).Close,
		Link: func() link.Config { return link.Config{Log: slog.New(slog.DiscardHandler)} },
		Ask: func(ctx context.Context, req, reply wire.Message) error {
			if s.lookups.Add(1); s.noLeader.Load() {
				<-ctx.Done()
				return status.Timeout
			}
			id := req.(*wire.Addresses).Server
			reply.(*wire.AddressesReply).Addrs = []string{address(0, id), address(1, id), address(2, id)}
			return nil
		},
	})
	s.connect = func(ctx context.Context, addr string, cfg link.Config) (*link.Conn, error) {
		s.dials.Add(1)
		network := int(IP(addr).As4()[1])
		a := answer(s.networks[network].Load())
		if a != blackHole && a != refuses && cfg.Connected != nil {
			cfg.Connected()
		}
		switch a {
		case refuses:
			return nil, status.Closed
		case blackHole, mute:
			ctx, cancel := context.WithTimeout(ctx, cfg.HandshakeTimeout)
			defer cancel()
			<-ctx.Done()
			return nil, status.Timeout
		case busy:
			time.Sleep(limit / 2)
		case nameless:
			cfg.Omit = wire.Supported
		}
		nc, _ := net.Pipe()
		conn := link.NewManual(nc, wire.RoleChunkd, cfg, nil).Conn
		s.made.Store(conn, network)
		return conn, nil
	}
	return s
}

func (s *site) set(answers ...answer) {
	for i, a := range answers {
		s.networks[i].Store(int32(a))
	}
}

// want dials a chunkserver, which must be reached in a network after some time. Network -1: it must time out.
func (s *site) want(t *testing.T, id chunk.Server, network int, after time.Duration) *link.Conn {
	t.Helper()
	began := time.Now()
	conn, err := s.Dial(t.Context(), wire.Replica{Server: id, Addr: address(0, id)}, link.Config{HandshakeTimeout: limit})
	got, _ := s.made.Load(conn)
	if err == status.Timeout {
		got = -1
	}
	if took := time.Since(began); got != network || took != after {
		t.Fatalf("server %d: network %v after %v (%v), want %d after %v", id, got, took, err, network, after)
	}
	return conn
}

func TestDial(t *testing.T) {
	for name, c := range map[string]struct {
		answers      []answer
		network      int
		first, later time.Duration
	}{
		"primary":     {nil, 0, 0, 0},
		"busy":        {[]answer{busy}, 0, limit / 2, limit / 2},
		"no route":    {[]answer{refuses}, 1, 0, 0},
		"black holes": {[]answer{blackHole, blackHole}, 2, headStart + stagger, 0},
		"mute":        {[]answer{mute, mute}, 2, limit + stagger, 0},
		"old primary": {[]answer{nameless}, 0, 0, 0},
		"old other":   {[]answer{refuses, nameless}, 2, 0, 0},
		"dead":        {[]answer{blackHole, refuses, refuses}, -1, limit, limit},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite()
				s.set(c.answers...)
				s.want(t, 1, c.network, c.first)
				s.want(t, 1, c.network, c.later)
				if synctest.Wait(); c.network == 0 && s.lookups.Load() > 0 {
					t.Error("the leader was asked, though the primary address works")
				}
			})
		})
	}
}

func TestMountReturnsToPrimaryAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite()
		go s.Run(t.Context(), every)
		s.set(refuses)
		conn := s.want(t, 1, 1, 0)
		if time.Sleep(time.Minute); conn.Err() != nil || s.Fault() != nil {
			t.Fatal(conn.Err(), s.Fault())
		}
		s.set(works)
		if time.Sleep(2 * every); conn.Err() == nil {
			t.Error("the connection to the fallback address stays")
		}
		s.want(t, 1, 0, 0)
	})
}

func TestClusterNetworkFailsAndHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const servers = chunk.Server(100)
		s := newSite(netip.MustParsePrefix("10.2.0.0/16"))
		go s.Run(t.Context(), every)
		for id := range servers {
			s.want(t, id, 2, 0)
		}
		s.set(works, works, blackHole)
		if time.Sleep(3 * every); s.Fault() == nil {
			t.Error("an idle chunkserver does not notice the failure")
		}
		time.Sleep(10 * time.Minute)
		s.dials.Store(0)
		if time.Sleep(time.Minute); s.dials.Load() > 150 {
			t.Errorf("%d probes in a minute", s.dials.Load())
		}
		var conns []*link.Conn
		for id := range servers {
			conns = append(conns, s.want(t, id, 0, 0))
		}
		s.set(works, works, works)
		if time.Sleep(3 * every); s.Fault() != nil {
			t.Error(s.Fault())
		}
		for id := range servers {
			if s.want(t, id, 2, 0); conns[id].Err() == nil {
				t.Errorf("the connection to server %d stays in the public network", id)
			}
		}
		s.set(blackHole, blackHole, blackHole)
		if time.Sleep(time.Minute); s.Fault() != nil {
			t.Error("dead servers are blamed on the network: ", s.Fault())
		}
	})
}

func TestSilentLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(netip.MustParsePrefix("10.2.0.0/16"))
		s.want(t, 1, 2, 0)
		time.Sleep(time.Hour)
		s.noLeader.Store(true)
		s.set(refuses, works, refuses)
		s.want(t, 1, 1, lookupWait) // by the last answer
		s.set(works, works, works)
		s.want(t, 2, 0, lookupWait)
		s.noLeader.Store(false)
		go s.Run(t.Context(), every)
		time.Sleep(time.Minute)
		s.want(t, 2, 2, 0)
	})
}

// Other chunkservers of this cluster and of another one have the first addresses of the one that is wanted.
func TestWrongServersAreLeft(t *testing.T) {
	listen := func(key byte, id chunk.Server) string {
		cfg := link.Config{Key: slices.Repeat([]byte{key}, 32), Role: wire.RoleChunkd, Name: id.String}
		srv, err := link.Listen("127.0.0.1:0", cfg, link.Only(nil, wire.RoleMount))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = srv.Close() })
		return srv.Addr().String()
	}
	to, others := wire.Replica{Server: 1, Addr: listen(0, 2)}, []string{listen(9, 1), listen(0, 3), listen(0, 1)}
	table := New(Config{Ask: func(context.Context, wire.Message, wire.Message) error { return status.Closed }})
	table.routes[to] = &route{to: to, announced: others}
	cfg := link.Config{Key: make([]byte, 32), Role: wire.RoleMount, Router: table, HandshakeTimeout: time.Minute}
	conn, err := link.DialServer(t.Context(), to, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, addr := conn.Peer(); addr != others[2] {
		t.Errorf("connected to %s of %v", addr, others)
	}
}

// A mount that gave up here would drop a sound replica.
func TestFirstDialWaitsForBusyLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite()
		ask := s.cfg.Ask
		s.cfg.Ask = func(ctx context.Context, req, reply wire.Message) error {
			time.Sleep(time.Second)
			return ask(ctx, req, reply)
		}
		s.set(refuses)
		s.want(t, 1, 1, time.Second)
	})
}

func TestBusyOrDeadServerIsDialedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(netip.MustParsePrefix("10.0.0.0/16"))
		s.want(t, 1, 0, 0)
		s.set(mute, mute, mute)
		s.want(t, 1, -1, limit)
		time.Sleep(lookupAgain)
		s.cfg.Ask = func(context.Context, wire.Message, wire.Message) error { return status.NotKnown }
		s.set(refuses, blackHole, blackHole)
		_, err := s.Dial(t.Context(), wire.Replica{Server: 1, Addr: address(0, 1)}, link.Config{HandshakeTimeout: limit})
		if status.CodeOf(err) != status.Closed || s.dials.Load() != 3 {
			t.Errorf("%v after %d dials", err, s.dials.Load())
		}
	})
}

func TestFormerPrimaryAddressIsNotProbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite()
		s.set(refuses)
		s.want(t, 1, 1, 0).Close()
		if _, err := s.Dial(t.Context(), wire.Replica{Server: 1, Addr: address(1, 1)}, link.Config{}); err != nil {
			t.Fatal(err)
		}
		if due := s.due(0); len(due) > 0 {
			t.Errorf("%v is probed", due[0].to)
		}
	})
}
