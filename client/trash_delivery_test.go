package client

import (
	"context"
	"syscall"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// trashedFile is an open file under a trash, whose removal is async.
type trashedFile struct {
	*File
	t       *testing.T
	cluster *cluster
	master  *proxy
	dir     inode.Ino
}

func newTrashedFile(t *testing.T) trashedFile {
	f := trashedFile{t: t, cluster: startCluster(t, 1, false)}
	f.master = startProxy(t, f.cluster.ClientAddr)
	c := f.cluster.connect(func(cfg *Config) { cfg.Masters = []string{f.master.ln.Addr().String()} })
	_, err := c.SetAttr(bg, c.Root(), wire.SetAttr{Valid: inode.SetTrash, Trash: 3600})
	f.must(err)
	f.dir = alone(t, c, "d")
	_, f.File, err = c.Create(bg, wire.Make{Parent: f.dir, Name: "f", Mode: 0o644}, syscall.O_RDWR)
	f.must(err)
	f.must(c.early.drain(bg))
	return f
}

func (f trashedFile) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// removeAnd runs then before the master's answer to the removal has arrived.
func (f trashedFile) removeAnd(then func()) {
	f.master.late.Lock()
	defer f.master.late.Unlock()
	f.must(f.c.Remove(bg, f.dir, "f", false))
	then()
}

// endLease leaves W without a lease, for whose sake the master would keep it.
func (f trashedFile) endLease() {
	f.c.Inform(bg, f.Ino())
	f.must(f.n.enter(bg, inode.W))
	f.n.leave(inode.W)
	f.n.mu.Unlock()
}

func (f trashedFile) chmod(ctx context.Context) error {
	_, err := f.c.SetAttr(ctx, f.Ino(), wire.SetAttr{Valid: wire.SetMode, Mode: 0o600})
	return err
}

// delivered waits until the master has all changes, and returns another client.
func (f trashedFile) delivered() *Client {
	f.t.Helper()
	var lost error
	eventually(f.t, "the changes are delivered", func() bool {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		lost, _ = f.n.data.Failure()
		return !f.n.data.Pending()
	})
	f.must(lost)
	return f.cluster.connect(nil)
}

func TestTrashGetsFileClosedDuringItsRemoval(t *testing.T) {
	f := newTrashedFile(t)
	write(t, f.File, []byte("kept"), 0)
	f.removeAnd(func() { f.must(f.Close()) })
	other, err := f.delivered().OpenFile(bg, f.Ino(), syscall.O_RDONLY)
	f.must(err)
	if got := string(read(t, other, 0, 100)); got != "kept" {
		t.Errorf("the trash has %q", got)
	}
}

func TestUnmountHoldsTrashedFileUntilItIsDelivered(t *testing.T) {
	f := newTrashedFile(t)
	f.endLease()
	f.removeAnd(func() {})
	f.must(f.c.early.drain(bg))
	eventually(t, "no Commit can leave", func() bool {
		f.n.mu.Lock()
		defer f.n.mu.Unlock()
		return f.n.data.Claim()
	})
	f.must(f.chmod(bg))
	f.must(f.Close())
	f.c.closing.Store(true)
	f.c.releaseAll()
	f.c.closing.Store(false)
	f.n.mu.Lock()
	f.n.data.Unclaim()
	f.n.mu.Unlock()
	if mode := attr(t, f.delivered(), f.Ino()).Mode; mode != 0o600 {
		t.Errorf("the trash has mode %o, want 600", mode)
	}
}

// The master forgets the W of a removed file that nobody holds, and so would refuse an async change of it.
func TestRemovedFileIsNotChangedWithoutHold(t *testing.T) {
	f := newTrashedFile(t)
	f.must(f.Close())
	f.endLease()
	f.removeAnd(func() {
		ctx, cancel := context.WithCancel(bg)
		if cancel(); f.chmod(ctx) == nil {
			t.Error("chmod has succeeded without the master")
		}
	})
}
