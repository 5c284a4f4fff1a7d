package master

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// TestTablesOfSessionsFollow: what the loop keeps about all sessions together follows a return and an end.
func TestTablesOfSessionsFollow(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, t.TempDir())
	cfg.SessionLease = 1 << 40
	m := startMaster(t, cfg)
	newChunkd(t, m, 1)
	a, b := newMount(t, m), newMount(t, m)
	f, g := a.mkfile(inode.Root, "f").Ino, a.mkfile(inode.Root, "g").Ino
	returnWith := func(mt *mount, open inode.Ino) *mount {
		next, err := mt.again(m, wire.Held{Ino: open, Open: true})
		if err != nil {
			t.Fatal(err)
		}
		next.must(&wire.Ping{}, &wire.PingReply{})
		return next
	}
	openIn := func(ino inode.Ino, want ...uint64) {
		onLoop(m, func(l *loop) {
			if got := slices.Collect(l.caps.Openers(ino)); !slices.Equal(got, want) {
				t.Errorf("inode %d is open in %v, want %v", ino, got, want)
			}
		})
	}
	b, a = returnWith(b, f), returnWith(a, f)
	openIn(f, a.session.Session, b.session.Session)
	a = returnWith(a, g)
	openIn(f, b.session.Session)
	openIn(g, a.session.Session)
	a.must(&wire.SessionClose{}, &wire.Empty{})
	b.must(&wire.SessionClose{}, &wire.Empty{})
	onLoop(m, func(l *loop) {
		if open := slices.Concat(slices.Collect(l.caps.Openers(f)), slices.Collect(l.caps.Openers(g))); len(open) > 0 ||
			len(l.ordered) > 0 || l.unreserved > 0 {
			t.Errorf("without sessions: open %v, %d in order, %d bytes", open, len(l.ordered), l.unreserved)
		}
	})
}
