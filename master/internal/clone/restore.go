package clone

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A tool restores from a read-only snapshot by comparing names, and cloning those that differ.

var (
	errManyNames   = status.Errorf(status.Invalid, "a question may have at most %d names", wire.MaxCompared)
	errSnapRemoved = status.Errorf(status.Stale, "the snapshot was removed during the copy; 'varve snap hold' prevents that")
)

// checkCopy refuses the arguments that read-only snapshots do not allow.
func checkCopy(a *wire.CopyArgs) error {
	switch source := inode.Ino(a.Source); {
	case source.IsSnapDir():
		return status.Errorf(status.Invalid, "%s itself cannot be cloned; name a snapshot in it", inode.SnapDirName)
	case a.Some && source.Snap() == 0:
		return status.Errorf(status.Invalid, "only a directory in a snapshot can be cloned in part")
	case len(a.Names) > wire.MaxCompared:
		return errManyNames
	}
	return nil
}

// startFromSnap starts a copy whose source is in a snapshot. Nobody writes there, so it needs no barrier.
func (r *request) startFromSnap() {
	m, err := r.m, r.check()
	if err == nil && !m.has(r.source, r.args.Names) {
		err = status.NotFound
	}
	if err != nil {
		r.finish(0, err)
		return
	}
	op := r.startOp()
	if checked, ok := op.(*state.CheckedSnapshot); ok {
		m.pace.heavy = true // no tally says what a snapshot has
		if checked.Most = m.pace.size(); r.args.Some {
			op = &state.CloneNames{CheckedSnapshot: *checked, Names: r.args.Names}
		}
	} else if r.args.Some {
		r.finish(0, status.Errorf(status.Again, "a master has not reported its version yet"))
		return
	}
	r.once.At(state.StageRunning).Log(m.host, op, r.started)
}

// has reports whether an inode exists, and has some names in it.
func (m *Manager) has(ino inode.Ino, names []string) bool {
	for _, name := range names {
		if _, found := m.st.Lookup(ino, name); !found {
			return false
		}
	}
	_, exists := m.st.Attr(ino)
	return exists
}

// Compare answers wire.AskCompare, after the mounts have sent what they have changed there. caller returns the process that
// asks, or why it may not any more.
func (m *Manager) Compare(args *wire.CompareArgs, caller func() (*access.Caller, error), answer func(*wire.CompareReply, error)) {
	if len(args.Names) > wire.MaxCompared {
		answer(nil, errManyNames)
		return
	}
	m.flush(inode.Ino(args.Dir), []string{"."}, func() {
		m.flush(inode.Ino(args.Dir), args.Names, func() {
			if who, err := caller(); err != nil {
				answer(nil, err)
			} else {
				answer(m.compare(who, args))
			}
		})
	})
}

// flush revokes W on the inodes with some names, and then calls next.
func (m *Manager) flush(dir inode.Ino, names []string, next func()) {
	w := m.host.Waits().Group(next)
	defer w.Add()()
	for _, name := range names {
		if ino := m.find(dir, name); ino != 0 {
			m.host.Revoke(w, ino, inode.W)
		}
	}
}

func (m *Manager) find(dir inode.Ino, name string) inode.Ino {
	if name != "." {
		dir, _ = m.st.Lookup(dir, name)
	}
	return dir
}

func (m *Manager) compare(who *access.Caller, args *wire.CompareArgs) (*wire.CompareReply, error) {
	dir, old := inode.Ino(args.Dir), inode.Ino(args.Old)
	err := who.Search(dir)
	switch {
	case err != nil:
	case m.st.InTrash(dir), old != 0 && old.Snap() == 0:
		err = status.Errorf(status.Invalid, "only a directory outside the trash can be compared, and only with a snapshot")
	case old != 0:
		err = who.Search(old)
	}
	if err != nil {
		return nil, err
	}
	reply := &wire.CompareReply{Entries: make([]wire.Compared, len(args.Names))}
	for i, name := range args.Names {
		is, was := m.find(dir, name), m.find(old, name)
		reply.Entries[i] = wire.Compared{Is: m.describe(is), Was: m.describe(was), Alike: state.SnapsOf(m.st).Alike(was, is)}
	}
	return reply, nil
}

func (m *Manager) describe(ino inode.Ino) wire.ComparedInode {
	a, _, _ := m.st.Permissions(ino)
	return wire.ComparedInode{Ino: uint64(ino), Kind: uint8(a.Kind), Links: a.Nlink, Trash: a.Trash}
}
