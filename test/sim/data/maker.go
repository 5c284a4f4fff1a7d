package data

import (
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// entry is an inode that a maker was told it has made.
type entry struct {
	*file
	name   meta.Name // as the program knows it
	moving bool      // the program waits for a rename of it
}

// mostEntries bounds those of a run, and mostRounds those of a maker. Makers wake each other, so they get ever faster while
// a rule refuses them.
const (
	mostEntries = 250
	mostRounds  = 20_000
)

// maker is a program of a mount with a credential. It makes directories and files and moves the files, mostly without
// waiting for the master.
func (m *mount) maker() {
	w := m.w
	m.busy++
	for n := 0; n < mostRounds && !w.Calm && len(w.access.entries) < mostEntries; n++ {
		if w.Now < w.access.hurry {
			w.Sleep(w.Between(0, 2*seed.Ms+w.plan.log/4))
		} else {
			w.After(w.Between(0, 400*seed.Ms), w.access.stirred.Broadcast)
			w.access.stirred.Wait(w.Run)
		}
		if len(w.files) == 0 {
			continue
		}
		for range 1 + w.Rng.IntN(4) {
			m.makeOrMove()
		}
	}
	m.busy--
}

// makeOrMove is one call of a maker. It mostly stays in directories of its own, where no other mount is in its way.
func (m *mount) makeOrMove() {
	w, a := m.w, &m.async
	dir := m.directory(pick(w, w.access.dirs))
	recent := a.made[max(0, len(a.made)-6):]
	for _, e := range recent {
		if e.dir && !e.life.Freed() && !w.One(4) {
			dir = e.file
		}
	}
	if len(recent) > 0 && w.One(3) {
		if e := pick(w, recent); !e.dir && !e.life.Freed() && !e.unsure {
			m.moveEntry(e, dir)
			return
		}
	}
	m.makeEntry(dir)
}

// makeEntry is mkdir(2), or creat(2) with a write.
func (m *mount) makeEntry(dir *file) {
	w := m.w
	req := &wire.Make{Parent: dir.ino, Name: w.access.name(), What: inode.Dir, Mode: 0o777}
	if w.One(8) {
		req.Mode = 0o755
	} else if !w.One(3) {
		req.What, req.Mode, req.Open, req.Lease = inode.File, 0o644, true, !w.One(4)
	}
	dir.prepare(req.Name)
	if !m.admit(req) {
		return
	}
	made, f, err := dir.make(req)
	if m.endChange(); err != nil {
		return
	}
	e := &entry{file: made, name: dir.at(req.Name)}
	if w.access.entries, m.async.made = append(w.access.entries, e), append(m.async.made, e); f == nil {
		return
	}
	defer f.close()
	if err := f.write(0, w.size(), false); err == nil && w.One(6) {
		_ = f.fsync(false) // the truth is told if it succeeds
	}
}

// moveEntry gives a file a new name.
func (m *mount) moveEntry(e *entry, to *file) {
	from, name := m.directory(e.name.Dir), to.at(m.w.access.name())
	req := &wire.Rename{Parent: from.ino, Name: e.name.Name, NewParent: to.ino, NewName: name.Name}
	from.prepare(req.Name)
	if to.prepare(req.NewName); !m.admit(req) {
		return
	}
	defer m.endChange()
	e.moving = true
	_, _, err := m.proto.Rename(forever, &from.proto, &to.proto, req, true)
	e.name, e.moving, e.unsure = name, false, e.unsure || err != nil
}
