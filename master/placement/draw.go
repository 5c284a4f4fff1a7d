package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// Servers for a new chunk are drawn by a race: each has the time (x + loadWeight * load) / room, where x is random with
// an exponential distribution, and the first win. Without load that is a draw in which free space is the chance. The
// load is what a server has been given lately and what waits there, in chunks; with much of it the servers take turns,
// still by their free space. So streams that run side by side, and the chunks of one stream, get different servers.
const (
	loadWeight  = 8    // one chunk of load is enough to lose against an idle server of the same size, nearly always
	loadKept    = 0.75 // of what a server was given, from one beat to the next
	queuedChunk = 64   // requests that count as a chunk: each has a MiB at most
)

// A Run ends after so many files, or such a pause in nanoseconds.
const (
	runFiles = 2048
	runPause = 2 * second
)

// Request is what servers are wanted for.
type Request struct {
	Copies  int
	Rule    *class.Rule    // of the chunk as a whole; nil: any servers
	Exclude []chunk.Server // are not chosen
	With    []chunk.Server // have copies of the chunk already: they are not chosen, and other hosts are preferred
	Beside  []chunk.Server // have the chunk before it in its file: others are preferred
	Run     *Run           // not nil: the chunk is expected to be a small file
}

// Run is small files that one mount writes one after the other. They get the same servers, where they lie together and
// share their flushes. The zero value has not begun.
type Run struct {
	servers []chunk.Server
	files   int
	last    int64
	policy  *policy
	changes uint64 // of the Layout, when it began
}

// Place is Draw for n servers that are not among exclude.
func (p *Placement) Place(now int64, n int, exclude []chunk.Server) []chunk.Server {
	return p.Draw(now, Request{Copies: n, Exclude: exclude})
}

// Draw chooses servers for a new chunk, or for a copy: where the chunk gets the best rank, and then by free space and
// load. Fewer than wanted come back when there are not enough; those that drain, or would break a strict rule, do not
// count. A server that is down to its reserve comes after all others, whatever their hosts and labels. Near the end of
// space promises do not count: most chunks take less, and what does not fit the server refuses. One that would refuse
// nearly all is chosen only where all are like that.
func (p *Placement) Draw(now int64, r Request) []chunk.Server {
	d := draw{p: p, now: now, Request: r, pol: p.layout.policyOf(r.Rule)}
	if r.Run != nil && d.continues() {
		return slices.Clone(r.Run.servers)
	}
	d.held = p.layout.held[:0]
	for _, id := range r.With {
		if srv := p.layout.server(id); srv != nil && len(d.held) < maxCopies {
			d.held = append(d.held, d.pol.offer(srv, false))
		}
	}
	takesSome := func(sp *spot) bool { return sp.free() > promise }
	d.fill(true, func(sp *spot) bool { return sp.room() > p.cfg.Reserve }, takesSome)
	d.fill(false, func(sp *spot) bool { return sp.room() > 0 }, takesSome)
	if len(d.chosen) == 0 {
		d.fill(false, func(sp *spot) bool { return sp.free() > 0 })
	}
	if r.Run != nil {
		*r.Run = Run{servers: slices.Clone(d.chosen), files: 1, last: now, policy: d.pol, changes: p.layout.changes}
	}
	return d.chosen
}

// draw is the state of one call of Draw.
type draw struct {
	Request
	p      *Placement
	now    int64
	pol    *policy
	held   []site // of With and of those chosen
	chosen []chunk.Server
}

// fill adds servers to those that are chosen: with roomy, only such that have more than their reserve.
func (d *draw) fill(roomy bool, tests ...func(*spot) bool) {
	for len(d.chosen) < d.Copies && len(d.held) < maxCopies {
		sp := d.next(roomy, tests)
		if sp == nil {
			return
		}
		sp.srv.promised += promise
		sp.srv.given++
		d.chosen, d.held = append(d.chosen, sp.srv.info.ID), append(d.held, sp.site)
	}
}

