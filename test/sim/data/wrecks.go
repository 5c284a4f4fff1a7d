package data

import (
	"fmt"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Disasters that take blocks, hosts and racks away.

// flip damages a stored block of a chunk or a part, unless that is a hole.
func (s *site) flip(h *serverHost, id chunk.ID, block int) {
	s.must("sync", h.run.store.Sync([]chunk.ID{id}))
	places, _, err := h.run.store.Places(id, 0, ^chunk.Version(0), uint32(block*pageSize), pageSize, pageSize, nil, nil)
	if s.must("find a block", err); len(places) > 0 {
		s.Notef("%s: block %d of %v decays", h, block, id)
		at := places[0]
		h.disk.Flip(at.File.(*sim.File).Name(), at.At+int64(at.Pre)+s.Rng.Int64N(int64(at.Len)), uint(s.Rng.IntN(8)))
	}
}

// piece is a copy or a part on a disk.
type piece struct {
	h  *serverHost
	id chunk.ID
}

// pieces lists what the disks have of a file at rest.
func (s *site) pieces(r *record) (list []piece) {
	at := s.stored(r)
	for _, h := range s.members(at.copies) {
		list = append(list, piece{h, at.ID})
	}
	for part, holders := range at.parts {
		for _, h := range s.members(holders) {
			list = append(list, piece{h, at.stripe.IDs[part]})
		}
	}
	return list
}

// scrub has all chunkservers find their damage.
func (s *site) scrub() {
	for _, h := range s.members(s.running()) {
		h.run.store.Scrub()
		h.run.watch()
	}
}

// damageAllCopies damages each copy or part of a file, and no block more often than the file and its snapshots survive.
func (s *site) damageAllCopies() {
	s.awaitSafe()
	r := pick(s.world, s.ledger)
	list, often := s.pieces(r), r.class.losses()
	for _, o := range s.ledger {
		if o.family == r.family {
			often = min(often, s.possible(o.class).Hosts)
		}
	}
	r.family.unshared = true
	blocks := s.Rng.Perm(max(len(list), min(r.blocks(), 8)))
	for i, p := range list {
		s.flip(p.h, p.id, blocks[i/often])
	}
	if s.One(2) {
		s.scrub()
		s.pause()
	}
	if s.One(2) {
		s.checkFiles()
	}
	if s.One(2) {
		s.must("write", s.change(r))
	}
	s.scrub()
}

// loseBlock damages the same block in all copies or parts of a file. All others can be read and written, and outlive
// the chunkservers that have them.
func (s *site) loseBlock() {
	s.awaitSafe()
	r := s.newFile(s.anyClass(anyForm), 4+s.Rng.IntN(8)) // in the first unit of a stripe
	if s.One(2) {
		s.snapshot(r)
	}
	s.awaitSafe()
	block, list := s.Rng.IntN(r.blocks()), s.pieces(r)
	r.family.ruined = []int{block}
	for _, p := range list {
		s.flip(p.h, p.id, block)
	}
	if s.One(2) {
		s.checkFiles()
	}
	s.scrub()
	if s.pause(); s.One(2) {
		s.must("write", s.write(r, (block+1)%r.blocks(), 1))
	}
	if at := s.stored(r); !at.Coded {
		h := pick(s.world, list).h
		s.replace(h)
		s.drain(h)
	}
}

// drain has the master empty a chunkserver, and removes that.
func (s *site) drain(h *serverHost) {
	args := &wire.DrainArgs{Server: h.id.String(), Force: true}
	s.await(func() string {
		reply, err := order[wire.DrainStatus](s.tool, wire.AskDrain, args)
		if s.tool.expect(err, status.Again, status.Busy) && reply.State != wire.DrainRunning {
			return ""
		}
		return "the drain of " + h.name + " goes on"
	})
	s.destroy([]*serverHost{h})
	s.forget([]*serverHost{h})
}

// condemn notes which files are lost without some chunkservers.
func (s *site) condemn(gone hostSet) {
	for _, r := range s.ledger {
		if at := s.stored(r); !at.survives(gone) {
			s.Notef("%v is lost", r)
			r.lost = true
		}
	}
}

// writeOff destroys chunkservers, has them forgotten, and replaces them as far as three must be left.
func (s *site) writeOff(gone hostSet, replaced bool) {
	list := s.members(gone)
	s.destroy(list)
	s.pause()
	s.forget(list)
	for _, h := range list {
		if replaced || s.running().len() < 3 {
			s.replace(h)
		}
	}
}

// loseRack takes a rack away, for a while or for good.
func (s *site) loseRack() {
	if s.One(3) {
		s.codeSnapshot()
	}
	r := s.newFile(s.anyClass(func(c safety) bool { return c.racks }), s.fileBlocks())
	if s.One(2) {
		s.setClass(s.snapshot(r), s.anyClass(anyForm))
	}
	s.awaitSafe()
	s.pause()
	rack := pick(s.world, s.racks())
	s.condemn(rack)
	if s.One(2) {
		s.writeOff(rack, s.One(2))
		return
	}
	for _, h := range s.members(rack) {
		h.cutPower()
	}
	s.checkFiles()
	s.pause()
	for _, h := range s.members(rack) {
		h.powerOn()
	}
	for _, r := range s.ledger {
		r.lost = false
	}
}

// codeSnapshot gives the snapshot of a file that survives a rack a code that does not: one rack has all hosts but one.
func (s *site) codeSnapshot() {
	hosts := s.members(s.running())
	racks := make([]string, len(hosts))
	for i, h := range hosts {
		racks[i] = h.rack
		s.install(h, fmt.Sprint("r", 1+min(i, 1)))
	}
	r := s.newFile(safety{copies: 2, racks: true}, s.fileBlocks())
	s.setClass(s.snapshot(r), safety{code: stripe.Geometry{K: 2, M: 2}})
	s.awaitSafe()
	for i, h := range hosts {
		s.install(h, racks[i])
	}
}

// raiseParity asks for more parity than the stripe of a file has, while a writer keeps that from being converted.
func (s *site) raiseParity() {
	r := s.newFile(smallCode, s.fileBlocks())
	s.awaitSafe()
	s.setClass(r, safety{code: stripe.Geometry{K: 2, M: 2}})
	s.keepOpen(r)
	s.must("write", s.change(r))
	s.Sleep(noticed)
	s.checkStatus()
}

// someOf draws n of a set.
func (s *site) someOf(set hostSet, n int) hostSet {
	for set.len() > n {
		set &^= 1 << s.Rng.IntN(len(s.servers))
	}
	return set
}

// loseHosts destroys as many hosts as a code survives. Too few may be left for it.
func (s *site) loseHosts() {
	if s.One(3) {
		s.raiseParity()
	}
	r := s.newFile(s.anyClass(isCoded), s.fileBlocks())
	s.awaitSafe()
	at := s.stored(r)
	gone := s.someOf(at.holders(), 1+s.Rng.IntN(r.class.losses()))
	s.condemn(gone)
	s.writeOff(gone, s.One(4))
}

// returnOldPart loses a stripe but for one part, which was rebuilt while its chunkserver was away. Then that returns.
func (s *site) returnOldPart() {
	roomy := func(c safety) bool { return c.code.Coded() && !c.racks && c.code.Parts() < s.plan.servers }
	r := s.newFile(s.anyClass(roomy), s.fileBlocks())
	s.awaitSafe()
	before := s.stored(r)
	if !before.Coded || len(before.parts) == s.running().len() { // an earlier disaster has left too few hosts
		return
	}
	part := s.Rng.IntN(len(before.parts))
	away := s.members(before.parts[part])[0]
	away.cutPower()
	s.await(func() string {
		if s.stored(r).parts[part] == 0 {
			return "a part is not rebuilt: " + s.describe(r)
		}
		return ""
	})
	s.pause()
	after := s.stored(r)
	gone := after.parts[part] | s.someOf(after.holders()&^after.parts[part], r.class.losses())
	s.condemn(gone)
	r.lost = false
	s.destroy(s.members(gone))
	s.Sleep(noticed) // before, the old part is one too many for all that the master can know
	s.pause()
	away.powerOn()
	if s.pause(); s.One(8) {
		s.Sleep(strayTime)
	}
	s.checkFiles()
	s.writeOff(gone, true)
}

// loseSharedChunk destroys all that the disks have of a chunk which several files share. The user repairs one of them.
func (s *site) loseSharedChunk() {
	r := s.newFile(s.anyClass(func(c safety) bool { return c.losses() == 1 }), s.fileBlocks())
	family := []*record{r, s.snapshot(r)}
	if s.One(2) {
		family = append(family, s.snapshot(pick(s.world, family)))
	}
	s.awaitSafe()
	at := s.stored(r)
	gone := s.someOf(at.holders(), r.class.losses()+1)
	s.condemn(gone)
	s.writeOff(gone, true)
	repaired := pick(s.world, family)
	s.await(func() string {
		_, err := order[wire.RepairReply](s.tool, wire.AskRepair, &wire.RepairArgs{Ino: uint64(repaired.ino)})
		if s.tool.expect(err, status.Again, status.Busy) {
			return ""
		}
		return "filerepair is refused: " + err.Error()
	})
	repaired.vague, repaired.lost = true, false
}
