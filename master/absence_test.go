package master

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// ofLoop returns what f finds on the loop of m.
func ofLoop(m *Master, f func(*loop) bool) (found bool) {
	onLoop(m, func(l *loop) { found = f(l) })
	return found
}

// fallSilent has the session of a mount expire.
func (mt *mount) fallSilent(m *Master) {
	mt.t.Helper()
	mt.conn.Close()
	eventually(mt.t, "the session has expired", func() bool {
		return ofLoop(m, func(l *loop) bool {
			s := l.sessions[mt.session.Session]
			if !s.expiring {
				s.seen = l.now.Add(-2 * l.cfg.SessionLease)
			}
			return s.gone()
		})
	})
}

func patientConfig(t *testing.T) Config {
	cfg := testConfig(t, t.TempDir())
	cfg.SessionLease, cfg.SessionKeep = time.Minute, 0
	return cfg
}

// A new leader does not wait for an expired session, but for one that has come back.
func TestGraceWithAnExpiredSession(t *testing.T) {
	cfg := patientConfig(t)
	m := startMaster(t, cfg)
	a := newMount(t, m)
	a.fallSilent(m)
	for _, back := range []bool{false, true} {
		m.Close()
		m = startMaster(t, cfg)
		eventually(t, "it leads", m.loop.published.ready.Load)
		if waits := ofLoop(m, (*loop).inGrace); waits != back {
			t.Errorf("the mount was back: %v; the leader waits: %v", back, waits)
		}
		if _, err := a.again(m); err != nil {
			t.Fatal(err)
		}
	}
}

// Async operations from before an outage destroy nothing that another mount has made or written since.
func TestOvertakenAsyncOperations(t *testing.T) {
	m := startMaster(t, patientConfig(t))
	a, b, root := newMount(t, m), newMount(t, m), inode.Root
	inos := map[string]inode.Ino{}
	for _, name := range []string{"tmp", "chmod", "written", "replaced", "untouched"} {
		inos[name] = a.mkfile(root, name).Ino
	}
	a.getattr(root)
	early := wire.Early{Time: time.Now().UnixNano()}
	a.fallSilent(m)
	b.must(&wire.SetAttr{Ino: inos["chmod"], Valid: wire.SetMode, Mode: 0o700}, nil)
	b.must(&wire.SetAttr{Ino: inos["written"], Valid: wire.SetMtimeNow}, nil)
	b.must(&wire.Remove{Parent: root, Name: "replaced", Ino: inos["replaced"]}, nil)
	b.mkfile(root, "replaced")
	b.mkfile(root, "made")
	a, err := a.again(m)
	if err != nil {
		t.Fatal(err)
	}
	a.fallSilent(m) // the link flaps
	if a, err = a.again(m); err != nil {
		t.Fatal(err)
	}
	over := func(name string) *wire.Rename {
		return &wire.Rename{Parent: root, Name: "tmp", NewParent: root, NewName: name, Ino: inos[name], Early: early}
	}
	for _, name := range []string{"chmod", "written", "replaced", "made"} {
		a.fails(over(name), status.Exists)
		a.fails(&wire.Rename{Parent: root, Name: name, NewParent: root, NewName: "free", Early: early}, status.Exists)
		a.fails(&wire.Remove{Parent: root, Name: name, Ino: inos[name], Early: early}, status.Exists)
	}
	a.fails(&wire.SetAttr{Ino: inos["written"], Valid: wire.SetMtime, Early: early}, status.Exists)
	a.must(over("untouched"), nil)
	a.must(&wire.Remove{Parent: root, Name: "written"}, nil) // a program waits for this one
}
