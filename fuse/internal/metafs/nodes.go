package metafs

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mount/statino"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// metaKind tells the directories of a meta mount apart.
type metaKind uint64

const (
	metaTop metaKind = iota
	metaTrash
	metaPart
	metaUndel
	metaSustained
)

// metaModes are their modes, as in MooseFS.
var metaModes = [...]uint32{metaTop: 0o555, metaTrash: 0o700, metaPart: 0o700, metaUndel: 0o200, metaSustained: 0o500}

const (
	undelName     = "undel"
	trashName     = "trash"
	sustainedName = "sustained"
)

// metaDir is a directory. What is forbidden there fails with EPERM: with EXDEV, mv(1) would copy the text of a file and remove it.
type metaDir struct {
	fs.Inode
	m    *metaMount
	kind metaKind
	part uint32 // of metaPart, and of the undel in it
}

// Getattr is stat(2).
func (d *metaDir) Getattr(_ context.Context, _ fs.FileHandle, out *gofuse.AttrOut) syscall.Errno {
	d.fill(&out.Attr)
	return 0
}

func (d *metaDir) fill(out *gofuse.Attr) {
	out.Mode, out.Nlink, out.Blksize = syscall.S_IFDIR|metaModes[d.kind], 2, abi.BlockSize
	out.SetTimes(&d.m.begun, &d.m.begun, &d.m.begun)
}

// dir gives a directory in this one.
func (d *metaDir) dir(ctx context.Context, kind metaKind, part uint32, out *gofuse.EntryOut) *fs.Inode {
	child := &metaDir{m: d.m, kind: kind, part: part}
	child.fill(&out.Attr)
	return d.NewInode(ctx, child, fs.StableAttr{Mode: syscall.S_IFDIR, Ino: child.number()})
}

// number is that of a directory, which no living inode has.
func (d *metaDir) number() uint64 { return 1<<31 | uint64(d.kind)<<16 | uint64(d.part) }

// fileID identifies a file. Its st_ino may come again, and a sustained file may be in the trash, too.
func fileID(ino uint64, in metaKind) fs.StableAttr {
	return fs.StableAttr{Mode: syscall.S_IFREG, Ino: statIno(ino), Gen: ino>>32<<8 | uint64(in)}
}

func statIno(ino uint64) uint64 { return statino.Numbering{}.OfIno(inode.Ino(ino)) }

// Lookup finds a name.
func (d *metaDir) Lookup(ctx context.Context, name string, out *gofuse.EntryOut) (*fs.Inode, syscall.Errno) {
	switch {
	case d.kind == metaTop && name == trashName:
		return d.dir(ctx, metaTrash, metaParts, out), 0
	case d.kind == metaTop && name == sustainedName:
		return d.dir(ctx, metaSustained, 0, out), 0
	case d.files() && name == undelName || d.kind == metaTrash && name == undelName:
		return d.dir(ctx, metaUndel, d.part, out), 0
	case d.kind == metaTrash && !d.m.flat:
		if part, err := strconv.ParseUint(name, 16, 12); err == nil && name == partName(uint32(part)) {
			return d.dir(ctx, metaPart, uint32(part), out), 0
		}
	case d.files():
		return d.lookupFile(ctx, name, out)
	case d.kind == metaSustained:
		return d.lookupSustained(ctx, name, out)
	}
	return nil, syscall.ENOENT
}

func partName(part uint32) string { return fmt.Sprintf("%03X", part) }

// files tells whether removed files are there.
func (d *metaDir) files() bool { return d.kind == metaPart || d.kind == metaTrash && d.m.flat }

func (d *metaDir) lookupFile(ctx context.Context, name string, out *gofuse.EntryOut) (*fs.Inode, syscall.Errno) {
	ino, ok := metaNumber(name)
	if !ok || d.kind == metaPart && ino%metaParts != uint64(d.part) {
		return nil, syscall.ENOENT
	}
	f, err := d.m.find(ino)
	if err != nil {
		return nil, d.m.errno("look up "+name, err)
	}
	fillRemoved(&out.Attr, f)
	return d.NewInode(ctx, &metaFile{m: d.m, ino: ino}, fileID(ino, metaTrash)), 0
}

