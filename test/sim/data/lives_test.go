package data

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/lifecycle"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// playLives runs a script with one directory as two mounts see it.
func playLives(t *testing.T, trash bool, script func(w *world, a, b *file)) {
	t.Helper()
	playCalm(t, func(w *world) {
		w.plan.mounts, w.plan.lives, w.plan.references, w.plan.trash = 2, true, true, trash
	}, func(w *world) { script(w, w.mounts[0].directory(w.files[0]), w.mounts[1].directory(w.files[0])) })
}

func (f *file) step(program func()) { f.m.w.step(f.m.n, program) }

// create makes a file in the directory and writes to it.
func (f *file) create(name string, async bool) *open {
	u := &fileUser{mount: f.m}
	u.create(f, name, async)
	f.m.w.require(len(u.opened) == 1, "the file is made")
	return u.opened[0]
}

// The master forgets W with the last hold of a removed file, so the Release must not overtake the writes.
func TestReleaseOfATrashedFile(t *testing.T) {
	for _, closedFirst := range []bool{true, false} { // before the master has answered the removal
		playLives(t, true, func(w *world, a, _ *file) {
			a.step(func() {
				a.prepare("n1")
				f := a.unwritten("n1")
				if a.unlink("n1", true); !closedFirst {
					a.settle()
				}
				f.mustWrite(0)
				f.close()
				w.require(closedFirst == (f.life.State() == lifecycle.MaybeFreed), "the close precedes the answer")
				a.settle()
				w.require(f.life.Trashed() && f.data.Undelivered(), "the trash lacks the writes")
				w.must("release", a.m.proto.Release(true))
			})
		})
	}
}

// unwritten makes a file in the directory that is open, and has no lease.
func (f *file) unwritten(name string) *open {
	_, made, err := f.make(&wire.Make{Parent: f.ino, Name: name, What: inode.File, Open: true})
	f.m.w.must("create", err)
	f.settle()
	return made
}

// A Release is due while the answer to the removal of the dirty file is on its way.
func TestReleaseDuringARemovalToTheTrash(t *testing.T) {
	playLives(t, true, func(w *world, a, _ *file) {
		a.step(func() {
			a.create("n2", false).close()
			a.unlink("n2", false) // the first removal waits for the changelog more often
			f := a.unwritten("n1")
			w.plan.log = 20 * seed.Ms
			a.m.Go(func() { a.unlink("n1", false) })
			w.Sleep(seed.Ms)
			f.mustWrite(0)
			f.close()
			for !w.truth.st.InTrash(f.ino) {
				w.Sleep(seed.Ms / 200)
			}
			w.require(f.life.Linked() && f.life.InUse(), "the master holds the file, and its answer has not arrived")
			w.must("release", a.m.proto.Release(false))
		})
	})
}

// Neither of two removals in flight knows that it takes the last name of a dirty file.
func TestLastTwoNamesGoTogether(t *testing.T) {
	playLives(t, true, func(w *world, a, _ *file) {
		a.step(func() {
			a.create("n2", false).close()
			a.unlink("n2", false) // until the mount knows that there is a trash, it has each file held for the kernel
			f := a.unwritten("n1")
			a.link("n2", f.ino, false)
			f.mustWrite(0)
			f.close()
			w.plan.log = 20 * seed.Ms
			a.m.Go(func() { a.unlink("n1", false) })
			a.unlink("n2", false)
			w.Sleep(50 * seed.Ms)
			w.require(f.life.Trashed(), "both names are gone")
		})
	})
}

// A mount has answered that a file is open, and releases it while the removal that has asked is being logged.
func TestReleaseDuringAnotherMountsRemoval(t *testing.T) {
	playLives(t, false, func(w *world, a, b *file) {
		var f *open
		a.step(func() {
			a.create("n2", false).close()
			a.unlink("n2", false) // the first removal waits for the changelog more often
			f = a.unwritten("n1")
		})
		w.plan.log = 50 * seed.Ms
		b.m.Go(func() { b.unlink("n1", false) })
		w.passUntil("the mount has given the file up", func() bool { return f.caps.Held() == 0 && f.caps.Revocations() == 0 })
		a.step(func() {
			w.Sleep(seed.Ms)
			f.close()
			w.require(w.truth.attr(f.ino).Nlink == 1 && f.life.InUse(), "the removal is being logged")
			w.must("release", a.m.proto.Release(false))
		})
	})
}

