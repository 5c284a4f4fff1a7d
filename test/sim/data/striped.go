package data

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/varvefs/varve/buffer"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// What must be true of stripes, beside the bytes that mounts read. As in placed.go, it is judged by what the stores have.

// partHolders lists the chunkservers that have a part.
func (w *world) partHolders(id chunk.ID) []*serverHost {
	return w.holders(&state.ChunkInfo{ChunkSlot: state.ChunkSlot{ID: id, Version: wire.PartVersion}})
}

// stripes lists the stripe of each Coded chunk.
func (c *coding) stripes() (list []state.Stripe) {
	st := c.w.truth.st
	st.Chunks(func(k state.ChunkInfo) bool {
		if s, ok := state.StripesOf(st).Of(k.ID); ok && k.Coded {
			list = append(list, s)
		}
		return true
	})
	return list
}

// noteMachines is called when a chunkserver ceases to stay. c may be nil.
func (c *coding) noteMachines() {
	if c != nil {
		staying := c.w.staying()
		elsewhere := func(h *serverHost) bool { return h.machine() != staying[0].machine() }
		c.oneHost = c.oneHost || !slices.ContainsFunc(staying, elsewhere)
	}
}

// checkMade is called when a new stripe begins to count: each part is on a machine of its own, or on a chunkserver of
// its own if there is only one machine.
func (c *coding) checkMade(parts []chunk.ID) {
	w, lacking, taken := c.w, 0, map[int]chunk.ID{}
	for _, id := range parts {
		holders := w.partHolders(id)
		if len(holders) == 0 {
			lacking++
			continue
		}
		domain := holders[0].machine()
		if c.oneHost {
			domain = int(holders[0].id)
		}
		if other, ok := taken[domain]; ok {
			w.Failf("the parts %v and %v of a new stripe are on the machine of %s", other, id, holders[0])
		}
		taken[domain] = id
	}
	if lacking > c.gone {
		w.Failf("%d of the parts %v of a new stripe are on no disk", lacking, parts)
	}
}

// checkRebuilt is called when parts have taken the place of others: none is where another one of its stripe is.
func (c *coding) checkRebuilt(parts []chunk.ID) {
	w := c.w
	s, _ := state.StripesOf(w.truth.st).Of(parts[0])
	for _, id := range parts {
		holders := w.partHolders(id)
		if len(holders) == 0 && c.gone == 0 {
			w.Failf("the rebuilt part %v is on no disk", id)
		}
		for _, other := range s.List() {
			if other != id && len(holders) > 0 && slices.Equal(w.partHolders(other), holders) {
				w.Failf("part %v is rebuilt on %v, which has part %v of the same stripe", id, holders, other)
			}
		}
	}
}

// holds reports whether each part of a stripe can have one of its candidates as a rule wants it: with its labels, in a
// failure domain of its own. That is a matching of parts and domains.
func holds(rule *class.Rule, g stripe.Geometry, candidates func(part int) []*serverHost) bool {
	domains := make([][]string, g.Parts())
	for part := range domains {
		for _, h := range candidates(part) {
			domain := strconv.Itoa(h.machine())
			if rule.Apart() == class.ApartRack {
				domain = h.rack
			}
			if own := rule.Part(part >= int(g.K)); !own.Labelled() || own.Allows(0, h.labels) {
				domains[part] = append(domains[part], domain)
			}
		}
	}
	owner := map[string]int{}
	var place func(part int, tried map[string]bool) bool
	place = func(part int, tried map[string]bool) bool {
		return slices.ContainsFunc(domains[part], func(domain string) bool {
			other, taken := owner[domain]
			if tried[domain] {
				return false
			}
			if tried[domain] = true; taken && !place(other, tried) {
				return false
			}
			owner[domain] = part
			return true
		})
	}
	for part := range domains {
		if !place(part, map[string]bool{}) {
			return false
		}
	}
	return true
}

// canHold reports whether some chunkservers can have a stripe as a rule wants it.
func canHold(rule *class.Rule, g stripe.Geometry, servers []*serverHost) bool {
	return holds(rule, g, func(int) []*serverHost { return servers })
}

// misshapen describes how a chunk differs from the form that its class asks for and the cluster allows; "": it does not.
func (c *coding) misshapen(k *state.ChunkInfo, staying []*serverHost) string {
	w, stripes := c.w, state.StripesOf(c.w.truth.st)
	s, _ := stripes.Of(k.ID)
	code := k.Rule.Code()
	switch long := stripes.Extent(k.ID) >= w.plan.shortest; {
	case k.Reserved:
		return "is still reserved"
	case k.Part:
		return ""
	case k.Lease != 0:
		return "is still leased"
	case code.Coded() && long && canHold(k.Rule, code, staying) && (s.Geometry != code || !k.Bare):
		return fmt.Sprintf("could be a bare stripe, and has %v", s.Geometry)
	case !k.Coded:
		return ""
	case !code.Coded() && meets(k, staying, nil):
		return "could be copies, and is " + s.Geometry.String()
	}
	if prevailing, _ := stripes.Of(s.IDs[0]); prevailing.Chunk != k.ID {
		return "" // a clone has the same parts, and they are judged by its rule
	}
	holders := func(part int) []*serverHost { return w.partHolders(s.IDs[part]) }
	var lie [][]*serverHost
	for part := range s.Parts() {
		lie = append(lie, holders(part))
	}
	crowded := slices.ContainsFunc(lie, func(list []*serverHost) bool { return len(list) > 1 })
	lacking := slices.ContainsFunc(lie, func(list []*serverHost) bool { return len(list) == 0 })
	rule := k.Rule
	if code.Coded() && rule.Part(false).String() != rule.Part(true).String() {
		rule = nil // the master moves one part at a time, and finds no swap of a data and a parity part
	}
	if crowded || lacking && len(staying) >= s.Parts() ||
		code.Coded() && canHold(k.Rule, s.Geometry, staying) && !holds(rule, s.Geometry, holders) {
		return fmt.Sprintf("has its parts %v on %v", s.List(), lie)
	}
	return ""
}

