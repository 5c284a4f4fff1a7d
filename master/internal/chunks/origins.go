package chunks

import (
	"cmp"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// origins has chunkservers keep, beside each chunk with a new number, which one it replaces (wire.Origin). The changelog
// stores none of this: it is for the day on which the changelog is lost. See Adopter.
type origins struct {
	*term
	servers  *Servers
	orders   *orders
	replicas *Replicas
}

// keeper reports whether a part is one of the m+2 that have the origin of their stripe. So one is left even when the
// stripe has lost a part too many, and the others cost no record on their chunkservers.
func keeper(part int, k uint8) bool { return part >= int(k)-2 }

// known reports whether a chunkserver keeps origins.
func (o *origins) known(id chunk.Server) bool {
	s := o.servers.byID[id]
	return s.connected() && s.conn.Features().Has(wire.Origins)
}

// ofPlace is the origin of a chunk that is made for a place of a file now.
func (o *origins) ofPlace(at position) *wire.Origin {
	return &wire.Origin{Ino: at.ino, Index: at.index, Time: o.host.Now().UnixNano()}
}

// ofClone is the stored origin of the clone that a file is about to write.
func (o *origins) ofClone(at position, from chunk.ID) string {
	origin := o.ofPlace(at)
	if t, coded := o.stripes().Of(from); coded {
		origin.Over = t.IDs[0]
	}
	return origin.Encode()
}

// read asks those who may have it for the origin of a chunk or a stripe. done gets "" if none has, and then an error if
// one has not answered.
func (o *origins) read(from *wire.ChunkLoc, done func(stored string, err error)) {
	holders := []wire.Part{{Chunk: from.Chunk, Replicas: from.Replicas}}
	if t := from.Stripe; t != nil {
		holders = t.Parts[t.K-2:]
	}
	var stored string
	var failed error
	group := o.host.Waits().Group(func() {
		if stored != "" {
			failed = nil
		}
		done(stored, failed)
	})
	asked := group.Add()
	for _, p := range holders {
		for _, r := range p.Replicas {
			if !o.known(r.Server) {
				continue
			}
			reply, answered := new(wire.OriginsReply), group.Add()
			m := &wire.AskOrigins{Epoch: o.host.Epoch(), Chunks: []chunk.ID{p.Chunk}}
			o.orders.send(r.Server, noteLimit, m, reply, func(err error) {
				if failed = cmp.Or(failed, err); err == nil && len(reply.Copies) > 0 {
					stored = reply.Copies[0].Origin
				}
				answered()
			})
		}
	}
	asked()
}

// converted gives the chunks that a conversion has made their origin, before the entry frees what they replace.
func (o *origins) converted(was *state.ChunkInfo, m *wire.Recode, length uint32, done func(error)) {
	from := &m.From
	origin := o.ofPlace(position{was.Ino, was.Index})
	origin.Replaces = []wire.Replaced{{Chunk: from.Chunk, Version: from.Version, Whole: !was.Coded}}
	origin.Valid = from.Valid
	if m.What == wire.RecodeStripe {
		origin.K, origin.Length = m.K, length
	}
	write := func() {
		var list []cloneOrder
		for i, p := range m.To {
			if origin.K != 0 {
				origin.Parts = append(origin.Parts, p.Chunk)
			}
			for _, r := range p.Replicas {
				if keeper(i, origin.K) && o.known(r.Server) {
					list = append(list, cloneOrder{server: r.Server, from: p.Chunk, version: wire.PartVersion, to: p.Chunk})
				}
			}
		}
		for i := range list {
			list[i].origin = origin.Encode()
		}
		o.clone(list, digestLimit, func(errs []error) { done(cmp.Or(errs...)) })
	}
	if !o.unwritten(was, from.Valid) {
		write()
		return
	}
	o.read(from, func(stored string, err error) {
		if err != nil {
			done(err)
			return
		}
		if before, err := wire.DecodeOrigin(stored); err == nil && len(before.Replaces) > 0 {
			origin.Replaces = append(origin.Replaces, before.Replaces[:min(len(before.Replaces), wire.MaxReplaced-1)]...)
			origin.Valid = min(origin.Valid, before.Valid)
		}
		write()
	})
}

// unwritten reports whether the first valid bytes of a chunk are still those with which a conversion may have made it.
func (o *origins) unwritten(c *state.ChunkInfo, valid uint32) bool {
	if !c.Coded {
		return c.Version == wire.PartVersion
	}
	t, ok := o.stripes().Of(c.ID)
	return ok && c.Bare && t.Hidden == nil && t.Valid >= min(t.Length, valid)
}

// rebuilt gives the parts that a rebuild has made the numbers of the lacking ones, in one step on each chunkserver. So a
// part that comes back is a copy like any other, and a backup of the metadata still names the parts. done gets false if
// they keep their own numbers.
func (o *origins) rebuilt(m *wire.Recode, done func(renamed bool)) {
	t := m.From.Stripe
	var list []cloneOrder
	var keepers []int
	for i, p := range m.To {
		if p.Chunk == 0 {
			continue
		}
		if !o.known(p.Replicas[0].Server) {
			done(false)
			return
		}
		if keeper(i, t.K) {
			keepers = append(keepers, len(list))
		}
		list = append(list, cloneOrder{
			server: p.Replicas[0].Server, from: p.Chunk, version: wire.PartVersion, to: t.Parts[i].Chunk, replace: true,
		})
	}
	rename := func(stored string, _ error) { // the parts matter more than one more copy of their origin
		for _, i := range keepers {
			list[i].origin = stored
		}
		o.clone(list, digestLimit, func(errs []error) {
			for i, k := range list {
				if errs[i] == nil {
					o.arrived(k.to, k.server)
				}
			}
			done(cmp.Or(errs...) == nil)
		})
	}
	if len(keepers) == 0 {
		rename("", nil)
		return
	}
	o.read(&m.From, rename)
}

// arrived tells placement that a chunkserver has a sound copy of a part now.
func (o *origins) arrived(part chunk.ID, on chunk.Server) {
	plan, sound := o.replicas.plan, []chunk.Server{on}
	if _, ok := o.host.State().Chunk(part); !ok { // it was freed meanwhile, and is deleted like any such copy
		plan.Report(o.nanos(), on, []placement.Copy{{Chunk: part, Version: wire.PartVersion}}, false)
		return
	}
	for _, k := range plan.Copies(part) {
		switch {
		case k.Server == on:
			plan.Lost(on, []chunk.ID{part}) // it was damaged
		case k.State == placement.Valid:
			sound = append(sound, k.Server)
		}
	}
	plan.Settle(part, sound)
}

// cloneOrder has a chunkserver give a copy a second number, and an origin. With the same number it gets only that.
type cloneOrder struct {
	server   chunk.Server
	from, to chunk.ID
	version  chunk.Version // of from
	origin   string
	replace  bool // from will be deleted, so this works on a full disk, too
}

// clone sends orders side by side, and calls done with the result of each.
func (o *origins) clone(list []cloneOrder, limit time.Duration, done func([]error)) {
	errs := slices.Repeat([]error{status.Interrupted}, len(list))
	group := o.host.Waits().Group(func() { done(errs) })
	sent := group.Add()
	for i, k := range list {
		answered := group.Add()
		m := &wire.Clone{
			Epoch: o.host.Epoch(), From: k.from, Version: k.version, To: k.to, ToVersion: wire.PartVersion,
			Origin: k.origin, Replace: k.replace,
		}
		o.orders.send(k.server, limit, m, nil, func(err error) {
			errs[i] = err
			answered()
		})
	}
	sent()
}
