package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/moosefs/metadata"
)

// The questions. FORMAT.md in package metadata has their fields.
const (
	askClasses   = 360
	askAttr      = 408
	askTarget    = 412
	askNames     = 428
	askChunk     = 440
	askTrashTime = 442
	askClass     = 446
	askFlags     = 472
	askQuota     = 476
	askXattr     = 478
	askPaths     = 486
	askACL       = 488
)

const (
	noXattrs = 0x08 // a flag of attributes: the inode has neither those nor ACLs
	// manyChunks is the length from which MooseFS 3 is first asked where the chunks of a file end.
	manyChunks = 16
)

// asRoot is a user and a group.
var asRoot = make([]byte, 8)

// about begins a question.
func (m *Mount) about(ino metadata.Ino, rest ...byte) []byte {
	if ino == m.rootIno {
		ino = metadata.Root
	}
	return append(be.AppendUint32(nil, uint32(ino)), rest...)
}

// Classes is that of refresh.Master.
func (m *Mount) Classes(ctx context.Context) (list []metadata.Class, err error) {
	err = m.ask(ctx, askClasses, []byte{map[int]byte{3: 1, 4: 6}[m.major]}, func(a *answer) {
		var err error
		list, err = metadata.ParseClasses(a.rest, m.major)
		a.bad = err != nil
	})
	return list, err
}

// attr reads what a listing shows, too.
func (a *answer) attr(in *metadata.Inode) (hasXattrs bool) {
	flags, mode := a.u8(), a.u16()
	in.Attr = metadata.Attr{
		Kind: metadata.Kind(mode >> 12), Mode: mode & 0o7777, Uid: a.u32(), Gid: a.u32(), Atime: a.u32(), Mtime: a.u32(), Ctime: a.u32(),
	}
	in.Links = uint16(a.u32())
	switch last := a.u64(); in.Kind {
	case metadata.File:
		in.Size = last
	case metadata.BlockDev, metadata.CharDev:
		in.Rdev = uint32(last >> 32)
	}
	in.WinAttr = a.u8()
	a.bad = a.bad || in.Kind < metadata.File || in.Kind > metadata.Socket || in.Size > inode.SizeMax
	return flags&noXattrs == 0
}

func (a *answer) names() (names []metadata.Name) {
	for len(a.rest) > 0 {
		var in metadata.Inode
		name, ino := a.bytes(int(a.u8())), metadata.Ino(a.u32())
		if a.attr(&in); string(name) != "." && string(name) != ".." {
			names = append(names, metadata.Name{Name: name, Ino: ino, Shown: in.Attr, Links: in.Links})
			a.bad = a.bad || !metadata.ValidName(name) || ino <= metadata.Root
		}
	}
	return names
}

// Names is that of refresh.Master.
func (m *Mount) Names(ctx context.Context, dir metadata.Ino) (names []metadata.Name, err error) {
	const withAttrs = 1
	err = m.ask(ctx, askNames, append(m.about(dir, asRoot...), withAttrs), func(a *answer) { names = a.names() })
	if errors.Is(err, io.EOF) {
		return m.largeNames(ctx, dir)
	}
	return names, err
}

// Inode is that of refresh.Master. It takes five questions for a file of one chunk.
func (m *Mount) Inode(ctx context.Context, ino metadata.Ino) (in *metadata.Inode, class string, err error) {
	in = &metadata.Inode{}
	ask := func(kind uint32, parse func(*answer), rest ...byte) {
		if err == nil {
			err = m.ask(ctx, kind, m.about(ino, rest...), parse)
		}
	}
	var hasXattrs bool
	ask(askAttr, func(a *answer) { hasXattrs = a.attr(in) }, asRoot...)
	ask(askFlags, func(a *answer) { a.u16(); in.Flags = inode.Extra(a.u8()) }, 0)
	if in.Kind.HasClass() {
		ask(askClass, func(a *answer) { class = a.class() }, 0)
		ask(askTrashTime, func(a *answer) { a.u64(); in.TrashHours = uint16(min(a.u32()/3600, math.MaxUint16)) }, 0)
	}
	switch {
	case in.Kind == metadata.Dir:
		ask(askQuota, func(a *answer) { in.Quota = a.quota() }, 0)
	case in.Kind == metadata.Symlink:
		ask(askTarget, func(a *answer) { in.Target = strings.TrimSuffix(string(a.bytes(int(a.u32()))), "\x00") })
	case in.Kind == metadata.File && err == nil:
		in.Chunks, err = m.chunks(ctx, ino, in.Size)
	}
	if hasXattrs && err == nil {
		in.Xattrs, err = m.xattrs(ctx, ino, in.Kind)
	}
	if err != nil {
		return nil, "", err
	}
	return in, class, nil
}

