package master

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxListed bounds the chunks that one FileInfo names.
const maxListed = 8192

// answer replies in JSON, or with err.
func (l *loop) answer(q *request, answer any, err error) {
	if err != nil {
		l.refuse(q, err)
		return
	}
	reply, err := q.adminReply(answer)
	if err != nil {
		l.refuse(q, err)
		return
	}
	l.reply(q, reply)
}

// adminReply makes a reply of an answer, which may be too long for one: the status
// of a cluster with very many mounts.
func (q *request) adminReply(answer any) (*wire.AdminReply, error) {
	text, err := json.Marshal(answer)
	if err == nil && q.packed {
		text, err = wire.PackJSON(text)
	}
	if err == nil && len(text) > wire.MaxJSON && q.local == nil {
		err = status.Errorf(status.TooBig, "the answer has %d bytes, the most is %d; ask the master's /metrics instead", len(text), wire.MaxJSON)
	}
	return &wire.AdminReply{JSON: text}, err
}

// askStatus answers wire.AskStatus.
func (l *loop) askStatus(q *request, text []byte) {
	var args wire.StatusArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	if args.Own {
		l.answerStatus(q, l.status(), args.Packed)
		return
	}
	l.relay.Status(func(s *wire.Status) { l.answerStatus(q, s, args.Packed) })
}

// answerStatus answers with a status, which may be long.
func (l *loop) answerStatus(q *request, s *wire.Status, packed bool) {
	q.packed = packed && q.local == nil
	l.answerLater(q, func() (any, error) { return s, nil })
}

func (l *loop) askPath(q *request, text []byte) {
	var args wire.PathArgs
	err := decodeArgs(text, &args)
	var ino inode.Ino
	if err == nil {
		ino, err = l.walk(q, args.Path)
	}
	if err != wait.ErrWaiting {
		l.answer(q, &wire.InoArgs{Ino: uint64(ino)}, err)
	}
}

// file finds a file's attributes.
func (l *loop) file(ino uint64) (inode.Attr, error) {
	a, ok := l.st.Attr(inode.Ino(ino))
	switch {
	case !ok:
		return a, status.Errorf(status.NotFound, "inode %d", ino)
	case a.Kind != inode.File:
		return a, status.Errorf(status.Invalid, "inode %d is a %v, not a file", ino, a.Kind)
	}
	return a, nil
}

// askFileInfo tells where a file's chunks are.
func (l *loop) askFileInfo(q *request, args wire.InoArgs) (*wire.FileInfo, error) {
	who := l.caller(q, args.User)
	a, err := l.file(args.Ino)
	if err == nil {
		err = who.Inspect(a.Ino)
	}
	if err != nil {
		return nil, err
	}
	info := &wire.FileInfo{Ino: args.Ino, Path: l.shownPath(who, a.Ino), Size: a.Size, Goal: a.Goal, Chunks: []wire.ChunkInfo{}}
	l.st.FileChunks(a.Ino, args.From, ^args.From, func(k state.ChunkSlot) bool {
		if len(info.Chunks) == maxListed {
			info.Next = k.Index
			return false
		}
		info.Chunks = append(info.Chunks, l.chunkInfo(&k))
		return true
	})
	if info.Next > 0 && !args.Parts {
		return nil, status.Errorf(status.TooBig, "%s has more than %d chunks, too many to list; checkfile counts them", info.Path, maxListed)
	}
	return info, nil
}

func (l *loop) chunkInfo(k *state.ChunkSlot) wire.ChunkInfo {
	return wire.ChunkInfo{
		Index: k.Index, ID: k.ID.String(), Version: uint32(k.Version), Leased: k.Lease != 0, Shared: k.Shared,
		Copies: l.chunks.Replicas.Describe(k.ID),
	}
}

// askCheckFile counts a file's chunks by their valid copies.
func (l *loop) askCheckFile(q *request, args wire.InoArgs) (*wire.CheckFile, error) {
	who := l.caller(q, args.User)
	a, err := l.file(args.Ino)
	if err == nil {
		err = who.Inspect(a.Ino)
	}
	if err != nil {
		return nil, err
	}
	check := &wire.CheckFile{Ino: args.Ino, Path: l.shownPath(who, a.Ino), Copies: make([]uint64, 11)}
	l.st.FileChunks(a.Ino, 0, ^uint32(0), func(k state.ChunkSlot) bool {
		check.Chunks++
		check.Holes = uint64(k.Index) + 1 - check.Chunks
		check.Copies[min(len(l.chunks.Replicas.Valid(k.ID)), 10)]++
		return true
	})
	return check, nil
}

// askCutOff lists parts of files in which less counts than the file has bytes, among as many
// chunks as one turn of the loop may look at.
func (l *loop) askCutOff(args wire.CutOffArgs) (*wire.CutOffReply, error) {
	reply := &wire.CutOffReply{}
	reply.Next = l.st.ChunksFrom(args.From, chunks.ScanStep, func(k state.ChunkInfo) {
		if k.Valid == chunk.Size {
			return
		}
		a, _ := l.st.Attr(k.Ino)
		off := uint64(k.Index)*chunk.Size + uint64(k.Valid)
		end := min(a.Size, uint64(k.Index+1)*chunk.Size)
		if path := l.st.PathOf(k.Ino); off < end && path != "" {
			reply.Parts = append(reply.Parts, wire.CutOff{Ino: uint64(k.Ino), Path: path, Off: off, End: end})
		}
	})
	return reply, nil
}

func (l *loop) askDirInfo(q *request, args wire.InoArgs) (*wire.DirInfo, error) {
	who, ino := l.caller(q, args.User), inode.Ino(args.Ino)
	c, ok := l.st.Counters(ino)
	file := !ok && l.attr(ino).Kind == inode.File
	if file {
		c, ok = l.st.Own(ino)
	}
	if !ok {
		return nil, l.missing(ino, status.NotDir)
	}
	if err := who.Inspect(ino); err != nil && !file {
		return nil, err
	}
	info := &wire.DirInfo{Ino: args.Ino, Path: l.shownPath(who, ino), File: file}
	addInfo(info, &c)
	return info, nil
}

func addInfo(info *wire.DirInfo, c *state.Counters) {
	info.Inodes += c.Inodes
	info.Dirs += c.Dirs
	info.Files += c.Files
	info.Links += c.Symlinks
	info.Others += c.Others
	info.Chunks += c.Chunks
	info.Length += c.Length
	info.Size += c.Size
	info.Real += c.Real
}

// askSaveImage writes an image now and answers when it is durable.
func (l *loop) askSaveImage(q *request, _ []byte) {
	l.saveImage(func(file image.File, err error) {
		l.answer(q, &wire.SaveReply{File: file.Path, Index: file.Index, Bytes: uint64(file.Size)}, err)
	})
}
