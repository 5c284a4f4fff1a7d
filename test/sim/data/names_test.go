package data

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// playDirectory runs a script with one directory as two mounts see it. The first has made n1 and n2, and has listed them.
func playDirectory(t *testing.T, script func(w *world, a, b *file)) {
	t.Helper()
	_, err := playNames(1, nil, func(*world) {}, func(w *world) {
		a, b := w.mounts[0].directory(w.files[0]), w.mounts[1].directory(w.files[0])
		a.run(func() {
			a.m.reserve()
			a.symlink("n1", false)
			a.symlink("n2", false)
			a.listAll()
		})
		w.passFor(2 * sessionLease) // so that another mount's change is no contention
		script(w, a, b)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// run runs a program on the directory's mount, and then judges all caches.
func (f *file) run(program func()) {
	f.m.w.step(f.m.n, program)
	f.m.w.auditNames()
}

func (f *file) listAll() {
	for cookie := f.readDir(0, 10); cookie != 0; {
		cookie = f.readDir(cookie, 10)
	}
}

func (m *mount) returnAll() { m.returnIdle(func() bool { return true }) }

func (w *world) requirePath(path namePath) { w.require(w.stats.Names[path] > 0, mark(namePaths[path])) }

// requireCached lists a directory, for which the mount must send no request.
func (f *file) requireCached() {
	f.settle()
	before := f.m.ses.Mark()
	f.listAll()
	f.m.w.require(f.m.ses.Mark() == before+1, "the listing comes from the cache")
}

// No revocation tells a mount of its own change, and the next Ping makes its cache good again.
func TestOwnChangeAfterTheLease(t *testing.T) {
	playDirectory(t, func(w *world, a, _ *file) {
		a.run(func() {
			link := a.m.file(a.find("n1"))
			a.m.lapse()
			a.unlink("n2", false)
			link.chown(7)
			w.requirePath(changesWithoutLease)
			w.require(!a.m.alive() && link.known, "the owner has changed after the lease, too")
			w.Sleep(sessionLease / 2)
			w.require(a.proto.Can(inode.D), "a Ping has renewed the lease")
			link.lstat()
		})
	})
}

// A refused async operation drops the cached names while another is still queued. A series must not stand for that one.
func TestSeriesAfterARefusedOperation(t *testing.T) {
	playDirectory(t, func(w *world, a, b *file) {
		ino, _ := a.names.Lookup("n2")
		b.run(b.m.file(ino).lstat)
		b.m.Stop(sessionLease / 4) // the removal has to wait for it
		a.run(func() {
			a.m.async.numbers[0] += 1 << 20 // it is not reserved
			a.symlink("n5", true)
			a.unlink("n2", true)
			a.m.async.excuse()
			for w.stats.Lost == 0 {
				a.cond.Wait(w.Run)
			}
			entries := a.fetchSeries("n1")
			w.require(len(entries) == 1 && len(a.m.async.open) == 1 && a.proto.Can(inode.D), "the series has the removed name")
			w.auditNames()
		})
	})
}

// W comes while a create waits for the master. A second create of the name must not succeed from the cache.
func TestWComesDuringAChange(t *testing.T) {
	playDirectory(t, func(w *world, a, b *file) {
		a.run(func() { a.claim() }) // only the first W on the directory waits for the changelog
		b.run(func() {
			b.find("n3")
			b.m.returnAll()
		})
		w.require(!a.caps.Holds(inode.W), "W has gone")
		w.plan.log = 100 * seed.Ms
		a.m.Go(func() { a.symlink("n3", false) })
		a.run(func() {
			w.Sleep(10 * seed.Ms)
			w.require(a.proto.AskDirW(forever, false) && a.names.Means("n3", 0) && len(a.m.async.open) == 1, "W has come, and the name seems free")
			a.m.async.off-- // only the first call has to wait for the master
			a.symlink("n3", true)
			a.m.async.off++
			a.settle()
		})
		w.requirePath(collisions)
	})
}

// The reply to a change is lost. Before the master repeats it, another mount changes the name again.
func TestRepeatedReplyIsOutdated(t *testing.T) {
	playDirectory(t, func(w *world, a, b *file) {
		a.run(a.m.returnAll)
		w.plan.log = 10 * seed.Ms
		a.m.Go(func() { _, _ = a.m.proto.Remove(forever, &a.proto, &wire.Remove{Parent: a.ino, Name: "n1"}) })
		w.passUntil("the removal is being logged", func() bool { return w.masters[0].run.writing })
		w.isolate(a.m.host, w.masters[0].host)
		w.passFor(3 * sessionLease)
		b.run(func() { b.symlink("n1", false) })
		w.passFor(2 * sessionLease)
		w.mend()
		w.passWhile(func() bool { return len(a.m.async.open) > 0 })
		w.requirePath(resentChanges)
		w.require(a.proto.Can(inode.D), "the repeated reply has brought D")
	})
}

func TestListingFollowsOwnChanges(t *testing.T) {
	for _, async := range []bool{false, true} {
		playDirectory(t, func(w *world, a, _ *file) {
			for _, change := range []func(){
				func() { a.symlink("n3", async) },
				func() { a.m.move(a.at("n1"), a.at("n4"), 0, async) },
				func() { a.m.move(a.at("n4"), a.at("n3"), 0, async) },
				func() { a.m.move(a.at("n2"), a.at("n3"), wire.RenameExchange, async) },
				func() { a.unlink("n2", async) },
				func() { a.link("n5", a.find("n3"), async) },
			} {
				a.run(func() {
					change()
					w.auditNames()
					a.requireCached()
				})
			}
			w.require(!async || w.stats.Async == 4, "the changes were async")
		})
	}
}

// A reader goes on at the master after the cache was dropped, while another begins. The pages leave a gap.
func TestListingWithAGap(t *testing.T) {
	playDirectory(t, func(w *world, a, b *file) {
		var second uint64
		a.run(func() {
			a.symlink("n3", false)
			second = a.readDir(a.readDir(0, 1), 1)
		})
		b.run(func() {
			b.readDir(0, 1)
			b.readDir(second, 10)
			w.require(b.names.Has("n3") && !b.names.Has("n2") && b.names.Has("n1"), "the middle entry is missing")
		})
	})
}

func TestNamesOutliveDAndALeader(t *testing.T) {
	playDirectory(t, func(w *world, a, _ *file) {
		a.run(func() {
			a.symlink("n3", false)
			a.m.returnAll()
		})
		w.killMaster()
		w.passFor(5 * sessionLease)
		a.run(func() {
			a.find("n6")
			a.requireCached()
		})
		w.requirePath(regainedAfterFailover)
	})
}

func TestKeptNamesAreOutdated(t *testing.T) {
	for _, change := range []func(b *file){
		func(b *file) { b.symlink("n3", false) },
		func(b *file) { b.unlink("n1", false) },
		func(b *file) { b.m.move(b.at("n1"), b.at("n3"), 0, false) },
		func(b *file) { b.m.move(b.at("n1"), b.at("n2"), wire.RenameExchange, false) },
	} {
		playDirectory(t, func(w *world, a, b *file) {
			a.run(a.m.returnAll)
			b.run(func() { change(b) })
			a.run(func() { a.find("n1") })
			w.requirePath(namesOutdated)
		})
	}
}

// After a restore the directory changes as often as it had in the lost history. The mount that has seen that history has
// given its capabilities back, or still believes in them.
func TestNamesOfALostHistory(t *testing.T) {
	for _, held := range []inode.Rights{0, inode.D, inode.W} {
		playDirectory(t, func(w *world, a, b *file) {
			backup := w.masters[0].disk.Copy()
			a.run(func() {
				a.unlink("n1", held == inode.W)
				if a.settle(); held == 0 {
					a.m.returnAll()
				}
				w.require(a.caps.Holds(held), "the mount has the capability")
			})
			w.restoreUnderMounts(backup)
			w.passWhile(func() bool { return slices.ContainsFunc(w.mounts, func(m *mount) bool { return !m.alive() }) })
			w.auditNames()
			b.run(func() { b.unlink("n2", false) })
			if a.run(func() { a.find("n1") }); held == 0 {
				w.requirePath(judgedAfterRestore)
			}
		})
	}
}

// A mount is cut off while the master revokes a name, and comes back after its lease.
func TestRevokedNameOfASilentMount(t *testing.T) {
	playDirectory(t, func(w *world, a, b *file) {
		session := a.m.ses.ID.Load()
		w.isolate(a.m.host, w.masters[0].host)
		b.run(func() { b.symlink("n3", false) })
		w.require(!a.m.alive() && a.caps.Holds(inode.D), "the mount has missed the revocation")
		w.mend()
		w.passWhile(func() bool { return !a.m.alive() })
		w.require(a.m.ses.ID.Load() == session, "it has resumed its session")
	})
}

// The revocation of a name is lost with its connection, and the mount does not get the reply to its next SessionOpen. Its
// lease still lasts, so the change has to wait.
func TestRevokedNameAcrossConnections(t *testing.T) {
	playDirectory(t, func(w *world, b, a *file) {
		toMount := [2]int{w.masters[0].n, a.m.host.n}
		a.run(func() { a.find("n3") })
		w.require(a.caps.Held() == inode.D, "the mount holds only D")
		tries := a.m.ses.Tries.Load()
		a.m.ses.Conn().Close()
		b.m.Go(func() { b.symlink("n3", false) })
		w.Pass(sessionLease/2, func() {
			if a.m.ses.Tries.Load() > tries {
				w.cuts[toMount] = true
			}
			w.auditNames()
		})
		w.require(a.m.alive() && w.cuts[toMount] && a.m.ses.Conn() == nil, "the mount waits for the reply within its lease")
	})
}

// The holder of W makes a name while another mount's removal of it waits for W. The removal has revoked the name before.
func TestChangeOvertakesARemoval(t *testing.T) {
	for _, async := range []bool{true, false} {
		playDirectory(t, func(w *world, a, b *file) {
			a.run(func() { a.claim() })
			w.plan.log = 50 * seed.Ms
			w.mounts[0].async.leaving = true // the queue stays, and with it W
			a.run(func() { a.symlink(map[bool]string{true: "n3", false: "n4"}[async], true) })
			b.m.Go(func() { b.unlink("n3", false) })
			w.passUntil("W is being revoked", func() bool { return a.caps.Revoking(inode.W) })
			if !async {
				a.m.Go(func() { a.symlink("n3", false) })
				w.passFor(seed.Ms)
			}
			a.m.async.leaving = false
			a.m.sendAsync(0)
			w.passWhile(func() bool { return len(a.m.async.open)+len(b.m.async.open) > 0 })
			_, exists := w.truth.st.Lookup(a.ino, "n3")
			w.require(!exists && a.proto.Can(inode.D), "the removal has come last, and has left D")
		})
	}
}
