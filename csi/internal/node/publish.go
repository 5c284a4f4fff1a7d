package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/status"
)

// Publish makes a bind mount for a pod. It replaces a dead mount first, since the kubelet does not stage twice.
func (v Volume) Publish(ctx context.Context, target string, readOnly bool) error {
	s, err := v.staging()
	if err != nil {
		return err
	}
	staged, err := v.mounted(ctx, s)
	if err != nil {
		return err
	}
	readOnly = readOnly || staged.readOnly()
	if m, _ := v.mountOn(target); m != nil && m.device == staged.device {
		if m.readOnly() != readOnly {
			return status.Errorf(status.Exists, "%s is published with readOnly %t; unpublish it first", target, m.readOnly())
		}
		return nil
	}
	if err := v.bind(staged, target, readOnly); err != nil {
		return errors.Join(err, v.Unpublish(target))
	}
	return nil
}

func (v Volume) scratch() string { return filepath.Join(v.node.state, "binds", v.id) }

// bind prepares the mount aside, and then shows it. A change of flags would not propagate to the host, and the staged
// mount may end meanwhile and leave an empty directory.
func (v Volume) bind(staged *mount, target string, readOnly bool) error {
	scratch := v.scratch()
	if err := v.replace(scratch, staged.point); err != nil {
		return err
	}
	defer unix.Rmdir(scratch)
	defer unix.Unmount(scratch, unix.MNT_DETACH)
	if m, _ := v.mountOn(scratch); m == nil {
		return fmt.Errorf("the mount of %s has just ended; see the log of varve-mounter", v.id)
	}
	if readOnly {
		if err := unix.Mount("", scratch, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY|staged.flags, ""); err != nil {
			return pathError("make read-only", scratch, err)
		}
	}
	return v.replace(target, scratch)
}

// replace binds a directory in place of an earlier mount of the volume, if there is one.
func (v Volume) replace(dir, from string) error {
	if err := v.unmount(dir, unix.MNT_DETACH); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	return pathError("bind", dir, unix.Mount(from, dir, "", unix.MS_BIND, ""))
}

// Unpublish removes a bind mount and its empty directory.
func (v Volume) Unpublish(target string) error {
	if err := v.unmount(target, unix.MNT_DETACH); err != nil {
		return err
	}
	return unlessMissing(pathError("rmdir", target, unix.Rmdir(target)))
}

// Usage is what df(1) shows where the volume is staged or published.
func (v Volume) Usage(path string) (*unix.Statfs_t, error) {
	if m, _ := v.mountOn(path); m == nil {
		return nil, status.Errorf(status.NotFound, "the volume %s is not mounted on %s", v.id, path)
	}
	st := new(unix.Statfs_t)
	return st, pathError("statfs", path, unix.Statfs(path, st))
}
