package master

import (
	"context"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// TestNothingOvertakesQueuedReplies has the loop grant R in a busy turn, and send something itself before that ends.
func TestNothingOvertakesQueuedReplies(t *testing.T) {
	t.Parallel()
	for name, follow := range map[string]func(l *loop, s *session){
		"revocation": func(l *loop, s *session) { l.caps.Revoke(nil, s.id, inode.Root, 0) },
		"reply":      nil,
		"rule": func(l *loop, s *session) {
			confinedMount{l, s}.Conn().Tell(&wire.RuleChange{}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, t.TempDir())
			cfg.SessionLease = 1 << 40
			m, heard := startMaster(t, cfg), make(chan string, 3)
			conn, err := link.Dial(context.Background(), "tcp", m.ClientAddr().String(),
				link.Config{Key: testKey, Role: wire.RoleMount, Want: wire.RoleMaster},
				link.HandlerFunc(func(_ *link.Conn, r *link.Request) { r.Free(); heard <- "other" }))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			mt := &mount{t: t, conn: conn}
			mt.must(&wire.SessionOpen{Host: "host", Mount: "/mnt"}, &mt.session)
			// This holds the requests back. Without exact summaries no tick asks what the made-up session may hold.
			onLoop(m, func(l *loop) { l.grace.missing, l.grace.exact = []*session{{state: sessionAttached}}, false })
			conn.Start(&wire.GetAttr{Ino: inode.Root}, nil, func(r *link.Reply) { r.Free(); heard <- "grant" })
			if follow == nil {
				conn.Start(&wire.ListXattr{Ino: inode.Root}, nil, func(r *link.Reply) { r.Free(); heard <- "other" })
			}
			mt.must(&wire.Ping{}, &wire.PingReply{})
			onLoop(m, func(l *loop) {
				l.hurry = true
				l.checkGrace()
				l.runSoon()
				if l.unsent.count != 1 {
					t.Errorf("%d replies were queued, want 1", l.unsent.count)
				}
				if follow != nil {
					follow(l, l.sessions[mt.session.Session])
				}
			})
			if got := []string{<-heard, <-heard}; !slices.Equal(got, []string{"grant", "other"}) {
				t.Errorf("the mount has heard %v", got)
			}
		})
	}
}