// fillRemoved shows size, owner and times of what was removed. Links and devices are files here, too.
func fillRemoved(out *gofuse.Attr, f *wire.TrashFile) {
	abi.FillAttr(out, &inode.Attr{
		Ino: inode.Ino(f.Ino), Kind: inode.File, Mode: f.Mode, Nlink: 1, Uid: f.Uid, Gid: f.Gid, Size: f.Size, Blocks: f.Blocks,
		Atime: f.Atime, Mtime: f.Mtime, Ctime: f.Ctime,
	}, statino.Numbering{})
}

// sustained lists files that are open and not in the trash.
func (m *metaMount) sustained() ([]wire.SustainedFile, error) {
	var r wire.SustainedReply
	if err := m.ask(wire.AskSustained, wire.SustainedArgs{}, &r); err != nil || len(r.Files) == 0 {
		return nil, err
	}
	const most = 1000 // of one question
	inTrash := map[uint64]bool{}
	for from := 0; from < len(r.Files); from += most {
		var args wire.TrashFilesArgs
		for _, f := range r.Files[from:min(from+most, len(r.Files))] {
			args.Inos = append(args.Inos, f.Ino)
		}
		var kept wire.TrashFilesReply
		if err := m.ask(wire.AskTrashFiles, args, &kept); err != nil {
			return nil, err
		}
		for _, f := range kept.Files {
			inTrash[f.Ino] = true
		}
	}
	var list []wire.SustainedFile
	for _, f := range r.Files {
		if !inTrash[f.Ino] {
			list = append(list, f)
		}
	}
	return list, nil
}

func (d *metaDir) lookupSustained(ctx context.Context, name string, out *gofuse.EntryOut) (*fs.Inode, syscall.Errno) {
	ino, ok := metaNumber(name)
	if !ok {
		return nil, syscall.ENOENT
	}
	list, err := d.m.sustained()
	if err != nil {
		return nil, d.m.errno("look up "+name, err)
	}
	for _, f := range list {
		if f.Ino == ino {
			child := &metaOpen{f: f}
			child.fill(&out.Attr)
			return d.NewInode(ctx, child, fileID(ino, metaSustained)), 0
		}
	}
	return nil, syscall.ENOENT
}

// Readdir lists the names.
func (d *metaDir) Readdir(context.Context) (fs.DirStream, syscall.Errno) {
	list := []gofuse.DirEntry{{Mode: syscall.S_IFDIR, Ino: d.number(), Name: "."}, {Mode: syscall.S_IFDIR, Name: ".."}}
	sub := func(kind metaKind, part uint32, name string) {
		child := metaDir{kind: kind, part: part}
		list = append(list, gofuse.DirEntry{Mode: syscall.S_IFDIR, Ino: child.number(), Name: name})
	}
	switch d.kind {
	case metaTop:
		sub(metaSustained, 0, sustainedName)
		sub(metaTrash, metaParts, trashName)
	case metaTrash:
		for part := uint32(0); part < metaParts && !d.m.flat; part++ {
			sub(metaPart, part, partName(part))
		}
	case metaSustained:
		open, err := d.m.sustained()
		if err != nil {
			return nil, d.m.errno("list "+sustainedName, err)
		}
		for _, f := range open {
			list = append(list, gofuse.DirEntry{Mode: syscall.S_IFREG, Ino: statIno(f.Ino), Name: metaName(f.Ino, "")})
		}
	}
	if d.kind == metaTrash || d.kind == metaPart {
		sub(metaUndel, d.part, undelName)
	}
	s := &metaStream{m: d.m, list: list, last: !d.files()}
	if d.kind == metaPart {
		s.args = wire.TrashFilesArgs{Parts: metaParts, Part: d.part}
	}
	return s, 0
}

