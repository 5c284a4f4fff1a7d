package data

import (
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// RunWithSnaps is a run under read-only snapshots: in turn as Run, as RunWithStripes, and on a site (snapsite.go).
func RunWithSnaps(n uint64, trace io.Writer) (Stats, error) {
	if n%3 == 2 {
		return playSite(n, trace, snapStories[n/3%uint64(len(snapStories))])
	}
	return play(n, trace, func(w *world) {
		if n%3 == 0 {
			w.draw(n)
		} else {
			w.draw(1)
			w.drawCoding()
		}
		w.snapper = &snapper{}
		w.start()
		w.snapper.tool = &operator{process: w.newHost("snapper").newProcess(wire.RoleAdmin)}
		w.snapper.tool.Go(w.snapper.run)
	})
}

// takeSnap is 'varve snap create'. It returns 0 if a mount or a lease holds that up.
func (o *operator) takeSnap(root inode.Ino) inode.SnapID {
	args := &wire.SnapCreateArgs{Request: o.w.Rng.Uint64()}
	args.Ino, args.Name = uint64(root), fmt.Sprint(args.Request)
	made, err := order[wire.SnapInfo](o, wire.AskSnapCreate, args)
	if o.expect(err, status.Again, status.Busy, status.Timeout) {
		o.w.stats.Snaps++
	}
	return made.ID
}

// removeSnap is 'varve snap remove'.
func (o *operator) removeSnap(k state.Snap) {
	args := &wire.SnapRemoveArgs{IDs: []inode.SnapID{k.ID}}
	for args.Ino = uint64(k.Root); ; o.w.Sleep(beat) {
		if _, err := order[wire.SnapRoot](o, wire.AskSnapRemove, args); o.expect(err, status.Again) {
			return
		}
	}
}

// snaps lists those of all roots.
func (t *truth) snaps() (list []state.Snap) {
	for _, root := range state.SnapsOf(t.st).Roots() {
		list = append(list, state.SnapsOf(t.st).OfRoot(root)...)
	}
	return list
}

// snapped is told of a new snapshot of the root.
func (t *truth) snapped(id inode.SnapID) {
	for _, ino := range t.w.files {
		t.files[ino.In(id)] = t.files[ino].copy()
		t.files[ino.In(id)].ino = ino.In(id)
	}
}

// unreaped describes what is left of snapshots; "": nothing.
func (t *truth) unreaped() string {
	if err := t.st.Check(); err != nil {
		t.w.Failf("the tree of the changelog: %v", err)
	}
	if all := state.SnapsOf(t.st); all.Reaping() || all.Versions() > 0 || len(all.Roots()) > 0 {
		return fmt.Sprintf("%d versions are left, and the snapshots %v", all.Versions(), t.snaps())
	}
	return ""
}

// snapper takes and removes snapshots while programs write and faults strike. The first mount reads them.
type snapper struct {
	tool              *operator
	reading, removing inode.SnapID
	done              bool
}

func (s *snapper) run() {
	w := s.tool.w
	for ; !w.Calm || len(w.truth.snaps()) > 0; w.Sleep(w.Between(0, 300*seed.Ms)) {
		list := slices.DeleteFunc(w.truth.snaps(), func(k state.Snap) bool { return k.ID == s.reading })
		if len(list) > 0 && (w.Calm || len(list) > w.Rng.IntN(8)) {
			k := pick(w, list)
			s.removing = k.ID
			s.tool.removeSnap(k)
		} else if !w.Calm && len(w.files) > 0 {
			s.tool.takeSnap(inode.Root)
		}
	}
	s.done = true
}

// readSnaps is a program.
func (m *mount) readSnaps() {
	w, s := m.w, m.w.snapper
	for s.reading = 0; !s.done; w.Sleep(w.Between(0, 300*seed.Ms)) {
		list := w.truth.snaps()
		w.markIf(len(list) > 0 && w.truth.shown < w.truth.index, snapBeforeApply)
		if len(list) > 0 && w.truth.shown == w.truth.index { // a standby may be ahead
			if ino := pick(w, w.files).In(pick(w, list).ID); ino.Snap() != s.removing && w.truth.files[ino] != nil {
				s.reading = ino.Snap()
				if err := m.file(ino).lookAtAll(); err == nil {
					w.stats.SnapReads++
				}
				s.reading = 0
			}
		}
	}
}

// awaitEnd waits until all snapshots are removed and reaped.
func (s *snapper) awaitEnd(w *world) {
	for end := w.Now + restLimit; !s.done || w.truth.unreaped() != ""; w.Pass(100*seed.Ms, nil) {
		if w.Now > end {
			w.Failf("the snapshots do not end: %s%s", w.truth.unreaped(), w.waiting())
		}
	}
}
