package calls

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"
)

// otherUser is the user and group ID that the effects Permit, Own and Access use besides root.
const otherUser = 4002

func chmod(f *File, _ int, a Args) (Result, error) {
	return Result{}, unix.Chmod(f.Path, uint32(a.either(0o644, 0o600)))
}

func fchmod(_ *File, fd int, a Args) (Result, error) {
	return Result{}, unix.Fchmod(fd, uint32(a.either(0o644, 0o600)))
}

func chown(f *File, _ int, a Args) (Result, error) {
	return Result{}, unix.Chown(f.Path, a.either(otherUser, 0), -1)
}

// setACL sets an ACL that lets otherUser read if a.On is set, and otherwise an unrelated user. The mode is 640 either
// way, and a later chmod overrides both.
func setACL(f *File, _ int, a Args) (Result, error) {
	const version, owner, user, group, mask, others = 2, 1, 2, 4, 0x10, 0x20
	acl, err := binary.Append([]byte{version, 0, 0, 0}, binary.LittleEndian, []struct {
		Tag, Rights uint16
		ID          int32
	}{{owner, 6, -1}, {user, 4, int32(a.either(otherUser, otherUser+1))}, {group, 0, -1}, {mask, 4, -1}, {others, 0, -1}})
	if err == nil {
		err = unix.Setxattr(f.Path, "system.posix_acl_access", acl, 0)
	}
	return Result{}, err
}

// openAsOther reports whether otherUser can open the file, by switching one thread to that user. The lookup starts at
// the file's directory, so the directories above it may be private.
func openAsOther(f *File, _ int, _ Args) (Result, error) {
	groups, err := unix.Getgroups()
	if err != nil {
		return Result{}, err
	}
	dir, err := Open(filepath.Dir(f.Path), unix.O_PATH)
	if err != nil {
		return Result{}, err
	}
	defer unix.Close(dir)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer become(0, os.Getegid(), groups)
	if err := become(otherUser, otherUser, nil); err != nil {
		return Result{}, err
	}
	if err := unix.Fstatat(dir, ".", new(unix.Stat_t), 0); err != nil {
		return Result{}, fmt.Errorf("other users must be able to enter the directory: %w", err)
	}
	switch fd, err := unix.Openat(dir, filepath.Base(f.Path), unix.O_RDONLY|unix.O_CLOEXEC, 0); err {
	case nil:
		return Result{Allowed: true}, unix.Close(fd)
	case unix.EACCES:
		return Result{}, nil
	default:
		return Result{}, err
	}
}

func become(uid, gid int, groups []int) error {
	return errors.Join(unix.Setgroups(groups), unix.Setfsgid(gid), unix.Setfsuid(uid))
}
