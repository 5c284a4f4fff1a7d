package servers

import (
	"context"
	"testing"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func newSet(t *testing.T, most Conns) *Set {
	s := New(link.Config{Key: make([]byte, 32), Role: wire.RoleMount, Want: wire.RoleChunkd, Metrics: metrics.NewSet()}, most)
	t.Cleanup(s.Close)
	return s
}

// TestLanes: few reads share one connection, many use all that there may be, evenly.
func TestLanes(t *testing.T) {
	const block = 1 << 20
	v := newSet(t, Conns{Reads: 4, Writes: 1}).Get(wire.Replica{Server: 1})
	for range 100 {
		l := v.Begin(block)
		if l != Read {
			t.Fatalf("a single read goes to lane %d", l)
		}
		v.End(l, block)
	}
	var used [4]int
	var all []Lane
	for range 40 {
		l := v.Begin(block)
		used[l]++
		all = append(all, l)
	}
	if used != [4]int{10, 10, 10, 10} {
		t.Errorf("40 reads at a time are spread as %v", used)
	}
	if v.Load() != 40*block {
		t.Errorf("%d bytes are to be read", v.Load())
	}
	for _, l := range all {
		v.End(l, block)
	}
	if l := v.Begin(1); l != Read || v.Load() != 1 {
		t.Errorf("the next read goes to lane %d of a server with %d bytes to read", l, v.Load())
	}
}

// TestManyServers: where the work is spread over many servers each gets few connections.
func TestManyServers(t *testing.T) {
	s, all := newSet(t, Conns{Reads: 8, Writes: 4}), 0
	for i := range 1000 {
		v := s.Get(wire.Replica{Server: chunk.Server(i)})
		if i < wideServers && (len(v.reads) != 2*8 || len(v.writes) != 4) || len(v.reads) < 1 || len(v.writes) < 1 {
			t.Errorf("server %d may have %d connections for reads and %d for writes", i, len(v.reads), len(v.writes))
		}
		all += len(v.reads)/2 + len(v.writes) // the other half is made only to pass read-ahead
	}
	if all > 2300 {
		t.Errorf("%d connections to 1000 servers", all)
	}
}

// TestWriter: all that is written to a chunk goes over one connection, and other chunks use others.
func TestWriter(t *testing.T) {
	srv, err := link.Listen("127.0.0.1:0", link.Config{Key: make([]byte, 32), Role: wire.RoleChunkd},
		link.Only(link.HandlerFunc(func(_ *link.Conn, r *link.Request) { r.Free() }), wire.RoleMount))
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Close()
	v := newSet(t, Conns{Reads: 1, Writes: 3}).Get(wire.Replica{Server: 1, Addr: srv.Addr().String()})
	conns := make(map[*link.Conn]bool)
	for id := chunk.ID(1); id <= 30; id++ {
		first, err := v.Writer(context.Background(), id)
		if err != nil {
			t.Fatal(err)
		}
		conns[first] = true
		if again, err := v.Writer(context.Background(), id); again != first || err != nil {
			t.Errorf("chunk %v is written over another connection (%v)", id, err)
		}
	}
	if reads, err := v.Dial(context.Background(), Read); err != nil || conns[reads] {
		t.Errorf("reads wait behind writes (%v)", err)
	}
	if len(conns) != 3 {
		t.Errorf("%d connections for writes", len(conns))
	}
}

// TestWritesTimeOutWhenTheCredentialChanges: they may still arrive, and only after a timeout does their writer have the
// version raised.
func TestWritesTimeOutWhenTheCredentialChanges(t *testing.T) {
	srv, err := link.Listen("127.0.0.1:0", link.Config{Key: make([]byte, 32), Role: wire.RoleChunkd},
		link.Only(link.HandlerFunc(func(_ *link.Conn, r *link.Request) { r.Free() }), wire.RoleMount))
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Close()
	for what, change := range map[string]func(*Set){
		"another key": func(s *Set) { s.SetCredential(new(auth.NewKey())) },
		"encryption":  func(s *Set) { s.RequireEncryption(true) },
	} {
		s := newSet(t, Conns{Reads: 1, Writes: 1})
		conn, err := s.Get(wire.Replica{Server: 1, Addr: srv.Addr().String()}).Writer(context.Background(), 1)
		if err != nil {
			t.Fatal(err)
		}
		answer := make(chan error, 1)
		conn.Start(&wire.Write{Chunk: 1}, nil, func(r *link.Reply) {
			answer <- r.Err
			r.Free()
		})
		change(s)
		if err := <-answer; status.CodeOf(err) != status.Timeout {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// silentRouter is a link.Router to chunkservers that never answer. It adds up how long it may wait for them.
type silentRouter struct{ waited time.Duration }

func (r *silentRouter) Dial(_ context.Context, _ wire.Replica, cfg link.Config) (*link.Conn, error) {
	r.waited += cfg.HandshakeTimeout
	return nil, status.Errorf(status.Timeout, "no answer")
}

// TestDialTimeouts checks without a clock how long a silent chunkserver is waited for. The tests of package client do
// not: outside a soak their clients are patient, so that a busy machine does not look like a server that is away.
func TestDialTimeouts(t *testing.T) {
	for patient, want := range map[bool]time.Duration{false: 500 * time.Millisecond, true: 5 * time.Second} {
		s, router := newSet(t, Conns{Reads: 1, Writes: 1}), new(silentRouter)
		cfg := *s.cfg.Load()
		cfg.Router, s.Patient = router, patient
		s.cfg.Store(&cfg)
		_, err := s.Get(wire.Replica{Server: 1}).Dial(context.Background(), Read)
		if status.CodeOf(err) != status.Timeout || router.waited != want {
			t.Errorf("patient: %v: the dial may take %v, want %v; error: %v", patient, router.waited, want, err)
		}
	}
}
