package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// ensure returns the slot of a chunk that the changelog knows, made if needed,
// without what the sweep has not yet taken out of it.
func (p *Placement) ensure(id chunk.ID) (uint32, *slot) {
	p.thaw(id)
	ref, ok := p.table.find(id)
	if !ok {
		ref = p.table.add(id)
	}
	s := p.table.at(ref)
	if s.n > 0 {
		p.clean(s)
	}
	return ref, s
}

// update has the slot of a chunk that the changelog knows changed, and brings it up to date.
func (p *Placement) update(id chunk.ID, change func(*slot, Want)) {
	w, ok := p.view.Chunk(id)
	if !ok {
		return
	}
	ref, s := p.ensure(id)
	change(s, w)
	p.recount(ref)
}

// Load says that the changelog has a chunk. It is called for each of them before
// servers come, so that a chunk without any copy is counted as missing.
func (p *Placement) Load(id chunk.ID) {
	p.update(id, func(s *slot, w Want) {
		p.adopt(s, Unsure)
		p.note(s, w)
	})
}

// adopt makes a slot one of a known chunk. What copies an orphan had may be
// anything: they get state st.
func (p *Placement) adopt(s *slot, st CopyState) {
	if s.flags&slotOrphan == 0 {
		return
	}
	p.dropOrphan(s)
	for i := range int(s.n) {
		c := p.table.copyAt(s, i)
		*c = c.with(st)
	}
}

// note takes over what the changelog says about a chunk.
func (p *Placement) note(s *slot, w Want) {
	if was := s.flags&slotLeased != 0; was != w.Leased {
		if w.Leased {
			s.flags |= slotLeased
			p.leased++
		} else {
			s.flags &^= slotLeased | slotSet
			p.leased--
		}
	}
	if !w.Part {
		p.layout.setRule(s, w.Rule)
	} else if s.flags&slotPart == 0 {
		p.layout.mark(s, 0)
		s.flags |= slotPart
	}
	if counted := !w.Part && !w.Reserved; counted != (s.flags&slotCounted != 0) || s.goal() != w.Goal {
		p.matrix.tally(s, -1)
		if s.flags &^= slotCounted; counted {
			s.flags |= slotCounted
		}
		s.packed = w.Goal<<4 | s.valid()
		p.matrix.tally(s, 1)
	}
}

// tally counts a slot if it belongs into the matrix, or with -1 takes it out.
func (m *Matrix) tally(s *slot, by int) {
	if s.flags&slotCounted != 0 {
		m[s.goal()][min(s.valid(), 10)] += uint64(by)
	}
}

// count moves a slot in the matrix.
func (p *Placement) count(s *slot, goal, valid uint8) {
	p.matrix.tally(s, -1)
	s.packed = goal<<4 | valid
	p.matrix.tally(s, 1)
}

// counts reports whether a copy is one of those that the goal asks for.
func (p *Placement) counts(s *slot, c copyRef) bool {
	if c.state() != Valid || c.has(refGoing) || !p.here(c) {
		return false
	}
	return s.flags&slotSet == 0 || c.has(refLease)
}

// recount brings a slot up to date after anything about it has changed, and puts
// it into the queue where it belongs. It needs no time: what must wait is sent to
// wait when its turn comes.
func (p *Placement) recount(ref uint32) {
	p.witness(ref)
	p.revisit(ref, true)
}

