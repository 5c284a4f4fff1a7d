package master

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// equalCopies checks that chunkservers have the same bytes of each chunk of which they have the same version, and counts those.
// What a fake has copied from another server has none.
func equalCopies(t *testing.T, a, b *fakeChunkd) (n int) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, c := range a.copies {
		if d, ok := b.copyOf(id); ok && d.version == c.version && d.bytes != "" && c.bytes != "" {
			if n++; c.bytes != d.bytes {
				t.Errorf("chunk %v at version %d: one copy has %q, the other one %q", id, c.version, c.bytes, d.bytes)
			}
		}
	}
	return n
}

// TestSnapshotOfDeadWriter: a mount has died while it wrote, and its copies differ. The snapshot waits until they are
// equal, and so are the clones.
func TestSnapshotOfDeadWriter(t *testing.T) {
	t.Parallel()
	slow(t)
	cfg := testConfig(t, t.TempDir())
	cfg.keepAttached = true
	m, servers := cluster(t, cfg, 2)
	servers[0].mu.Lock()
	servers[0].fetched = "synced and more" // its copy may be repaired before it is cloned
	servers[0].mu.Unlock()
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	dir := b.mkdir(inode.Root, "d").Ino
	var e wire.EntryReply
	a.must(&wire.Make{Parent: dir, Name: "f", What: inode.File, Mode: 0o644, Open: true, Lease: true}, &e)
	for _, s := range servers {
		s.noted(e.Chunks[0], "synced", wire.Note{Size: 6, Mtime: 1})
	}
	servers[1].wrote(e.Chunks[0], " and more")
	a.conn.Close()
	comes(t, "the snapshot", b.copyTree(dir, "copy"))
	if b.acquire(e.Attr.Ino, inode.W)&inode.W == 0 {
		t.Fatal("the file cannot be written any more")
	}
	var r wire.LeaseReply
	b.must(&wire.Lease{Ino: e.Attr.Ino, Count: 1}, &r)
	if len(r.Chunks) != 1 || r.Chunks[0].Chunk == e.Chunks[0].Chunk {
		t.Fatalf("after a snapshot the lease is %+v", r)
	}
	if c, ok := on(servers, r.Chunks[0].Replicas[0]).copyOf(r.Chunks[0].Chunk); !ok || c.bytes != "synced and more" {
		t.Errorf("the clone is %+v", c)
	}
	equalCopies(t, servers[0], servers[1])
}

// rewriter writes a file again and again, as a mount does: it gives W back when it is done with what it has begun.
type rewriter struct {
	*mount
	ino  inode.Ino
	busy sync.Mutex // while it writes
	size uint64

	recalled atomic.Bool // since it last asked for W; the master may not have the answer yet
}

// once writes something, if it may.
func (w *rewriter) once(servers []*fakeChunkd, text string) (wrote bool, err error) {
	w.recalled.Store(false)
	var got wire.AttrReply
	if err := w.call(&wire.Acquire{Ino: w.ino, Rights: inode.W}, &got); err != nil {
		return false, err
	}
	w.busy.Lock()
	defer w.busy.Unlock()
	if got.Rights&inode.W == 0 || w.recalled.Load() {
		return false, nil
	}
	var r wire.LeaseReply
	if err := w.call(&wire.Lease{Ino: w.ino, Count: 1}, &r); status.CodeOf(err) == status.NoLease {
		return false, nil // W has been revoked since
	} else if err != nil || len(r.Chunks) == 0 { // or while the lease was logged
		return false, err
	}
	write(servers, r.Chunks[0], text)
	w.size += uint64(len(text))
	ended := []wire.LeaseEnd{{Chunk: r.Chunks[0].Chunk, Version: r.Chunks[0].Version, Written: true}}
	return true, w.call(&wire.Commit{Files: []wire.CommitFile{{Ino: w.ino, Size: w.size, Mtime: 1, Ended: ended}}}, &wire.CommitReply{})
}

// TestSnapshotsWhileWritten: chunks are cloned, and written, while snapshots are made without pause. No original changes
// while its clones are made: that would be another one on each server.
func TestSnapshotsWhileWritten(t *testing.T) {
	t.Parallel()
	m, servers := cluster(t, testConfig(t, t.TempDir()), 2)
	b := newMount(t, m).keepAlive()
	dir := b.mkdir(inode.Root, "d").Ino
	var writing sync.WaitGroup
	var stop atomic.Bool
	for i := range 3 {
		w := &rewriter{mount: newMount(t, m).keepAlive()}
		w.ino = b.mkfile(dir, fmt.Sprint(i)).Ino
		w.set(func() {
			w.before = func(wire.RecallItem) {
				w.busy.Lock()
				defer w.busy.Unlock()
				w.recalled.Store(true)
			}
		})
		writing.Go(func() {
			for n := 0; !stop.Load(); {
				wrote, err := w.once(servers, fmt.Sprintf("%d,%d ", i, n))
				if err != nil {
					t.Errorf("writer %d: %v", i, err)
					return
				}
				if wrote {
					n++
				}
			}
		})
	}
	for i := range 40 {
		comes(t, "a snapshot", b.copyTree(dir, fmt.Sprint("copy-", i)))
	}
	stop.Store(true)
	writing.Wait()
	clones := servers[0].ordered(wire.KindClone)
	if n := equalCopies(t, servers[0], servers[1]); n < clones || clones == 0 {
		t.Errorf("%d equal copies after %d clones", n, clones)
	}
}
