// Package metafs serves the virtual directories of the meta mount, for fuse.MountMeta. Its locks are leaves.
package metafs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/hanwen/go-fuse/v2/fs"
	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/options"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The meta mount shows removed files as that of MooseFS 3 does, for scripts that know it:
//
//	trash/025/00000025|proj|src|main.c   its inode, and the path where it was; text in it: that path, which can be written
//	trash/undel/                         what is moved here is restored to the path
//	sustained/0000002B|                  removed, but still open somewhere
//
// It is a file system of its own, by go-fuse's package for such, and keeps nothing but the paths that were written: each look at
// a file or directory is a question to the master, about one inode or those of one sub-directory.

// metaParts is how many sub-directories the trash has there. An inode is in the one of its number's remainder.
const metaParts = 4096

const (
	metaNameMax  = 249             // bytes of a name, as in MooseFS
	metaPatience = 2 * time.Minute // for one answer
)

// metaMount is what all directories and files of a meta mount share.
type metaMount struct {
	client *client.Client
	flat   bool
	begun  time.Time
	log    *slog.Logger

	mu    sync.Mutex
	paths map[uint64]string // that were written, by inode
}

// Mount mounts the removed files of a cluster on a directory. source is the first column of df.
func Mount(cl *client.Client, dir, source string, o options.Options, log *slog.Logger) (*gofuse.Server, error) {
	m := &metaMount{client: cl, flat: o.FlatTrash, begun: time.Now(), log: log, paths: map[uint64]string{}}
	if o.FSName != "" {
		source = o.FSName
	}
	// Nothing is kept: other mounts change what is there.
	var none time.Duration
	server, err := fs.Mount(dir, &metaDir{m: m, kind: metaTop}, &fs.Options{
		EntryTimeout: &none, AttrTimeout: &none, NegativeTimeout: &none, NullPermissions: true,
		MountOptions: gofuse.MountOptions{
			AllowOther: o.AllowOther, Options: []string{"default_permissions"}, FsName: source, Name: strings.TrimPrefix(abi.FSType, "fuse."),
			DirectMountStrict: true, DirectMountFlags: o.MountFlags(), DisableXAttrs: true, DisableReadDirPlus: true,
		},
	})
	if err != nil {
		return nil, fmt.Errorf("mount %s: %w", dir, err)
	}
	return server, nil
}

// ask asks the master. A program that is interrupted gets its answer all the same.
func (m *metaMount) ask(what string, args, reply any) error {
	ctx, stop := context.WithTimeout(context.Background(), metaPatience)
	defer stop()
	text, err := json.Marshal(args)
	if err != nil {
		return err
	}
	if text, err = m.client.Ask(ctx, m.client.Root(), what, text); err != nil {
		return err
	}
	return json.Unmarshal(text, reply)
}

// find finds what is in the trash by its number.
func (m *metaMount) find(ino uint64) (*wire.TrashFile, error) {
	var r wire.TrashFilesReply
	if err := m.ask(wire.AskTrashFiles, wire.TrashFilesArgs{Inos: []uint64{ino}}, &r); err != nil {
		return nil, err
	}
	if len(r.Files) == 0 {
		m.forget(ino)
		return nil, status.NotFound
	}
	f := &r.Files[0]
	m.rename(f)
	// Whoever has changed the file last may not have told the master yet.
	ctx, stop := context.WithTimeout(context.Background(), metaPatience)
	defer stop()
	n, err := m.client.GetAttr(ctx, inode.Ino(ino))
	if err != nil {
		return nil, err
	}
	a := &n.Attr
	f.Mode, f.Uid, f.Gid, f.Size, f.Blocks = a.Mode, a.Uid, a.Gid, a.Size, a.Blocks
	f.Atime, f.Mtime, f.Ctime = a.Atime, a.Mtime, a.Ctime
	return f, nil
}

// rename puts the path that was written in the place of that where the file was.
func (m *metaMount) rename(f *wire.TrashFile) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if to, ok := m.paths[f.Ino]; ok {
		f.Home = to
	}
}

func (m *metaMount) forget(ino uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.paths, ino)
}

// write has a file go to another path.
func (m *metaMount) write(ino uint64, to string) error {
	to = strings.Trim(strings.TrimSuffix(to, "\n"), "/")
	if to == "" || to != path.Clean(to) || to == ".." || strings.HasPrefix(to, "../") || strings.ContainsRune(to, 0) {
		return status.Invalid
	}
	for name := range strings.SplitSeq(to, "/") {
		if len(name) > inode.NameMax {
			return status.NameTooLong
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.paths[ino] = to
	return nil
}

// metaName is the name of an inode there. What is too long of its path is cut on the left.
func metaName(ino uint64, at string) string {
	const cut = "(...)"
	head, tail := fmt.Sprintf("%08X|", ino), strings.ReplaceAll(at, "/", "|")
	if len(head)+len(tail) > metaNameMax {
		from := len(tail) - (metaNameMax - len(head) - len(cut))
		for from < len(tail) && !utf8.RuneStart(tail[from]) {
			from++
		}
		tail = cut + tail[from:]
	}
	return head + tail
}

// metaNumber reads the number of such a name. The rest may be any: scripts go on with a name after they have written the path.
func metaNumber(name string) (uint64, bool) {
	head, _, ok := strings.Cut(name, "|")
	ino, err := strconv.ParseUint(head, 16, 64)
	return ino, ok && err == nil
}

// restore moves a file out of the trash to its path, where nothing may be.
func (m *metaMount) restore(ino uint64) error {
	f, err := m.find(ino)
	if err != nil {
		return err
	}
	m.mu.Lock()
	_, written := m.paths[ino]
	m.mu.Unlock()
	ctx, stop := context.WithTimeout(context.Background(), metaPatience)
	defer stop()
	dir, names := m.client.Root(), strings.Split(f.Home, "/")
	for i, name := range names[:len(names)-1] {
		n, err := m.client.Lookup(ctx, dir, name)
		switch code := status.CodeOf(err); {
		case code == status.NotFound && !written:
			return m.work(wire.AskTrashRestore, ino) // they are made again as they were
		case code == status.NotFound:
			n, err = m.client.Make(ctx, wire.Make{Parent: dir, Name: name, What: inode.Dir, Mode: 0o755})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", strings.Join(names[:i+1], "/"), err)
		}
		if n.Attr.Kind != inode.Dir {
			return status.NotDir
		}
		dir = n.Attr.Ino
	}
	err = m.client.Rename(ctx, inode.Ino(f.Dir), f.Name, dir, names[len(names)-1], wire.RenameNoReplace)
	if err == nil {
		m.forget(ino)
	}
	return err
}

// work restores or purges one file.
func (m *metaMount) work(what string, ino uint64) error {
	var r wire.TrashWorkReply
	for more := true; more; more = r.More {
		r = wire.TrashWorkReply{}
		if err := m.ask(what, wire.TrashWorkArgs{Ino: uint64(m.client.Root()), Inos: []uint64{ino}}, &r); err != nil {
			return err
		}
		for _, item := range r.Items {
			if item.Error != "" {
				return status.Errorf(status.Code(item.Code), "%s", item.Error)
			}
		}
	}
	m.forget(ino)
	return nil
}

// errno is what a program gets. What is no wonder is not logged.
func (m *metaMount) errno(what string, err error) syscall.Errno {
	code := syscall.Errno(abi.StatusOf(err))
	if code != 0 && !errors.Is(err, status.NotFound) && !errors.Is(err, status.Exists) {
		m.log.Warn("meta mount: "+what, "err", err)
	}
	return code
}