func (a *answer) class() string {
	a.u16()
	if goal := a.u8(); goal != 255 {
		return fmt.Sprint(goal)
	}
	return string(a.bytes(int(a.u8())))
}

func (a *answer) quota() (q metadata.Quota) {
	const withDefault = 89 // bytes behind the flags, for a mount of MooseFS 4
	q.Flags = a.u8()
	isDefault := len(a.rest) == withDefault && a.u8() != 0
	if q.Grace = a.u32(); isDefault {
		q.Grace = 0
	}
	for _, limits := range []*[4]uint64{&q.Soft, &q.Hard} {
		*limits = [4]uint64{uint64(a.u32()), a.u64(), a.u64(), a.u64()}
	}
	return q
}

// chunkAt returns the chunk that a file has now, or 0.
func (m *Mount) chunkAt(ctx context.Context, ino metadata.Ino, index uint32) (id metadata.ChunkID, err error) {
	err = m.ask(ctx, askChunk, be.AppendUint32(m.about(ino), index), func(a *answer) { id = metadata.ChunkID(a.u64()) })
	return id, err
}

// chunks does not ask for the hole behind the last one, which may be of any length.
func (m *Mount) chunks(ctx context.Context, ino metadata.Ino, size uint64) (ids []metadata.ChunkID, err error) {
	count := (size + metadata.ChunkSize - 1) / metadata.ChunkSize
	if count >= manyChunks && m.major == 3 {
		err = m.ask(ctx, askChunk, m.about(ino), func(a *answer) {
			var listed uint64
			for range 12 { // those with 0 to 10 copies, and the holes between them
				listed += uint64(a.u32())
			}
			count = min(count, listed)
		})
	}
	for index := uint64(0); index < count && err == nil; index++ {
		var id metadata.ChunkID
		id, err = m.chunkAt(ctx, ino, uint32(index))
		ids = append(ids, id)
	}
	if errors.Is(err, errNoChunk) {
		err = nil
	}
	return ids, err
}

// xattr returns the list of names for an empty one.
func (m *Mount) xattr(ctx context.Context, ino metadata.Ino, name []byte) (value []byte, err error) {
	question := slices.Concat(m.about(ino, byte(len(name))), name, []byte{0, 0}, asRoot)
	err = m.ask(ctx, askXattr, question, func(a *answer) { value = a.bytes(int(a.u32())) })
	return value, err
}

func (m *Mount) xattrs(ctx context.Context, ino metadata.Ino, kind metadata.Kind) (list []metadata.Xattr, err error) {
	all, err := m.xattr(ctx, ino, nil)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.SortedFunc(bytes.FieldsFuncSeq(all, func(r rune) bool { return r == 0 }), bytes.Compare) {
		if value, err := m.xattr(ctx, ino, name); err == nil {
			list = append(list, metadata.Xattr{Name: string(name), Value: string(value)})
		} else if !errors.Is(err, errNoAttr) {
			return nil, err
		}
	}
	for which := byte(1); which <= 2; which++ {
		err := m.ask(ctx, askACL, m.about(ino, which), func(a *answer) { list = metadata.AppendACL(list, kind, which == 2, string(a.rest)) })
		if err != nil && !errors.Is(err, errNoAttr) {
			return nil, err
		}
	}
	return list, nil
}
