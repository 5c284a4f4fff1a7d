package placement

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// MaxServers is how many chunkservers can be known at once.
const MaxServers = maxSeats / 2

// server is one chunkserver, up or down.
type server struct {
	info     ServerInfo
	up       bool
	ready    bool    // its list of copies is complete
	at       int64   // when it came or went
	promised uint64  // bytes for which it was chosen since its last beat
	dataLead float64 // data parts of new stripes that it has got beyond its share: see shareData
	given    float64 // chunks for which it was chosen lately: see loadKept
	queued   uint32  // requests that wait there
	rest     int64   // until then it gets no copies: it failed to make one
	restDel  int64   // the same for deletes

	// A server has two seats for ever: one for the copies that it has told since
	// it last came, the other for those that it had before. When it comes back
	// they change places, which takes no time however many copies there are. For
	// that the other seat has to be empty; a sweep empties it.
	seat      uint16    // of the copies that it has told since it last came
	copies    [2]uint64 // at its seats, by seat&1
	gone      bool      // what is at the other seat is no more: it has told all without it
	rejoining bool      // it went before it had told all: what it did tell moves to the other seat
	forgotten bool      // it will not come back: what is at either seat is no more

	disks     diskTable
	loc       location
	heard     int64  // when its last beat came
	leastFree uint64 // see noteRoom

	repairs, moves throttle

	in, out  traffic
	verifies int
	deletes  int // Delete orders in flight
	inquiry  inquiry
	doomed   []Copy // copies to be deleted, not yet ordered
	dooming  int    // copies in Delete orders in flight
}

// tellingLimit is how long a server may take to tell all that it has before the
// rest of the cluster goes on without it.
const tellingLimit = 600 * second

// promise is what one new chunk is taken to need until a beat tells better. Most
// chunks never get near their full size.
const promise = 1 << 20

// index is the place of a server in Placement.servers.
func (s *server) index() int { return int(s.seat / 2) }

// serverOf returns the server of a copy.
func (p *Placement) serverOf(c copyRef) *server { return p.servers[c.server()] }

// here reports whether a copy can be used now: its server is up and has told of it.
func (p *Placement) here(c copyRef) bool {
	srv := p.serverOf(c)
	return srv.up && srv.seat == c.seat()
}

// void reports whether a copy is no more and only waits to be forgotten.
func (p *Placement) void(c copyRef) bool {
	srv := p.serverOf(c)
	return srv.forgotten || srv.gone && srv.seat != c.seat()
}

// noteSeat is where a copy is noted that a server has now.
func (s *server) noteSeat() uint16 {
	if s.rejoining {
		return s.seat ^ 1
	}
	return s.seat
}

// turn makes the seats ready for a server that comes back. It fails while both
// are taken.
func (s *server) turn() bool {
	switch other := s.seat ^ 1; {
	case s.copies[other&1] == 0:
		s.seat, s.gone = other, false
	case s.copies[s.seat&1] > 0:
		return false
	}
	s.rejoining = false
	return true
}

// lookup finds a server by its identity.
func (p *Placement) lookup(id chunk.Server) (int, bool) {
	i, ok := p.byID[id]
	return i, ok
}

// enroll gives a new server a place, if need be that of one that is away and has
// nothing; false: all are taken.
func (p *Placement) enroll(id chunk.Server) (int, bool) {
	i := len(p.servers)
	if i < MaxServers {
		p.servers = append(p.servers, nil)
	} else if i = slices.IndexFunc(p.servers, (*server).vacant); i < 0 {
		return 0, false
	} else if old := p.servers[i].info.ID; p.byID[old] == i {
		delete(p.byID, old)
	}
	p.warm.drop(i)
	p.servers[i] = &server{info: ServerInfo{ID: id}, seat: uint16(2 * i)}
	p.byID[id] = i
	p.layout.enroll(p.servers[i])
	return i, true
}

// vacant reports whether nothing refers to a server.
func (s *server) vacant() bool {
	return !s.up && s.copies == [2]uint64{} && s.in.batches+s.out.batches == 0
}

// Start says which servers the changelog knows. Nothing is repaired or removed
// until all of them have come and told what they have, or Config.Delay is over.
// Unsure copies are verified meanwhile: writers wait for them, and so do disks that lack their logs.
func (p *Placement) Start(now int64, known []chunk.Server) {
	p.hold = now + p.cfg.Delay
	for _, id := range known {
		p.awaited[id] = struct{}{}
	}
}

