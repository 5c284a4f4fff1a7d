package locks

import "github.com/varvefs/varve/status"

// maxGranted bounds the files of which a Table remembers that they were locked while sessions were missing.
const maxGranted = 1 << 20

// recovery is what a master that begins to lead needs to take up the locks of the sessions that it inherits.
type recovery struct {
	missing map[uint64]struct{} // sessions that have not reclaimed their locks yet
	lost    map[uint64]struct{} // sessions that have lost theirs, and still claim them
	granted map[key]Type        // the strongest lock asked for on each file while a session was missing
	full    bool                // granted lacks some
}

// Expect notes a session that may hold locks which the table does not know until Reclaim.
func (t *Table) Expect(session uint64) {
	if t.recovery.missing == nil {
		t.recovery.missing = map[uint64]struct{}{}
	}
	t.recovery.missing[session] = struct{}{}
}

// Expects reports whether a session has yet to reclaim its locks.
func (t *Table) Expects(session uint64) bool {
	_, missing := t.recovery.missing[session]
	return missing
}

// Reclaim takes the locks that a session claims on a new connection, and says whether it has held them without
// interruption. It has not if another session has locked one of its files since the grace period ended, or if it is
// late: a former master may have granted them to others.
//
// A session that has lost its locks gets that answer until it claims none. Until then the table keeps those that are
// free for it, because mounts of earlier versions do not understand the answer.
func (t *Table) Reclaim(session uint64, claims []Request, late bool) (kept bool, woken []Woken) {
	r := &t.recovery
	if _, lost := r.lost[session]; lost {
		if len(claims) > 0 {
			return false, nil
		}
		return true, t.CloseSession(session)
	}
	if _, missing := r.missing[session]; !missing {
		return true, nil
	}
	kept = true
	for _, c := range claims {
		code, w := t.set(c, mayReclaim)
		woken = append(woken, w...)
		kept = kept && code == status.OK && !late && !r.contested(&c)
	}
	r.forget(session)
	if !kept {
		t.Lose(session)
	}
	return kept, woken
}

// Lose has Reclaim answer that a session has lost its locks.
func (t *Table) Lose(session uint64) {
	if t.recovery.lost == nil {
		t.recovery.lost = map[uint64]struct{}{}
	}
	t.recovery.lost[session] = struct{}{}
}

// note remembers a request that may conflict with a lock of a missing session.
func (r *recovery) note(q *Request) {
	if len(r.missing) == 0 || q.Type >= Free {
		return
	}
	if r.granted == nil {
		r.granted = map[key]Type{}
	}
	if had, ok := r.granted[q.key()]; ok || len(r.granted) < maxGranted {
		r.granted[q.key()] = max(had, q.Type)
	} else {
		r.full = true
	}
}

// contested says whether another session may have held a lock that conflicts with a claim.
func (r *recovery) contested(claim *Request) bool {
	other, ok := r.granted[claim.key()]
	return r.full || ok && (other == Write || claim.Type == Write)
}

// forget ends the recovery of one session.
func (r *recovery) forget(session uint64) {
	delete(r.lost, session)
	delete(r.missing, session)
	if len(r.missing) == 0 {
		r.granted, r.full = nil, false
	}
}
