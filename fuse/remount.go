package fuse

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/options"
)

// Remount changes the options of a mount that the kernel minds; what words do not name stays. After
// a change to read-only all that programs have written is on disk, as after an unmount.
func Remount(dir, words string) error {
	abs, err := findMountpoint(dir)
	if err != nil {
		return fmt.Errorf("mount point %s: %w", dir, err)
	}
	m, ok := mountedOn(abs)
	if !ok || m.fsType != abi.FSType {
		return fmt.Errorf("%s is no mount of Varve; leave out remount to mount it", abs)
	}
	now := options.Options{Suid: true, Dev: true, Sloppy: true}
	if err := now.Apply(m.options); err != nil {
		return fmt.Errorf("the present options of %s: %w", abs, err)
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
	err = unix.Mount("", abs, "", unix.MS_REMOUNT|next.MountFlags(), "")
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
