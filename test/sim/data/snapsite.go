package data

import (
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Sites under read-only snapshots. Each story ends with their removal, after which the disks may have only the living files.

var wideCode = safety{code: stripe.Geometry{K: 4, M: 2}, racks: true}

var snapStories = []story{
	snapHistory, snapDrain(safety{copies: 2}), snapHistory, snapDrain(wideCode), snapHistory, snapFullDisks,
}

// takeSnap takes one of a directory, and notes what its files must contain.
func (s *site) takeSnap(root inode.Ino) {
	id := s.tool.takeSnap(root)
	if id == 0 {
		s.Failf("directory %d gets no snapshot", root)
	}
	for _, r := range s.ledger.clone() {
		if s.truth.st.Within(r.ino, root) {
			r.ino, r.kept = r.ino.In(id), nil
			s.frozen = append(s.frozen, r)
		}
	}
}

func (s *site) removeSnap(k state.Snap) {
	s.frozen = slices.DeleteFunc(s.frozen, func(r *record) bool { return r.ino.Snap() == k.ID })
	s.tool.removeSnap(k)
}

// endSnaps removes all snapshots, in any order.
func (s *site) endSnaps() {
	for s.checkFiles(); len(s.truth.snaps()) > 0; {
		if s.removeSnap(pick(s.world, s.truth.snaps())); len(s.frozen) > 0 {
			s.pause()
			s.checkFile(pick(s.world, s.frozen))
		}
	}
	s.await(s.truth.unreaped)
	s.removeSpoilt()
	s.awaitRest()
	s.checkFiles()
}

// snapHistory has nested roots, between which files are renamed and linked, and disasters that lose nothing.
func snapHistory(s *site) func() {
	s.drawDisasters(0)
	return func() {
		var inner wire.EntryReply
		s.request(&wire.Make{Parent: inode.Root, Name: "inner", What: inode.Dir, Mode: 0o755}, &inner)
		s.populate()
		for range 4 + s.Rng.IntN(6) {
			switch r := pick(s.world, s.ledger); s.Rng.IntN(8) {
			case 0, 1:
				s.snapInside(inner.Attr.Ino, r)
			case 2:
				s.takeSnap(inode.Root)
				s.untrash(s.trash(r))
			case 3:
				s.awaitSafe()
				s.writeOff(s.someOf(s.running(), 1), true)
			case 4:
				s.loseAllPower()
				s.removeSpoilt()
			default:
				s.takeSnap(inode.Root)
			}
			if s.work(1 + s.Rng.IntN(3)); len(s.truth.snaps()) > 2 {
				s.removeSnap(pick(s.world, s.truth.snaps()))
			}
		}
		s.endSnaps()
	}
}

func (s *site) request(req, reply wire.Message) {
	s.must("change a name", s.try(patience, func(m *mount) error { return m.do(req, reply, nil) }))
}

// snapInside takes a snapshot of a directory while a file has a name there, and then writes that outside.
func (s *site) snapInside(dir inode.Ino, r *record) {
	if s.One(2) {
		s.request(&wire.Link{Ino: r.ino, Parent: dir, Name: r.name}, &wire.EntryReply{})
		s.takeSnap(dir)
		s.request(&wire.Remove{Parent: dir, Name: r.name, Ino: r.ino}, &wire.RemoveReply{})
	} else {
		s.request(&wire.Rename{Parent: inode.Root, Name: r.name, NewParent: dir, NewName: r.name}, &wire.RenameReply{})
		s.takeSnap(dir)
		s.request(&wire.Rename{Parent: dir, Name: r.name, NewParent: inode.Root, NewName: r.name}, &wire.RenameReply{})
	}
	s.must("write", s.change(r))
}

// usedAtRest waits for longer than any overlay rests, and returns the bytes on all disks.
func (s *site) usedAtRest() (sum uint64) {
	s.awaitSafe()
	s.Sleep(100 * s.plan.delay)
	for _, h := range s.members(s.running()) {
		sum += h.run.store.Space().Used
	}
	return sum
}

// snapDrain overwrites a file here and there under 24 snapshots, and drains a chunkserver. Neither may multiply its bytes.
func snapDrain(c safety) story {
	return func(s *site) func() {
		const blocks, snaps = 256, 24
		s.drawDisasters(0)
		s.plan.servers, s.plan.delay, s.classes = 6, 20*seed.Ms, []safety{c}
		return func() {
			r := s.emptyFile(c)
			s.must("write", s.write(r, 0, blocks))
			alone := s.usedAtRest()
			for range snaps {
				s.takeSnap(inode.Root)
				s.must("write", s.write(r, s.Rng.IntN(blocks), 1))
			}
			before, gone := s.usedAtRest(), pick(s.world, s.members(s.stored(r).copies))
			s.replace(gone)
			s.drain(gone)
			after := s.usedAtRest()
			s.Notef("%v takes %d bytes, %d with snapshots, and %d after the drain", r, alone, before, after)
			if before > alone*3/2 || after > before*12/10 {
				s.Failf("%v took %d bytes, %d with snapshots, and %d after the drain", r, alone, before, after)
			}
			s.endSnaps()
		}
	}
}

// snapFullDisks overwrites files under snapshots until that is refused. Without them it must work again.
func snapFullDisks(s *site) func() {
	s.drawDisasters(slices.IndexFunc(disasters[:], func(d disaster) bool { return d.small }))
	return func() {
		s.fill(pick(s.world, []safety{{copies: 2}, smallCode}), 45)
		s.awaitSafe()
		refused := func(r *record) bool {
			r.lost = s.write(r, 0, r.blocks()) != nil
			return r.lost
		}
		for s.takeSnap(inode.Root); !slices.ContainsFunc(s.ledger, refused); {
			s.takeSnap(inode.Root)
		}
		s.endSnaps()
		s.must("write", s.change(pick(s.world, s.ledger)))
		s.checkFiles()
	}
}
