package fuse

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/options"
)

// Remount changes the options of a mount that the kernel minds; what words do not name stays. A change
// to read-only waits for what programs have written, as an unmount does.
func Remount(dir, words string) error {
	abs, err := findMountpoint(dir)
	if err != nil {
		return fmt.Errorf("mount point %s: %w", dir, err)
	}
	m, ok := mountedOn(abs)
	if !ok || m.fsType != abi.FSType {
		return fmt.Errorf("%s is no mount of Varve; leave out remount to mount it", abs)
	}
	now := options.Options{Suid: true, Dev: true, Atime: StrictAtime, Sloppy: true} // for these the kernel has no word
	if err := now.Apply(m.options); err != nil {
		return fmt.Errorf("the present options of %s: %w", abs, err)
	}
	now.FSName = m.source
	next := now
	next.Sloppy = false
	if err := next.Apply(words); err != nil {
		return err
	}
	if err := refuseFixed(abs, now.ShownChange(&next)); err != nil {
		return err
	}
	for begin := time.Now(); ; time.Sleep(unmountPause) { // a cache.OwnCall counts as a writer
		err = unix.Mount("", abs, "", unix.MS_REMOUNT|next.MountFlags(), "")
		if !errors.Is(err, unix.EBUSY) || time.Since(begin) > unmountPatience {
			break
		}
	}
	switch {
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("remount %s: %w; only root may do that", abs, err)
	case errors.Is(err, unix.EBUSY):
		return fmt.Errorf("remount %s: %w: programs have files open for writing; fuser -vm %s shows who", abs, err, abs)
	case err != nil:
		return fmt.Errorf("remount %s: %w", abs, err)
	}
	if next.ReadOnly && !now.ReadOnly {
		return awaitDelivery(abs)
	}
	return nil
}

// CheckRemount fails if words would change one of the options o of the mount on dir that Remount does not see, because
// only the mount's process has them.
func (o Options) CheckRemount(dir, words string) error {
	(*options.Options)(&o).ApplyIgnored() // as a reloaded worker does
	next := options.Options(o)
	if err := next.Apply(words); err != nil {
		return err
	}
	return refuseFixed(dir, (*options.Options)(&o).HiddenChange(&next))
}

func refuseFixed(dir, option string) error {
	if option == "" {
		return nil
	}
	return fmt.Errorf("%s cannot be changed while %s is mounted; unmount it and mount it again", option, dir)
}
