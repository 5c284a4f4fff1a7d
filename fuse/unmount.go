package fuse

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
)

// How long Unmount waits for the last close.
const (
	unmountPatience = 2 * time.Second
	unmountPause    = 5 * time.Millisecond
)

// Unmount unmounts and waits for the end of all requests. When the mount is
// still in use after a moment it stays, and the error says so.
func (s *Server) Unmount() error {
	pause := unmountPause
	for begin := time.Now(); ; pause *= 2 {
		err := s.unmountHere(0)
		if err == nil {
			err = s.endElsewhere()
		}
		switch {
		case err == nil:
			return nil
		case !errors.Is(err, unix.EBUSY):
			return fmt.Errorf("unmount %s: %w", s.dir, err)
		}
		if time.Since(begin) > unmountPatience {
			return fmt.Errorf("unmount %s: %w; end the programs that use it (fuser -m %s shows them)", s.dir, unix.EBUSY, s.dir)
		}
		select {
		case <-s.ended:
			return nil
		case <-time.After(pause):
		}
	}
}

// unmountHere takes the mount from its mount point, if it is there. After umount -l another one may be.
func (s *Server) unmountHere(flags int) error {
	if !isMountedOn(s.dir, s.fs.store.Mount.Connection) {
		return nil
	}
	if !s.conn.Stands() { // its number may be another mount's
		return nil
	}
	switch err := unix.Unmount(s.dir, flags|unix.UMOUNT_NOFOLLOW); err {
	case unix.EPERM:
		return transport.HelperUnmount(s.dir, flags&unix.MNT_DETACH != 0)
	case unix.EINVAL: // it has just been unmounted
		return nil
	default:
		return err
	}
}

// endElsewhere waits for the end after the mount was taken away here. A bind mount or another mount namespace may still
// have it. It ends there, too, unless files are open: then it is as busy as it would be here.
func (s *Server) endElsewhere() error {
	if !timeout.Within(unmountPatience, s.conn.Dead()) {
		if s.fs.open.len() > 0 {
			return unix.EBUSY
		}
		s.log.Warn("unmounted, but a bind mount or another mount namespace still has it; ending it there", "dir", s.dir)
		if err := s.breakConnection(); err != nil {
			return fmt.Errorf("another mount namespace still has it: %w", err)
		}
	}
	s.Serve()
	return nil
}

// Abort takes the mount away from the programs that use it, which get ENOTCONN or ECONNABORTED. First the client gets
// what they have stored into mappings; data that it has accepted is its to keep.
func (s *Server) Abort() error {
	select {
	case <-s.ended:
		return nil
	default:
	}
	s.writeMapped()
	// MNT_FORCE breaks the connection, MNT_DETACH takes the mount from the tree.
	if err := errors.Join(s.unmountHere(unix.MNT_FORCE|unix.MNT_DETACH), s.breakConnection()); err != nil {
		return fmt.Errorf("abort %s: %w", s.dir, err)
	}
	s.Serve()
	return nil
}

// mappedPatience is how long Abort waits for the pages of mappings, unless a limit of the credential holds them back.
const mappedPatience = 10 * time.Second

// mappable lists the open files whose pages programs may have changed in memory.
func (f *fileSystem) mappable() map[inode.Ino]*cache.Inode {
	files := map[inode.Ino]*cache.Inode{}
	for _, h := range f.open.all() {
		if !h.Dir && h.mappable() {
			files[h.Ino] = h.open
		}
	}
	return files
}

// writeMapped is writePages with a time limit.
func (s *Server) writeMapped() {
	ctx, stop := context.WithTimeout(s.fs.ctx, mappedPatience)
	defer stop()
	select {
	case <-s.fs.gate.connected:
		if s.fs.client != nil {
			ctx, stop = s.fs.client.OutlastLimits(ctx)
			defer stop()
		}
	default:
	}
	meminfo, _ := os.ReadFile("/proc/meminfo")
	ctx, cancel := context.WithTimeout(ctx, mappedLongest(string(meminfo)))
	defer cancel()
	s.fs.writePages(ctx)
}

// writePages has the kernel drop the pages of those files, before which it writes the changed ones. Unlike syncfs(2)
// that needs no path to the mount.
func (f *fileSystem) writePages(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var all sync.WaitGroup
	threads := make(chan struct{}, 64) // each drop may keep one
	for _, o := range f.mappable() {
		all.Go(func() {
			threads <- struct{}{}
			if ctx.Err() == nil {
				<-f.notify.Drop(o, cache.WholeInode).Done
			}
			<-threads
			o.Settled(ctx)
		})
	}
	go func() {
		all.Wait()
		stop()
	}()
	<-ctx.Done()
}

// findUnwritten runs when the connection has ended. The kernel says neither which files are mapped nor which pages are
// dirty, so a file counts if it has pages, and a process that /proc shows has mapped it shared.
func (s *Server) findUnwritten() {
	mapped := sync.OnceValue(func() map[uint64]bool { return proc.MappedShared(s.fs.store.Mount.Connection) })
	for ino, o := range s.fs.mappable() {
		if pages, postponed := o.Unwritten(); postponed || pages && mapped()[s.fs.numbering.OfIno(ino)] {
			s.unwritten = append(s.unwritten, ino)
		}
	}
}

// Unwritten waits like Serve, and lists the files whose mappings may have had changes that the client did not get.
func (s *Server) Unwritten() []inode.Ino {
	s.Serve()
	return s.unwritten
}

// breakConnection ends the connection to the kernel if it still stands.
func (s *Server) breakConnection() error {
	if timeout.Within(unmountPause, s.conn.Dead()) || !s.conn.Stands() {
		return nil
	}
	err := AbortConnection(s.fs.store.Mount.Connection)
	if errors.Is(err, os.ErrNotExist) {
		return nil // it has just ended
	}
	return err
}
