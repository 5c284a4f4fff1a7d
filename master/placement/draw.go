package placement

import (
	"slices"

	"github.com/varvefs/varve/chunk"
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
	changes uint64 // of the hosts, when it began
}

// Place is Draw for n servers that are not among exclude.
func (p *Placement) Place(now int64, n int, exclude []chunk.Server) []chunk.Server {
	return p.Draw(now, Request{Copies: n, Exclude: exclude})
}

// Draw chooses servers for a new chunk, or for a copy: on as many hosts as can be had, and then by free space and load.
// Fewer than wanted come back when there are not enough. A host that is down to its reserve comes after a second server
// of another host. Near the end of space promises do not count: most chunks take less, and what does not fit the server
// refuses. One that would refuse nearly all is chosen only where all are like that.
func (p *Placement) Draw(now int64, r Request) []chunk.Server {
	if r.Run != nil && p.continues(now, &r) {
		return slices.Clone(r.Run.servers)
	}
	out := p.fill(now, &r, nil, p.roomy, func(s *server) bool { return s.info.Free > max(p.reserveOf(s), promise) })
	out = p.fill(now, &r, out,
		func(s *server) bool { return s.room() > 0 }, func(s *server) bool { return s.info.Free > promise })
	if len(out) == 0 {
		out = p.fill(now, &r, out, func(s *server) bool { return s.info.Free > 0 })
	}
	if r.Run != nil {
		*r.Run = Run{servers: slices.Clone(out), files: 1, last: now, changes: p.hosts.changes}
	}
	return out
}

// fill adds servers to those that are chosen for a request. Each is on a host with as few copies as can be, and there
// passes the first of the tests of space that any passes.
func (p *Placement) fill(now int64, r *Request, out []chunk.Server, tests ...func(*server) bool) []chunk.Server {
	var room [maxCopies]*domain
	hosts := p.hostsOf(out, p.hostsOf(r.With, room[:0]))
	for most := 0; len(out) < r.Copies && most <= hosts.most(); most++ {
		for _, has := range tests {
			for len(out) < r.Copies && p.hosts.fewest(hosts) <= most {
				srv := p.lottery.race(p.servers, r.Beside, func(s *server) bool {
					return r.allows(now, s) && has(s) && hosts.in(p.hosts.of[s.index()]) <= most &&
						!slices.Contains(out, s.info.ID)
				})
				if srv == nil {
					break
				}
				srv.promised += promise
				srv.given++
				out, hosts = append(out, srv.info.ID), append(hosts, p.hosts.of[srv.index()])
			}
		}
	}
	return out
}

func (p *Placement) roomy(s *server) bool { return s.room() > p.cfg.Reserve }

func (r *Request) allows(now int64, s *server) bool {
	return s.up && s.rest <= now && !slices.Contains(r.Exclude, s.info.ID) && !slices.Contains(r.With, s.info.ID)
}

// continues adds a file to the run of a request, if all its servers will still do.
func (p *Placement) continues(now int64, r *Request) bool {
	run := r.Run
	if len(run.servers) != r.Copies || run.files >= runFiles || now-run.last > runPause {
		return false
	}
	if run.changes != p.hosts.changes && p.hosts.misplaced(p.hostsOf(run.servers, nil)) {
		return false
	}
	for _, id := range run.servers {
		if i, ok := p.lookup(id); !ok || !r.allows(now, p.servers[i]) || !p.roomy(p.servers[i]) || p.health.sick(p.servers[i]) {
			return false
		}
	}
	for _, id := range run.servers {
		p.servers[p.byID[id]].promised += promise
	}
	run.files, run.last = run.files+1, now
	return true
}

// SetQueued says how many requests wait at a server, as its last beat has told.
func (p *Placement) SetQueued(id chunk.Server, requests uint32) {
	if i, ok := p.lookup(id); ok {
		p.servers[i].queued = requests
	}
}
