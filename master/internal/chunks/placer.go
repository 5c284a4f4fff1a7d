package chunks

import (
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Placer chooses the chunkservers for the copies that a writer creates.
type Placer struct {
	*term
	servers *Servers
	plan    *placement.Placement
	health  *Health

	capacity *Capacity
}

// Placed has the chunkservers chosen for each chunk that an entry of the changelog will create, in order.
type Placed [][]chunk.Server

// SmallFiles is the state by which the small files of one mount are kept together. The mount's session holds it.
type SmallFiles struct {
	until time.Time // the mount expects its new files to be small
	run   placement.Run
}

// Expect takes in a mount's wire.SmallFiles.
func (s *SmallFiles) Expect(now time.Time, small bool) {
	if s.until = (time.Time{}); small {
		s.until = now.Add(wire.SmallFilesFor)
	}
}

// First places the first chunk of a file that a session is creating.
func (p *Placer) First(to *Placed, session uint64, c class.Class, small *SmallFiles) error {
	var r placement.Request
	if p.host.Now().Before(small.until) {
		r.Run = &small.run
	}
	return p.draw(to, session, c, r)
}

// Next places one more chunk of a range of a file that begins at index.
func (p *Placer) Next(to *Placed, session uint64, ino inode.Ino, index uint32) error {
	var r placement.Request
	if n := len(*to); n > 0 {
		r.Beside = (*to)[n-1]
	} else if index > 0 {
		p.host.State().FileChunks(ino, index-1, 1, func(k state.ChunkSlot) bool {
			r.Beside = p.plan.LeaseSet(k.ID)
			return false
		})
	}
	return p.draw(to, session, p.policy(ino, class.Write), r)
}

// replace places a leased chunk anew that has no copy yet.
func (p *Placer) replace(c *state.ChunkInfo, exclude []chunk.Server) ([]chunk.Server, error) {
	var placed Placed
	if err := p.draw(&placed, c.Lease, c.Policy(), placement.Request{Exclude: exclude}); err != nil {
		return nil, err
	}
	return placed[0], nil
}

// draw chooses chunkservers: those that the session's mount does not reach well only where there are no others.
func (p *Placer) draw(to *Placed, session uint64, c class.Class, r placement.Request) error {
	shunned, exclude := p.health.shunned(session), r.Exclude
	r.Copies, r.Rule, r.Exclude = c.Copies(), c.Rule(), slices.Concat(exclude, shunned)
	set := p.plan.Draw(p.nanos(), r)
	if missing := c.Shortfall(len(set)); missing > 0 && len(shunned) > 0 {
		rest := placement.Request{Copies: missing, Rule: c.Rule(), With: set, Exclude: exclude}
		set = append(set, p.plan.Draw(p.nanos(), rest)...)
	}
	if c.Shortfall(len(set)) > 0 && c.Rule().Mode() == class.Strict && p.exhausted(c) && !p.servers.roomComing() {
		return status.NoSpace
	}
	if least := max(1, c.Quorum(p.cfg.MinCopies)); len(set) < least {
		if p.servers.full(least) && !p.servers.roomComing() {
			return status.NoSpace
		}
		return status.NoServers
	}
	*to = append(*to, set)
	return nil
}

// exhausted reports whether a policy has no room for a chunk, other than while a chunkserver is away or sick.
func (p *Placer) exhausted(c class.Class) bool {
	room, unmet := p.capacity.Of(c)
	return p.capacity.Refuses(c) || unmet == nil && room < chunk.Size
}

// refill adds chunkservers to the set of a fresh chunk until its class is met. None of them has had a copy of it, so
// that a writer which fails everywhere comes to an end.
func (p *Placer) refill(c *state.ChunkInfo, set []chunk.Server) []chunk.Server {
	exclude := slices.Clone(p.health.shunned(c.Lease))
	for _, k := range p.plan.Copies(c.ID) {
		exclude = append(exclude, k.Server)
	}
	r := placement.Request{Rule: c.Rule, Copies: c.Policy().Shortfall(len(set)), Exclude: exclude, With: set}
	return append(set, p.plan.Draw(p.nanos(), r)...)
}
