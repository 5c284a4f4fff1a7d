package data

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/sim/seed"
)

// What must be true of mounts with credentials. That they lose nothing is checked where they would: mount.loses.

// insideOf returns a test for what is inside the root of a session; nil: the session has no rule.
func insideOf(st *state.State, session uint64) (inside func(inode.Ino) bool, readOnly bool) {
	info, _ := st.Session(session)
	k := state.CredentialsOf(st).Named(info.Credential)
	if k == nil {
		return nil, false
	}
	return func(ino inode.Ino) bool {
		return st.Within(ino, k.Rule.Root) || st.Within(ino, st.TrashOf(k.Rule.Root))
	}, k.Rule.ReadOnly
}

// checkHoldings runs when a leader has nothing left to do: no session has a capability or lock that its rule forbids.
func (r *masterRun) checkHoldings() {
	st := r.m.State()
	for _, s := range st.Sessions() {
		inside, readOnly := insideOf(st, s.ID)
		if inside == nil || !inside(s.Root) { // the session is ending
			continue
		}
		for _, h := range r.m.Holdings(s.ID) {
			if !inside(h.Ino) || readOnly && h.ExclusiveLock {
				r.w.Failf("%s: session %d has %+v, %s, against its rule", r.h, s.ID, h, st.PathOf(h.Ino))
			}
		}
	}
}

// awaitRest waits until the operator and all programs have ended.
func (a *access) awaitRest() {
	w := a.w
	works := func(m *mount) bool { return m.Dead() || m.busy > 0 || m.ses.Waiting() > 0 || m.ses.Conn() == nil }
	for end := w.Now + 60_000*seed.Ms; !a.done || slices.ContainsFunc(w.mounts, works); w.Pass(100*seed.Ms, nil) {
		a.stirred.Broadcast()
		if w.Now > end {
			w.Failf("programs or the operator (done: %v) hang after a minute of peace%s", a.done, w.waiting())
		}
	}
}

// readAll has a mount read the files that it reaches. The first one also finds all that the others have made.
func (a *access) readAll(m *mount) {
	w, st := a.w, a.w.truth.st
	if m.guest != nil {
		if state.CredentialsOf(st).WithKey(m.key.Public()) == nil {
			w.Failf("%s goes on with a revoked credential", m.host)
		}
		for _, ino := range a.files {
			if f := m.openFile(ino); st.Within(ino, a.inside) {
				f.all()
			}
		}
		return
	}
	for _, ino := range a.files {
		m.file(ino).all()
	}
	for _, e := range a.entries {
		if e.proto.Async.Any() || e.moving || e.unsure {
			continue // it went with its process, or that was told of the loss
		}
		if ino, _ := st.Lookup(e.name.Dir, e.name.Name); ino != e.ino {
			w.Failf("%s has made inode %d as %+v, where %d is", e.m.host, e.ino, e.name, ino)
		}
		if e.dir {
			continue
		}
		if err := m.file(e.ino).look(0, window/2); err != nil {
			w.Failf("file %d cannot be read: %v", e.ino, err)
		}
	}
}

// checkLeases runs at the end: no chunk outside a root is under a lease of its sessions.
func (a *access) checkLeases() {
	st := a.w.truth.st
	st.Leases(func(k state.ChunkInfo) bool {
		if inside, _ := insideOf(st, k.Lease); inside != nil && !inside(k.Ino) {
			a.w.Failf("session %d has a lease on chunk %v of %s", k.Lease, k.ID, st.PathOf(k.Ino))
		}
		return true
	})
}
