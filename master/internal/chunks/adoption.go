package chunks

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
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
	queued  match          // as which it waits for its adoption
	surplus bool           // as a prefix, it has bytes that none of the adopting files counts
}

// compare orders two copies of one chunk by how much was written to them.
func (k *successor) compare(other *successor) int {
	return cmp.Or(cmp.Compare(k.version, other.version), cmp.Compare(k.writes, other.writes))
}

// match is what a successor has of the bytes of its predecessor.
type match uint8

const (
	matchNone   match = iota // they may have been written since
	matchPrefix              // all that some files count: those that count more had left the chunk by then
	matchAll
)

// predecessor finds the chunk that a successor is to replace.
func (a *Adopter) predecessor(k *successor) (c state.ChunkInfo, has match, ok bool) {
	st := a.host.State()
	if k.coded != 0 {
		c, _ = st.Chunk(k.coded)
		valid, ok := a.restorable(&c)
		return c, matchAll, ok && valid == k.Valid
	}
	for _, r := range k.Replaces {
		switch c, ok = st.Chunk(r.Chunk); {
		case !ok || k.version != wire.PartVersion || r.Version < c.Min || c.Version < r.Version:
		case k.Valid >= a.stripes().Extent(c.ID):
			return c, matchAll, a.lost(&c)
		case a.lost(&c) && a.host.MastersHave(wire.Release6) && state.PrefixServes(st, c.ID, k.Valid):
			return c, matchPrefix, true
		}
	}
	c, ok = a.inPlaceOf(k)
	return c, matchNone, ok
}

// inPlaceOf finds the lost chunk at the place for which a successor was made.
func (a *Adopter) inPlaceOf(k *successor) (c state.ChunkInfo, ok bool) {
	st := a.host.State()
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
	return c, ok && terms.BeforeLeap(c.ID) && a.lost(&c) && (k.Over == 0 || a.bears(c.ID, k.Over))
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
	was, has, ok := a.predecessor(k)
	groups := a.sources(k)
	if !ok || groups == nil {
		a.done(nil)
		return
	}
	if has == matchNone && k.queued != matchNone { // a later successor may have precedence now
		a.consider(k)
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
	job := &recoding{about: was.ID, done: func(err error, _ chunk.Server) { a.entered(k, has, err) }}
	if has == matchNone {
		job.touch = func() []inode.Ino { return []inode.Ino{k.Ino} }
	}
	job.entry = func(set *reservation, _ *wire.RecodeReply) (state.Op, error) {
		if now, still, ok := a.predecessor(k); !ok || now.ID != was.ID || still < has {
			return nil, errAbandoned
		}
		k.surplus = has == matchPrefix && !state.PrefixFits(a.host.State(), was.ID, k.Valid)
		return k.entry(&was, has, set.ids), nil
	}
	a.recoder.reservations.reserve(where, func(set *reservation, err error) {
		if err != nil {
			a.recoder.fail(job, nil, err, 0)
			return
		}
		sources, list := slices.Concat(groups...), k.clones(groups, set.ids)
		a.recoder.origins.clone(list, digestLimit, func(errs []error) {
			if cmp.Or(errs...) == nil {
				if has == matchNone {
					a.search.revoking[k], a.search.advanced = true, a.host.Now()
				}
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

// entry makes the entry that puts the clones of a successor, with their numbers, in the place of a chunk.
func (k *successor) entry(was *state.ChunkInfo, has match, numbers []chunk.ID) state.Op {
	whole, made := numbers[0], state.NewStripe{}
	if k.K != 0 {
		whole, made = 0, state.NewStripe{K: k.K, Length: k.Length, Parts: numbers}
	}
	if has == matchPrefix {
		return &state.AdoptPrefix{Chunk: was.ID, Version: was.Version, Valid: k.Valid, Whole: whole, NewStripe: made}
	}
	op := &state.AdoptSuccessor{Chunk: was.ID, Version: was.Version, Whole: whole, Overlay: k.Over != 0, NewStripe: made}
	if has == matchNone {
		op.Ino, op.Index = k.Ino, k.Index
	}
	return op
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

// entered ends an adoption. A prefix may still be of use to the file for which it was made, if that was truncated.
// It stays unknown while it may be the last copy of bytes of a longer file.
func (a *Adopter) entered(k *successor, has match, err error) {
	delete(a.search.revoking, k)
	if err == nil {
		a.adopted++
	}
	wanted := err == nil && has == matchPrefix && (a.consider(k) || k.surplus || !a.search.present)
	if err == nil && !wanted && len(k.failed) == 0 {
		for _, id := range append(k.Parts, k.id) {
			a.replicas.plan.Unknown().Remove(id)
		}
	}
	a.done(err)
}
