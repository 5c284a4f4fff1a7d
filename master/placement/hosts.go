package placement

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/class"
)

// The copies of a chunk lie on as many hosts as can be had. A new copy goes to a host that has the fewest (Draw,
// target), and an excess copy is deleted from one that has the most (doomExcess).
//
// A chunk that has all its copies, on fewer hosts than it could, is moved: it gets one more copy on a host that has
// none, which makes it a chunk with an excess. So a move has no state of its own that a failover could lose, and each
// adds a host to the chunk, so that moves come to an end. Nothing is moved to even out hosts that all have a copy.

// SetHost says on which host a server is that ServerUp has entered. Until then it shares its host with no other.
func (p *Placement) SetHost(id chunk.Server, host string) {
	if i, ok := p.lookup(id); ok && p.hosts.assign(i, host) {
		p.startSweep()
	}
}

// OnOneHost counts the chunks that should have and do have several valid copies, but all on one host.
func (p *Placement) OnOneHost() uint64 { return p.oneHost }

// OpenHosts counts the hosts to which copies can be moved.
func (p *Placement) OpenHosts() int { return p.hosts.open }

// Exposed reports whether OnOneHost counts a chunk, and another host could take a copy.
func (p *Placement) Exposed(id chunk.ID) bool {
	ref, ok := p.table.find(id)
	if !ok {
		return false
	}
	s := p.table.at(ref)
	return s.flags&slotOneHost != 0 && p.hosts.openBeside(p.validHosts(s, nil))
}

// stand tells the domains what a server can do now.
func (p *Placement) stand(srv *server) {
	st := standingDown
	switch {
	case srv.ready && srv.info.Free > p.reserveOf(srv):
		st = standingOpen
	case srv.up:
		st = standingUp
	}
	if st == standingOpen && p.hosts.of[srv.index()].open == 0 {
		p.startSweep() // it can take moves that nobody else could
	}
	p.hosts.set(srv.index(), st)
}

// reserveOf is the free space at which a server is too full to be used for the sake of its host.
func (p *Placement) reserveOf(srv *server) uint64 { return min(p.cfg.Reserve, srv.info.Total/4) }

// validHosts appends the hosts of a slot's valid copies.
func (p *Placement) validHosts(s *slot, sp spread) spread {
	for i := range int(s.n) {
		if c := *p.table.copyAt(s, i); p.counts(s, c) {
			sp = append(sp, p.hosts.of[c.server()])
		}
	}
	return sp
}

// hostsOf appends the hosts of servers.
func (p *Placement) hostsOf(servers []chunk.Server, sp spread) spread {
	for _, id := range servers {
		if i, ok := p.lookup(id); ok {
			sp = append(sp, p.hosts.of[i])
		}
	}
	return sp
}

// markOneHost keeps the count of OnOneHost.
func (p *Placement) markOneHost(s *slot, is bool) {
	switch was := s.flags&slotOneHost != 0; {
	case is && !was:
		s.flags |= slotOneHost
		p.oneHost++
	case was && !is:
		s.flags &^= slotOneHost
		p.oneHost--
	}
}

// recountHosts is the part of recount about hosts. It reports whether the slot is misplaced.
func (p *Placement) recountHosts(s *slot) bool {
	var room [maxCopies]*domain
	hosts := p.validHosts(s, room[:0])
	several := s.goal() > 1 && len(hosts) > 1
	p.markOneHost(s, several && hosts.width() == 1)
	return several && p.hosts.misplaced(hosts)
}

// awaitMove has a slot that has all its copies, but is misplaced, wait for a move and for nothing else.
func (p *Placement) awaitMove(ref uint32, s *slot) {
	place := placeCrowded
	if s.flags&slotOneHost != 0 {
		place = placeOneHost
	}
	if s.place != place && s.place != placeLate {
		s.place = placeNone
		p.enqueue(ref, place)
	}
}

// onlyBeside reports whether the replacement of a copy that is away could only go to the host of the last valid one.
// That does not make up for a host, and is deleted when the host is back: it is not worth a hurry.
func (p *Placement) onlyBeside(last, away copyRef) bool {
	host := p.hosts.of[last.server()]
	return p.hosts.up == 1 && host.up > 1 && p.hosts.of[away.server()] != host
}

// widens reports whether a copy that does not count would give a chunk a host that it lacks.
func (p *Placement) widens(s *slot, c copyRef, of class.Class) bool {
	var room [maxCopies]*domain
	sp := p.validHosts(s, room[:0])
	return c.state() == Valid && sp.width() < of.Copies() && sp.in(p.hosts.of[c.server()]) == 0
}
