package master

import (
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// TestChunkserversComeBackDuringGrace: while one mount is missing, another one that is back finds the copies
// of its file, and gets new chunks for it.
func TestChunkserversComeBackDuringGrace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m, servers := cluster(t, testConfig(t, dir), 2)
	a, _ := newMount(t, m), newMount(t, m)
	ino, loc := a.create("f")
	write(servers, loc, "one ")
	a.finish(ino, loc, 4)
	a.acquire(ino, inode.W)
	kill(m)

	cfg := testConfig(t, dir)
	cfg.SessionLease = time.Hour
	m = startMaster(t, cfg)
	a, err := a.again(m, wire.Held{Ino: ino, Rights: inode.R | inode.W, Open: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range servers {
		entered := make(chan error, 1)
		go func() { entered <- s.enter(m) }()
		comes(t, "a chunkserver's welcome", entered)
		s.register(m)
	}
	var reply wire.LeaseReply
	a.must(&wire.Lease{Ino: ino, First: 0, Count: 2}, &reply)
	if len(reply.Chunks) != 2 || len(reply.Chunks[0].Replicas) != 2 || len(reply.Chunks[1].Replicas) != 2 {
		t.Errorf("leases: %+v", reply.Chunks)
	}
	waits(t, "a change of names", a.start(&wire.Make{Parent: inode.Root, Name: "g", What: inode.File}, &wire.EntryReply{}))
}

// The grace time ends before the end of the session is logged. Meanwhile its files must not show a size without its notes.
func TestMissingWriterIsClosedInGrace(t *testing.T) {
	t.Parallel()
	cfg := patientConfig(t)
	m, _ := cluster(t, cfg, 2)
	ino, _ := newMount(t, m).create("f")
	onLoop(nextLeader(t, m, cfg), func(l *loop) {
		waited := l.inGrace()
		l.closeSession(l.ordered[0], "evicted", nil)
		if !waited || l.inGrace() || !l.chunks.Recovery.Unread(ino) {
			t.Errorf("grace before: %t, after: %t; notes are awaited: %t", waited, l.inGrace(), l.chunks.Recovery.Unread(ino))
		}
	})
}
