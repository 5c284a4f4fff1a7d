// Package inspect answers the questions of tools about one inode: where its chunks are, what is below it, and which
// names it has. It shows a caller only what ordinary calls would. The package is pure and has no state.
package inspect

import (
	"cmp"
	"math"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxListed bounds the chunks and parts that one FileInfo names.
const maxListed = 8192

// Replicas knows the copies of chunks.
type Replicas interface {
	Valid(chunk.ID) []chunk.Server
	Describe(chunk.ID) []wire.CopyInfo
}

// Tree is what is inspected.
type Tree struct {
	State    *state.State
	Replicas Replicas
}

// File finds a file's attributes.
func (t Tree) File(ino uint64) (inode.Attr, error) {
	a, ok := t.State.Attr(inode.Ino(ino))
	switch {
	case !ok:
		return a, status.Errorf(status.NotFound, "inode %d", ino)
	case a.Kind != inode.File:
		return a, status.Errorf(status.Invalid, "inode %d is a %v, not a file", ino, a.Kind)
	}
	return a, nil
}

// FileInfo lists where a file's chunks are.
func (t Tree) FileInfo(who *access.Caller, args wire.InoArgs) (*wire.FileInfo, error) {
	a, err := t.File(args.Ino)
	if err == nil {
		err = who.Inspect(a.Ino)
	}
	if err != nil {
		return nil, err
	}
	info := &wire.FileInfo{
		Ino: args.Ino, Path: t.shownPath(who, a.Ino), Size: a.Size, Goal: a.Goal, Chunks: []wire.ChunkInfo{},
	}
	if classes := state.ClassesOf(t.State); classes.Of(a.Ino).Named() {
		c, in := classes.Of(a.Ino), classes.StateOf(a.Ino)
		info.Class, info.State, info.Goal = c.Name, in.String(), c.Policy(in).Goal()
	}
	listed := 0
	t.State.FileChunks(a.Ino, args.From, ^args.From, func(k state.ChunkSlot) bool {
		if listed >= maxListed {
			info.Next = k.Index
			return false
		}
		c := t.chunkInfo(&k)
		if listed++; c.Stripe != nil {
			listed += len(c.Stripe.Parts)
		}
		info.Chunks = append(info.Chunks, c)
		return true
	})
	if info.Next > 0 && !args.Parts {
		return nil, status.Errorf(status.TooBig, "%s has more than %d chunks, too many to list; checkfile counts them",
			info.Path, len(info.Chunks))
	}
	return info, nil
}

func (t Tree) chunkInfo(k *state.ChunkSlot) wire.ChunkInfo {
	return wire.ChunkInfo{
		Index: k.Index, ID: k.ID.String(), Version: uint32(k.Version), Leased: k.Lease != 0, Shared: k.Shared,
		Copies: t.Replicas.Describe(k.ID), Stripe: t.stripeInfo(k), Bare: k.Bare,
	}
}

// CheckFile counts a file's chunks by their valid copies, and coded ones by the copies that they are worth.
func (t Tree) CheckFile(who *access.Caller, args wire.InoArgs) (*wire.CheckFile, error) {
	a, err := t.File(args.Ino)
	if err == nil {
		err = who.Inspect(a.Ino)
	}
	if err != nil {
		return nil, err
	}
	check := &wire.CheckFile{Ino: args.Ino, Path: t.shownPath(who, a.Ino), Copies: make([]uint64, 11)}
	t.State.FileChunks(a.Ino, 0, ^uint32(0), func(k state.ChunkSlot) bool {
		check.Chunks++
		check.Holes = uint64(k.Index) + 1 - check.Chunks
		if k.Coded {
			check.Copies[t.countCoded(check, &k)]++
		} else {
			check.Copies[min(len(t.Replicas.Valid(k.ID)), 10)]++
		}
		return true
	})
	return check, nil
}

// CutOff lists parts of files in which less counts than the file has bytes, among the next step chunks.
func (t Tree) CutOff(args wire.CutOffArgs, step uint32) *wire.CutOffReply {
	reply := &wire.CutOffReply{}
	reply.Next = t.State.ChunksFrom(args.From, step, func(c state.ChunkInfo) {
		if c.Valid == chunk.Size && !c.Shared || c.Part || c.Reserved {
			return
		}
		for ino, k := range state.FilesWith(t.State, c.ID) {
			ino = state.SnapsOf(t.State).Shown(ino)
			a, _ := t.State.Attr(ino)
			off := uint64(k.Index)*chunk.Size + uint64(k.Valid)
			if end := min(a.Size, uint64(k.Index+1)*chunk.Size); off < end {
				if path := t.State.PathOf(ino); path != "" {
					reply.Parts = append(reply.Parts, wire.CutOff{Ino: uint64(ino), Path: path, Off: off, End: end})
				}
			}
		}
	})
	return reply
}

// DirInfo sums up what is below a directory, or what a file has. In a snapshot no directory has counters, so its
// sums are 0.
func (t Tree) DirInfo(who *access.Caller, args wire.InoArgs) (*wire.DirInfo, error) {
	ino := inode.Ino(args.Ino)
	c, ok := t.State.Counters(ino)
	a, exists := t.State.Attr(ino)
	if !exists {
		return nil, status.Errorf(status.Stale, "inode %d", ino)
	}
	file := !ok && a.Kind == inode.File
	if file {
		c, ok = t.State.Own(ino)
	}
	if ino.IsSnapDir() {
		return nil, status.Errorf(status.Invalid, "name a snapshot in it; 'varve snap list' shows the space that they keep")
	}
	if !ok && a.Kind != inode.Dir {
		return nil, status.NotDir
	}
	if err := who.Inspect(ino); err != nil && !file {
		return nil, err
	}
	info := &wire.DirInfo{Ino: args.Ino, Path: t.shownPath(who, ino), File: file}
	AddCounters(info, &c)
	return info, nil
}

// AddCounters adds counters of the tree to an answer.
func AddCounters(info *wire.DirInfo, c *state.Counters) {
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

// Paths lists the names of an inode that the caller could find.
func (t Tree) Paths(who *access.Caller, args wire.PathsArgs) (*wire.PathsReply, error) {
	ino := inode.Ino(args.Ino)
	below := cmp.Or(inode.Ino(args.Below), who.Top())
	top := strings.TrimSuffix(t.State.PathOf(below), "/") + "/"
	reply := &wire.PathsReply{Ino: args.Ino, Paths: []string{}, Checked: args.User != nil}
	if ino == below {
		reply.Paths = append(reply.Paths, "")
		return reply, nil
	}
	for _, path := range t.paths(who, ino, below, math.MaxInt) {
		if rest, ok := strings.CutPrefix(path, top); ok {
			reply.Paths = append(reply.Paths, rest)
		}
	}
	switch {
	case len(reply.Paths) > 0:
		return reply, nil
	case t.State.Within(ino, below):
		return nil, status.Access
	}
	return nil, status.NotFound
}

// shownPath is the path that answers give for an inode which the caller has opened: none of another hard link
// that the caller could not find.
func (t Tree) shownPath(who *access.Caller, ino inode.Ino) string {
	if a, _ := t.State.Attr(ino); (a.Kind == inode.Dir || a.Nlink == 1) && !ino.ReadOnly() && who.Inside(ino) {
		return who.Show(t.State, t.State.PathOf(ino))
	}
	if paths := t.paths(who, ino, who.Top(), 1); len(paths) > 0 {
		return who.Show(t.State, paths[0])
	}
	return ""
}
