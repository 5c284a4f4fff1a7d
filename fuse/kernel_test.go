package fuse

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/options"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/statino"
	"github.com/varvefs/varve/test/rig/latency"
)

// tree is a file system of one directory with files of zeros, for watching what
// the kernel asks after a notification. It keeps the books that the Invalidator
// needs, as the true file system does.
type tree struct {
	gofuse.RawFileSystem
	n       *cache.Invalidator
	server  *Server
	replies *cache.Replies

	*fusetest.Recorder

	size atomic.Uint64 // of the file

	lender treeLender
}

const treeFile = 100 // node of every name but "dir" and "none"

func (f *tree) attr(out *gofuse.Attr, node uint64) {
	a := inode.Attr{Ino: inode.Ino(node), Kind: inode.File, Mode: 0o644, Nlink: 1, Size: f.size.Load()}
	if node == 1 || node == 2 {
		a.Kind, a.Mode = inode.Dir, 0o755
	}
	abi.FillAttr(out, &a, statino.Numbering{})
}

func (f *tree) entry(out *gofuse.EntryOut, node uint64, cacheable bool) {
	out.NodeId, out.Generation = node, 1
	if cacheable {
		out.SetEntryTimeout(f.n.Dirs.TTL())
	}
	out.SetAttrTimeout(f.n.Inodes.Get(inode.Ino(node)).Named(time.Hour))
	f.attr(&out.Attr, node)
}

func (f *tree) Lookup(cancel <-chan struct{}, h *gofuse.InHeader, name string, out *gofuse.EntryOut) gofuse.Status {
	f.n.Dirs.BeginLook(inode.Ino(h.NodeId))
	ctx := f.server.fs.context(cancel, h)
	ctx.Waits()
	f.Enter("lookup " + name)
	cacheable := f.n.Dirs.EndLook(inode.Ino(h.NodeId), h)
	switch {
	case f.server.fs.isProbe(name):
		out.SetEntryTimeout(time.Hour)
	case name == "dir":
		f.entry(out, 2, cacheable)
	case strings.HasPrefix(name, "none") && cacheable && f.n.Dirs.Absent.Load():
		out.SetEntryTimeout(f.n.Dirs.TTL())
	case strings.HasPrefix(name, "none"):
		return gofuse.ENOENT
	case strings.HasPrefix(name, "other"):
		f.entry(out, treeFile+1, cacheable)
	default:
		f.entry(out, treeFile, cacheable)
	}
	return gofuse.OK
}

func (f *tree) GetAttr(_ <-chan struct{}, in *gofuse.GetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	f.n.Dirs.AwaitExpired(context.Background(), inode.Ino(in.NodeId), in.Pid)
	q := f.n.Inodes.Question(inode.Ino(in.NodeId), isize.Stat, &in.InHeader)
	f.Enter(fmt.Sprintf("getattr %d", in.NodeId))
	if !f.n.Dirs.Pending(inode.Ino(in.NodeId)) {
		out.SetTimeout(q.Answer(time.Hour))
	}
	f.attr(&out.Attr, in.NodeId)
	return gofuse.OK
}

func (f *tree) Mkdir(_ <-chan struct{}, in *gofuse.MkdirIn, name string, out *gofuse.EntryOut) gofuse.Status {
	f.n.Dirs.BeginChange(inode.Ino(in.NodeId))
	f.Enter("mkdir " + name)
	f.n.Dirs.EndChange(inode.Ino(in.NodeId), &in.InHeader)
	return gofuse.EACCES
}

func (f *tree) Rename(_ <-chan struct{}, in *gofuse.RenameIn, name, newName string) gofuse.Status {
	from, to := state.EntryName{Dir: inode.Ino(in.NodeId), Name: name}, state.EntryName{Dir: inode.Ino(in.Newdir), Name: newName}
	r := f.n.BeginRename(&f.lender, from, to, in.Flags&unix.RENAME_EXCHANGE != 0)
	f.Enter("rename " + name)
	r.End(&in.InHeader, true)
	return gofuse.OK
}

