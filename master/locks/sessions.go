package locks

import (
	"cmp"
	"maps"
	"slices"

	"github.com/varvefs/varve/internal/lockset"
	"github.com/varvefs/varve/status"
)

// session has the locks of one mount, from its first request until CloseSession.
type session struct {
	id     uint64
	tenant *tenant
	held   lockset.Set
	waits  map[uint64]*waiter // by token
}

// tenant is the sessions that share a limit.
type tenant struct {
	name     string
	sessions int
	count    int // of locks, held or waited for
}

// sessionOf finds or makes the session of a request.
func (t *Table) sessionOf(r *Request) *session {
	s := t.sessions[r.Owner.Session]
	if s != nil {
		return s
	}
	s = &session{id: r.Owner.Session, waits: map[uint64]*waiter{}}
	if s.tenant = cmp.Or(t.tenants[r.Tenant], &tenant{name: r.Tenant}); r.Tenant != "" {
		t.tenants[r.Tenant] = s.tenant
	}
	s.tenant.sessions++
	t.sessions[s.id] = s
	return s
}

// lock is the inverse of key.entry.
func (s *session) lock(e lockset.Lock) Lock {
	return Lock{Owner: Owner{s.id, e.Owner}, Pid: e.Pid, Type: Type(e.Type), Start: e.Start, End: e.End}
}

// Cancel ends the wait of a request; its Tag comes back, or nil when it does not wait.
func (t *Table) Cancel(session, token uint64) (tag any, found bool) {
	s := t.sessions[session]
	if s == nil || s.waits[token] == nil {
		return nil, false
	}
	w := s.waits[token]
	t.unqueue(w)
	return w.Tag, true
}

// DropWaits forgets a session's waiting requests: their connection is gone. It returns their Tags.
func (t *Table) DropWaits(session uint64) (tags []any) {
	if s := t.sessions[session]; s != nil {
		for _, token := range slices.Sorted(maps.Keys(s.waits)) {
			tag, _ := t.Cancel(session, token)
			tags = append(tags, tag)
		}
	}
	return tags
}

// CloseSession removes all locks and waiting requests of a session. Its own waiting requests are among the woken with
// Interrupted.
func (t *Table) CloseSession(session uint64) (woken []Woken) {
	t.recovery.forget(session)
	s := t.sessions[session]
	if s == nil {
		return nil
	}
	t.dropBacklog(s)
	for _, tag := range t.DropWaits(session) {
		woken = append(woken, Woken{tag, status.Interrupted})
	}
	var files []*file
	for e := range s.held.All {
		if k := (key{e.Ino, e.Flock}); len(files) == 0 || files[len(files)-1].key != k {
			files = append(files, t.file(k))
		}
		t.remove(s, files[len(files)-1], s.lock(e))
	}
	for _, f := range files {
		woken = append(woken, t.wake(f, allBytes)...)
		t.sweep(f)
	}
	delete(t.sessions, session)
	if s.tenant.sessions--; s.tenant.sessions == 0 {
		delete(t.tenants, s.tenant.name)
	}
	return woken
}
