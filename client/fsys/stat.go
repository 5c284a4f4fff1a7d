package fsys

import (
	"context"
	"io/fs"
	"path"
	"syscall"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
)

// Stat describes a file. The method Sys of the result returns an [*inode.Attr], with the attributes as they are stored.
func (r *Root) Stat(ctx context.Context, name string) (info fs.FileInfo, err error) {
	err = r.on(ctx, "stat", name, always, describe(name, &info))
	return info, err
}

// Lstat is [Root.Stat], but describes a symbolic link itself.
func (r *Root) Lstat(ctx context.Context, name string) (info fs.FileInfo, err error) {
	err = r.on(ctx, "lstat", name, withSlash, describe(name, &info))
	return info, err
}

// Stat is [Root.Stat] for an open file.
func (f *File) Stat() (info fs.FileInfo, err error) {
	err = f.on("stat", describe(f.name, &info))
	return info, err
}

func describe(name string, into *fs.FileInfo) func(*call, *access.Inode) error {
	return func(_ *call, n *access.Inode) error {
		*into = &fileInfo{path.Base(name), n.Attr}
		return nil
	}
}

// fileInfo is an fs.FileInfo.
type fileInfo struct {
	name string
	attr inode.Attr
}

func (i *fileInfo) Name() string       { return i.name }
func (i *fileInfo) Size() int64        { return int64(i.attr.Size) }
func (i *fileInfo) ModTime() time.Time { return time.Unix(0, i.attr.Mtime) }
func (i *fileInfo) IsDir() bool        { return i.attr.Kind == inode.Dir }
func (i *fileInfo) Sys() any           { return &i.attr }
func (i *fileInfo) String() string     { return fs.FormatFileInfo(i) }

func (i *fileInfo) Mode() fs.FileMode {
	mode := modeTypes[i.attr.Kind] | fs.FileMode(i.attr.Mode).Perm()
	for flag, bit := range specialBits {
		if i.attr.Mode&bit != 0 {
			mode |= flag
		}
	}
	return mode
}

// modeBits is a mode as chmod(2) takes it.
func modeBits(mode fs.FileMode) uint32 {
	bits := uint32(mode.Perm())
	for flag, bit := range specialBits {
		if mode&flag != 0 {
			bits |= bit
		}
	}
	return bits
}

var modeTypes = map[inode.Kind]fs.FileMode{
	inode.Dir: fs.ModeDir, inode.Symlink: fs.ModeSymlink, inode.FIFO: fs.ModeNamedPipe, inode.Socket: fs.ModeSocket,
	inode.CharDev: fs.ModeDevice | fs.ModeCharDevice, inode.BlockDev: fs.ModeDevice,
}

var specialBits = map[fs.FileMode]uint32{
	fs.ModeSetuid: syscall.S_ISUID, fs.ModeSetgid: syscall.S_ISGID, fs.ModeSticky: syscall.S_ISVTX,
}
