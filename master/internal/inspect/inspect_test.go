package inspect

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// twoCopies has every chunk on two chunkservers.
type twoCopies struct{}

func (twoCopies) Valid(chunk.ID) []chunk.Server     { return []chunk.Server{1, 2} }
func (twoCopies) Describe(chunk.ID) []wire.CopyInfo { return []wire.CopyInfo{{Addr: "a"}, {Addr: "b"}} }

func TestCallersSeeWhatTheyCouldFind(t *testing.T) {
	h := pipelinetest.New(t)
	private, public := h.Mkdir("/private"), h.Mkdir("/public")
	file := h.Create("/private/f", 7, 100)
	h.Apply(&state.Link{Ino: file, Parent: public, Name: "g"})
	h.Apply(&state.SetAttr{Ino: private, Valid: inode.SetMode, Mode: 0o700})
	tree := Tree{State: h.State, Replicas: twoCopies{}}
	root, user := &access.Caller{Tree: h.State}, &access.Caller{Tree: h.State, Actor: access.Actor{Cred: inode.Cred{Uid: 8, Gid: 8}}}
	about := func(ino inode.Ino) wire.InoArgs { return wire.InoArgs{Ino: uint64(ino)} }

	info, err := tree.FileInfo(user, about(file))
	if err != nil || info.Path != "/public/g" || len(info.Chunks) != 1 || len(info.Chunks[0].Copies) != 2 {
		t.Errorf("file info: %+v, %v", info, err)
	}
	if check, err := tree.CheckFile(user, about(file)); err != nil || check.Chunks != 1 || check.Copies[2] != 1 {
		t.Errorf("check: %+v, %v", check, err)
	}
	for who, want := range map[*access.Caller][]string{root: {"private/f", "public/g"}, user: {"public/g"}} {
		reply, err := tree.Paths(who, wire.PathsArgs{Ino: uint64(file)})
		if err != nil || !slices.Equal(slices.Sorted(slices.Values(reply.Paths)), want) {
			t.Errorf("paths for user %d: %+v, %v", who.Uid, reply, err)
		}
	}
	if sum, err := tree.DirInfo(root, about(inode.Root)); err != nil || sum.Dirs < 2 || sum.Files == 0 {
		t.Errorf("the root: %+v, %v", sum, err)
	}
	for ino, want := range map[inode.Ino]status.Code{private: status.Access, 999: status.Stale} {
		if _, err := tree.DirInfo(user, about(ino)); status.CodeOf(err) != want {
			t.Errorf("inode %d: %v, want %v", ino, err, want)
		}
	}
	if _, err := tree.FileInfo(root, about(public)); status.CodeOf(err) != status.Invalid {
		t.Errorf("file info of a directory: %v", err)
	}
}
