package data

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/bits"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// What a site promises of safety and of space. It is judged by the ledger and by what the stores have; the tree only
// tells under which numbers to look.

// hostSet has a bit for each of world.servers.
type hostSet uint

func (s *site) hostsWhere(ok func(*serverHost) bool) (set hostSet) {
	for i, h := range s.servers {
		if ok(h) {
			set |= 1 << i
		}
	}
	return set
}

func (s *site) running() hostSet {
	return s.hostsWhere(func(h *serverHost) bool { return h.run != nil })
}

func (s *site) members(set hostSet) (list []*serverHost) {
	for i, h := range s.servers {
		if set&(1<<i) != 0 {
			list = append(list, h)
		}
	}
	return list
}

func (set hostSet) len() int { return bits.OnesCount(uint(set)) }

// racks lists the running chunkservers of each rack.
func (s *site) racks() (list []hostSet) {
	for _, h := range s.members(s.running()) {
		rack := s.hostsWhere(func(o *serverHost) bool { return o.run != nil && o.rack == h.rack })
		if !slices.Contains(list, rack) {
			list = append(list, rack)
		}
	}
	return list
}

// stored says which running chunkservers have the chunk of a file.
type stored struct {
	state.ChunkSlot
	stripe state.Stripe
	copies hostSet // of the chunk, or of its overlay
	parts  []hostSet
}

func (s *site) stored(r *record) (at stored) {
	holders := func(id chunk.ID, lowest, highest chunk.Version) hostSet {
		return s.hostsWhere(func(h *serverHost) bool {
			return h.run != nil && h.version(id) >= lowest && h.version(id) <= highest
		})
	}
	s.truth.st.FileChunks(r.ino, uint32(r.base/chunk.Size), 1, func(k state.ChunkSlot) bool {
		highest := k.Version
		if k.Lease == state.MasterLease { // its copies are raised before the entry that ends it
			highest = math.MaxUint32
		}
		at.ChunkSlot, at.copies = k, holders(k.ID, max(k.Min, 1), highest)
		if at.stripe, _ = state.StripesOf(s.truth.st).At(&k); k.Coded {
			for _, id := range at.stripe.List() {
				at.parts = append(at.parts, holders(id, wire.PartVersion, wire.PartVersion))
			}
		}
		return true
	})
	return at
}

func (s *site) describe(r *record) string {
	at := s.stored(r)
	text := fmt.Sprintf("its chunk is %+v, on %v", at.ChunkSlot, s.members(at.copies))
	for i, part := range at.parts {
		text += fmt.Sprintf(", part %v on %v", at.stripe.IDs[i], s.members(part))
	}
	return text
}

// survives reports whether the chunk can be read without some chunkservers.
func (at *stored) survives(lost hostSet) bool {
	left := 0
	for _, part := range at.parts {
		left += min(1, (part &^ lost).len())
	}
	unwritten := at.ID == 0 || at.Bare || at.Fresh && at.copies == 0
	return left >= int(at.stripe.K) && (unwritten || at.copies&^lost != 0)
}

// holders are those that have anything of the chunk.
func (at *stored) holders() hostSet {
	set := at.copies
	for _, part := range at.parts {
		set |= part
	}
	return set
}

// unsafe describes a file that a loss would destroy which it is promised to survive; "": there is none.
func (s *site) unsafe(promised func(safety) wire.Survives) string {
	all := s.running()
	for _, r := range slices.Concat(s.ledger, s.frozen) {
		at, promise := s.stored(r), promised(r.class)
		var losses []hostSet
		for lost := all; lost != 0; lost = (lost - 1) & all {
			if lost.len() <= promise.Hosts {
				losses = append(losses, lost)
			}
		}
		if promise.Rack {
			losses = append(losses, s.racks()...)
		}
		for _, lost := range losses {
			if !at.survives(lost) {
				return fmt.Sprintf("%v would be lost with %v: %s", r, s.members(lost), s.describe(r))
			}
		}
	}
	return ""
}

// possible is what a class promises, as far as the running chunkservers allow that.
func (s *site) possible(c safety) wire.Survives {
	return wire.Survives{Hosts: min(c.losses(), s.running().len()-1), Rack: c.racks && len(s.racks()) > 1}
}