// revisit is recount. Without judge, a chunk that was well placed and has as many valid copies as before still is.
func (p *Placement) revisit(ref uint32, judge bool) {
	s := p.table.at(ref)
	if s.flags&slotOrphan != 0 {
		if s.n == 0 {
			p.dropOrphan(s)
			p.table.remove(ref)
		}
		return
	}
	var valid uint8
	var hosts, shared uint64 // marks; most chunks need no closer look
	unsure, bad, damaged, leaving := false, false, false, false
	for i := range int(s.n) {
		c := *p.table.copyAt(s, i)
		switch {
		case p.counts(s, c):
			valid++
			mark := p.hosts.marks[c.server()]
			hosts, shared = hosts|mark, shared|hosts&mark
			leaving = leaving || p.serverOf(c).loc.leaving
		case c.has(refGoing) || !p.here(c):
		case c.state() == Unsure:
			unsure = true
		case c.state() == Stale || c.state() == Damaged:
			bad, damaged = true, damaged || c.state() == Damaged
		}
	}
	if valid == 0 && len(p.incomplete) > 0 {
		p.Healing().reconsider(s, p.table.id(ref))
	}
	if valid != s.valid() {
		p.count(s, s.goal(), valid)
		p.witness(ref)
		judge = true
	}
	if valid >= s.goal() {
		s.flags &^= slotLoss
	}
	if valid == s.n {
		s.flags &^= slotReplaced
	}
	if s.flags&slotPart != 0 {
		if judge || valid != 1 || unsure || bad || s.flaws() != 0 {
			p.Stripes().review(ref)
		}
		return
	}
	misplaced := false
	if shared != 0 || judge && (leaving || s.rule != 0) || s.flags&(flawAny|slotOneHost) != 0 {
		misplaced = p.layout.review(s)
	}
	if p.hold != 0 && !unsure || s.flags&(slotLeased|slotBusy) != 0 {
		return // there will be a sweep, LeaseEnd or Done
	}
	switch need := s.need(); {
	case !unsure && !bad && need == class.Met && !misplaced:
		s.place = placeNone // what it waited for has come; its entry is passed over
	case !unsure && !bad && need == class.Met:
		p.awaitMove(ref, s)
	case unsure:
		p.enqueue(ref, placeVerify)
	case need == class.Missing && !(damaged && p.cfg.Heal):
	case need == class.Missing, need == class.Endangered:
		p.enqueue(ref, placeHot)
	case need == class.Degraded && s.flags&flawHost != 0 && s.flags&slotOneHost != 0:
		p.enqueue(ref, placeExposed)
	case need == class.Degraded:
		p.enqueue(ref, placeUnder)
	case need == class.Excess || bad:
		p.enqueue(ref, placeExcess)
	}
}

// recheck is recount for a chunk that may be gone.
func (p *Placement) recheck(id chunk.ID) {
	if ref, ok := p.table.find(id); ok {
		p.recount(ref)
	}
}

// enqueue puts a slot into a queue, unless it already waits somewhere as urgent.
func (p *Placement) enqueue(ref uint32, place uint8) {
	s := p.table.at(ref)
	switch {
	case s.place != placeNone && s.place <= place,
		s.place == placeHotLate && place == placeHot,
		s.place == placeLate && place != placeHot && repairs(place):
		return
	}
	s.place = place
	p.queues[place].push(ref)
}

// postpone has a slot looked at again at due.
func (p *Placement) postpone(ref uint32, due int64, hot bool) {
	s := p.table.at(ref)
	s.place = placeLate
	if hot {
		s.place = placeHotLate
	}
	p.delayed.push(late{due: due, ref: ref})
}

// seatOf finds the copy of a server in a slot, under whatever seat; -1: none.
func (p *Placement) seatOf(s *slot, server int) int {
	for i := range int(s.n) {
		if c := *p.table.copyAt(s, i); c.server() == server && !p.void(c) {
			return i
		}
	}
	return -1
}

// putCopy notes that a server has a copy now, whatever was known of it before.
// The flag that it is in the set of the lease is kept.
func (p *Placement) putCopy(s *slot, server int, st CopyState, lease bool) {
	seat := p.servers[server].noteSeat()
	if i := p.seatOf(s, server); i >= 0 {
		c := p.table.copyAt(s, i)
		n := newRef(seat, st)
		if c.seat() == seat {
			n = n.on(c.disk())
		}
		p.servers[server].tally(*c, -1)
		p.servers[server].tally(n, 1)
		n.set(refLease, lease || c.has(refLease))
		n.set(refGoing, c.has(refGoing) && c.seat() == seat) // the order still stands
		*c = n
		return
	}
	n := newRef(seat, st)
	n.set(refLease, lease)
	if !p.table.push(s, n) {
		if !p.dropAway(s) {
			return // more copies than any goal allows; the server will tell of it again when it comes back
		}
		p.table.push(s, n)
	}
	p.servers[server].tally(n, 1)
}

