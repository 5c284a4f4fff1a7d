package posix_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

// The user and group to which a credential maps other users.
const mappedUID, mappedGID = 500, 50

func mappingOf(who string) *wire.Mapping {
	return &wire.Mapping{Who: who, Uid: mappedUID, Gid: mappedGID}
}

// TestConfinedUsers tests mounts whose credentials map users. In each pair, a is such a mount, and b is the same
// directory on a mount with the cluster key.
func TestConfinedUsers(t *testing.T) {
	c := rig.Start(t, rig.Options{Servers: 1})
	whole := c.Mount(t)
	confined := func(t *testing.T, name string, mapping *wire.Mapping) pair {
		dir := filepath.Join(whole, name)
		must(t, errors.Join(os.Mkdir(dir, 0), os.Chmod(dir, 0o777|os.ModeSticky)))
		file := c.AddCredential(t, wire.CredentialArgs{Name: name, Path: new("/" + name), Mapping: mapping})
		return pair{c.MountWith(t, rig.MountOptions{Credential: file, Options: "suid"}).Dir, dir}
	}
	t.Run("MapRoot", func(t *testing.T) {
		p := confined(t, "root", mappingOf(wire.MapRoot))
		checkMapped(t, p, 0)
		must(t, as(1001, 1001, func() error { return os.WriteFile(p.a+"/own", []byte("text"), 0o600) }))
		want(t, "the owner of a user's file", stat(t, p.b+"/own").Uid, 1001)
		for _, uid := range []int{0, 1002} {
			if err := as(uid, uid, func() error { return readable(p.a + "/own") }); !errors.Is(err, unix.EACCES) {
				t.Errorf("user %d reads the file of 1001: %v", uid, err)
			}
		}
		checkPrivateDirectory(t, p)
		checkDirectoryMadePrivate(t, p)
	})
	t.Run("MapAll", func(t *testing.T) {
		p := confined(t, "all", mappingOf(wire.MapAll))
		checkMapped(t, p, 0, 1001, 1002)
		checkCallersOwn(t, p, "/by1001/file")
		must(t, as(1002, 1002, func() error { return appendText(p.a+"/by1001/file", "more", 0) }))
		if err := as(1001, 1001, func() error { return unix.Access(p.a+"/public", unix.W_OK) }); err != unix.EACCES {
			t.Errorf("access: %v", err)
		}
		f := open(t, p.a+"/suid", os.O_RDWR)
		must(t, os.Chmod(p.b+"/suid", 0o600))
		_, read := f.ReadAt(make([]byte, 1), 0)
		if _, write := f.WriteString("x"); !errors.Is(read, unix.EACCES) || !errors.Is(write, unix.EACCES) {
			t.Errorf("an open file that root has made private: read: %v, write: %v", read, write)
		}
	})
	t.Run("ShownReadOnly", func(t *testing.T) {
		args := wire.CredentialArgs{Name: "ro", Path: new("/"), ReadOnly: new(true)}
		first, dir := c.MountWith(t, rig.MountOptions{Credential: c.AddCredential(t, args)}).Dir, t.TempDir()
		must(t, unix.Mount(first, dir, "", unix.MS_BIND, ""))
		defer func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) }()
		flags := func() int64 {
			var st unix.Statfs_t
			must(t, unix.Statfs(dir, &st))
			return st.Flags
		}
		expected := flags()
		want(t, "read-only", expected&unix.ST_RDONLY, unix.ST_RDONLY)
		for _, ro := range []bool{false, true, false} {
			args.ReadOnly, expected = &ro, expected^unix.ST_RDONLY
			c.ChangeCredential(t, args)
			rig.Eventually(t, "the mount follows the rule", func() bool { return flags() == expected })
		}
		write(t, dir+"/written", "text")
	})
	for name, args := range map[string]wire.CredentialArgs{
		"ReadOnly": {ReadOnly: new(true)}, "Mapped": {Mapping: mappingOf(wire.MapRoot)},
		"Deeper": {Path: new("/Deeper/sub")},
	} {
		t.Run("Narrowed"+name, func(t *testing.T) {
			p := confined(t, name, nil)
			args.Name = name
			checkNarrowed(t, p, func() { c.ChangeCredential(t, args) })
		})
	}
}

