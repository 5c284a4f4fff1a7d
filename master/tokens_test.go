package master

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// What takes a file from a confined writer waits until the chunkservers have voided the tokens of its leases.
func TestVoidTokensAreAwaited(t *testing.T) {
	for name, take := range map[string]func(x *twoSides, dir, file inode.Ino) wire.Message{
		"rename": func(x *twoSides, _, _ inode.Ino) wire.Message {
			return &wire.Rename{Parent: x.own.dir, Name: "d", NewParent: x.secret.dir, NewName: "d"}
		},
		"snapshot": func(x *twoSides, dir, _ inode.Ino) wire.Message {
			return asking(wire.AskCopyTree, wire.CopyArgs{Parent: uint64(x.secret.dir), Name: "d", Source: uint64(dir)})
		},
		"share": func(x *twoSides, _, file inode.Ino) wire.Message {
			return asking(wire.AskShare, wire.ShareArgs{To: uint64(x.secret.file), From: uint64(file)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTwoSides(t, nil)
			s := x.servers[0]
			guest := x.guest(t, wire.CredentialArgs{})
			dir := guest.mkdir(x.own.dir, "d").Ino
			var made wire.EntryReply
			guest.must(&wire.Make{Parent: dir, Name: "f", What: inode.File, Open: true, Lease: true}, &made)
			file, loc := made.Attr.Ino, made.Chunks[0]
			s.wrote(loc, "bytes")
			x.servers[1].wrote(loc, "bytes")
			s.deaf.Lock()
			guest.must(&wire.Commit{Files: []wire.CommitFile{{
				Ino: file, Size: 5, Ended: []wire.LeaseEnd{{Chunk: loc.Chunk, Version: loc.Version, Written: true}},
			}}}, nil)
			guest.must(&wire.Rename{Parent: dir, Name: "f", NewParent: dir, NewName: "g"}, nil)
			var reply wire.Message = &wire.AdminReply{}
			if name == "rename" {
				reply = &wire.RenameReply{}
			}
			done := x.keyed.start(take(x, dir, file), reply)
			waits(t, name, done)
			s.deaf.Unlock()
			comes(t, name, done)
		})
	}
}