func (f *tree) Open(_ <-chan struct{}, in *gofuse.OpenIn, out *gofuse.OpenOut) gofuse.Status {
	out.OpenFlags = gofuse.FOPEN_KEEP_CACHE
	f.n.Inodes.Open(inode.Ino(in.NodeId))
	return gofuse.OK
}

func (f *tree) Read(_ <-chan struct{}, in *gofuse.ReadIn, buf []byte) (gofuse.ReadResult, gofuse.Status) {
	o := f.n.Inodes.Get(inode.Ino(in.NodeId))
	io := o.BeginRead(cache.Span{Off: int64(in.Offset), End: int64(in.Offset) + int64(len(buf))}, &gofuse.ReadIn{}, func() {})
	f.Enter("read")
	buf = buf[:min(len(buf), max(0, int(f.size.Load())-int(in.Offset)))]
	clear(buf)
	if len(buf) == 0 {
		io.Arrived()
	} else {
		f.replies.Await(in.Unique, io)
	}
	return inPlace(buf), gofuse.OK
}

func (f *tree) Writev(_ <-chan struct{}, in *gofuse.WriteIn, data [][]byte) (uint32, gofuse.Status) {
	o := f.n.Inodes.Get(inode.Ino(in.NodeId))
	io := o.BeginWrite(cache.Span{Off: int64(in.Offset), End: int64(in.Offset) + int64(in.Size)}, in.WriteFlags&gofuse.WRITE_CACHE != 0)
	f.Enter("write")
	io.CarriedOut()
	io.Answered()
	return in.Size, gofuse.OK
}

func (f *tree) Release(_ <-chan struct{}, in *gofuse.ReleaseIn) {
	if o := f.n.Inodes.Get(inode.Ino(in.NodeId)); o != nil {
		f.n.Inodes.Close(o)
	}
}

// mountTree mounts a tree. The mount is gone when the test ends.
func mountTree(t testing.TB) (*tree, string) {
	t.Helper()
	fusetest.NeedFuse(t)
	dir := t.TempDir()
	n := cache.NewInvalidator()
	ctx, cancel := context.WithCancel(context.Background())
	store, _ := state.Open(nil)
	n.Inodes.Store = store
	fs := &fileSystem{store: store, open: handles{saved: store.Handles}, notify: n, dirs: n.Dirs, ctx: ctx, log: slog.Default()}
	fs.gate.free.Store(true)
	f := &tree{
		RawFileSystem: gofuse.NewDefaultRawFileSystem(), n: n, replies: &fs.replies,
		Recorder: fusetest.NewRecorder(),
	}
	f.size.Store(1 << 20)
	o := options.Default()
	o.FSName = "varve-test"
	fd, err := transport.Mount(dir, &o, true)
	if err != nil {
		t.Fatal(err)
	}
	ch, err := notify.NewChannel(fd)
	if err != nil {
		t.Fatal(err)
	}
	reqs, err := transport.NewConn(fd, transport.Config{
		Server: gofuse.NewProtocolServer(f, protocol(&o, true, slog.Default())), Handler: fs, Calls: &fs.calls,
		Store: store, Spin: time.Duration(o.SpinUS) * time.Microsecond, Log: slog.Default(),
	})
	if err != nil {
		t.Fatal(err)
	}
	n.Attach(ch.Tell, func() inode.Ino { return inode.Root }, slog.Default())
	s := &Server{
		dir: dir, log: slog.Default(), fs: fs, conn: reqs, channel: ch,
		cancel: cancel, ended: make(chan struct{}),
	}
	f.server = s
	s.findDevice(&o)
	s.start()
	s.refusePoll()
	s.probeAbsent()
	t.Cleanup(func() {
		if err := s.Abort(); err != nil {
			t.Error(err)
		}
	})
	return f, dir
}

