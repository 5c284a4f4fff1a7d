package caps

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Revocation is one item that a session was or will be asked to give back.
type Revocation struct {
	Ino   inode.Ino
	Keep  inode.Rights
	Names []string // not empty: only these names of the directory, and Keep is everything

	Chunk *wire.RecallChunk // not nil: it is only about that chunk, and Keep is everything

	since    int64 // when it left; before, when it was made
	sent     bool
	answered bool
	after    []func()
}

// key is where its session has it. Those of chunks are under no inode, since they withhold no capability.
func (r *Revocation) key() inode.Ino {
	if r.Chunk != nil {
		return 0
	}
	return r.Ino
}

// All capabilities.
const All = inode.R | inode.W | inode.D

// Revoke asks a session to keep no more than keep on ino. after, if it is not nil, runs when that is answered.
// isNew: this is an item of its own; else it is part of one that the session answers anyway.
func (t *Table) Revoke(ino inode.Ino, id uint64, keep inode.Rights, now int64, after func()) (isNew bool) {
	s := t.sessions[id]
	for _, r := range s.revoked[ino] {
		if r.Keep&^keep == 0 {
			r.wait(after)
			return false
		}
	}
	for _, r := range s.revoked[ino] {
		if !r.sent && r.Names == nil {
			r.Keep &= keep
			r.wait(after)
			return false
		}
	}
	t.ask(s, &Revocation{Ino: ino, Keep: keep, since: now}, after)
	return true
}

// RevokeName tells a session that holds D on a directory that a name there is about to change. It is like Revoke.
func (t *Table) RevokeName(dir inode.Ino, name string, id uint64, now int64, after func()) (isNew bool) {
	s := t.sessions[id]
	for _, r := range s.revoked[dir] {
		if r.Keep&inode.D == 0 {
			r.wait(after)
			return false
		}
	}
	for _, r := range s.revoked[dir] {
		if !r.sent && r.Names != nil {
			r.Names = append(r.Names, name)
			r.wait(after)
			return false
		}
	}
	t.ask(s, &Revocation{Ino: dir, Keep: All, Names: []string{name}, since: now}, after)
	return true
}

// RevokeChunk asks a session for one chunk of a file. after runs when that has ended, with the answer or without.
func (t *Table) RevokeChunk(m *wire.RecallChunk, id uint64, now int64, after func(answered bool)) {
	r := &Revocation{Ino: m.Ino, Keep: All, Chunk: m, since: now}
	t.ask(t.sessions[id], r, func() { after(r.answered) })
}

func (r *Revocation) wait(after func()) {
	if after != nil {
		r.after = append(r.after, after)
	}
}

// ask queues a revocation until Send.
func (t *Table) ask(s *session, r *Revocation, after func()) {
	s.revoked[r.key()] = append(s.revoked[r.key()], r)
	if len(s.unsent) == 0 {
		t.unsent = append(t.unsent, s)
	}
	s.unsent = append(s.unsent, r)
	r.wait(after)
}

// Send hands out what is to be sent, up to most for one session at a time. send tells whether the session
// can be reached: the rest stays with one that cannot, until EndAll.
func (t *Table) Send(most int, now int64, send func(id uint64, list []*Revocation) bool) {
	for _, s := range t.unsent {
		for len(s.unsent) > 0 {
			list := s.unsent[:min(len(s.unsent), most)]
			if !send(s.id, list) {
				break
			}
			for _, r := range list {
				r.since, r.sent = now, true
			}
			s.unsent = s.unsent[len(list):]
		}
		if len(s.unsent) == 0 {
			s.unsent = nil
		}
	}
	t.unsent = t.unsent[:0]
}

// Answered takes what a session has given back, and lets those go on who waited for it.
func (t *Table) Answered(id uint64, r *Revocation) {
	if s := t.sessions[id]; s != nil { // else it has left meanwhile
		t.keep(r.Ino, s, r.Keep)
		r.answered = true
		s.end(r)
	}
}

// end ends a revocation.
func (s *session) end(r *Revocation) {
	list := s.revoked[r.key()]
	if i := slices.Index(list, r); i >= 0 {
		if list = slices.Delete(list, i, i+1); len(list) == 0 {
			delete(s.revoked, r.key())
		} else {
			s.revoked[r.key()] = list
		}
	}
	for _, f := range r.after {
		f()
	}
	r.after = nil
}

