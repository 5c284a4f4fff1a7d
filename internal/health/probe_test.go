package health

import (
	"log/slog"
	"testing"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// The MTU is blamed only if small probes are answered: a busy master makes handshakes, and answers none.
func TestBusyServerIsNoLossOfPackets(t *testing.T) {
	for name, want := range map[string]wire.FaultKind{"busy": 0, "lossy": wire.FaultLargeIn} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := link.Config{Key: make([]byte, 32), Role: wire.RoleMaster, Log: slog.New(slog.DiscardHandler)}
			serve := func(_ *link.Conn, r *link.Request) {
				defer r.Free()
				if m := new(wire.Probe); name == "lossy" && r.Decode(m) == nil && m.Echo == 0 {
					r.Reply(&wire.ProbeReply{}, nil, nil)
				}
			}
			srv, err := link.Listen("127.0.0.1:0", cfg, link.Only(link.HandlerFunc(serve), wire.RoleMount))
			if err != nil {
				t.Fatal(err)
			}
			defer srv.Close()
			cfg.Role = wire.RoleMount
			if got, err := CheckPath(t.Context(), cfg, Master(srv.Addr().String())); got != want {
				t.Errorf("fault %v, want %v: %v", got, want, err)
			}
		})
	}
}