func TestEntryMakesTheKernelLookAgain(t *testing.T) {
	for _, name := range []string{"file", "none"} {
		f, dir := mountTree(t)
		needLongNames(t, f)
		path := filepath.Join(dir, name)
		look := func() { _ = fusetest.Stat(path) }
		look()
		if name == "none" && !f.n.Dirs.Absent.Load() {
			continue // this kernel keeps none
		}
		if f.Asks("lookup "+name, look) {
			t.Fatalf("%s: the kernel does not cache at all", name)
		}
		f.n.Entry(inode.Root, name)
		if !f.Asks("lookup "+name, look) {
			t.Errorf("%s: the kernel still believes the old entry", name)
		}
		// The directory is hot now: nothing is cached until it cools down.
		if !f.Asks("lookup "+name, look) {
			t.Errorf("%s: the kernel caches entries of a hot directory", name)
		}
		f.n.Entry(inode.Root, "never seen")
	}
}

// TestManyEntries: no name of a batch is followed, though the kernel has yet to go through them.
func TestManyEntries(t *testing.T) {
	f, dir := mountTree(t)
	look := func() { _ = fusetest.Stat(filepath.Join(dir, "file")) }
	look()
	f.n.Entry(inode.Root, append(strings.Fields(strings.Repeat("name ", 5000)), "file")...)
	if !f.Asks("lookup file", look) {
		t.Error("the kernel still believes the old entry")
	}
}

// Expiring the name of a directory must not take it from under the processes
// that work in it.
func TestEntryLeavesTheTreeAlone(t *testing.T) {
	f, dir := mountTree(t)
	sub := filepath.Join(dir, "dir")
	d, err := unix.Open(sub, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(d)
	f.n.Entry(inode.Root, "dir")
	if err := fusetest.Stat(sub); err != nil {
		t.Fatal(err)
	}
	if got, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", d)); err != nil || got != sub {
		t.Errorf("the directory is now called %q, %v", got, err)
	}
}

func TestAttrMakesTheKernelAskAgain(t *testing.T) {
	f, dir := mountTree(t)
	path := filepath.Join(dir, "file")
	what := fmt.Sprintf("getattr %d", treeFile)
	ask := func() { _ = fusetest.Stat(path) }
	ask()
	if f.Asks(what, ask) {
		t.Fatal("the kernel does not cache at all")
	}
	f.n.Attr(treeFile)
	if !f.Asks(what, ask) {
		t.Error("the kernel still believes the old attributes")
	}
}

func readAt(t testing.TB, fd int, off int64) {
	t.Helper()
	if _, err := unix.Pread(fd, make([]byte, 100), off); err != nil {
		t.Error(err)
	}
}

func openFile(t testing.TB, path string) int {
	t.Helper()
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	return fd
}

func TestDataMakesTheKernelReadAgain(t *testing.T) {
	f, dir := mountTree(t)
	fd := openFile(t, filepath.Join(dir, "file"))
	read := func() { readAt(t, fd, 0) }
	read()
	if f.Asks("read", read) {
		t.Fatal("the kernel does not cache at all")
	}
	f.n.Data(treeFile)
	if !f.Asks("read", read) {
		t.Error("the kernel still believes the old bytes")
	}
	f.n.Data(inode.Ino(999)) // nobody knows it
}

// While a MKDIR is in work the kernel holds the directory's lock, and the MKDIR
// may be waiting for whoever waits for this notification. Entry does not wait,
// and yet nobody who begins to look for the name gets the old answer.
func TestEntryDoesNotWaitForAChange(t *testing.T) {
	for _, name := range []string{"file", "none-such"} {
		f, dir := mountTree(t)
		path := filepath.Join(dir, name)
		_ = fusetest.Stat(path)
		release := f.Block("mkdir none")
		made := make(chan error, 1)
		go func() { made <- unix.Mkdir(filepath.Join(dir, "none"), 0o755) }()
		f.AwaitHeld(t)

		begin := time.Now()
		f.n.Entry(inode.Root, name)
		if d := time.Since(begin); d > latency.Bound(time.Second) {
			t.Errorf("the notification took %v", d)
		}
		before := f.Count("lookup " + name)
		looked := make(chan bool)
		go func() { _ = fusetest.Stat(path); close(looked) }()
		select {
		case <-looked:
			if f.Count("lookup "+name) == before {
				t.Errorf("%s: the kernel still believes the old entry", name)
			}
		case <-time.After(20 * time.Millisecond):
		}
		release()
		<-made
		<-looked
		if f.Count("lookup "+name) == before {
			t.Errorf("%s: the kernel still believes the old entry behind the change", name)
		}
	}
}