// dropAway makes room in a slot by forgetting a copy whose server is away.
func (p *Placement) dropAway(s *slot) bool {
	for i := range int(s.n) {
		if !p.here(*p.table.copyAt(s, i)) {
			p.dropCopy(s, i)
			return true
		}
	}
	return false
}

// dropCopy forgets copy i of a slot.
func (p *Placement) dropCopy(s *slot, i int) {
	c := *p.table.copyAt(s, i)
	if mayCount(c) || c.state() == Damaged {
		s.flags |= slotLoss
	}
	p.serverOf(c).tally(c, -1)
	p.table.drop(s, i)
}

// Created says that a new chunk was put on servers, under a lease that the state
// already has.
func (p *Placement) Created(id chunk.ID, servers []chunk.Server) {
	p.update(id, func(s *slot, w Want) {
		p.adopt(s, Stale)
		p.note(s, w)
		p.setLease(s, servers)
	})
}

// setLease makes servers the set of an open lease: they have valid copies, or
// will have them before anybody reads.
func (p *Placement) setLease(s *slot, servers []chunk.Server) {
	s.flags |= slotSet
	for i := range int(s.n) {
		p.table.copyAt(s, i).set(refLease, false)
	}
	for _, id := range servers {
		i, ok := p.lookup(id)
		if !ok {
			continue
		}
		if k := p.seatOf(s, i); k >= 0 {
			c := p.table.copyAt(s, k)
			c.set(refLease, true)
			if p.here(*c) && c.state() != Damaged { // else it went away meanwhile, or is no better now
				*c = c.with(Valid)
			}
			continue
		}
		p.putCopy(s, i, Valid, true)
	}
}

// Lease says that a lease was granted on a chunk that has copies, and returns
// the servers that are its set: those with a valid copy that are up, unless it drains and is not needed. With none
// the chunk cannot be written now.
func (p *Placement) Lease(id chunk.ID) (set []chunk.Server) {
	p.update(id, func(s *slot, w Want) {
		p.note(s, w)
		set = p.usable(s, func(c copyRef) bool {
			return p.counts(s, c) && (!p.layout.drains(c) || p.layout.needs(s, c))
		})
		if len(set) > 0 {
			p.setLease(s, set)
		}
	})
	return set
}

// LeaseFail says that servers are now the set of the open lease, and hold the
// version that the state has now. All others have missed something.
func (p *Placement) LeaseFail(id chunk.ID, servers []chunk.Server) {
	p.update(id, func(s *slot, w Want) {
		p.note(s, w)
		p.spoil(s, servers)
		p.setLease(s, servers)
	})
}

// spoil makes all copies stale that are not on servers.
func (p *Placement) spoil(s *slot, servers []chunk.Server) {
	for i := range int(s.n) {
		c := p.table.copyAt(s, i)
		if !slices.Contains(servers, p.serverOf(*c).info.ID) && c.state() != Damaged {
			*c = c.with(Stale)
		}
	}
}

// LeaseEnd says that a lease is over. If the chunk was written, the writer has
// made the copies of the set equal and all others are stale; after a restart of
// the master nobody knows the set, and copies that have not told the new version
// are asked for it.
func (p *Placement) LeaseEnd(id chunk.ID, written bool) {
	p.update(id, func(s *slot, w Want) {
		known := s.flags&slotSet != 0
		for i := range int(s.n) {
			c := p.table.copyAt(s, i)
			member := c.has(refLease)
			c.set(refLease, false)
			switch {
			case c.state() == Stale || c.state() == Damaged:
			case member && (written || known) && c.state() == Valid:
				*c = c.with(Valid)
			case written && known && !member:
				*c = c.with(Stale)
			case written || member:
				*c = c.with(Unsure)
			}
		}
		p.note(s, w)
	})
}

// Settle says that exactly servers hold the version that the state has, and no
// lease is open: a dead writer's copies were made equal.
func (p *Placement) Settle(id chunk.ID, servers []chunk.Server) {
	p.update(id, func(s *slot, w Want) {
		p.spoil(s, servers)
		for _, srv := range servers {
			i, ok := p.lookup(srv)
			if !ok || !p.servers[i].up {
				continue
			}
			if k := p.seatOf(s, i); k < 0 || p.table.copyAt(s, k).state() != Damaged {
				p.putCopy(s, i, Valid, false)
			}
		}
		for i := range int(s.n) {
			p.table.copyAt(s, i).set(refLease, false)
		}
		p.note(s, w)
	})
}

