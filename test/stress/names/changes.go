package names

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"
)

// shape says which component of the tested path is the name that changes.
type shape int

const (
	plain     shape = iota // the file itself
	directory              // the directory that has the file
	symlink                // a symbolic link to the file's directory
)

// Suffixes of the helper names beside the name that changes.
const (
	spare = ".new"  // the new file, directory or link that will take the name
	aside = ".away" // an unused name, the target of renameAway
	kept  = ".old"  // a second hard link to the old file
	side  = ".side" // the target of the probes "link" and "rename"
)

// inner is appended to a directory's or symbolic link's name to give the path of the tested file.
const inner = "/file"

// change is a way to change a name.
type change struct {
	name          string
	shape         shape
	before, after bool // whether the path leads to a file before the change (the old one), and after it (the new one)
	do            func(name string) error
}

var changes = []change{
	{"file: rename over", plain, true, true, renameOver},
	{"file: exchange", plain, true, true, exchange},
	{"file: rename away", plain, true, false, renameAway},
	{"file: rename here", plain, false, true, renameOver},
	{"file: unlink", plain, true, false, unix.Unlink},
	{"file: link", plain, false, true, link},
	{"file: create", plain, false, true, create},
	{"file: unlink, link", plain, true, true, func(n string) error { return cmp.Or(unix.Unlink(n), link(n)) }},
	{"file: unlink, create", plain, true, true, func(n string) error { return cmp.Or(unix.Unlink(n), create(n)) }},
	{"file: rotate", plain, true, true, func(n string) error { return cmp.Or(renameAway(n), create(n)) }},

	{"directory: exchange", directory, true, true, exchange},
	{"directory: rename away", directory, true, false, renameAway},
	{"directory: rename here", directory, false, true, renameOver},
	{"directory: rename over", directory, true, true, func(n string) error { return cmp.Or(unix.Unlink(n+inner), renameOver(n)) }},
	{"directory: rmdir", directory, true, false, rmdir},
	{"directory: mkdir", directory, false, true, mkdir},
	{"directory: rmdir, mkdir", directory, true, true, func(n string) error { return cmp.Or(rmdir(n), mkdir(n)) }},
	{"directory: rotate", directory, true, true, func(n string) error { return cmp.Or(renameAway(n), mkdir(n)) }},

	{"symlink: rename over", symlink, true, true, renameOver},
	{"symlink: rename here", symlink, false, true, renameOver},
	{"symlink: unlink", symlink, true, false, unix.Unlink},
}

func renameOver(name string) error { return unix.Rename(name+spare, name) }
func renameAway(name string) error { return unix.Rename(name, name+aside) }
func link(name string) error       { return unix.Link(name+spare, name) }
func create(name string) error     { return os.WriteFile(name, []byte(newData), 0o644) }
func mkdir(name string) error      { return cmp.Or(unix.Mkdir(name, 0o755), create(name+inner)) }
func rmdir(name string) error      { return cmp.Or(unix.Unlink(name+inner), unix.Rmdir(name)) }

func exchange(name string) error {
	return unix.Renameat2(unix.AT_FDCWD, name+spare, unix.AT_FDCWD, name, unix.RENAME_EXCHANGE)
}
