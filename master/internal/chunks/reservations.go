package chunks

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// reservations has the numbers under which parts are being written. Each set of them ends with entered or with drop.
type reservations struct {
	*term
	servers  *Servers
	replicas *Replicas

	strays []chunk.ID // that earlier leaders have left
}

// reservation is the numbers and places of new parts, or of one chunk with its copies.
type reservation struct {
	ids   []chunk.ID
	parts []wire.Part // without tokens
	conns map[chunk.Server]Conn
}

// layout is where the chunks of a reservation go: one target for each part, or all for one chunk. A part whose target
// has no server is lacking from the start.
type layout struct {
	targets []placement.Target
	whole   bool
	rule    *class.Rule
	mount   Conn // that will write; nil: a chunkserver
}

func (l *layout) groups() [][]placement.Target {
	if l.whole {
		return [][]placement.Target{l.targets}
	}
	return slices.Collect(slices.Chunk(l.targets, 1))
}

// reserve logs numbers for a layout, and tells placement where their copies will be.
func (r *reservations) reserve(l *layout, done func(*reservation, error)) {
	groups := l.groups()
	r.host.Log(&state.ReserveParts{Count: uint32(len(groups))}, func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err == nil && r.ended {
			err = pipeline.ErrDeposed
		}
		if err != nil {
			done(nil, err)
			return
		}
		set := &reservation{conns: map[chunk.Server]Conn{}}
		for i, targets := range groups {
			r.add(set, res.Chunks[i].ID, targets, l)
		}
		if err := r.intact(set); err != nil {
			r.drop(set)
			done(nil, err)
			return
		}
		done(set, nil)
	})
}

func (r *reservations) add(set *reservation, id chunk.ID, targets []placement.Target, l *layout) {
	part := wire.Part{Chunk: id}
	var servers []chunk.Server
	for _, to := range targets {
		if to.Server == 0 {
			continue
		}
		servers, part.Disks = append(servers, to.Server), append(part.Disks, to.Disks...)
		if set.conns[to.Server] = nil; r.servers.byID[to.Server].connected() {
			set.conns[to.Server] = r.servers.byID[to.Server].conn
		}
	}
	part.Replicas = r.servers.members(l.mount, servers)
	part.Strict = len(part.Disks) > 0 && l.rule.Mode() == class.Strict
	set.ids, set.parts = append(set.ids, id), append(set.parts, part)
	r.replicas.plan.Created(id, servers)
}

// intact returns an error if a target has been away since the reservation, or has reported a loss.
func (r *reservations) intact(set *reservation) error {
	for id, conn := range set.conns {
		if s := r.servers.byID[id]; !s.alive() || s.conn != conn {
			return status.Errorf(status.NoServers, "a chunkserver that was to have a new part has left")
		}
	}
	for i := range set.parts {
		if p := &set.parts[i]; len(r.replicas.Valid(p.Chunk)) < len(p.Replicas) {
			return status.Errorf(status.NoChunk, "the new part %v is lost", p.Chunk)
		}
	}
	return nil
}

// entered follows the entry that has put a set into a stripe or a file.
func (r *reservations) entered(set *reservation) {
	for _, id := range set.ids {
		r.replicas.plan.LeaseEnd(id, true)
	}
	r.close(set)
}

// drop gives a set up. If the entry fails, the next leader does.
func (r *reservations) drop(set *reservation) {
	if r.close(set); !r.ended {
		r.host.Log(&state.DropParts{Parts: set.ids}, nil)
	}
}

func (r *reservations) close(set *reservation) {
	for _, id := range set.ids {
		r.replicas.tokens.endLease(id, false)
	}
}

// tick drops the strays, some in each entry.
func (r *reservations) tick() {
	if n := min(len(r.strays), ScanStep); n > 0 {
		r.host.Log(&state.DropParts{Parts: r.strays[:n]}, nil)
		r.strays = r.strays[n:]
	}
}
