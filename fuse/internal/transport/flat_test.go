package transport

import (
	"context"
	"log/slog"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/fusetest"
	"github.com/varvefs/varve/fuse/internal/options"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/internal/security/auth"
)

// flat is a file system of one directory in which all names exist.
type flat struct {
	gofuse.RawFileSystem
	Handler
	*fusetest.Recorder
	conn  *Conn
	ctx   context.Context
	minor uint32
	abort func() error
	far   farServer // is asked for names that begin with "far"
}

func (*flat) Sent(_, _ uint32, _ uint64) {}

func (*flat) Forget(_, _ uint64)            {}
func (*flat) Negotiate([]byte) error        { return nil }
func (*flat) Admit(_, _ []byte) (int, bool) { return 0, false }

func (*flat) Answered(*gofuse.InHeader, gofuse.Status) {}

func (f *flat) Lookup(cancel <-chan struct{}, h *gofuse.InHeader, name string, out *gofuse.EntryOut) gofuse.Status {
	ctx := f.conn.calls.NewRequest(f.ctx, cancel, h, auth.User{})
	if strings.HasPrefix(name, "far") {
		f.far.ask(ctx)
	}
	ctx.Waits()
	if f.Enter("lookup " + name); strings.HasPrefix(name, "wrong") {
		return 1000 // no errno
	}
	out.NodeId, out.Mode = 2, unix.S_IFREG
	out.SetAttrTimeout(time.Hour)
	return gofuse.OK
}

func (*flat) GetAttr(_ <-chan struct{}, _ *gofuse.GetAttrIn, out *gofuse.AttrOut) gofuse.Status {
	out.Mode = unix.S_IFREG
	return gofuse.OK
}

const flatSpin = 50 * time.Microsecond

func mountFlat(t *testing.T) (*flat, string) { return mountFlatOn(t, 2, flatSpin) }

// mountFlatOn mounts with the loops of so many processors. The mount is gone when the test ends.
func mountFlatOn(t *testing.T, cores int, spin time.Duration) (*flat, string) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cores))
	fusetest.NeedFuse(t)
	dir, served := t.TempDir(), make(chan struct{})
	fd, err := Mount(dir, &options.Options{FSName: "varve-test"}, false)
	if err != nil {
		t.Fatal(err)
	}
	f := &flat{RawFileSystem: gofuse.NewDefaultRawFileSystem(), Recorder: fusetest.NewRecorder(), ctx: t.Context()}
	store, _ := state.Open(nil)
	f.conn, err = NewConn(fd, Config{
		Server: gofuse.NewProtocolServer(f, &gofuse.MountOptions{}), Handler: f, Calls: new(Calls),
		Store: store, Spin: spin, Log: slog.Default(),
	})
	if err != nil {
		t.Fatal(err, unix.Unmount(dir, unix.MNT_DETACH))
	}
	go func() {
		defer close(served)
		f.conn.Serve()
	}()
	f.abort = sync.OnceValue(func() error {
		defer func() { <-served }()
		return unix.Unmount(dir, unix.MNT_FORCE|unix.MNT_DETACH)
	})
	t.Cleanup(func() { _ = f.abort() }) // else the directory cannot be removed
	var st unix.Stat_t
	if err := unix.Stat(filepath.Join(dir, "first"), &st); err != nil {
		t.Fatal(err)
	}
	f.minor = unix.Minor(st.Dev)
	return f, dir
}
