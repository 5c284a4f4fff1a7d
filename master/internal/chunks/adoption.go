package chunks

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/stripe"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// One adoption of the Adopter. The numbers of the lost history may lie in slots that the backup uses, so the
// chunkservers clone the copies under reserved ones, which moves no bytes. The unknown copies go when the entry is in.

// successor is an unknown chunk, or a stripe of unknown parts, with its origin.
type successor struct {
	wire.Origin
	id      chunk.ID // of a stripe: its first part
	version chunk.Version
	writes  uint64
	servers []chunk.Server // that have a whole chunk at that version, with so many writes
	failed  []cloneOrder   // the copies that could not be cloned
	coded   chunk.ID       // of an old copy: the chunk that was made of it
}

// compare orders two copies of one chunk by how much was written to them.
func (k *successor) compare(other *successor) int {
	return cmp.Or(cmp.Compare(k.version, other.version), cmp.Compare(k.writes, other.writes))
}

// predecessor finds the chunk that a successor is to replace, and tells whether it has that chunk's very bytes.
func (a *Adopter) predecessor(k *successor) (c state.ChunkInfo, exact, ok bool) {
	st := a.host.State()
	if k.coded != 0 {
		c, _ = st.Chunk(k.coded)
		valid, ok := a.restorable(&c)
		return c, true, ok && valid == k.Valid
	}
	for _, r := range k.Replaces {
		c, ok = st.Chunk(r.Chunk)
		if ok && k.version == wire.PartVersion && c.Min <= r.Version && r.Version <= c.Version &&
			k.Valid >= a.stripes().Extent(c.ID) {
			return c, true, a.lost(&c)
		}
	}
	ok = false
	// Bytes that may differ are no substitute if they are from before the backup, if the file was written since the
	// recovery, or while the chunk may be on a chunkserver that is away. Nor are they ever for a snapshot.
	terms := state.TermsOf(st)
	if k.Time >= terms.Parted() && a.attr(k.Ino).Mtime <= terms.Recovered() && a.search.present &&
		!state.SnapsOf(st).IsVersion(k.Ino) {
		st.FileChunks(k.Ino, k.Index, 1, func(at state.ChunkSlot) bool {
			c, ok = st.Chunk(at.ID)
			return false
		})
	}
	return c, false, ok && terms.BeforeLeap(c.ID) && a.lost(&c) && (k.Over == 0 || a.bears(c.ID, k.Over))
}

// lost reports whether a chunk cannot be read, and no mount writes it.
func (a *Adopter) lost(c *state.ChunkInfo) bool {
	switch {
	case c.Part || c.Reserved || c.Lease != 0 && !a.recovery.Has(c.ID):
		return false
	case !c.Bare && a.replicas.absent(c.ID):
		return true
	}
	t, coded := a.stripes().Of(c.ID)
	return coded && !a.replicas.decodable(&t)
}

// bears reports whether a chunk has the stripe with that first part, and can read it: an overlay is of no use without.
func (a *Adopter) bears(id, first chunk.ID) bool {
	t, coded := a.stripes().Of(id)
	return coded && t.IDs[0] == first && a.replicas.decodable(&t)
}

// sources lists the copies that are cloned, for each part or for the one chunk; nil: they are too few.
func (a *Adopter) sources(k *successor) [][]cloneOrder {
	ids, needed := []chunk.ID{k.id}, 1
	if k.K != 0 {
		if ids, needed = k.Parts, int(k.K); !stripe.Of(k.K, len(ids)).Valid() {
			return nil
		}
	}
	groups := make([][]cloneOrder, len(ids))
	for i, id := range ids {
		if k.coded == 0 && !a.replicas.plan.Unknown().Has(id) {
			continue
		}
		for _, server := range a.replicas.holders(id) {
			o := cloneOrder{server: server, from: id, version: k.version}
			fits := k.K == 0 && slices.Contains(k.servers, server) || k.K != 0 && len(groups[i]) == 0
			if fits && !slices.Contains(k.failed, o) {
				groups[i] = append(groups[i], o)
			}
		}
		if len(groups[i]) > 0 {
			needed--
		}
	}
	if needed > 0 {
		return nil
	}
	return groups
}

// adopt has the copies of a successor cloned, and enters the clones. A copy that cannot be cloned is left out of the
// next attempt.
func (a *Adopter) adopt(k *successor) {
	was, exact, ok := a.predecessor(k)
	groups := a.sources(k)
	if !ok || groups == nil {
		a.done(nil)
		return
	}
	where := &layout{whole: k.K == 0, rule: was.Rule}
	for _, group := range groups {
		for _, o := range group {
			where.targets = append(where.targets, placement.Target{Server: o.server})
		}
		if len(group) == 0 {
			where.targets = append(where.targets, placement.Target{}) // it is rebuilt afterwards
		}
	}
	job := &recoding{about: was.ID, done: func(err error, _ chunk.Server) { a.entered(k, err) }}
	op := &state.AdoptSuccessor{Chunk: was.ID, Version: was.Version, Overlay: k.Over != 0}
	if !exact {
		op.Ino, op.Index = k.Ino, k.Index
		job.touch = func() []inode.Ino { return []inode.Ino{k.Ino} }
	}
	job.entry = func(set *reservation, _ *wire.RecodeReply) (state.Op, error) {
		if now, _, ok := a.predecessor(k); !ok || now.ID != was.ID {
			return nil, errAbandoned
		}
		if op.Whole = set.ids[0]; k.K != 0 {
			op.Whole, op.NewStripe = 0, state.NewStripe{K: k.K, Length: k.Length, Parts: set.ids}
		}
		return op, nil
	}
	a.recoder.reservations.reserve(where, func(set *reservation, err error) {
		if err != nil {
			a.recoder.fail(job, nil, err, 0)
			return
		}
		sources, list := slices.Concat(groups...), k.clones(groups, set.ids)
		a.recoder.origins.clone(list, digestLimit, func(errs []error) {
			if cmp.Or(errs...) == nil {
				a.recoder.enter(job, set, nil)
				return
			}
			for i, err := range errs {
				if err != nil {
					a.log.Warn("an unknown copy cannot be adopted", "chunk", list[i].from, "server", list[i].server, "err", err)
					k.failed = append(k.failed, sources[i])
				}
			}
			a.recoder.reservations.drop(set)
			a.search.failed = true
			a.adopt(k)
		})
	})
}

// clones completes the orders for the sources of a successor. The clones have its origin, for the next restore.
func (k *successor) clones(groups [][]cloneOrder, numbers []chunk.ID) (list []cloneOrder) {
	origin := k.Origin
	if k.K != 0 {
		origin.Parts = numbers
	}
	if k.version != wire.PartVersion { // which the clones have
		origin.Replaces = nil
	}
	for i, group := range groups {
		for _, o := range group {
			if o.to, o.replace = numbers[i], true; keeper(i, k.K) {
				o.origin = origin.Encode()
			}
			list = append(list, o)
		}
	}
	return list
}

// entered ends an adoption.
func (a *Adopter) entered(k *successor, err error) {
	if err == nil {
		a.adopted++
	}
	if err == nil && len(k.failed) == 0 {
		for _, id := range append(k.Parts, k.id) {
			a.replicas.plan.Unknown().Remove(id)
		}
	}
	a.done(err)
}