// next draws a spot from the best tiers that have one. There it passes the first of the tests of space that any passes.
func (d *draw) next(roomy bool, tests []func(*spot) bool) *spot {
	var room tierRoom
	var best []tier
	lottery := &d.p.lottery
	for rest := d.pol.additions(d.held, len(d.held)+1, roomy, &room); len(rest) > 0; {
		best, rest = equals(rest)
		for _, has := range tests {
			ok := func(sp *spot) bool { return has(sp) && d.allows(sp.srv) && find(d.held, sp.srv) < 0 }
			for _, sample := range [...]int{largeSample, everySpot} {
				if sp := lottery.race(lottery.entrants(best, d.held, sample), d.Beside, ok); sp != nil {
					return sp
				}
			}
		}
	}
	return nil
}

func (d *draw) allows(s *server) bool {
	return s.up && s.rest <= d.now && !slices.Contains(d.Exclude, s.info.ID) && !slices.Contains(d.With, s.info.ID)
}

// continues adds a file to the run of the request, if all its servers will still do and no better ones may have come.
func (d *draw) continues() bool {
	p, run := d.p, d.Run
	if len(run.servers) != d.Copies || run.files >= runFiles || d.now-run.last > runPause {
		return false
	}
	if run.policy != d.pol || run.changes != p.layout.changes {
		return false
	}
	for _, id := range run.servers {
		if s := p.layout.server(id); s == nil || !d.allows(s) || s.room() <= p.cfg.Reserve || p.health.sick(s) {
			return false
		}
	}
	for _, id := range run.servers {
		p.layout.server(id).promised += promise
	}
	run.files, run.last = run.files+1, d.now
	return true
}

// DisksFor returns the disks on which a server of a new chunk's lease should put its copy; nil: any will do, or it has
// the copy already. Under a rule that Disks.Binding reports, it lists all that will do.
func (p *Placement) DisksFor(id chunk.ID, server chunk.Server) []uint64 {
	ref, ok := p.table.find(id)
	srv := p.layout.server(server)
	if !ok || srv == nil {
		return nil
	}
	s := p.table.at(ref)
	pol, k := p.layout.policyIn(s), p.seatOf(s, srv.index())
	chooses := len(srv.loc.groups) > 1 && k >= 0 && p.diskOf(*p.table.copyAt(s, k)) == nil
	if !pol.binds() && !(pol.rule.Labelled() && chooses) {
		return nil
	}
	roomy := true
	term, full := pol.termOf(s, srv, roomy)
	if !full && pol.strict() {
		roomy = false
		term, _ = pol.termOf(s, srv, roomy)
	}
	if term == 0 && pol.strict() { // its copy does not count yet
		roomy, term = false, pol.rule.All()
	}
	groups := slices.DeleteFunc(slices.Clone(srv.loc.groups), func(g *diskGroup) bool {
		return g.draining || roomy && !g.roomy || pol.siteAt(srv.index(), g.diskKind).terms&term == 0
	})
	if len(groups) == len(srv.loc.groups) && !pol.strict() {
		return nil
	}
	return identities(groups)
}

// termOf returns the term that falls to a server's copy of a new chunk, if any, and whether all copies have one.
func (pol *policy) termOf(s *slot, srv *server, roomy bool) (term class.Terms, all bool) {
	var room sites
	held := pol.held(s, &room)
	for i, at := range held {
		if at.vague {
			held[i] = pol.offer(pol.l.p.servers[at.server], roomy)
		}
	}
	m, own := pol.matching(held), find(held, srv)
	for i := range pol.rule.Copies() {
		if own >= 0 && m.Holder(i) == own {
			term = 1 << i
		}
	}
	return term, m.Size() == len(held)
}

// SetQueued says how many requests wait at a server, as its last beat has told.
func (p *Placement) SetQueued(id chunk.Server, requests uint32) {
	if i, ok := p.lookup(id); ok {
		p.servers[i].queued = requests
	}
}
