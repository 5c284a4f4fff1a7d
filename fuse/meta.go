package fuse

import (
	"log/slog"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/metafs"
	"github.com/varvefs/varve/fuse/internal/options"
)

// MetaServer serves a meta mount.
type MetaServer struct {
	dir        string
	connection uint32
	ended      chan struct{} // from then on dir and connection may be another mount's
}

// Dir is the mount point.
func (s *MetaServer) Dir() string { return s.dir }

// Serve returns when it is unmounted.
func (s *MetaServer) Serve() { <-s.ended }

func (s *MetaServer) hasEnded() bool {
	select {
	case <-s.ended:
		return true
	default:
		return false
	}
}

// Unmount unmounts if nobody uses it.
func (s *MetaServer) Unmount() error {
	if s.hasEnded() {
		return nil
	}
	if !isMountedOn(s.dir, s.connection) { // a program keeps it after umount -l
		return unix.EBUSY
	}
	return unix.Unmount(s.dir, unix.UMOUNT_NOFOLLOW)
}

// Abort takes it away from those who use it.
func (s *MetaServer) Abort() error {
	if s.hasEnded() {
		return nil
	}
	if !isMountedOn(s.dir, s.connection) {
		return AbortConnection(s.connection)
	}
	return unix.Unmount(s.dir, unix.MNT_FORCE|unix.MNT_DETACH)
}

// MountMeta mounts the removed files of a cluster on a directory. source is the first column of df.
func MountMeta(cl *client.Client, dir, source string, o Options, log *slog.Logger) (*MetaServer, error) {
	dir, err := findMountpoint(dir)
	if err != nil {
		return nil, err
	}
	server, err := metafs.Mount(cl, dir, source, options.Options(o), log)
	if err != nil {
		return nil, err
	}
	m, _ := mountedOn(dir)
	s := &MetaServer{dir: dir, connection: m.minor, ended: make(chan struct{})}
	go func() {
		defer close(s.ended)
		server.Wait()
	}()
	return s, nil
}
