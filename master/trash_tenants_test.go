package master

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// discard makes a file and removes it.
func (mt *mount) discard(dir inode.Ino, name string) inode.Ino {
	mt.t.Helper()
	ino := mt.mkfile(dir, name).Ino
	mt.unlink(dir, name, ino)
	return ino
}

// tryForeignTrash has a tenant try every way to the file "salaries", which was removed from its directory "report".
func tryForeignTrash(t *testing.T, x *twoSides, guest *mount, file inode.Ino) {
	t.Helper()
	root := x.own.dir
	trash, report := guest.trash(root), guest.lookup(root, "report").Attr.Ino
	guest.discard(report, "mine")
	mirror := guest.lookup(trash, "report").Attr.Ino
	guest.cutOff(file)
	var listing wire.ReadDirReply
	if guest.must(&wire.ReadDir{Ino: mirror}, &listing); len(listing.Entries) != 1 || guest.lookup(mirror, "salaries").Found {
		t.Errorf("its trash: %+v", listing)
	}
	guest.fails(&wire.Remove{Parent: mirror, Name: "salaries"}, status.NotFound)
	guest.fails(&wire.Rename{Parent: mirror, Name: "salaries", NewParent: root, NewName: "x"}, status.NotFound)
	guest.fails(asking(wire.AskCopyTree, wire.CopyArgs{Source: uint64(mirror), Parent: uint64(root), Name: "x"}), status.Perm)
	for _, q := range []*wire.Admin{
		asking(wire.AskTrashFiles, wire.TrashFilesArgs{}),
		asking(wire.AskTrashList, wire.TrashListArgs{Ino: uint64(root), Inside: true}),
	} {
		if got := answerTo(guest, q); bytes.Contains(got, []byte("salaries")) || !bytes.Contains(got, []byte("mine")) {
			t.Errorf("%s: %s", q.What, got)
		}
	}
	work := func(what string, args wire.TrashWorkArgs) {
		args.Ino = uint64(root)
		guest.ask(what, args, &wire.TrashWorkReply{})
	}
	guest.must(&wire.Rename{Parent: trash, Name: "report", NewParent: root, NewName: "by-hand"}, nil)
	for _, what := range []string{wire.AskTrashRestore, wire.AskTrashPurge} {
		work(what, wire.TrashWorkArgs{Paths: []string{"report/salaries"}, Inos: []uint64{uint64(file)}, All: true})
		guest.must(&wire.Remove{Parent: root, Name: "report", Dir: true, Ino: guest.lookup(root, "report").Attr.Ino}, nil)
		work(what, wire.TrashWorkArgs{Paths: []string{"report"}, Only: &wire.TrashChoice{Every: true}})
	}
	if x.keyed.getattr(file).Attr.Flags&inode.Trashed == 0 || !guest.lookup(guest.lookup(root, "by-hand").Attr.Ino, "mine").Found {
		t.Error("it has restored the file of another tenant, or not its own")
	}
}

func TestTrashOfADirectoryThatWasMovedIn(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	file := x.keyed.discard(x.keyed.mkdir(x.secret.dir, "report").Ino, "salaries")
	x.keyed.must(&wire.Rename{Parent: x.secret.dir, Name: "report", NewParent: x.own.dir, NewName: "report"}, nil)
	tryForeignTrash(t, x, guest, file)
}

func TestTrashOfTheFormerTenant(t *testing.T) {
	x := newTwoSides(t, nil)
	former := x.guest(t, wire.CredentialArgs{})
	file := former.discard(former.mkdir(x.own.dir, "report").Ino, "salaries")
	tryForeignTrash(t, x, x.guest(t, wire.CredentialArgs{}), file)
	former.getattr(file)
}

// A listing goes on behind more hidden names than one turn of the loop looks at.
func TestTrashListingPassesHiddenNames(t *testing.T) {
	x := newTwoSides(t, nil)
	x.keyed.discard(x.keyed.mkdir(x.own.dir, "sub").Ino, "f")
	onLoop(x.m, func(l *loop) {
		for i := range maxReadDir + 1 {
			l.log1(&state.Make{Parent: x.own.dir, Name: fmt.Sprint(i), What: inode.File}, nil)
			l.log1(&state.Discard{Remove: state.Remove{Parent: x.own.dir, Name: fmt.Sprint(i)}}, nil)
		}
	})
	guest := x.guest(t, wire.CredentialArgs{})
	var listing wire.ReadDirReply
	if guest.must(&wire.ReadDir{Ino: guest.trash(x.own.dir)}, &listing); len(listing.Entries) != 1 || !listing.End {
		t.Errorf("%d entries, end %t", len(listing.Entries), listing.End)
	}
}
