package data

import (
	"io"
	"slices"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// The worlds of this file are about the life of an inode. Programs create, open, write, link, remove and replace files
// under a few names, in the directories world.files. lifetruth.go says what must be true.

// lifePath is a way through the life of an inode that seeds must reach.
type lifePath int

const (
	openRemoved lifePath = iota
	dirtyRemoved
	linkedRemoved
	orphanWritten
	trashWritten
	keptForKernel
	deferredOps
	namesPublished
	namesWithCommit
	namelessQueued
	namelessLinked
	kindsOfLifePath
)

var lifePaths = [kindsOfLifePath]string{
	openRemoved: "open files removed or replaced", dirtyRemoved: "dirty files removed or replaced",
	linkedRemoved: "hard links removed or replaced", orphanWritten: "writes to orphans", trashWritten: "writes in the trash",
	keptForKernel: "orphans kept for the kernel", deferredOps: "deferred renames and links",
	namesPublished: "new names of written files", namesWithCommit: "renames and links sent with a Commit",
	namelessQueued: "async creations without a name", namelessLinked: "first links after async operations",
}

// LifeStats counts how often a run has taken each path.
type LifeStats [kindsOfLifePath]int

func (s *LifeStats) countIf(taken bool, path lifePath) {
	if taken {
		s[path]++
	}
}

// RunWithLives is Run for programs that remove and replace files which are open, dirty or hard-linked.
func RunWithLives(n uint64, trace io.Writer) (Stats, error) {
	return play(n, trace, func(w *world) {
		w.draw(1)
		p := &w.plan
		p.lives, p.references, p.far, p.copy = true, !w.One(4), false, 1<<30
		p.mounts, p.files, p.length = 1+w.Rng.IntN(3), 1+w.Rng.IntN(2), w.Between(3000*seed.Ms, 5000*seed.Ms)
		p.log, p.pause = pick(w, []seed.Nanos{0, 3 * seed.Ms, 15 * seed.Ms}), p.pause*pick(w, []seed.Nanos{1, 4, 100})
		w.start()
	})
}

// fileUser is a program with its open files.
type fileUser struct {
	*mount
	opened []*open
}

// useFiles is a program that works in bursts, mostly in one directory, so that its mount often gets W there.
func (m *mount) useFiles() {
	w, u := m.w, &fileUser{mount: m}
	m.busy++
	for w.Sleep(w.Between(0, 300*seed.Ms)); !w.Calm; w.Sleep(w.Between(0, 300*seed.Ms)) {
		if len(w.files) == 0 {
			continue
		}
		home, pause := pick(w, w.files), pick(w, []seed.Nanos{100 * seed.Us, 5 * seed.Ms})
		for n := 1 + w.Rng.IntN(12); n > 0 && !w.Calm; n-- {
			w.stats.Ops++
			u.call(home)
			w.Sleep(w.Between(0, pause))
		}
	}
	for len(u.opened) > 0 {
		u.close(pick(w, u.opened))
	}
	m.busy--
}

// call is one system call, with the lookups that precede it.
func (u *fileUser) call(home inode.Ino) {
	w := u.w
	draw := func() meta.Name {
		return meta.Name{Dir: pick(w, []inode.Ino{home, home, pick(w, w.files)}), Name: pick(w, fewNames[:4])}
	}
	at, other, async := draw(), draw(), !w.One(4)
	dir := u.directory(at.Dir)
	switch k := w.Rng.IntN(23); {
	case k == 20, k == 21:
		u.put(dir, other, async)
	case k == 22:
		u.replace(at, other, async)
	case k < 6 && len(u.opened) > 0:
		u.useOne(pick(w, u.opened))
	case k < 8 && len(u.opened) > 0, len(u.opened) > 3:
		u.close(pick(w, u.opened))
	case k == 8: // as the library may, without a lookup
		dir.unlink(at.Name, async)
	case k == 9:
		if rival := pick(w, w.mounts); rival != u.mount && dir.claim() { // its removal has to revoke W
			rival.Go(func() { rival.directory(at.Dir).unlink(at.Name, false) })
			w.Sleep(w.Between(0, 200*seed.Us))
			async = false
		}
		u.create(dir, at.Name, async)
	case k == 10 && len(u.opened) > 0:
		u.discard(pick(w, u.opened), async)
	default:
		if ino := dir.find(at.Name); ino == 0 {
			u.create(dir, at.Name, async)
		} else {
			u.change(u.file(ino), at, other, async)
		}
	}
}

// change opens, removes, moves or links the file that a name was found to have.
func (u *fileUser) change(f *file, at, other meta.Name, async bool) {
	w, to := u.w, u.directory(other.Dir)
	switch k := w.Rng.IntN(10); {
	case k < 3:
		u.reopen(f)
	case k < 6:
		u.removing(f)
		u.directory(at.Dir).unlink(at.Name, async)
	case k < 9:
		if ino := to.find(other.Name); ino != 0 {
			u.removing(u.file(ino))
		}
		u.publishing(f, other, func() { u.move(at, other, 0, async) })
	case to.find(other.Name) == 0:
		u.publishing(f, other, func() { to.link(other.Name, f.ino, async) })
	}
}

// discard writes to a file, closes it and removes it, as programs do with a temporary one. Another mount may read it.
func (u *fileUser) discard(f *open, async bool) {
	w := u.w
	if rival := (&fileUser{mount: pick(w, w.mounts)}); rival.mount != u.mount && !rival.Dead() && !f.proto.Async.Making {
		rival.busy++
		rival.Go(func() {
			if rival.reopen(rival.file(f.ino)); len(rival.opened) > 0 {
				w.Sleep(w.Between(0, 600*seed.Ms))
				rival.useOne(rival.opened[0])
				rival.close(rival.opened[0])
			}
			rival.busy--
		})
		w.Sleep(5*seed.Ms + 2*w.plan.log)
	}
	u.writeTo(f)
	u.close(f)
	var last meta.Name
	w.truth.st.Names(f.ino, func(dir inode.Ino, name string) { last = meta.Name{Dir: dir, Name: name} })
	if slices.Contains(w.files, last.Dir) && u.directory(last.Dir).find(last.Name) == f.ino {
		u.removing(f.file)
		u.directory(last.Dir).unlink(last.Name, async)
	}
}

// removing precedes a call that takes a name from a file. A program may go on referring to the file for a while.
func (u *fileUser) removing(f *file) {
	w := u.w
	w.stats.Lives.countIf(f.life.Opens() > 0, openRemoved)
	w.stats.Lives.countIf(f.data.Undelivered(), dirtyRemoved)
	w.stats.Lives.countIf(f.attr.Nlink > 1, linkedRemoved)
	if w.One(2) {
		f.references++
		u.After(w.Between(0, 200*seed.Ms), func() { f.references-- })
	}
}

func (u *fileUser) create(dir *file, name string, async bool) {
	req := &wire.Make{Parent: dir.ino, Name: name, What: inode.File, Mode: 0o644, Open: true, Lease: !u.w.One(4)}
	u.calling(async, func() {
		if _, f, err := dir.make(req); err == nil {
			u.opened = append(u.opened, f)
		}
	}, dir)
	if n := len(u.opened); n > 0 {
		u.writeTo(u.opened[n-1])
	}
}

func (u *fileUser) reopen(f *file) {
	if f.proto.AwaitOpenable(forever) == nil {
		u.opened = append(u.opened, f.open())
	}
}

// useOne writes, reads or syncs an open file. An error shows a loss, which the truth has allowed if the run goes on.
func (u *fileUser) useOne(f *open) {
	switch w := u.w; w.Rng.IntN(6) {
	case 0:
		_ = f.fsync(false)
	case 1, 2:
		_ = f.look(0, 4*pageSize)
	default:
		u.writeTo(f)
	}
}

func (u *fileUser) writeTo(f *open) {
	w := u.w
	if f.write(uint64(w.Rng.IntN(2*pageSize)), 1+w.Rng.IntN(2*pageSize), false) == nil {
		w.stats.Lives.countIf(f.life.Orphaned(), orphanWritten)
		w.stats.Lives.countIf(f.life.Trashed(), trashWritten)
	}
}

func (u *fileUser) close(f *open) {
	u.opened = slices.DeleteFunc(u.opened, func(other *open) bool { return other == f })
	f.close()
}