// checkStatus makes sure that the master does not call the data safer than it is. That racks are not kept apart it may
// say as a problem.
func (s *site) checkStatus() {
	reply := s.status()
	good := func(c safety) wire.Survives {
		return wire.Survives{Hosts: c.losses(), Rack: c.racks && len(reply.Problems) == 0}
	}
	if text := s.unsafe(good); text != "" && reply.Safe == wire.LevelGood {
		s.Failf("status is good, with the problems %q, but %s", reply.Problems, text)
	}
	said := map[string]wire.Survives{}
	for _, c := range reply.Classes {
		if c.Survives != nil {
			said[c.Name] = *c.Survives
		}
	}
	if text := s.unsafe(func(c safety) wire.Survives { return said[c.name()] }); text != "" {
		s.Failf("status says that classes survive %+v, but %s", said, text)
	}
}

// awaitSafe waits until all files are as safe as the chunkservers allow, and in the form of their classes.
func (s *site) awaitSafe() {
	s.closeFiles()
	s.Sleep(noticed)
	s.await(func() string {
		s.checkStatus()
		return cmp.Or(s.unsafe(s.possible), s.misshapen())
	})
}

// awaitRest waits until, beyond that, the disks have only what files need. Then all copies must be right.
func (s *site) awaitRest() {
	s.awaitSafe()
	s.await(func() string {
		s.removeUnknown()
		return cmp.Or(s.unsafe(s.possible), s.misshapen(), s.wasted(), s.wrongCopy(), s.miscounted())
	})
	s.checkStatus()
	s.compare()
}

// miscounted describes a class of which status has other numbers of chunks than the tree; "": there is none.
func (s *site) miscounted() string {
	rows, classes := s.status().Classes, state.ClassesOf(s.truth.st)
	all, coded := map[string]uint64{}, map[string]uint64{}
	s.truth.st.Chunks(func(k state.ChunkInfo) bool {
		if !k.Part && !k.Reserved {
			name := classes.Get(k.Class).Name
			if all[name]++; k.Coded {
				coded[name]++
			}
		}
		return true
	})
	for _, c := range rows {
		if c.Chunks != all[c.Name] || c.Coded != coded[c.Name] {
			return fmt.Sprintf("status has the class %+v, the tree %d chunks of it and %d coded", c, all[c.Name], coded[c.Name])
		}
	}
	return ""
}

// misshapen describes a chunk that the cluster has still to work on; "": there is none.
func (s *site) misshapen() string {
	sharers := map[chunk.ID]ledger{}
	for _, r := range s.ledger {
		id := s.stored(r).ID
		sharers[id] = append(sharers[id], r)
	}
	for _, r := range s.ledger {
		at, how := s.stored(r), ""
		most, alike, codable := 0, true, true
		for _, o := range sharers[at.ID] {
			most, alike = max(most, o.class.losses()+1), alike && o.class == r.class
			codable = codable && s.fits(o.class)
		}
		switch {
		case at.ID == 0:
		case at.Lease != 0:
			how = "is leased"
		case len(s.frozen) > 0: // snapshots have a say in its form
		case at.Coded && !at.Bare && codable: // a fold makes a new stripe
			how = "has an overlay"
		case alike && len(r.data) >= int(s.plan.shortest) && codable && at.stripe.Geometry != r.class.code:
			how = "has not the form of its class"
		case at.copies.len() > most:
			how = "has too many copies"
		case slices.ContainsFunc(at.parts, func(part hostSet) bool { return part.len() > 1 }):
			how = "has a part twice"
		case at.Coded && s.fullestRack(&at) > max(s.fewestInRack(len(at.parts)), int(at.stripe.M)):
			how = "has more parts in one rack than it must"
		}
		if how != "" {
			return fmt.Sprintf("%v %s: %s", r, how, s.describe(r))
		}
	}
	return ""
}

// fits reports whether the running chunkservers suffice for the code of a class.
func (s *site) fits(c safety) bool {
	n := c.code.Parts()
	return n <= s.running().len() && (!c.racks || s.fewestInRack(n) <= int(c.code.M))
}

// fewestInRack is how many of so many parts the fullest rack must have, each on a host of its own.
func (s *site) fewestInRack(parts int) (each int) {
	for placed := 0; placed < parts && each < parts; {
		each, placed = each+1, 0
		for _, rack := range s.racks() {
			placed += min(each, rack.len())
		}
	}
	return each
}

func (s *site) fullestRack(at *stored) (most int) {
	for _, rack := range s.racks() {
		most = max(most, (at.holders() & rack).len())
	}
	return most
}

// storedBlock names a block of which a disk needs one copy, however many chunks have it.
type storedBlock struct {
	under chunk.ID // 0: all versions of a chunk share it
	block int
	head  string // its first bytes, which no other block has
}

