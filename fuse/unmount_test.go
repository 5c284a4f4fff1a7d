package fuse

import (
	"errors"
	"log/slog"
	"testing"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/options"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
)

// The kernel gives the number of a mount that has ended to the next one. Here the earlier mount is told that number.
func TestEndedMountSparesTheNext(t *testing.T) {
	ended := make(chan struct{})
	close(ended)
	for name, end := range map[string]func(t *testing.T, dir string, number uint32) error{
		"dead": func(t *testing.T, _ string, number uint32) error { return removeDead(t.TempDir(), number) },
		"meta, aborted": func(t *testing.T, _ string, number uint32) error {
			return (&MetaServer{dir: t.TempDir(), connection: number, ended: ended}).Abort()
		},
		"meta, in the same place": func(_ *testing.T, dir string, number uint32) error {
			return (&MetaServer{dir: dir, connection: number, ended: ended}).Unmount()
		},
		"not noticed yet": func(t *testing.T, dir string, number uint32) error {
			s := endedUnnoticed(t)
			s.dir, s.fs.store.Mount.Connection = dir, number
			return errors.Join(s.unmountHere(0), s.breakConnection())
		},
	} {
		t.Run(name, func(t *testing.T) {
			next, dir := mountTree(t)
			number := next.server.fs.store.Mount.Connection
			if err := end(t, dir, number); err != nil {
				t.Error(err)
			}
			if !isMountedOn(dir, number) || !next.server.conn.Stands() {
				t.Error("the next mount was ended")
			}
		})
	}
}

// endedUnnoticed is a mount that was taken away before any loop has read from it.
func endedUnnoticed(t *testing.T) *Server {
	other, _ := mountTree(t) // its handler answers INIT
	dir, o := t.TempDir(), options.Default()
	o.FSName = "varve-test"
	fd, err := transport.Mount(dir, &o, false)
	if err != nil {
		t.Fatal(err)
	}
	store, _ := state.Open(nil)
	conn, err := transport.NewConn(fd, transport.Config{
		Server:  gofuse.NewProtocolServer(gofuse.NewDefaultRawFileSystem(), &gofuse.MountOptions{}),
		Handler: other.server.fs, Calls: new(transport.Calls), Store: store, Log: slog.Default(),
	})
	if unmounted := unix.Unmount(dir, unix.MNT_FORCE|unix.MNT_DETACH); err != nil || unmounted != nil {
		t.Fatal(err, unmounted)
	}
	t.Cleanup(conn.Serve)
	return &Server{conn: conn, fs: &fileSystem{store: store}}
}