// EndAll ends all of a session's revocations, in the order of inode numbers. each, if it is not nil, is told
// of one before it ends.
func (t *Table) EndAll(id uint64, each func(*Revocation)) {
	s := t.sessions[id]
	if s == nil {
		return
	}
	inos := make([]inode.Ino, 0, len(s.revoked))
	for ino := range s.revoked {
		inos = append(inos, ino)
	}
	slices.Sort(inos)
	for _, ino := range inos {
		for _, r := range slices.Clone(s.revoked[ino]) {
			if each != nil {
				each(r)
			}
			s.end(r)
		}
	}
	s.unsent = nil
}

// End takes from a session all that it holds on ino, and ends its revocations there. A late answer to them does no harm.
func (t *Table) End(ino inode.Ino, id uint64) {
	s := t.sessions[id]
	t.keep(ino, s, 0)
	for _, r := range slices.Clone(s.revoked[ino]) {
		s.end(r)
	}
}

// Repeat has all that a session has not answered leave with the next Send.
func (t *Table) Repeat(id uint64) {
	s := t.sessions[id]
	s.unsent = nil
	for _, ino := range slices.Sorted(maps.Keys(s.revoked)) {
		s.unsent = append(s.unsent, s.revoked[ino]...)
	}
	t.unsent = append(t.unsent, s)
}

// Revoking tells whether a session is being asked for something on ino.
func (t *Table) Revoking(ino inode.Ino, id uint64) bool {
	s := t.sessions[id]
	return s != nil && len(s.revoked[ino]) > 0
}

// RevokingNames tells whether a session is being asked for something on a directory on which it holds D.
func (t *Table) RevokingNames(id uint64) bool {
	s := t.sessions[id]
	for ino := range s.revoked {
		if t.held(ino, s)&inode.D != 0 {
			return true
		}
	}
	return false
}

// RevokingAny tells whether a session is being asked for anything.
func (t *Table) RevokingAny(id uint64) bool {
	s := t.sessions[id]
	return s != nil && len(s.revoked) > 0
}

// Holds is what a session may be told that it holds on ino: less than Held while a revocation is on its way.
func (t *Table) Holds(ino inode.Ino, id uint64) inode.Rights {
	s := t.sessions[id]
	held := t.held(ino, s)
	if held != 0 {
		for _, r := range s.revoked[ino] {
			held = held.Keep(r.Keep)
		}
	}
	return held
}

// Longest is what a session has been asked for longest without an answer, and for how long.
func (t *Table) Longest(id uint64, now int64) (ino inode.Ino, waited int64) {
	s := t.sessions[id]
	if s == nil {
		return 0, 0
	}
	for _, list := range s.revoked {
		for _, r := range list {
			if d := now - r.since; d > waited {
				ino, waited = r.Ino, d
			}
		}
	}
	return ino, waited
}

// Delays reports whether a request has waited since before a time for a session's answer, and whether the session has been
// asked for W.
func (t *Table) Delays(id uint64, before int64) (delays, flushes bool) {
	s := t.sessions[id]
	for _, list := range s.revoked {
		for _, r := range list {
			delays = delays || len(r.after) > 0 && r.since < before
			flushes = flushes || r.Chunk != nil || t.held(r.Ino, s)&^r.Keep&inode.W != 0
		}
	}
	return delays, flushes
}

// Surplus lists up to most inodes on which a session that holds more than limit may be asked for everything: those
// granted longest ago first, but none that it writes, or is being asked for.
func (t *Table) Surplus(id uint64, limit, most int) (list []inode.Ino) {
	s := t.sessions[id]
	over := s.count - limit
	if over <= 0 || len(s.revoked) > most {
		return nil
	}
	n := min(over+limit/100+1, most)
	for slot := s.cached.oldest; slot != 0 && n > 0; slot = t.at(slot).newer {
		if r := t.at(slot); len(s.revoked[r.ino]) == 0 {
			list = append(list, r.ino)
		}
		n--
	}
	return list
}
