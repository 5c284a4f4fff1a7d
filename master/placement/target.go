package placement

import "slices"

// target chooses the server of a new copy among those that ok allows, on a host that has as few copies as can be: one
// that has a bad copy, which is replaced in place, or else any by free space. -1 with busy: those in question have no
// capacity now, and are waited for; with settled: there is none.
func (p *Placement) target(now int64, s *slot, v *survey, ok func(srv *server, inPlace bool) bool) (int, verdict) {
	var room [maxCopies]*domain
	q := search{p: p, now: now, slot: s, ok: ok, hosts: p.validHosts(s, room[:0])}
	if v.moving {
		return q.result(p.lottery.pick(p.servers, q.takesMove))
	}
	for _, q.reserve = range [...]uint64{p.cfg.Reserve, 0} {
		for q.most = p.hosts.fewest(q.hosts); q.most <= q.hosts.most(); q.most++ {
			srv := q.inPlace(v.bad)
			if srv == nil {
				srv = p.lottery.pick(p.servers, q.takesCopy)
			}
			if srv != nil || q.why == busy {
				return q.result(srv)
			}
		}
	}
	return -1, settled
}

// search is the state of one call of target.
type search struct {
	p     *Placement
	now   int64
	slot  *slot
	ok    func(srv *server, inPlace bool) bool
	hosts spread // of the valid copies

	most    int    // copies that the target's host may have
	reserve uint64 // bytes that the target must have free, unless it is small
	why     verdict
}

func (q *search) result(srv *server) (int, verdict) {
	if srv == nil {
		return -1, q.why
	}
	return srv.index(), settled
}

// apart reports whether a server's host has few enough copies.
func (q *search) apart(srv *server) bool { return q.hosts.in(q.p.hosts.of[srv.index()]) <= q.most }

// can reports whether a server can take an order now.
func (q *search) can(srv *server) bool {
	if !srv.up || !srv.ready || srv.rest > q.now {
		return false
	}
	if !q.p.canTake(srv) {
		q.why = busy
		return false
	}
	return true
}

// inPlace returns a server whose bad copy can be replaced, or nil.
func (q *search) inPlace(bad []int) *server {
	for _, k := range bad {
		srv := q.p.serverOf(*q.p.table.copyAt(q.slot, k))
		if q.apart(srv) && q.ok(srv, true) && q.can(srv) && srv.room() > 0 {
			return srv
		}
	}
	return nil
}

// takesCopy reports whether a server will do for a copy that is missing. Promises alone do not make a host full: they
// are void at the next beat, which is worth waiting for where the copy would share a host otherwise.
func (q *search) takesCopy(srv *server) bool {
	reserve := min(q.reserve, q.p.reserveOf(srv))
	if srv.info.Free <= reserve || !q.apart(srv) || q.p.seatOf(q.slot, srv.index()) >= 0 || !q.ok(srv, false) {
		return false
	}
	if !q.can(srv) {
		return false
	}
	if srv.room() <= reserve && reserve > 0 && slices.ContainsFunc(q.hosts, func(d *domain) bool { return d.up > 1 }) {
		q.why = busy
	}
	return srv.room() > reserve
}

// takesMove reports whether a server will do for a copy that is moved. A move has time: it uses no reserve, and waits
// for a server that is sick or has just failed.
func (q *search) takesMove(srv *server) bool {
	p, i := q.p, srv.index()
	if p.hosts.standing[i] != standingOpen || !q.apart(srv) || p.seatOf(q.slot, i) >= 0 {
		return false
	}
	q.why = busy
	return srv.room() > p.reserveOf(srv) && q.ok(srv, false) && q.can(srv)
}

// doomExcess has copies deleted that are bad or too many: there are enough valid ones. Of the valid ones those go whose
// host has the most, and among them those on the fullest servers.
func (p *Placement) doomExcess(ref uint32, v *survey, goal int) {
	s := p.table.at(ref)
	for _, k := range v.bad {
		p.doom(ref, p.table.copyAt(s, k))
	}
	var room [maxCopies]*domain
	for len(v.valid) > goal {
		hosts := p.validHosts(s, room[:0]) // in the order of v.valid
		most, worst := hosts.most(), -1
		for k, c := range v.valid {
			if hosts.in(hosts[k]) == most && (worst < 0 || p.fullness(c) > p.fullness(v.valid[worst])) {
				worst = k
			}
		}
		for k := range int(s.n) {
			if c := p.table.copyAt(s, k); *c == v.valid[worst] {
				p.doom(ref, c)
				break
			}
		}
		v.valid = slices.Delete(v.valid, worst, worst+1)
	}
	if n := uint8(len(v.valid)); n != s.valid() {
		p.count(s, s.goal(), n)
	}
}

// fullness is the used share of a copy's server, in millionths.
func (p *Placement) fullness(c copyRef) uint64 {
	info := &p.serverOf(c).info
	if info.Total == 0 || info.Free > info.Total {
		return 0
	}
	return (info.Total - info.Free) / (info.Total/1_000_000 + 1)
}
