package fuse

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
)

// followRule has the kernel show the mount as read-only while the rule of its credential is, from now until the mount
// ends. The client and the master refuse changes themselves, so it does no harm if the kernel will not: for a user
// other than root, or while files are open for writing.
func (s *Server) followRule(c *client.Client) {
	saved := s.fs.store.Mount
	follow := func() {
		switch ro := c.Rule().ReadOnly; {
		case ro && s.fs.writable():
			saved.ReadOnlyByRule = s.reconfigure("ro") == nil
		case !ro && saved.ReadOnlyByRule:
			saved.ReadOnlyByRule = false
			if err := s.reconfigure("rw"); err != nil {
				s.log.Warn("the credential allows changes now, but the mount stays read-only; mount it again",
					"dir", s.dir, "err", err)
			}
		}
	}
	follow()
	go func() {
		for {
			select {
			case <-client.RuleRenewed(c):
				follow()
			case <-s.fs.ctx.Done():
				return
			}
		}
	}()
}

// reconfigure sets a flag of the superblock. A remount would also set that of the mount, which bind mounts inherit.
func (s *Server) reconfigure(flag string) error {
	if !isMountedOn(s.dir, s.fs.store.Mount.Connection) {
		return errors.New("it is no longer the topmost mount at its mount point")
	}
	fd, err := unix.Fspick(unix.AT_FDCWD, s.dir, unix.FSPICK_CLOEXEC|unix.FSPICK_NO_AUTOMOUNT)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.FsconfigSetFlag(fd, flag); err != nil {
		return err
	}
	return unix.FsconfigReconfigure(fd)
}
