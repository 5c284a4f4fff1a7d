package client

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/process"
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
	f := trashedFile{t: t, cluster: startLongLeased(t, 1)}
	f.master = startProxy(t, f.cluster.ClientAddr)
	c := f.cluster.connect(func(cfg *Config) { cfg.Masters = []string{f.master.ln.Addr().String()} })
	_, err := c.SetAttr(bg, c.Root(), wire.SetAttr{Valid: inode.SetTrash, Trash: 3600})
	noError(t, err)
	f.dir = alone(t, c, "d")
	_, f.File, err = c.Create(bg, wire.Make{Parent: f.dir, Name: "f", Mode: 0o644}, syscall.O_RDWR)
	noError(t, err)
	noError(t, c.async.drain(bg))
	c.withNode(f.dir, func(n *node) { n.proto.Changed = c.now() + int64(time.Hour) }) // it keeps W however slow the test is
	return f
}

// removeAnd runs then before the master's answer to the removal has arrived.
func (f trashedFile) removeAnd(then func()) {
	f.master.late.Lock()
	defer f.master.late.Unlock()
	ctx, cancel := context.WithTimeout(bg, process.Patience)
	defer cancel()
	noError(f.t, f.c.Remove(ctx, f.dir, "f", false))
	then()
}

// endLease leaves W without a lease, for whose sake the master would keep it.
func (f trashedFile) endLease() {
	f.c.Inform(bg, f.Ino())
	noError(f.t, f.n.enter(bg, inode.W))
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
		lost, _ = f.n.file().Failure()
		return !f.n.data.Pending()
	})
	noError(f.t, lost)
	return f.cluster.connect(nil)
}

func TestTrashGetsFileClosedDuringItsRemoval(t *testing.T) {
	f := newTrashedFile(t)
	write(t, f.File, []byte("kept"), 0)
	f.removeAnd(func() { noError(t, f.Close()) })
	other, err := f.delivered().OpenFile(bg, f.Ino(), syscall.O_RDONLY)
	noError(t, err)
	if got := string(read(t, other, 0, 100)); got != "kept" {
		t.Errorf("the trash has %q", got)
	}
}

func TestUnmountHoldsTrashedFileUntilItIsDelivered(t *testing.T) {
	f := newTrashedFile(t)
	f.endLease()
	f.removeAnd(func() {})
	noError(t, f.c.async.drain(bg))
	withoutCommit(t, f.n, func() {
		noError(t, f.chmod(bg))
		noError(t, f.Close())
		f.c.closing.Store(true)
		f.c.releaseAll()
		f.c.closing.Store(false)
	})
	if mode := attr(t, f.delivered(), f.Ino()).Mode; mode != 0o600 {
		t.Errorf("the trash has mode %o, want 600", mode)
	}
}

// The master forgets the W of a removed file that nobody holds, and so would refuse an async change of it.
func TestRemovedFileIsNotChangedWithoutHold(t *testing.T) {
	f := newTrashedFile(t)
	noError(t, f.Close())
	f.endLease()
	f.removeAnd(func() {
		ctx, cancel := context.WithCancel(bg)
		if cancel(); f.chmod(ctx) == nil {
			t.Error("chmod has succeeded without the master")
		}
	})
}

// referringKernel refers to every inode, as by O_PATH, until it drops them.
type referringKernel struct{ dropped atomic.Bool }

func (*referringKernel) Entry(inode.Ino, string) {}
func (*referringKernel) Attr(inode.Ino)          {}
func (*referringKernel) Data(inode.Ino)          {}

func (k *referringKernel) Uses(inode.Ino) (uses, sure bool) { return !k.dropped.Load(), true }

func TestOrphanOfAnotherMountGetsWritesAfterTheKernelHasUsedIt(t *testing.T) {
	cl, kernel := startCluster(t, 1, false), new(referringKernel)
	c := cl.connect(func(cfg *Config) { cfg.Notify = kernel })
	f := create(t, c, "f")
	other := open(t, cl.connect(nil), "f")
	noError(t, c.Remove(bg, c.Root(), "f", false))
	write(t, f, []byte("kept"), 0)
	withoutCommit(t, f.n, func() {
		noError(t, f.Close())
		c.releaseAll()
		kernel.dropped.Store(true)
		c.releaseAll()
	})
	if got := string(read(t, other, 0, 100)); got != "kept" {
		t.Errorf("the other mount reads %q", got)
	}
}

// withoutCommit keeps the background from committing a file during do.
func withoutCommit(t *testing.T, n *node, do func()) {
	eventually(t, "no Commit is in work", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.file().Claim()
	})
	do()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data.Unclaim()
}
