package data

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// leased makes a file in the directory, with its first chunk.
func (f *file) leased(name string, async bool) (made *open) {
	var err error
	req := &wire.Make{Parent: f.ino, Name: name, What: inode.File, Open: true, Lease: true}
	f.m.calling(async, func() { _, made, err = f.make(req) })
	f.m.w.must("create", err)
	f.m.w.require(made.proto.Async.Making == async, "the creation is async, or is not")
	return made
}

// nameless makes a file without a name in the directory, by an async operation.
func (f *file) nameless() *open {
	f.lstat()
	return f.leased("", true)
}

// A mount is cut off when it has sent a rename with its Commit. Both arrive after another mount has taken W from it.
func TestRenameAfterARefusedCommit(t *testing.T) {
	playLives(t, false, func(w *world, a, b *file) {
		var f *open
		a.step(func() {
			f = a.create("n1", false)
			f.close()
			w.must("sync", f.proto.SyncData(forever))
			w.isolate(a.m.host, w.masters[0].host)
		})
		renamed := false
		a.m.Go(func() {
			a.m.publishing(f.file, a.at("n2"), func() { a.m.move(a.at("n1"), a.at("n2"), 0, false) })
			renamed = true
		})
		w.passUntil("the Commit is sent", f.data.Sealed)
		b.step(func() { w.must("read", b.m.file(b.find("n1")).look(0, pageSize)) })
		w.require(w.truth.attr(f.ino).Size == 0, "the other mount has found the file empty")
		w.mend()
		w.passUntil("the rename has returned", func() bool { return renamed })
		w.require(w.stats.Lives[namesWithCommit] == 0, "the master has refused the first attempt")
	})
}

// The master refuses an attribute that a program has set before the link.
func TestLinkAfterARefusedAttribute(t *testing.T) {
	for _, written := range []bool{false, true} {
		playLives(t, false, func(w *world, a, _ *file) {
			a.step(func() {
				f := a.nameless()
				if written {
					f.mustWrite(0)
				}
				f.setXattr(&wire.SetXattr{Name: "user.a", Flags: inode.XattrReplace})
				a.m.async.excuse()
				a.m.publishing(f.file, a.at("n1"), func() { a.link("n1", f.ino, false) })
				w.require(w.stats.Lost > 0, "the attribute is refused")
				f.close()
			})
		})
	}
}

// Another mount removes the directory in which a program has just made a file without a name.
func TestNamelessFileOfARemovedDirectory(t *testing.T) {
	playLives(t, false, func(w *world, a, b *file) {
		var sub *file
		a.step(func() {
			a.m.calling(false, func() { sub, _, _ = a.make(&wire.Make{Parent: a.ino, Name: "sub", What: inode.Dir, Mode: 0o777}) })
			sub.dir = true
			a.m.reserve()
			a.m.async.leaving = true // the queue waits
			f := sub.nameless()
			b.m.Go(func() {
				_, _ = b.m.proto.Remove(forever, &b.proto, &wire.Remove{Parent: b.ino, Name: "sub", Dir: true})
			})
			w.Sleep(100 * seed.Ms)
			w.require(sub.caps.Revoking(inode.R), "the removal waits")
			a.m.async.leaving = false
			a.m.sendAsync(0)
			f.settle()
			f.close()
		})
	})
}

// entries counts the entries of the changelog that a program's calls take.
func (f *file) entries(program func()) (n uint64) {
	f.step(func() {
		before := f.m.w.truth.index
		program()
		n = f.m.w.truth.index - before
	})
	return n
}

func TestEntriesOfTheChangelog(t *testing.T) {
	playLives(t, false, func(w *world, a, _ *file) {
		w.plan.notes = true
		a.step(func() {
			a.create("n2", false).close()
			a.unlink("n2", false) // the first removal waits for the changelog more often
			a.m.reserve()
			w.Sleep(500 * seed.Ms)
		})
		var f *open
		put := a.entries(func() {
			f = a.nameless()
			f.mustWrite(0)
			f.setXattr(&wire.SetXattr{Name: "user.a"})
			f.setXattr(&wire.SetXattr{Name: "user.b"})
			a.link("n1", f.ino, false)
			f.close()
		})
		a.step(func() { w.Sleep(500 * seed.Ms) })
		handOver := a.entries(func() {
			f = a.leased("n2", false)
			f.mustWrite(0)
			f.close()
			a.m.move(a.at("n2"), a.at("n3"), 0, false)
		})
		if put != 2 || handOver != 2 || f.caps.Holds(inode.W) {
			t.Errorf("a file without a name takes %d entries, and a renamed one %d; W is kept: %v", put, handOver, f.caps.Holds(inode.W))
		}
		const rounds = 10
		replace := a.entries(func() {
			for range rounds {
				a.prepare("n2")
				f = a.leased("n2", true)
				f.mustWrite(0)
				f.close()
				a.find("n3")
				a.m.move(a.at("n2"), a.at("n3"), 0, true)
			}
		})
		if replace > rounds*3/2 {
			t.Errorf("%d replacements take %d entries", rounds, replace)
		}
	})
}

// The master accepts a Commit that the state then refuses, since it ends a lease of another version.
func TestRenameAfterACommitThatFailsInTheLog(t *testing.T) {
	playLives(t, false, func(w *world, a, _ *file) {
		a.step(func() {
			f := a.leased("n1", false)
			defer f.close()
			k := state.LeasesIn(w.truth.st, f.ino)[0]
			commit := &wire.Commit{Files: []wire.CommitFile{{Ino: f.ino, Ended: []wire.LeaseEnd{{Chunk: k.ID, Version: k.Version + 1}}}}}
			a.m.start(commit, &wire.CommitReply{}, nil)
			rename := &wire.Rename{Parent: a.ino, Name: "n1", NewParent: a.ino, NewName: "n2", Moved: f.ino, After: commit.Seq}
			if err := a.m.do(rename, &wire.RenameReply{}, nil); status.CodeOf(err) != status.Again {
				w.Failf("the rename: %v", err)
			}
		})
	})
}
