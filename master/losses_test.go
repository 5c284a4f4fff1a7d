package master

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// awaitFiles waits for an event about files, and compares it.
func awaitFiles(t *testing.T, m *Master, kind wire.EventKind, text string) {
	t.Helper()
	o := newTool(t, m)
	var list wire.EventList
	eventually(t, "the files are named", func() bool {
		o.must(wire.AskEvents, wire.EventsArgs{Kind: "files"}, &list)
		return len(list.Events) > 0
	})
	if len(list.Events) != 1 || list.Events[0].Kind != kind || list.Events[0].Text != text {
		t.Errorf("%+v, want %s: %s", list.Events, kind, text)
	}
}

func TestLostWritesOfOthers(t *testing.T) {
	x := newTwoSides(t, nil)
	files := []inode.Ino{x.secret.file, x.own.file, 1 << 40, x.own.file}
	names := []wire.LostName{{Dir: x.secret.dir, Name: "f"}, {Dir: x.own.dir, Name: "../f"}, {Dir: x.own.dir, Name: "f"}}
	x.guest(t, wire.CredentialArgs{}).must(asking(wire.AskLostWrites, wire.LostWritesArgs{Inos: files, Names: names}), nil)
	awaitFiles(t, x.m, wire.EventFilesLostWrites, `"/own/f", "/own/own-file"`)
}

// TestFilesOfAnEndedWriterAreNamed: the session of a host that has crashed is ended by its next mount.
func TestFilesOfAnEndedWriterAreNamed(t *testing.T) {
	t.Parallel()
	m := startMaster(t, testConfig(t, t.TempDir()))
	newChunkd(t, m, 1)
	mt := newMount(t, m)
	mt.mkfile(inode.Root, "not written")
	for _, name := range []string{"a", "b"} {
		ino := mt.mkfile(inode.Root, name).Ino
		mt.acquire(ino, inode.R|inode.W)
		mt.must(&wire.Lease{Ino: ino, Count: 2}, nil)
	}
	mt.conn.Close()
	next := dialMount(t, m)
	next.must(&wire.SessionOpen{Session: mt.session.Session, Try: 1 << 60, Path: "/", Finish: true}, nil)
	next.must(&wire.SessionClose{}, nil)
	awaitFiles(t, m, wire.EventFilesUnsynced, `"/a", "/b"`)
}