// metaStream lists removed files as they are asked for: there may be millions.
type metaStream struct {
	m    *metaMount
	args wire.TrashFilesArgs
	list []gofuse.DirEntry
	last bool // nothing is to be asked any more
	err  error
}

// HasNext is fs.DirStream's.
func (s *metaStream) HasNext() bool {
	for len(s.list) == 0 && !s.last {
		var r wire.TrashFilesReply
		if s.err = s.m.ask(wire.AskTrashFiles, s.args, &r); s.err != nil {
			s.last = true
			return true // to tell it
		}
		for i := range r.Files {
			f := &r.Files[i]
			s.m.rename(f)
			s.list = append(s.list, gofuse.DirEntry{Mode: syscall.S_IFREG, Ino: statIno(f.Ino), Name: metaName(f.Ino, f.Home)})
		}
		s.args.From, s.last = r.Next, r.Next == 0
	}
	return len(s.list) > 0
}

// Next is fs.DirStream's.
func (s *metaStream) Next() (gofuse.DirEntry, syscall.Errno) {
	if len(s.list) == 0 {
		return gofuse.DirEntry{}, s.m.errno("list "+trashName, s.err)
	}
	e := s.list[0]
	s.list = s.list[1:]
	return e, 0
}

// Close is fs.DirStream's.
func (s *metaStream) Close() {}

// Unlink gives a removed file up for good.
func (d *metaDir) Unlink(_ context.Context, name string) syscall.Errno {
	ino, ok := metaNumber(name)
	if !d.files() || !ok {
		return syscall.EPERM
	}
	return d.m.errno("purge "+name, d.m.work(wire.AskTrashPurge, ino))
}

// Rename restores what is moved to undel.
func (d *metaDir) Rename(_ context.Context, name string, to fs.InodeEmbedder, _ string, _ uint32) syscall.Errno {
	undel, _ := to.(*metaDir)
	ino, ok := metaNumber(name)
	if !d.files() || !ok || undel == nil || undel.kind != metaUndel {
		return syscall.EPERM
	}
	return d.m.errno("restore "+name, d.m.restore(ino))
}

// Rmdir, Mkdir and Create fail: the directories are what they are.
func (d *metaDir) Rmdir(context.Context, string) syscall.Errno { return syscall.EPERM }

// Mkdir fails.
func (d *metaDir) Mkdir(context.Context, string, uint32, *gofuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return nil, syscall.EPERM
}

// Create fails.
func (d *metaDir) Create(context.Context, string, uint32, uint32, *gofuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	return nil, nil, 0, syscall.EPERM
}

// Setattr fails.
func (d *metaDir) Setattr(context.Context, fs.FileHandle, *gofuse.SetAttrIn, *gofuse.AttrOut) syscall.Errno {
	return syscall.EPERM
}

// metaOpen is a file that is only open: nobody can read it here.
type metaOpen struct {
	fs.Inode
	f wire.SustainedFile
}

func (o *metaOpen) fill(out *gofuse.Attr) {
	fillRemoved(out, &wire.TrashFile{Ino: o.f.Ino, Uid: o.f.Uid, Size: o.f.Size, Mode: 0o400})
}

// Getattr is stat(2).
func (o *metaOpen) Getattr(_ context.Context, _ fs.FileHandle, out *gofuse.AttrOut) syscall.Errno {
	o.fill(&out.Attr)
	return 0
}

// Open fails.
func (o *metaOpen) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, 0, syscall.EACCES
}

// metaFile is a removed file, with the size and the owner that it has, and the path to which it goes as its text.
type metaFile struct {
	fs.Inode
	m   *metaMount
	ino uint64
}

// Getattr is stat(2).
func (f *metaFile) Getattr(_ context.Context, _ fs.FileHandle, out *gofuse.AttrOut) syscall.Errno {
	now, err := f.m.find(f.ino)
	if err != nil {
		return f.m.errno("stat", err)
	}
	fillRemoved(&out.Attr, now)
	return 0
}