// checkPrivateDirectory: a mapped root cannot use a name in a private directory, even if its owner has just cached it.
func checkPrivateDirectory(t *testing.T, p pair) {
	dir := p.a + "/private/"
	must(t, errors.Join(os.Mkdir(p.b+"/private", 0o700), os.Chown(p.b+"/private", 1001, 1001)))
	write(t, p.b+"/private/found", "text")
	write(t, p.b+"/private/listed", "text")
	for _, c := range []struct {
		name string
		use  func() error
	}{
		{"found", func() error { return readable(dir + "found") }},
		{"listed", func() error { _, err := os.ReadDir(dir); return err }},
		{"made", func() error { return os.WriteFile(dir+"made", nil, 0o644) }},
		{"sub", func() error { return os.Mkdir(dir+"sub", 0o755) }},
		{"link", func() error { return os.Link(dir+"made", dir+"link") }},
		{"moved", func() error { return os.Rename(p.a+"/own", dir+"moved") }},
		{"absent", func() error { _, _ = os.Stat(dir + "absent"); return nil }},
	} {
		must(t, as(1001, 1001, c.use))
		_, err := os.Stat(dir + c.name)
		wantDenied(t, "root's stat of "+c.name, err)
	}
}

// checkDirectoryMadePrivate: once a directory is private, a mapped root cannot use the names that it has cached there.
func checkDirectoryMadePrivate(t *testing.T, p pair) {
	denying := acl([3]uint32{aclUserObj, 7, aclNone}, [3]uint32{aclUser, 0, mappedUID}, [3]uint32{aclGroupObj, 5, aclNone},
		[3]uint32{aclMask, 5, aclNone}, [3]uint32{aclOther, 5, aclNone})
	for name, hide := range map[string]func(dir string) error{
		"/chmod-here":  func(dir string) error { return os.Chmod(p.a+dir, 0o700) },
		"/chmod-there": func(dir string) error { return os.Chmod(p.b+dir, 0o700) },
		"/acl-there":   func(dir string) error { return unix.Setxattr(p.b+dir, "system.posix_acl_access", denying, 0) },
	} {
		must(t, errors.Join(os.Mkdir(p.b+name, 0o755), os.Chown(p.b+name, 1001, 1001)))
		write(t, p.b+name+"/file", "text")
		stat(t, p.a+name+"/file")
		must(t, as(1001, 1001, func() error { return hide(name) }))
		_, _ = os.ReadDir(p.a) // refreshes the directory's attributes
		_, err := os.Stat(p.a + name + "/file")
		wantDenied(t, "root's stat in "+name, err)
	}
}

// checkCallersOwn has users treat a file of the mapped user as their own, as cp -a does.
func checkCallersOwn(t *testing.T, p pair, name string) {
	file, mapped := p.a+name, [2]uint32{mappedUID, mappedGID}
	seenBy := func(uid int) [2]uint32 {
		var st unix.Stat_t
		must(t, as(uid, uid+10, func() error { return unix.Stat(file, &st) }))
		return [2]uint32{st.Uid, st.Gid}
	}
	list := acl([3]uint32{aclUserObj, 6, aclNone}, [3]uint32{aclGroupObj, 4, aclNone}, [3]uint32{aclOther, 0, aclNone})
	for _, uid := range []int{1001, 1002} {
		want(t, "the owners for a user", seenBy(uid), [2]uint32{uint32(uid), uint32(uid + 10)})
		must(t, as(uid, uid+10, func() error {
			return errors.Join(os.Chown(file, uid, uid+10), unix.Setxattr(file, "system.posix_acl_access", list, 0))
		}))
		want(t, "the owners for root", seenBy(0), mapped)
	}
	must(t, unix.Chmod(p.b+name, 0o4755))
	want(t, "the owners with suid", seenBy(1001), mapped)
}

func readable(path string) error {
	_, err := os.ReadFile(path)
	return err
}

