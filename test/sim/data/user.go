package data

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// What the user of a site does to files. Each call is synced, and is in the ledger when it returns.

// populate makes files of several classes and snapshots of some.
func (s *site) populate() {
	for len(s.ledger) < 2 {
		s.newFile(s.anyClass(anyForm), s.fileBlocks())
	}
	s.work(1 + s.Rng.IntN(3))
}

// fileBlocks draws the length of a file: within the first unit of a stripe, or up to the third.
func (s *site) fileBlocks() int {
	const unit = stripe.Unit / pageSize
	return 4 + s.Rng.IntN(pick(s.world, []int{unit / 2, unit / 2, 2*unit + 4}))
}

// work makes some changes, whichever.
func (s *site) work(changes int) {
	for range changes {
		if len(s.ledger) == 0 {
			s.newFile(s.anyClass(anyForm), s.fileBlocks())
		}
		switch r, what := pick(s.world, s.ledger), s.Rng.IntN(12); {
		case what < 3:
			s.must("write", s.change(r))
		case what < 6:
			s.setClass(r, s.anyClass(anyForm))
		case what < 9:
			if snapshot := s.snapshot(r); s.One(2) {
				s.setClass(snapshot, s.anyClass(anyForm))
			}
		case what < 10:
			s.truncate(r, 1+s.Rng.IntN(len(r.data)))
		case what < 11 && len(s.ledger) > 2:
			s.remove(r)
		default:
			s.newFile(s.anyClass(anyForm), s.fileBlocks())
		}
		if s.One(3) {
			s.pause()
		}
	}
}

func (s *site) newName() string {
	s.named++
	return fmt.Sprint("f", s.named)
}

// create makes an empty file. It is not in the ledger yet.
func (s *site) create(m *mount) (*record, error) {
	r := &record{name: s.newName(), family: &family{}}
	if s.One(4) {
		r.base = chunk.Size
	}
	var reply wire.EntryReply
	err := m.do(&wire.Make{Parent: inode.Root, Name: r.name, What: inode.File, Mode: 0o644}, &reply, nil)
	r.ino = reply.Attr.Ino
	return r, err
}

// emptyFile makes one of a class.
func (s *site) emptyFile(c safety) (r *record) {
	s.must("create", s.try(patience, func(m *mount) (err error) {
		r, err = s.create(m)
		return err
	}))
	s.ledger = append(s.ledger, r)
	s.setClass(r, c)
	return r
}

// newFile makes a file of so many blocks. Some begin with a hole.
func (s *site) newFile(c safety, blocks int) *record {
	r, first := s.emptyFile(c), 0
	if s.One(4) {
		first = s.Rng.IntN(blocks / 2)
	}
	s.must("write", s.write(r, first, blocks-first))
	return r
}

func (s *site) setClass(r *record, c safety) {
	args := &wire.ClassTreeArgs{Class: c.name()}
	args.Ino = uint64(r.ino)
	_, err := order[wire.GoalReply](s.tool, wire.AskSetClass, args)
	s.tool.expect(err)
	r.class, r.family.unshared = c, r.family.unshared || c.code.Coded()
}

// change overwrites a few blocks of a file, or appends them.
func (s *site) change(r *record) error { return s.write(r, s.Rng.IntN(r.blocks()+1), 1+s.Rng.IntN(3)) }

// write writes blocks and syncs them. After a failure the file is vague.
func (s *site) write(r *record, first, blocks int) error {
	return s.try(patience, s.writer(r, first, blocks))
}

// writer returns the program for write. From now until that has succeeded the file is vague.
func (s *site) writer(r *record, first, blocks int) func(*mount) error {
	s.Notef("%v gets %d blocks from %d on", r, blocks, first)
	p, vague := s.bytes(blocks*pageSize), r.vague
	data := r.resized(max(len(r.data), (first+blocks)*pageSize))
	copy(data[first*pageSize:], p)
	r.become(data)
	r.vague = true
	s.stats.Ops++
	return func(m *mount) error {
		f := m.openFile(r.ino)
		defer f.close()
		if err := f.enterToWrite(); err != nil {
			return err
		}
		f.put(r.base+uint64(first*pageSize), uint64(len(p)), p)
		f.leaveWritten()
		if err := f.sync(false); err != nil {
			return err
		}
		err := f.complaint()
		r.vague = vague || err != nil
		return err
	}
}

// keepOpen has a program keep a file open, and with it the lease of its next write.
func (s *site) keepOpen(r *record) {
	if r.kept == nil {
		r.kept = s.mount.openFile(r.ino)
	}
}

func (s *site) closeFiles() {
	for _, r := range s.ledger {
		if r.kept != nil {
			r.kept.close()
			r.kept = nil
		}
	}
}

func (s *site) truncate(r *record, size int) {
	s.Notef("%v is truncated to %d bytes", r, size)
	r.become(r.resized(size))
	s.must("truncate", s.try(patience, func(m *mount) error {
		return m.file(r.ino).set(wire.SetAttr{Valid: wire.SetSize, Size: r.base + uint64(size)})
	}))
}

// snapshot is 'varve snapshot' of one file.
func (s *site) snapshot(r *record) *record {
	k := new(*r)
	k.name, k.kept = s.newName(), nil
	args := &wire.CopyArgs{Parent: uint64(inode.Root), Source: uint64(r.ino), Name: k.name, Time: s.wall().UnixNano()}
	s.must("snapshot", s.try(patience, func(m *mount) error {
		made, err := ask[wire.CopyReply](m, wire.AskCopyTree, args)
		k.ino = inode.Ino(made.Ino)
		return err
	}))
	s.Notef("%v is a snapshot of %v", k, r)
	s.stats.Snapshots++
	s.ledger = append(s.ledger, k)
	s.setClass(k, r.class)
	return k
}

func (s *site) remove(r *record) {
	s.Notef("%v is removed", r)
	r.family.removed = append(r.family.removed, r)
	if r.kept != nil {
		r.kept.close()
		r.kept = nil
	}
	s.ledger = slices.DeleteFunc(s.ledger, func(o *record) bool { return o == r })
	s.must("remove", s.try(patience, func(m *mount) error {
		m.proto.Deliver([]*fileproto.Inode{&m.file(r.ino).proto.Inode}) // the model of a mount cannot commit what is removed
		var reply wire.RemoveReply
		if err := m.do(&wire.Remove{Parent: inode.Root, Name: r.name, Ino: r.ino}, &reply, nil); err != nil || !reply.Orphan {
			return err
		}
		// It was open during a recall, and the model does not tell by itself that it is closed.
		return m.do(&wire.Release{Rights: []wire.Held{{Ino: r.ino, Open: true}}}, &wire.Empty{}, nil)
	}))
}

// removeSpoilt removes the files that a disaster was allowed to harm.
func (s *site) removeSpoilt() {
	s.closeFiles()
	spoilt := slices.DeleteFunc(slices.Clone(s.ledger), func(r *record) bool {
		return !r.vague && !r.lost && len(r.family.ruined) == 0
	})
	if slices.ContainsFunc(spoilt, func(r *record) bool { return s.mount.file(r.ino).data.Pending() }) {
		s.remount()
	}
	for _, r := range spoilt {
		s.remove(r)
	}
}