// What a store needs beside the bytes of files.
const (
	blockCost  = pageSize + 128 // with its checksum and an entry of the log
	tableCost  = 2 * blockCost  // the checksums behind a parity part
	recordCost = 512            // the entries of a chunk, a note or an origin, also of one that was deleted
)

// needed returns the chunks and parts that files have on a chunkserver, with the bytes for each part, and those for all.
func (s *site) needed(on hostSet) (ids map[chunk.ID]int, total int) {
	ids, blocks := map[chunk.ID]int{}, map[storedBlock]bool{}
	for _, r := range s.ledger {
		at := s.stored(r)
		for block := 0; block < r.blocks() && at.copies&on != 0 && !at.Bare; block++ {
			p := blockOf(r.data, block)
			b := storedBlock{block: block, head: string(p[:min(len(p), 8)])}
			if r.family.unshared || len(p) < pageSize || p[pageSize-1] == 0 { // a store counts a cut block for each chunk
				b.under = at.ID
			}
			ids[at.ID], blocks[b] = 0, true
		}
		for part, holders := range at.parts {
			if id := at.stripe.IDs[part]; holders&on != 0 {
				ids[id] = max(ids[id], partCost(at.stripe.Geometry, part, r.blocks()))
			}
		}
	}
	for _, cost := range ids {
		total += cost
	}
	return ids, total + len(blocks)*blockCost
}

// noteSplit gives up the sharing of a family if the source of a copy has one of its versions and lacks another. The
// master asks no second source, so that the target may come to store the two apart.
func (s *site) noteSplit(source *serverHost, id chunk.ID) (split bool) {
	for _, r := range s.ledger {
		if s.stored(r).ID != id {
			continue
		}
		for _, other := range s.ledger {
			if at := s.stored(other); other.family == r.family && at.ID != 0 && !slices.Contains(s.members(at.copies), source) {
				r.family.unshared, split = true, true
			}
		}
	}
	return split
}

// wasted describes a disk that has more than the files need of it; "": there is none.
func (s *site) wasted() string {
	for i, h := range s.servers {
		if h.run == nil {
			continue
		}
		ids, need := s.needed(1 << i)
		space, strays := h.run.store.Space(), 0
		h.run.store.Chunks(func(id chunk.ID, _ segment.Info) bool {
			if _, ok := ids[id]; !ok && !replica.IsNote(id) {
				strays++
			}
			return true
		})
		if need += (int(space.Chunks) + h.deleted) * recordCost; strays > 0 || space.Used > uint64(need) {
			return fmt.Sprintf("%s uses %d bytes, and the files need %d; they do not need %d of these: %v",
				h, space.Used, need, strays, h.inventory())
		}
	}
	return ""
}

// inventory lists what a running chunkserver has.
func (h *serverHost) inventory() (list []string) {
	h.run.store.Chunks(func(id chunk.ID, info segment.Info) bool {
		list = append(list, fmt.Sprintf("%v v%d: %d", id, info.Version, info.Length))
		return true
	})
	slices.Sort(list)
	return list
}

// partCost is the space for a part of a chunk of so many blocks.
func partCost(g stripe.Geometry, part, blocks int) int {
	if part >= int(g.K) {
		return partCost(g, 0, blocks) + tableCost
	}
	return int(g.Offset(part, uint32(blocks*pageSize))) / pageSize * blockCost
}

// wrongCopy describes a copy or a part that counts and cannot be read; "": there is none. One with wrong bytes ends
// the run.
func (s *site) wrongCopy() string {
	for _, r := range s.ledger {
		at := s.stored(r)
		p := make([]byte, min(len(r.data), int(at.Valid)))
		for _, h := range s.members(at.copies) {
			if _, err := h.run.store.Read(at.ID, at.Version, at.Version, 0, p, nil); err != nil {
				return fmt.Sprintf("%s: %v: %v", h, r, err)
			}
			if !at.Coded && !bytes.Equal(p, r.data[:len(p)]) {
				s.Failf("%s has other bytes than %v: %s", h, r, s.describe(r))
			}
		}
		for part, holders := range at.parts {
			p := p[:min(len(p), int(at.stripe.Offset(0, uint32(len(p)))))]
			for _, h := range s.members(holders) {
				if _, err := h.run.store.Read(at.stripe.IDs[part], wire.PartVersion, wire.PartVersion, 0, p, nil); err != nil {
					return fmt.Sprintf("%s: part %d of %v: %v", h, part, r, err)
				}
			}
		}
	}
	return ""
}