// unsettled describes a chunk that has not the form of its class; "": there is none.
func (c *coding) unsettled() (text string) {
	w, staying := c.w, c.w.staying()
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		if how := c.misshapen(&k, staying); how != "" {
			text = fmt.Sprintf("chunk %v of file %d, whose rule is %q, %s: %+v", k.ID, k.Ino, k.Rule, how, k.ChunkSlot)
		}
		return text == ""
	})
	return text
}

// leaked describes something on a disk that belongs to no file; "": there is none.
func (w *world) leaked(staying []*serverHost) string {
	for _, h := range staying {
		if h.run == nil {
			continue
		}
		var leaked []chunk.ID
		h.run.store.Chunks(func(id chunk.ID, _ segment.Info) bool {
			// A clone that was made in vain stays: its number is still to be given to the next one.
			if k, ok := w.truth.st.Chunk(id); !replica.IsNote(id) && (!ok && w.truth.st.Allocated(id) || k.Bare) {
				leaked = append(leaked, id)
			}
			return true
		})
		if len(leaked) > 0 {
			return fmt.Sprintf("%s has chunk %v, which is free or bare", h, slices.Min(leaked))
		}
	}
	return ""
}

// cover is a sum over where a copy of an overlay lies over visible bytes of its stripe.
func (s *server) cover(k *state.ChunkInfo) (sum uint64) {
	t, _ := state.StripesOf(s.w.truth.st).Of(k.ID)
	for from, to := range t.Hidden.Visible(0, t.Valid) {
		runs, err := s.filled(k.ID, k.Version, k.Version, from, to-from)
		if err != nil {
			s.w.Failf("%s: %v", s.h, err)
		}
		for _, g := range runs {
			sum = sum*31 + uint64(g.Off)<<32 + uint64(g.Len)
		}
	}
	return sum
}

// checkAtRest runs at the end: the trees are sound, each part is in a stripe, and each stripe has the parity and the
// checksums of its data.
func (c *coding) checkAtRest() {
	w, listed := c.w, map[chunk.ID]bool{}
	if err := w.truth.st.Check(); err != nil {
		w.Failf("the tree of the changelog: %v", err)
	}
	for _, s := range c.stripes() {
		if !listed[s.IDs[0]] && c.soundParts(&s) == s.Parts() {
			c.checkParity(&s)
		}
		for _, id := range s.List() {
			listed[id] = true
		}
	}
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		if k.Part && !listed[k.ID] {
			w.Failf("part %v is in no stripe", k.ID)
		}
		return true
	})
}

// checkParity computes a stripe's parity parts from its data parts, and compares. Rows of holes are passed over.
func (c *coding) checkParity(s *state.Stripe) {
	w, rows, stores := c.w, map[uint32]bool{}, []*segment.Manual{}
	for _, id := range s.List() {
		store := w.partHolders(id)[0].run.store
		ranges, err := store.Map(id)
		if err != nil {
			w.Failf("part %v: %v", id, err)
		}
		for _, g := range ranges {
			for at := g.Off - g.Off%stripe.Unit; at < min(g.Off+g.Len, s.PartSize()); at += stripe.Unit {
				rows[at] = true
			}
		}
		stores = append(stores, store)
	}
	read := func(part int, at, n uint32) []byte {
		p := buffer.Get(int(n))
		if _, err := stores[part].Read(s.IDs[part], wire.PartVersion, wire.PartVersion, at, p, nil); err != nil {
			w.Failf("part %v: %v", s.IDs[part], err)
		}
		return p
	}
	compare := func(what string, part int, at uint32, want []byte) {
		got := read(part, at, uint32(len(want)))
		defer buffer.Put(got)
		if !bytes.Equal(got, want) {
			w.Failf("chunk %v, %v: part %d, %v, has wrong %s at %d", s.Chunk, s.Geometry, part, s.IDs[part], what, at)
		}
	}
	sums := s.NewSums(0, s.PartSize())
	for _, at := range slices.Sorted(maps.Keys(rows)) {
		shards := make([][]byte, s.Parts())
		for part := range int(s.K) {
			shards[part] = read(part, at, stripe.Unit)
			for in := uint32(0); in < stripe.Unit && s.Origin(part, at) < chunk.Size; in += chunk.Block {
				sums.Set(s.Origin(part, at+in), chunk.Sum(shards[part][in:][:chunk.Block]))
			}
		}
		for part := int(s.K); part < s.Parts(); part++ {
			shards[part] = buffer.Get(stripe.Unit)
		}
		s.Encode(shards)
		for part := int(s.K); part < s.Parts(); part++ {
			compare("parity", part, at, shards[part])
		}
		for _, p := range shards {
			buffer.Put(p)
		}
	}
	for part := int(s.K); part < s.Parts(); part++ {
		compare("checksums", part, s.PartSize(), sums.Bytes)
	}
}