// held reports whether it is too early after the start to judge what is missing.
// A server that is telling what it has is waited for much longer than one that
// does not come.
func (p *Placement) held(now int64) bool {
	telling, absent := false, false
	for id := range p.awaited {
		if i, ok := p.lookup(id); ok && p.servers[i].up {
			telling = true
		} else {
			absent = true
		}
	}
	return absent && now < p.hold || telling && now < p.hold+tellingLimit
}

// ServerUp says that a server has registered. Its reports follow. An error means
// that it cannot be taken in now, and why; it is down then.
func (p *Placement) ServerUp(now int64, info ServerInfo) error {
	i, ok := p.lookup(info.ID)
	if !ok {
		if i, ok = p.enroll(info.ID); !ok {
			return status.Errorf(status.Busy, "there are %d chunkservers, the most there can be; "+
				"remove those that will not come back with 'varve server forget'", MaxServers)
		}
	}
	p.ServerDown(now, info.ID)
	srv := p.servers[i]
	if _, awaited := p.awaited[info.ID]; awaited || srv.copies != [2]uint64{} {
		p.stripes.restartsUntil = now + restartPatience
	}
	if !srv.turn() {
		return status.Errorf(status.Again, "chunkserver %v has restarted several times in a short while, "+
			"and what it had before is still being compared; this takes seconds", info.ID)
	}
	p.warm.drop(i)
	srv.info, srv.up, srv.ready, srv.at = info, true, false, now
	srv.promised, srv.queued, srv.rest, srv.restDel = 0, 0, 0, 0
	p.layout.refresh(srv)
	return nil
}

// Beat brings a server's space up to date.
func (p *Placement) Beat(now int64, info ServerInfo) {
	i, ok := p.lookup(info.ID)
	if !ok || !p.servers[i].up {
		return
	}
	srv := p.servers[i]
	poor := srv.info.Free < p.cfg.Reserve
	p.stripes.reliefs += uint64(count(relieved(info.Total, balanceOf(srv.info), balanceOf(info))))
	srv.info, srv.promised, srv.given = info, 0, srv.given*loadKept
	p.layout.refresh(srv)
	p.balance.noteRoom(now, srv)
	if poor && info.Free >= p.cfg.Reserve {
		p.startSweep() // it can take what nobody else could
	}
}

// ServerDown says that a server is gone. What it was ordered to do is void; Done
// for it does nothing. A Rebuild or a Convert stands until Stripes.Done.
func (p *Placement) ServerDown(now int64, id chunk.Server) {
	i, ok := p.lookup(id)
	if !ok || !p.servers[i].up {
		return
	}
	srv := p.servers[i]
	srv.rejoining = !srv.ready && !srv.gone && srv.copies[srv.seat&1^1] > 0
	srv.up, srv.ready, srv.at = false, false, now
	p.stripes.restartsUntil = now + restartPatience
	p.layout.refresh(srv)
	var void []uint64
	for oid, o := range p.orders {
		if o.server == i {
			void = append(void, oid)
		}
	}
	slices.Sort(void)
	for _, oid := range void {
		o := p.orders[oid]
		p.finish(oid, o)
		p.recheck(o.chunk)
	}
	srv.doomed, srv.dooming = nil, 0
	p.overcounted = p.overcounted || srv.copies != [2]uint64{}
	p.startSweep()
}

// Forget removes a server that is down for good, with its copies.
func (p *Placement) Forget(id chunk.Server) {
	i, ok := p.lookup(id)
	if ok && p.servers[i].up {
		return
	}
	delete(p.awaited, id)
	delete(p.kept, id)
	if !ok {
		return
	}
	p.servers[i].forgotten = true
	p.warm.drop(i)
	delete(p.byID, id)
	p.layout.changes++ // see singleHost
	p.startSweep()
}

// room is the free space that was not promised away.
func (s *server) room() uint64 {
	if s.promised >= s.info.Free {
		return 0
	}
	return s.info.Free - s.promised
}

// Servers lists all servers in the order of their identities.
func (p *Placement) Servers() []ServerStats {
	var out []ServerStats
	for id, i := range p.byID {
		s := p.servers[i]
		st := ServerStats{ServerInfo: s.info, Up: s.up, Ready: s.ready, Deleting: len(s.doomed) + s.dooming}
		st.Incoming, st.Outgoing = s.in.batches, s.out.batches
		st.ID = id
		st.Copies = s.copies[s.seat&1]
		if !s.ready && !s.gone { // what it had is all that is known
			st.Copies = max(st.Copies, s.copies[s.seat&1^1])
		}
		out = append(out, st)
	}
	slices.SortFunc(out, func(a, b ServerStats) int { return cmp.Compare(a.ID, b.ID) })
	return out
}