// A closed orphan is held for the kernel, which then drops it. Another mount has it open, and must get the writes.
func TestOrphanDroppedByTheKernel(t *testing.T) {
	playLives(t, false, func(w *world, a, b *file) {
		var f *open
		reader := &fileUser{mount: b.m}
		a.step(func() { f = a.create("n1", false) })
		b.step(func() { reader.reopen(b.m.file(b.find("n1"))) })
		a.step(func() {
			f.mustWrite(0)
			f.references++
			a.unlink("n1", false)
			w.plan.disk = 300 * seed.Ms
			f.close()
		})
		w.passUntil("the kernel keeps the orphan", func() bool { return w.stats.Lives[keptForKernel] > 0 })
		f.references--
		w.passUntil("the mount releases the orphan", f.life.Closing)
		w.require(f.life.State() == lifecycle.Orphan && f.data.Undelivered(), "the orphan has unsent writes")
		w.passFor(10 * seed.Ms)
		w.plan.disk = 0
		b.step(func() {
			w.must("read", reader.opened[0].look(0, pageSize))
			reader.close(reader.opened[0])
		})
	})
}

// A mount has released an orphan that another one has open, and reconnects before it has delivered its writes.
func TestReconnectWithAReleasedOrphan(t *testing.T) {
	playLives(t, false, func(w *world, a, b *file) {
		var f *open
		reader := &fileUser{mount: b.m}
		a.step(func() { f = a.create("n1", false) })
		b.step(func() { reader.reopen(b.m.file(b.find("n1"))) })
		a.step(func() {
			f.mustWrite(0)
			a.unlink("n1", false)
			f.close()
			w.must("release", a.m.proto.Release(false))
			w.require(!f.life.InUse() && f.data.Undelivered(), "the released orphan has unsent writes")
			a.m.ses.Conn().Close()
		})
		w.passFor(2 * sessionLease)
		b.step(func() {
			w.must("read", reader.opened[0].look(0, pageSize))
			reader.close(reader.opened[0])
		})
	})
}

// A mount that is returning W creates and opens a file. That overtakes another mount's removal of the name.
func TestOpenFileOfACreateThatOvertakes(t *testing.T) {
	playLives(t, false, func(w *world, a, b *file) {
		a.step(func() {
			a.create("n2", false).close()
			a.unlink("n2", false) // the first removal waits for the changelog more often
			w.require(a.claim(), "the mount has W")
			a.caps.Use(inode.W) // a revocation waits
		})
		w.plan.log = 50 * seed.Ms
		b.m.Go(func() { b.unlink("n1", false) })
		w.passUntil("W is being revoked", func() bool { return a.caps.Revoking(inode.W) })
		a.m.After(10*seed.Ms, func() { a.proto.Leave(inode.W) }) // while the creation is being logged
		a.step(func() {
			f := a.create("n1", false)
			w.Sleep(200 * seed.Ms)
			_, named := w.truth.st.Lookup(a.ino, "n1")
			w.require(!named, "the removal has come last")
			w.must("read", f.look(0, pageSize))
			f.close()
		})
	})
}

// A rename to a free name and a link are deferred, and a rename that replaces a file waits.
func TestNamesFollowTheirBytes(t *testing.T) {
	playLives(t, false, func(w *world, a, _ *file) {
		w.plan.disk = 20 * seed.Ms
		for i, publish := range []func(f *file){
			func(f *file) { a.m.publishing(f, a.at("n2"), func() { a.m.move(a.at("n1"), a.at("n2"), 0, true) }) },
			func(f *file) { a.m.publishing(f, a.at("n2"), func() { a.m.move(a.at("n1"), a.at("n2"), 0, true) }) },
			func(f *file) { // a crash before the removal would show the name
				a.m.publishing(f, a.at("n3"), func() { a.m.move(a.at("n1"), a.at("n3"), 0, true) })
				a.unlink("n3", true)
			},
			func(f *file) { a.m.publishing(f, a.at("n3"), func() { a.link("n3", f.ino, true) }) },
		} {
			a.step(func() {
				f := a.create("n1", true)
				publish(f.file)
				f.close()
				a.settle()
			})
			w.require(w.stats.Lives[namesPublished] == i+1, "the name shows writes")
		}
		w.require(w.stats.Lives[deferredOps] == 3, "three operations were deferred")
	})
}

// Two opens wait for the answer to a removal. If they woke each other, no time would pass.
func TestTwoOpensDuringARemoval(t *testing.T) {
	playLives(t, false, func(w *world, a, _ *file) {
		a.step(func() {
			f := a.unwritten("n1")
			a.link("n2", f.ino, false)
			f.close()
			w.plan.log = 20 * seed.Ms
			a.m.Go(func() { a.unlink("n1", false) })
			w.Sleep(seed.Ms)
			w.require(f.life.Closing(), "the removal is in flight")
			a.m.Go(func() { w.must("open", a.m.file(f.ino).proto.AwaitOpenable(forever)) })
			w.must("open", f.proto.AwaitOpenable(forever))
		})
	})
}
