package session

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

var testKey = []byte("0123456789abcdef0123456789abcdef")

// fakeMaster leads, and answers what a session asks by itself. All other requests wait until the test
// takes them.
type fakeMaster struct {
	srv   *link.Server
	asked chan *link.Request

	mu      sync.Mutex
	session uint64 // that it knows
	whos    int
	closing bool // pings are refused
	refused int  // so many
	standby bool
	others  []string // the masters that it names
}

func startMaster(t *testing.T, addr string, session uint64) *fakeMaster {
	t.Helper()
	return startMasterWithout(t, addr, session, 0)
}

func startMasterWithout(t *testing.T, addr string, session uint64, omit wire.Features) *fakeMaster {
	t.Helper()
	m := &fakeMaster{session: session, asked: make(chan *link.Request, 100)}
	cfg := link.Config{Key: testKey, Role: wire.RoleMaster, Log: slog.New(slog.DiscardHandler), Omit: omit}
	eventually(t, "the address is free", func() bool {
		srv, err := link.Listen(addr, cfg, link.Only(link.HandlerFunc(m.serve), wire.RoleMount))
		m.srv = srv
		return err == nil
	})
	t.Cleanup(m.stop)
	return m
}

func (m *fakeMaster) stop() { _ = m.srv.Close() }

// asks is how often it was asked who leads.
func (m *fakeMaster) asks() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.whos
}

func (m *fakeMaster) serve(_ *link.Conn, r *link.Request) {
	switch r.Kind {
	case wire.KindWho:
		m.who(r)
	case wire.KindClock:
		r.Reply(&wire.Clock{Time: time.Now().UnixNano()}, nil, nil)
	case wire.KindKnowsNotes:
		r.Reply(&wire.Empty{}, nil, nil)
	case wire.KindPing:
		m.ping(r)
	case wire.KindSessionOpen:
		m.open(r)
	default:
		m.asked <- r
		return
	}
	r.Free()
}

func (m *fakeMaster) who(r *link.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var who wire.Who
	if r.Decode(&who) == nil && who.WaitMillis > 0 { // a scout asks
		if m.whos++; m.standby {
			return
		}
	}
	r.Reply(&wire.WhoReply{Leads: !m.standby, Epoch: 1, Masters: m.others}, nil, nil)
}

func (m *fakeMaster) ping(r *link.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closing {
		m.refused++
		r.Fail(status.Errorf(status.Stale, "there is no session on this connection"))
		return
	}
	r.Reply(&wire.PingReply{}, nil, nil)
}

func (m *fakeMaster) open(r *link.Request) {
	var open wire.SessionOpen
	if err := r.Decode(&open); err != nil {
		r.Fail(err)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.standby {
		r.Fail(status.Again)
		return
	}
	if open.Session != 0 && open.Session != m.session {
		r.Fail(status.Errorf(status.Stale, "session %d", open.Session))
		return
	}
	r.Reply(&wire.SessionReply{Session: m.session, Root: 1, LeaseMillis: 1000, Epoch: 1, Cluster: "c"}, nil, nil)
}

// next returns the next request of the kind of req, decoded into it.
func (m *fakeMaster) next(t *testing.T, req wire.Message) *link.Request {
	t.Helper()
	select {
	case r := <-m.asked:
		if err := r.Decode(req); err != nil {
			t.Fatal(err)
		}
		r.Free()
		return r
	case <-time.After(latency.Bound(20 * time.Second)):
		t.Fatalf("no %T comes", req)
		return nil
	}
}

// testOwner notes what it hears, in order.
type testOwner struct {
	mu    sync.Mutex
	heard []string
}

func (o *testOwner) hear(what string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.heard = append(o.heard, what)
}

func (o *testOwner) all() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return append([]string(nil), o.heard...)
}

func (o *testOwner) Describe(*wire.SessionOpen) { o.hear("describe") }
func (o *testOwner) Began(uint64, string)       { o.hear("began") }
func (o *testOwner) Kept([]wire.Held)           { o.hear("kept") }
func (o *testOwner) Lost()                      { o.hear("lost") }
func (o *testOwner) Serve(r *link.Request)      { o.hear("revoked"); r.Reply(nil, nil, nil); r.Free() }
func (o *testOwner) Ping() func(*link.Reply)    { return func(*link.Reply) {} }

func (o *testOwner) Woke(alive bool) {
	if alive {
		o.hear("woke")
	} else {
		o.hear("woke without a lease")
	}
}

// connect opens a session with the master at addr that is closed with the test.
func connect(t *testing.T, addr string) (*Session, *testOwner) {
	t.Helper()
	o := &testOwner{}
	s := New(testConfig(addr), o)
	t.Cleanup(s.Close)
	ctx, cancel := context.WithTimeout(t.Context(), latency.Bound(20*time.Second))
	defer cancel()
	if err := s.Open(ctx); err != nil {
		t.Fatal(err)
	}
	return s, o
}

func testConfig(addr string) Config {
	return Config{
		Masters: []string{addr}, Host: "test",
		Link: link.Config{Key: testKey, Role: wire.RoleMount, Want: wire.RoleMaster, Log: slog.New(slog.DiscardHandler), Metrics: metrics.NewSet()},
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(latency.Bound(20 * time.Second)); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not in time: %s", what)
		}
	}
}