// Changed says that a chunk's goal or rule has changed.
func (p *Placement) Changed(id chunk.ID) { p.update(id, p.note) }

// Freed says that a chunk is no longer part of any file. Its copies up to version
// are removed; those on servers that are away when they come back.
func (p *Placement) Freed(id chunk.ID, version chunk.Version) {
	p.thaw(id)
	ref, ok := p.table.find(id)
	if !ok {
		return
	}
	s := p.table.at(ref)
	for i := int(s.n) - 1; i >= 0; i-- {
		if c := *p.table.copyAt(s, i); p.here(c) {
			srv := p.serverOf(c)
			srv.doomed = append(srv.doomed, Copy{Chunk: id, Version: version})
		}
		p.dropCopy(s, i)
	}
	delete(p.retries, id)
	delete(p.incomplete, id)
	p.erase(ref)
}

// erase takes a slot without copies out of all counts.
func (p *Placement) erase(ref uint32) {
	s := p.table.at(ref)
	if s.flags&slotOrphan != 0 {
		p.dropOrphan(s)
	}
	p.matrix.tally(s, -1)
	p.stripes.mark(s, 0)
	if s.flags&slotLeased != 0 {
		p.leased--
	}
	p.layout.setRule(s, nil)
	p.layout.mark(s, 0)
	p.table.remove(ref)
}

// usable lists the servers of the copies that ok allows, beginning anywhere.
func (p *Placement) usable(s *slot, ok func(copyRef) bool) []chunk.Server {
	if s.n == 0 {
		return nil
	}
	var out []chunk.Server
	first := int(p.lottery.random(uint64(s.n)))
	for k := range int(s.n) {
		if c := *p.table.copyAt(s, (first+k)%int(s.n)); ok(c) {
			out = append(out, p.serverOf(c).info.ID)
		}
	}
	return out
}

// Usable returns the servers that a reader should try, best first. Behind the
// valid copies come doubtful ones: a reader names the versions it accepts and
// checks all sums, so that it can only fail on them, not be deceived.
func (p *Placement) Usable(id chunk.ID) []chunk.Server {
	p.thaw(id)
	ref, ok := p.table.find(id)
	if !ok {
		return nil
	}
	s := p.table.at(ref)
	out := p.usable(s, func(c copyRef) bool { return p.counts(s, c) })
	for _, st := range []CopyState{Unsure, Damaged} {
		out = append(out, p.usable(s, func(c copyRef) bool { return c.state() == st && !c.has(refGoing) && p.here(c) })...)
	}
	return out
}

// Copies lists all that is known of a chunk's copies.
func (p *Placement) Copies(id chunk.ID) []CopyInfo {
	p.thaw(id)
	ref, ok := p.table.find(id)
	if !ok {
		return nil
	}
	s := p.table.at(ref)
	var out []CopyInfo
	for i := range int(s.n) {
		c := *p.table.copyAt(s, i)
		if p.void(c) {
			continue
		}
		out = append(out, CopyInfo{
			Server: p.serverOf(c).info.ID, State: c.state(), Up: p.here(c),
			InLease: c.has(refLease), Deleting: c.has(refGoing), Disk: p.serverOf(c).disks.identity(c),
		})
	}
	return out
}

// LeaseSet lists the servers that the writer of a chunk writes to; none: it is not known, because another
// master has granted the lease, or there is none.
func (p *Placement) LeaseSet(id chunk.ID) (set []chunk.Server) {
	ref, ok := p.table.find(id)
	if !ok || p.table.at(ref).flags&slotSet == 0 {
		return nil
	}
	p.thaw(id)
	s := p.table.at(ref)
	for i := range int(s.n) {
		// A member that has come back without its copy stays one, also before the sweep has come here (forgo).
		c := *p.table.copyAt(s, i)
		if srv := p.serverOf(c); c.has(refLease) && !srv.forgotten && !slices.Contains(set, srv.info.ID) {
			set = append(set, srv.info.ID)
		}
	}
	return set
}
