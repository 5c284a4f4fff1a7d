package master

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// lastingConfig is for tests in which no session may expire.
func lastingConfig(t *testing.T, dir string) Config {
	cfg := testConfig(t, dir)
	cfg.SessionLease, cfg.SessionKeep = time.Hour, time.Hour
	return cfg
}

// againWithFilter is again for a mount that has cached some inodes, and names none.
func (mt *mount) againWithFilter(m *Master, cached ...inode.Ino) *mount {
	mt.t.Helper()
	open := &wire.SessionOpen{Session: mt.session.Session, Cached: inode.NewFilter(1000)}
	for _, ino := range cached {
		open.Cached.Add(ino)
	}
	next := dialMount(mt.t, m)
	next.seq = mt.seq
	next.must(open, &next.session)
	return next
}

func chmodOf(ino inode.Ino) *wire.SetAttr {
	return &wire.SetAttr{Ino: ino, Valid: wire.SetMode, Mode: 0o600}
}

// TestUnlistedAreRevoked: a change waits for a mount whose filter has the inode, before and after its list has come,
// and for no other.
func TestUnlistedAreRevoked(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := startMaster(t, lastingConfig(t, dir))
	a, b := newMount(t, m), newMount(t, m)
	sub, other := b.mkdir(inode.Root, "d").Ino, b.mkfile(inode.Root, "other").Ino
	early, late, written := b.mkfile(sub, "early").Ino, b.mkfile(sub, "late").Ino, b.mkfile(sub, "written").Ino
	kill(m)

	m = startMaster(t, lastingConfig(t, dir))
	a.againWithFilter(m, sub) // its answer is lost
	a, b = a.againWithFilter(m, sub, early, late, written), b.againWithFilter(m)
	if !a.session.KeptCached {
		t.Fatal("the mount has lost its cache")
	}
	waitsForA := func(what string, req, reply wire.Message) {
		t.Helper()
		a.keepWriting()
		done := b.start(req, reply)
		eventually(t, what+" revokes", func() (asked bool) { a.set(func() { asked = len(a.held) > 0 }); return asked })
		waits(t, what, done)
		a.letGo()
		comes(t, what, done)
	}
	waitsForA("chmod", chmodOf(early), &wire.AttrReply{})
	waitsForA("a write", &wire.Acquire{Ino: written, Rights: inode.W}, &wire.AttrReply{})
	waitsForA("a create", &wire.Make{Parent: sub, Name: "new", What: inode.File}, &wire.EntryReply{})
	b.must(chmodOf(early), &wire.AttrReply{})
	b.must(chmodOf(other), &wire.AttrReply{})
	if a.recalled(early) != 1 || a.recalled(other) != 0 {
		t.Errorf("revocations: %+v", a.recalls)
	}
	(<-a.asked).Reply(&wire.CachedPage{Inos: []inode.Ino{late}}, nil, nil)
	a.must(&wire.Ping{}, nil)
	waitsForA("chmod after the list", chmodOf(late), &wire.AttrReply{})
	if a.againWithFilter(m, other).session.KeptCached {
		t.Error("a filter counts after the list")
	}
}