// Setattr lets a shell empty the text before it writes another one.
func (f *metaFile) Setattr(ctx context.Context, fh fs.FileHandle, in *gofuse.SetAttrIn, out *gofuse.AttrOut) syscall.Errno {
	if _, sized := in.GetSize(); !sized {
		return syscall.EPERM
	}
	return f.Getattr(ctx, fh, out)
}

// Open makes the text, which the kernel must not cut at the file's size.
func (f *metaFile) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	now, err := f.m.find(f.ino)
	if err != nil {
		return nil, 0, f.m.errno("open", err)
	}
	return &metaText{f: f, text: []byte(now.Home + "\n")}, gofuse.FOPEN_DIRECT_IO, 0
}

// metaText is what somebody reads or writes of a path.
type metaText struct {
	f       *metaFile
	text    []byte
	mu      sync.Mutex
	written []byte
	tool    state.ToolState
}

// Read gives the path.
func (t *metaText) Read(_ context.Context, _ []byte, off int64) (gofuse.ReadResult, syscall.Errno) {
	return gofuse.ReadResultData(t.text[min(off, int64(len(t.text))):]), 0
}

// Write takes another path.
func (t *metaText) Write(_ context.Context, data []byte, off int64) (uint32, syscall.Errno) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if off > int64(len(t.written)) || off+int64(len(data)) > inode.TargetMax {
		return 0, syscall.EINVAL // as with >>, since the size is that of the removed file
	}
	t.written = append(t.written[:off], data...)
	if err := t.f.m.write(t.f.ino, string(t.written)); err != nil {
		return 0, syscall.Errno(abi.StatusOf(err))
	}
	return uint32(len(data)), 0
}

// Ioctl answers tools such as 'varve fileinfo' and mfssettrashtime, which may name no other inode.
func (t *metaText) Ioctl(_ context.Context, cmd uint32, _ uint64, in, out []byte) (int32, syscall.Errno) {
	if cmd != wire.ToolIoctl || len(out) != wire.ToolBuffer {
		return 0, syscall.ENOTTY
	}
	head, body, err := wire.DecodeFrame(in)
	if err != nil {
		return 0, syscall.Errno(abi.StatusOf(err))
	}
	reply, err := t.answer(head, body)
	frame := wire.AppendToolReply(out[:0], head.ID, reply, err)
	clear(out[len(frame):])
	return 0, 0
}

func (t *metaText) answer(head wire.Header, body []byte) (*wire.ToolReply, error) {
	if head.Kind == wire.KindToolMore {
		var more wire.ToolMore
		err := wire.DecodeBody(head.Kind, body, &more)
		return wire.ToolPiece(t.tool.Of(head.ID).JSON, more.From), err
	}
	var q wire.Tool
	if err := wire.DecodeBody(head.Kind, body, &q); err != nil {
		return nil, err
	}
	var answer json.RawMessage
	switch q.What {
	case wire.AskCluster:
		answer, _ = json.Marshal(wire.ClusterReply{Cluster: t.f.m.client.Cluster()})
	case wire.AskFileInfo, wire.AskDirInfo, wire.AskCheckFile, wire.AskGetGoal, wire.AskCount, wire.AskSetGoal,
		wire.AskSet, wire.AskClasses, wire.AskGetClass, wire.AskCheckArchive:
		args := map[string]json.RawMessage{}
		if len(q.Args) > 0 {
			if err := json.Unmarshal(q.Args, &args); err != nil {
				return nil, status.Errorf(status.BadMessage, "arguments: %v", err)
			}
		}
		args["ino"] = json.RawMessage(strconv.FormatUint(t.f.ino, 10))
		if err := t.f.m.ask(q.What, args, &answer); err != nil {
			return nil, err
		}
	default:
		return nil, status.Errorf(status.Unsupported, "question %q about a removed file", q.What)
	}
	t.tool.Keep(state.ToolAnswer{ID: head.ID, JSON: answer})
	return wire.ToolPiece(answer, 0), nil
}