// A WRITE to a part of a page that is not cached keeps that page locked.
func TestDataDoesNotWaitForAWrite(t *testing.T) {
	f, dir := mountTree(t)
	fd := openFile(t, filepath.Join(dir, "file"))
	const far = 900 << 10
	readAt(t, fd, far)
	release := f.Block("write")
	written := make(chan error, 1)
	go func() {
		_, err := unix.Pwrite(fd, []byte("some bytes"), 10)
		written <- err
	}()
	f.AwaitHeld(t)

	begin := time.Now()
	f.n.Data(treeFile)
	if d := time.Since(begin); d > latency.Bound(time.Second) {
		t.Errorf("the notification took %v", d)
	}
	if !f.Asks("read", func() { readAt(t, fd, far) }) {
		t.Error("pages away from the write are still cached")
	}
	release()
	if err := <-written; err != nil {
		t.Error(err)
	}
	if !f.Asks("read", func() { readAt(t, fd, 0) }) {
		t.Error("the page of the write is still cached")
	}
}

// A READ in work ends by itself; its pages are dropped before Data returns,
// because the bytes in the reply may be old.
func TestDataDropsWhatIsBeingRead(t *testing.T) {
	f, dir := mountTree(t)
	fd := openFile(t, filepath.Join(dir, "file"))
	release := f.Block("read")
	done := make(chan bool)
	go func() { readAt(t, fd, 0); close(done) }()
	f.AwaitHeld(t)
	f.n.Data(treeFile)
	release()
	<-done
	fusetest.Eventually(t, "the pages that were being read are dropped", func() bool {
		readAt(t, fd, 0)
		return f.Count("read") > 1 // the reader itself may have had to read twice
	})
}

func TestStaleMount(t *testing.T) {
	fusetest.NeedFuse(t)
	dir := t.TempDir()
	o := options.Default()
	o.FSName = "varve-test"
	fd, err := transport.Mount(dir, &o, true)
	if err != nil {
		t.Fatal(err)
	}
	unix.Close(fd) // as when the process dies
	err = CheckMountpoint(dir, Options(o))
	if err == nil || !strings.Contains(err.Error(), "umount -l "+dir) {
		t.Errorf("a stale mount is reported as %v", err)
	}
	if is, err := IsVarve(filepath.Join(dir, "x")); err != nil || !is {
		t.Errorf("not taken for a varve mount: %v, %v", is, err)
	}
	if err := CleanStale(dir); err != nil {
		t.Fatal(err)
	}
	if err := CheckMountpoint(dir, Options(o)); err != nil {
		t.Errorf("after cleaning: %v", err)
	}
}

// TestUnmountEndsCopies: a mount namespace that was made meanwhile has a copy of the
// mount, which keeps the connection alive. The mount ends all the same.
func TestUnmountEndsCopies(t *testing.T) {
	f, dir := mountTree(t)
	other := exec.Command("sleep", "600")
	other.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if err := other.Start(); err != nil {
		t.Skipf("no mount namespace can be made: %v", err)
	}
	defer other.Wait()
	defer other.Process.Kill()
	copied := fmt.Sprintf("/proc/%d/root%s/file", other.Process.Pid, dir)
	if err := fusetest.Stat(copied); err != nil {
		t.Fatalf("the other namespace has no copy: %v", err)
	}
	done := make(chan error, 1)
	go func() { done <- f.server.Unmount() }()
	select {
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("the mount does not end")
	}
	if err := fusetest.Stat(copied + "2"); err != unix.ENOTCONN { // a name that the kernel has not asked for yet
		t.Errorf("the copy: %v", err)
	}
}

func TestUnmountWaitsForTheLastClose(t *testing.T) {
	_, dir := mountTree(t)
	fd, err := unix.Open(filepath.Join(dir, "file"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Unmount(dir, 0); err != unix.EBUSY {
		t.Errorf("unmount of an open file: %v", err)
	}
	unix.Close(fd)
}
