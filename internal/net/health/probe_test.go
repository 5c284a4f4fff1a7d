package health

import (
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// The MTU is blamed only if small probes are answered: a busy master makes handshakes, and answers none.
// Nor does a probe without an answer show that a loss has ended.
func TestBusyServerIsNoLossOfPackets(t *testing.T) {
	for name, want := range map[string]wire.FaultKind{"busy": 0, "gives up": 0, "lossy": wire.FaultLargeIn} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := link.Config{Key: make([]byte, 32), Role: wire.RoleMaster, Log: slog.New(slog.DiscardHandler)}
			var stuck atomic.Pointer[link.Conn]
			serve := func(c *link.Conn, r *link.Request) {
				defer r.Free()
				m := new(wire.Probe)
				if name == "busy" || r.Decode(m) != nil || m.Echo != 0 {
					stuck.Store(c)
					return
				}
				if old := stuck.Swap(nil); old != nil && name == "gives up" {
					hangUp(old)
				}
				r.Reply(&wire.ProbeReply{}, nil, nil)
			}
			srv, err := link.Listen("127.0.0.1:0", cfg, link.Only(link.HandlerFunc(serve), wire.RoleMount))
			if err != nil {
				t.Fatal(err)
			}
			defer srv.Close()
			cfg.Role = wire.RoleMount
			to := Master(srv.Addr().String())
			if got, err := CheckPath(t.Context(), cfg, to); got != want {
				t.Errorf("fault %v, want %v: %v", got, want, err)
			}
			m := New(cfg)
			m.Redial = func(wire.Replica, error) {}
			m.checked(to, time.Now(), finding{fault: wire.FaultLargeIn})
			if m.check(t.Context(), to); m.finding(to).fault != wire.FaultLargeIn {
				t.Error("a known loss is forgotten")
			}
		})
	}
}

func TestBusyMasterIsSpared(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0") // it gets to no handshake
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	m, to := New(link.Config{Key: make([]byte, 32), Role: wire.RoleMount}), Master(ln.Addr().String())
	m.check(t.Context(), to)
	m.Doubt(to)
	if paths, _ := m.due(time.Now()); len(paths) > 0 {
		t.Error("it is probed again at the next late ping")
	}
}