// checkMapped has these users act on a mount that maps them.
func checkMapped(t *testing.T, p pair, users ...int) {
	const list = "system.posix_acl_access"
	modes := map[string]uint32{"public": 0o644, "secret": 0o600, "listed": 0o600, "group": 0o640, "suid": 0o4666}
	for name, mode := range modes {
		write(t, p.b+"/"+name, "text")
		must(t, errors.Join(os.Chown(p.b+"/"+name, 0, mappedGID), unix.Chmod(p.b+"/"+name, mode)))
	}
	must(t, unix.Setxattr(p.b+"/listed", list, acl([3]uint32{aclUserObj, 6, aclNone}, [3]uint32{aclUser, 6, mappedUID},
		[3]uint32{aclGroupObj, 0, aclNone}, [3]uint32{aclMask, 6, aclNone}, [3]uint32{aclOther, 0, aclNone}), 0))
	must(t, errors.Join(os.Mkdir(p.b+"/roots", 0o755), os.Mkdir(p.b+"/users", 0o700)))
	must(t, os.Chown(p.b+"/users", 1001, 1001))
	write(t, p.b+"/users/file", "text")
	must(t, os.Mkdir(p.b+"/names", 0o744))
	write(t, p.b+"/names/file", "text")
	for _, uid := range users {
		dir := fmt.Sprintf("/by%d", uid)
		mine, public := p.a+dir+"/file", p.a+"/public"
		must(t, as(uid, uid, func() error {
			wantErr := func(what string, got, want error) {
				if !errors.Is(got, want) {
					t.Errorf("user %d: %s: %v, want %v", uid, what, got, want)
				}
			}
			if names, err := os.ReadDir(p.a + "/names"); len(names) != 1 {
				t.Errorf("user %d lists %v: %v", uid, names, err)
			}
			wantErr("a listed file in a directory without search permission", readable(p.a+"/names/file"), unix.EACCES)
			wantErr("mkdir", os.Mkdir(p.a+dir, 0o700), nil)
			wantErr("create 0444", os.WriteFile(mine, []byte("mine"), 0o444), nil)
			wantErr("open it to write", appendText(mine, "x", 0), unix.EACCES)
			wantErr("chmod", os.Chmod(mine, 0o600), nil)
			wantErr("utimes", unix.Utimes(mine, make([]unix.Timeval, 2)), nil)
			wantErr("link, rename, remove",
				errors.Join(os.Link(mine, mine+"2"), os.Rename(mine+"2", p.a+"/moved"), os.Remove(p.a+"/moved")), nil)
			wantErr("user attribute", unix.Setxattr(mine, "user.a", nil, 0), nil)
			wantErr("trusted attribute", unix.Setxattr(mine, "trusted.a", nil, 0), unix.EPERM)
			wantErr("chown", os.Chown(mine, 0, -1), unix.EPERM)
			wantErr("chgrp", os.Chown(mine, -1, 1003), unix.EPERM)
			wantErr("mknod", unix.Mknod(mine+"3", unix.S_IFCHR, 0x103), unix.EPERM)
			wantErr("read by mode, group and list",
				errors.Join(readable(public), readable(p.a+"/group"), readable(p.a+"/listed")), nil)
			wantErr("write by list", appendText(p.a+"/listed", "x", 0), nil)
			wantErr("write suid", appendText(p.a+"/suid", "x", 0), nil)
			wantErr("read root's", readable(p.a+"/secret"), unix.EACCES)
			wantErr("write root's", appendText(public, "x", 0), unix.EACCES)
			wantErr("truncate root's", os.Truncate(public, 0), unix.EACCES)
			wantErr("chmod root's", os.Chmod(public, 0o666), unix.EPERM)
			wantErr("remove root's", os.Remove(public), unix.EPERM)
			wantErr("create in root's", os.Mkdir(p.a+"/roots/d", 0o700), unix.EACCES)
			wantErr("list another's", readable(p.a+"/users"), unix.EACCES)
			wantErr("look into another's", readable(p.a+"/users/file"), unix.EACCES)
			return nil
		}))
		st := stat(t, p.b+dir+"/file")
		want(t, "owners, mode", [3]uint32{st.Uid, st.Gid, st.Mode & 0o7777}, [3]uint32{mappedUID, mappedGID, 0o600})
		wantText(t, p.b+dir+"/file", "mine")
	}
	want(t, "the mode after a write", stat(t, p.b+"/suid").Mode&0o7777, 0o666)
	for name, allowed := range map[string]bool{"/public": false, "/by0/file": true} {
		_, _ = target(t, p.a+name).SetGoal(t.Context(), 3, false, nil)
		want(t, "a tool has set the goal of "+name, goal(t, p.b+name) == "3", allowed)
	}
}

// checkNarrowed has root write files into its own directory, and append to a log, until narrow restricts the
// credential. No write that has succeeded may be missing.
func checkNarrowed(t *testing.T, p pair, narrow func()) {
	must(t, os.Mkdir(p.b+"/sub", 0o755))
	log := open(t, p.a+"/log", os.O_CREATE|os.O_WRONLY)
	const text = "one line\n"
	var files, lines atomic.Int64
	ended := make(chan error, 2)
	repeat := func(count *atomic.Int64, do func() error) {
		err := do()
		for ; err == nil; err = do() {
			count.Add(1)
		}
		ended <- err
	}
	name := func(i int64) string { return fmt.Sprintf("/sub/%d", i) }
	go repeat(&files, func() error { return os.WriteFile(p.a+name(files.Load()), []byte(text), 0o644) })
	go repeat(&lines, func() error {
		_, err := log.WriteString(text)
		return err
	})
	rig.Eventually(t, "both write", func() bool { return files.Load() > 50 && lines.Load() > 50 })
	narrow()
	finishes(t, func() {
		for range 2 {
			if err := <-ended; !errors.Is(err, unix.EROFS) && !errors.Is(err, unix.EACCES) {
				t.Errorf("a writer has ended with %v", err)
			}
		}
	})
	want(t, "the length of the log", stat(t, p.b+"/log").Size, lines.Load()*int64(len(text)))
	b, err := os.ReadFile(p.b + "/log")
	must(t, err)
	want(t, "its lines", int64(bytes.Count(b, []byte(text))), lines.Load())
	for i := range files.Load() {
		wantText(t, p.b+name(i), text)
	}
}
