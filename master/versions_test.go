package master

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestRevalidateGrantsWhatIsFree(t *testing.T) {
	m, _ := cluster(t, testConfig(t, t.TempDir()), 2)
	a, b := newMount(t, m).keepAlive(), newMount(t, m).keepAlive()
	var dir wire.EntryReply
	a.must(&wire.Make{Parent: inode.Root, Name: "d", What: inode.Dir, Early: wire.Early{Want: true}}, &dir)
	written, _ := a.create("written")
	free, loc := a.create("free")
	a.finish(free, loc, 10)
	a.must(&wire.Release{Rights: []wire.Held{{Ino: free, Rights: inode.W}, {Ino: inode.Root, Rights: inode.W}}}, nil)

	var got wire.RevalidateReply
	inos := []inode.Ino{inode.Root, free, written, dir.Attr.Ino, free + 1<<32, 0, inode.Root.SnapDir()}
	b.must(&wire.Revalidate{Inos: inos}, &got)
	for i, want := range []inode.Rights{inode.R | inode.D, inode.R, 0, 0, 0, 0, 0} {
		r := got.Inodes[i]
		if r.Rights != want || (r.Attr.Version != 0) != (want != 0) || want == 0 && r != (wire.Revalidated{}) {
			t.Errorf("item %d is %+v, and should have %v", i, r, want)
		}
	}
	if n := a.recalled(written) + a.recalled(dir.Attr.Ino); n != 0 {
		t.Errorf("the writer has got %d revocations", n)
	}
}

// The mount chooses the times of async operations, so here they are all the same.
func TestVersionOfDirectory(t *testing.T) {
	m, _ := cluster(t, testConfig(t, t.TempDir()), 2)
	a, at := newMount(t, m).keepAlive(), wire.Early{Time: 1e18}
	version := func() inode.Version {
		var batch wire.RevalidateReply
		var page wire.ReadDirReply
		var entry wire.EntryReply
		a.must(&wire.Revalidate{Inos: []inode.Ino{inode.Root}}, &batch)
		a.must(&wire.ReadDir{Ino: inode.Root}, &page)
		a.must(&wire.Lookup{Parent: inode.Root, Name: "none"}, &entry)
		v := batch.Inodes[0].Attr.Version
		if !v.Matches(page.DirVersion) || !v.Matches(entry.DirVersion) {
			t.Fatalf("the versions are %x, %x and %x", v, page.DirVersion, entry.DirVersion)
		}
		return v
	}
	seen := map[inode.Version]bool{version(): true}
	for _, change := range []wire.Message{
		&wire.Make{Parent: inode.Root, Name: "a", What: inode.File, Early: at},
		&wire.Make{Parent: inode.Root, Name: "b", What: inode.File, Early: at},
		&wire.Rename{Parent: inode.Root, Name: "b", NewParent: inode.Root, NewName: "c", Early: at},
		&wire.Rename{Parent: inode.Root, Name: "a", NewParent: inode.Root, NewName: "c", Flags: wire.RenameExchange, Early: at},
		&wire.Remove{Parent: inode.Root, Name: "c", Early: at},
		&wire.Remove{Parent: inode.Root, Name: "a", Early: at},
	} {
		a.must(change, nil)
		v := version()
		if seen[v] {
			t.Errorf("an earlier version follows %T %+v", change, change)
		}
		seen[v] = true
	}
	before := version()
	a.must(&wire.WasRead{Strict: true, Inodes: []wire.ReadAt{{Ino: inode.Root, Time: 1e18 + 1}}}, nil)
	a.must(&wire.SetAttr{Ino: inode.Root, Valid: wire.SetAtime, Atime: 5, Early: at}, nil)
	if version() != before {
		t.Error("the access time has changed the version")
	}
}

// A capability stands for the walk up the tree, so D on a file must end with its last name in the root.
func TestKeptPagesEndAtTheRoot(t *testing.T) {
	x := newTwoSides(t, nil)
	guest := x.guest(t, wire.CredentialArgs{})
	for _, leave := range []wire.Message{
		&wire.Remove{Parent: x.own.dir, Name: "link"},
		&wire.Rename{Parent: x.own.dir, Name: "link", NewParent: x.secret.dir, NewName: "link"},
	} {
		x.keyed.must(&wire.Link{Ino: x.secret.file, Parent: x.own.dir, Name: "link"}, nil)
		guest.set(func() { guest.open[x.secret.file] = true })
		eventually(t, "the guest has R", func() bool { return guest.getattr(x.secret.file).Rights == inode.R })
		x.keyed.must(leave, nil)
		guest.fails(&wire.GetAttr{Ino: x.secret.file}, status.Stale)
	}
}

// A mount that does not answer the revocation keeps its record, but learns nothing more of the file.
func TestNoVersionOutsideTheRoot(t *testing.T) {
	x := newTwoSides(t, nil)
	guest, dir := x.guest(t, wire.CredentialArgs{}), x.keyed.mkdir(x.own.dir, "leaves").Ino
	x.keyed.must(&wire.Link{Ino: x.secret.file, Parent: dir, Name: "link"}, nil)
	eventually(t, "the guest has a version", func() bool { return guest.getattr(x.secret.file).Attr.Version != 0 })
	guest.set(func() { guest.hold = true })
	x.keyed.must(&wire.Rename{Parent: x.own.dir, Name: "leaves", NewParent: x.secret.dir, NewName: "left"}, nil)
	var got wire.CommitReply
	guest.must(&wire.Commit{Files: []wire.CommitFile{{Ino: x.secret.file}}}, &got)
	if got.Attrs[0] != (inode.Attr{Ino: x.secret.file}) {
		t.Errorf("the guest learns %+v", got.Attrs[0])
	}
}
