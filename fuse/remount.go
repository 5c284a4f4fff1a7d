package fuse

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
)

// Remount changes the options of a mount that the kernel minds; what words do not name stays. After
// a change to read-only all that programs have written is on disk, as after an unmount.
func Remount(dir, words string) error {
	abs, err := findMountpoint(dir)
	if err != nil {
		return fmt.Errorf("mount point %s: %w", dir, err)
	}
	m, ok := mountedOn(abs)
	if !ok || m.fsType != fsType {
		return fmt.Errorf("%s is no mount of Varve; leave out remount to mount it", abs)
	}
	now, err := presentOptions(&m)
	if err != nil {
		return err
	}
	next := now
	next.Sloppy = false
	if err := next.Apply(words); err != nil {
		return err
	}
	for _, fixed := range []struct {
		name      string
		now, next bool
	}{{"sync", now.Sync, next.Sync}, {"dirsync", now.DirSync, next.DirSync}, {"allow_other", now.AllowOther, next.AllowOther}} {
		if fixed.now != fixed.next {
			return fmt.Errorf("%s cannot be changed while %s is mounted; unmount it and mount it again", fixed.name, abs)
		}
	}
	err = unix.Mount("", abs, "", unix.MS_REMOUNT|next.mountFlags(), "")
	switch {
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("remount %s: %w; only root may do that", abs, err)
	case errors.Is(err, unix.EBUSY):
		return fmt.Errorf("remount %s: %w: programs have files open for writing; fuser -vm %s shows who", abs, err, abs)
	case err != nil:
		return fmt.Errorf("remount %s: %w", abs, err)
	}
	if next.ReadOnly && !now.ReadOnly {
		return probe(abs, deliveryPatience)
	}
	return nil
}

func presentOptions(m *mountInfo) (Options, error) {
	o := Options{Suid: true, Dev: true, Sloppy: true}
	if err := o.Apply(m.options); err != nil {
		return o, fmt.Errorf("the present options of %s: %w", m.point, err)
	}
	return o, nil
}

// followRule has the kernel show the mount as read-only while the rule of its credential is, until the mount ends.
// Only the looks depend on it: the client and the master refuse changes themselves.
func (s *Server) followRule(c *client.Client) {
	for {
		switch ro := c.Rule().ReadOnly; {
		case ro && s.fs.writable():
			s.readOnlyByRule = s.setReadOnly(true) == nil // the kernel refuses while files are open for writing
		case !ro && s.readOnlyByRule:
			s.readOnlyByRule = false
			if err := s.setReadOnly(false); err != nil {
				s.log.Warn("the credential allows changes now, but the mount stays read-only; mount it again",
					"dir", s.dir, "err", err)
			}
		}
		select {
		case <-client.RuleRenewed(c):
		case <-s.fs.ctx.Done():
			return
		}
	}
}

func (s *Server) setReadOnly(ro bool) error {
	m, ok := mountedOn(s.dir)
	if !ok || m.fsType != fsType || m.minor != s.minor {
		return errors.New("it is no longer the topmost mount at its mount point")
	}
	o, err := presentOptions(&m)
	if err != nil {
		return err
	}
	o.ReadOnly = ro
	return unix.Mount("", s.dir, "", unix.MS_REMOUNT|o.mountFlags(), "")
}
