package data

import (
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// What must be true in the worlds of lives.go, beside what truth.go says of every byte and nametruth.go of every name:
//   - The master frees no file that a mount has open, unless that mount's lease has run out.
//   - A mount loses neither W nor its writes on a dirty file that still exists, unless its lease has run out.
//   - A rename or link is logged only when the mount's earlier writes to the file are durable. One that replaces nothing
//     may go first after the mount's lease has run out.
//   - If it is sent with the file's Commit, the changelog has the size first.
//   - A file gets its first name only after all its extended attributes.
//   - At rest, no mount holds or pins an inode, and no orphan is left.

// promise is how far a mount had written a file when a program asked for a new name of it.
type promise struct {
	f       *file  // nil: there is none
	stamp   uint64 // of the mount's write-back
	changes uint64 // see content.changes
	size    uint64
	losses  uint64 // that the mount had reported of the file
	logged  bool   // the name is in the changelog
}

// publishing runs a call that gives a file a new name.
func (m *mount) publishing(f *file, name meta.Name, call func()) {
	if m.async.promises[name].f != nil {
		return // another program is making that name
	}
	_, losses := f.data.Failure()
	m.async.promises[name] = promise{f: f, stamp: f.data.Stamp(), changes: m.w.truth.files[f.ino].changes, size: f.attr.Size, losses: losses}
	call()
	delete(m.async.promises, name)
	m.async.open = slices.DeleteFunc(m.async.open, func(o *operation) bool { // lost writes can fail it after its turn has come
		return o.Waits && o.promise.f == f && o.Names[len(o.Names)-1] == name
	})
}

// published follows a logged rename or link of a session. From now on the promised writes must survive any crash.
func (w *world) published(session uint64, name meta.Name) {
	i := slices.IndexFunc(w.mounts, func(m *mount) bool { return m.ses.ID.Load() == session })
	if i < 0 {
		return
	}
	m := w.mounts[i]
	k := slices.IndexFunc(m.async.open, func(o *operation) bool {
		return o.promise.f != nil && !o.promise.logged && o.Names[len(o.Names)-1] == name
	})
	if k < 0 {
		return
	}
	p := &m.async.open[k].promise
	p.logged = true
	if ino, _ := w.truth.st.Lookup(name.Dir, name.Name); ino != p.f.ino {
		return // the old name had another file by then
	}
	w.checkComplete(m, p, m.async.open[k].Req)
	if p.f.unsure && m.async.open[k].WasDeferred() {
		return // see nameproto.Mount.CommitWrites
	}
	promised := func(c *change) bool { return c.by == m && !c.lost && !c.passed && c.serial <= p.changes }
	truth := w.truth.files[p.f.ino]
	if !slices.ContainsFunc(truth.open, promised) {
		return
	}
	if w.stats.Lives[namesPublished]++; !m.Dead() && !p.f.data.Durable(p.stamp) {
		w.Failf("%s has given file %d the name %+v before its writes are durable", m.host, p.f.ino, name)
	}
	truth.settle(promised)
}

// checkComplete looks at what the changelog has of a file when it gets a name.
func (w *world) checkComplete(m *mount, p *promise, req wire.Message) {
	ino, after := p.f.ino, uint64(0)
	switch req := req.(type) {
	case *wire.Rename:
		after = req.After
	case *wire.Link:
		after = req.After
	}
	if _, losses := p.f.data.Failure(); after != 0 && losses == p.losses && w.truth.attr(ino).Size < p.size {
		w.Failf("%s has given file %d a name without its Commit", m.host, ino)
	}
	for _, name := range p.f.xattrs {
		if _, ok := w.truth.st.Xattr(ino, name); !ok {
			w.Failf("%s has given file %d a name without its attribute %s", m.host, ino, name)
		}
	}
	w.stats.Lives.countIf(len(p.f.xattrs) > 0, namelessLinked)
}

// checkOpen follows each entry of the changelog.
func (w *world) checkOpen() {
	for _, m := range w.mounts {
		for _, f := range m.sorted() {
			if _, exists := w.truth.st.Attr(f.ino); exists || f.life.Opens() == 0 || !w.truth.born[f.ino] {
				continue
			}
			if f.unsure = f.unsure || !m.alive(); !f.unsure {
				w.Failf("file %d is freed, and %s has it open", f.ino, m.host)
			}
		}
	}
}

// checkLoss runs when a mount loses W on a file with dirty data, or drops that data.
func (f *file) checkLoss() {
	w := f.m.w
	lost := f.data.Undelivered() || f.data.Stranded() || f.undelivered
	if _, exists := w.truth.st.Attr(f.ino); w.plan.lives && lost && exists && !f.unsure && f.m.alive() {
		w.Failf("%s loses W or its writes on file %d, which exists", f.m.host, f.ino)
	}
}

// renewing precedes a renewal of the mount's lease. If that has run out, others may have taken any of its files.
func (m *mount) renewing() {
	if m.w.plan.lives && !m.alive() {
		for _, f := range m.files {
			f.unsure = true
		}
	}
}

// awaitReleases waits until all programs have ended, and the mounts have released what those had open.
func (w *world) awaitReleases() {
	w.passWhile(func() bool {
		return slices.ContainsFunc(w.mounts, func(m *mount) bool {
			held := func(f *file) bool { return f.life.InUse() || f.life.Closing() || f.pins > 0 }
			return m.busy+len(m.async.open) > 0 || slices.ContainsFunc(m.sorted(), held)
		})
	})
}

// readLiving reads all files that have a name, also in the trash.
func (m *mount) readLiving() {
	w := m.w
	for _, ino := range slices.Sorted(maps.Keys(w.truth.files)) {
		a, exists := w.truth.st.Attr(ino)
		switch f := m.file(ino); {
		case !exists:
		case a.Nlink > 0 || a.Flags&inode.Trashed != 0:
			f.life.Found(&a)
			w.must(fmt.Sprint(m.host, " reads file ", ino), f.look(0, 4*pageSize))
		case w.stats.Kills+w.stats.Blackouts == 0: // a killed mount's session may still hold it
			w.Failf("orphan %d is left, for the sessions %v", ino, w.truth.st.Holds(ino))
		}
	}
}
