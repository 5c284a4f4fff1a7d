package chunkd

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/varvefs/varve/segment"
)

// A store on a file system that is mounted read-only, as the kernel does after errors, serves if a * stands before it:
// it is read until the master has drained it. It forgets deletions at the next start, and then has copies that are
// outdated or on another disk, too, like a disk that was away.

// openDir opens the engine of the directory or device: only to be read, if that is all that is possible and allowed.
func (d *disk) openDir(cfg *Config) (err error) {
	d.eng, err = cfg.openDisk(d.path, cfg.Backend, cfg.Log)
	if errors.Is(err, syscall.EROFS) && d.marked && hasSuperblock(d.path) {
		d.log.Warn("disk is mounted read-only; it is read until it is drained", "dir", d.path)
		d.eng, err = segment.OpenReadOnly(d.path)
		d.readOnly = err == nil
	}
	return err
}

// withRemedy adds to the error of a store that cannot be written how its chunks can be had. A store that has failed
// passes the cause on as text only.
func (d *disk) withRemedy(err error) error {
	if err == nil || d.readOnly || !strings.Contains(err.Error(), syscall.EROFS.Error()) {
		return err
	}
	return fmt.Errorf("%w; to have its chunks read and copied elsewhere, put a * before it in chunkd.dirs, and reload "+
		"or start the chunkserver", err)
}

// ReadOnly implements replica.ReadOnlyDisk.
func (d orderDisk) ReadOnly() bool { return d.readOnly }

// keepers lists the disks that serve and keep what they are told; those that are only read, if there is no other. A
// chunkserver with only such disks changes nothing for any master.
func (s *shelf) keepers() []*disk {
	all := append(s.alive(), s.held()...)
	if list := slices.DeleteFunc(slices.Clone(all), func(d *disk) bool { return d.readOnly }); len(list) > 0 {
		return list
	}
	return all
}
