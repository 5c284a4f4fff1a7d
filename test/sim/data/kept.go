package data

import (
	"bytes"
	"fmt"
	"io"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// situation is what has happened while a mount kept cached bytes without R.
type situation int

const (
	afterAnything situation = iota // in the worlds of other kinds
	afterChange
	afterOldMtime
	afterOldWriter
	afterDeadWriter
	afterFailover
	afterBackup
	afterRollback
	situations
)

func (s situation) String() string {
	return [...]string{
		"anything", "change", "mtime put back", "writer of 0.5.0", "dead writer", "failover", "backup", "rollback",
	}[s]
}

// KeptStats counts pages that have outlived R.
type KeptStats [situations]struct {
	Reused, Rejected int // by their version
	Open             int // they have stayed in an open file
}

func (k KeptStats) String() (text string) {
	for s, n := range k {
		if n.Reused+n.Rejected+n.Open > 0 {
			text += fmt.Sprintf("%v: %+v; ", situation(s), n)
		}
	}
	return text
}

// keeping is a site with a second mount, which only reads, and outlives all that happens.
type keeping struct {
	*site
	reader *mount
	opened map[inode.Ino]*open // by the reader
}

// RunWithKeptCaches is a run of three situations. Successive seeds end with each in turn.
func RunWithKeptCaches(n uint64, trace io.Writer) (Stats, error) {
	return playKeeping(n, trace, func(k *keeping) {
		for range 2 {
			k.goThrough(afterChange + situation(k.Rng.IntN(int(afterBackup-afterChange))))
		}
		k.goThrough(afterChange + situation(n%uint64(situations-afterChange)))
	})
}

func playKeeping(n uint64, trace io.Writer, script func(*keeping)) (Stats, error) {
	return playSite(n, trace, func(s *site) func() {
		s.drawDisasters(0)
		s.plan.masters, s.plan.servers, s.classes = pick(s.world, []int{1, 1, 3}), 3, []safety{{copies: 2}, smallCode}
		return func() {
			k := &keeping{site: s, reader: s.newHost("reader").startMount(1), opened: map[inode.Ino]*open{}}
			for range 3 {
				s.newFile(s.anyClass(pick(s.world, []func(safety) bool{isPlain, anyForm})), 4)
			}
			script(k)
		}
	})
}

// goThrough fills the reader's caches, brings a situation about for one file, and checks the caches of all.
func (k *keeping) goThrough(what situation) {
	k.Notef("SITUATION: %v", what)
	k.readAll()
	k.rest()
	k.after = what
	k.touch(pick(k.world, k.ledger))
	switch r := pick(k.world, k.ledger); what {
	case afterOldMtime:
		k.overwrite(r)
	case afterOldWriter:
		k.mount.host.lacks = wire.Release6
		k.remount()
		k.alter(r)
	case afterDeadWriter:
		k.dieWriting(r)
	case afterFailover:
		k.failOver()
		k.alter(r)
	case afterBackup:
		k.restore(r)
	case afterRollback:
		k.rollBack(r)
	default:
		k.alter(r)
	}
	k.readAll()
	if what >= afterBackup { // all versions were void; the new ones must serve
		k.rest()
		k.readAll()
	}
}

// asReader runs a program on the reader's host.
func (k *keeping) asReader(what string, do func(*mount) error) {
	k.must(what, k.tryOn(k.reader, patience, do))
}

// rest has the reader close most files, and return R on those.
func (k *keeping) rest() {
	for _, r := range k.ledger {
		if !k.One(3) {
			k.release(r)
		}
	}
}

func (k *keeping) release(r *record) {
	k.asReader("return", func(m *mount) error {
		if f := k.opened[r.ino]; f != nil {
			f.close()
			delete(k.opened, r.ino)
		}
		quietly := func(*fileproto.Inode) fileproto.Verdict { return fileproto.GoQuietly }
		m.proto.Return([]*fileproto.Inode{&m.file(r.ino).proto.Inode}, quietly)
		return nil
	})
}

// readAll checks the pages that the reader's kernel shows without asking. Then it opens and reads all files.
func (k *keeping) readAll() {
	var inos []inode.Ino
	for _, r := range k.ledger {
		k.checkPages(r)
		inos = append(inos, r.ino)
	}
	if k.One(2) {
		k.asReader("revalidate", func(m *mount) error { return m.revalidate(inos) })
	}
	for _, r := range k.ledger {
		if k.opened[r.ino] == nil {
			k.opened[r.ino] = k.reader.openFile(r.ino)
		}
		k.asReader("read", func(m *mount) error { return k.read(m.file(r.ino), r) })
	}
}

// read compares the cached pages of a file with the ledger and with what the chunkservers have, and caches the rest.
func (k *keeping) read(f *file, r *record) error {
	if err := f.enter(inode.R); err != nil {
		return err
	}
	defer f.proto.Leave(inode.R)
	k.checkPages(r)
	size, version := f.attr.Size, f.cache.version
	p := make([]byte, max(size, r.base)-r.base)
	if r.lost {
		if len(f.cache.pages) > 0 && f.coherent() {
			k.Failf("%v has kept pages from a lost history", r)
		}
		return nil
	}
	err := f.read(r.base, p)
	if k.stats.Reads++; err == nil && f.cache.version == version {
		f.cacheRead(r.base, p, size)
	}
	return err
}

func (k *keeping) checkPages(r *record) {
	f := k.reader.file(r.ino)
	if !f.coherent() || r.vague {
		return
	}
	for _, g := range f.cache.pages {
		var want page
		copy(want[:], blockOf(r.data, int(g.off-r.base)/pageSize))
		if k.stats.Pages++; g.bytes != want {
			k.Failf("after %v the reader has a stale page at %d of %v", k.after, g.off, r)
		}
	}
}

// touch revokes R on a file, and leaves its bytes alone.
func (k *keeping) touch(r *record) {
	name := k.newName()
	k.must("touch", k.try(patience, func(m *mount) error {
		switch k.Rng.IntN(3) {
		case 0:
			return m.do(&wire.Link{Ino: r.ino, Parent: inode.Root, Name: name}, &wire.EntryReply{}, nil)
		case 1:
			req := &wire.Rename{Parent: inode.Root, Name: r.name, NewParent: inode.Root, NewName: name}
			r.name = name
			return m.do(req, &wire.RenameReply{}, nil)
		}
		return m.chmod(r.ino)
	}))
}

// alter changes the bytes of a file in one of several ways.
func (k *keeping) alter(r *record) {
	switch from, how := pick(k.world, k.ledger), k.Rng.IntN(3); {
	case how == 0:
		k.cutAndExtend(r)
	case how == 1 && from != r && !from.vague:
		k.cloneOver(r, from)
	default:
		k.overwrite(r)
	}
}

// overwrite changes a block, and leaves size and mtime as they were.
func (k *keeping) overwrite(r *record) {
	mtime := k.truth.attr(r.ino).Mtime
	k.must("write", k.write(r, k.Rng.IntN(r.blocks()), 1))
	k.must("utimes", k.try(patience, func(m *mount) error {
		return m.file(r.ino).set(wire.SetAttr{Valid: wire.SetMtime, Mtime: mtime})
	}))
}

// cutAndExtend leaves the size and the chunk's version as they were.
func (k *keeping) cutAndExtend(r *record) {
	size := len(r.data)
	k.truncate(r, 1+k.Rng.IntN(size-1))
	k.truncate(r, size)
}

func (k *keeping) cloneOver(r, from *record) {
	r.become(bytes.Clone(from.data))
	k.must("clone", k.try(patience, func(m *mount) error {
		_, err := ask[wire.ShareReply](m, wire.AskShare, &wire.ShareArgs{
			From: uint64(from.ino), To: uint64(r.ino), First: int64(from.base / chunk.Size), At: new(int64(r.base / chunk.Size)),
		})
		return err
	}))
}

// dieWriting kills a writer that has committed nothing, at some time of its write.
func (k *keeping) dieWriting(r *record) {
	m, write := k.mount, k.writer(r, k.Rng.IntN(r.blocks()), 1)
	m.Go(func() { _ = write(m) }) // else the file stays vague
	k.Sleep(k.Between(0, 10*seed.Ms))
	k.remount()
}

func (k *keeping) failOver() {
	h := k.masters[k.leader()]
	k.stats.Failovers++
	h.end()
	k.After(k.Between(seed.Ms, 200*seed.Ms), h.start)
}

// restore recovers a master from a backup that lacks a write, which the reader may have seen.
func (k *keeping) restore(r *record) {
	k.Sleep(noticed)
	i, b := k.leader(), k.backUp()
	b.masters, b.dirs = b.masters[i:i+1], b.dirs[i:i+1]
	if k.overwrite(r); k.One(2) {
		k.readAll()
		k.rest()
	}
	k.Sleep(noticed)
	k.ledger, k.reader.at = k.ledger.since(b.ledger), 0
	k.putBack(b)
	k.recoverMaster(0)
	k.followAdvice()
}

// rollBack sets all servers back, so that none has evidence of it. A write then gets the chunk version of a lost one,
// whose bytes the reader has.
func (k *keeping) rollBack(r *record) {
	k.Sleep(noticed)
	b, data := k.backUp(), r.data
	var putBack []func()
	for _, h := range k.servers {
		earlier := h.disk.CrashClone(sim.Newest)
		putBack = append(putBack, func() {
			h.end(sim.Newest)
			h.disk = earlier
			h.start()
		})
	}
	k.overwrite(r)
	k.readAll()
	k.release(r)
	k.putBack(b)
	for _, do := range putBack {
		do()
	}
	r.become(data)
	k.startMasters()
	k.overwrite(r)
}

// chmod sets the mode that a file has already.
func (m *mount) chmod(ino inode.Ino) error {
	return m.do(&wire.SetAttr{Ino: ino, Valid: wire.SetMode, Mode: m.w.truth.attr(ino).Mode}, &wire.AttrReply{}, nil)
}

// revalidate asks for R on some files at once.
func (m *mount) revalidate(inos []inode.Ino) error {
	var reply wire.RevalidateReply
	return m.do(&wire.Revalidate{Inos: inos}, &reply, func(k *request, _ error) {
		for _, r := range reply.Inodes {
			if r.Rights == 0 {
				continue
			}
			if f := m.file(r.Attr.Ino); !f.life.Freed() {
				f.proto.Grant(k.Num, r.Rights, 0)
				f.proto.Learn(&r.Attr)
			}
		}
	})
}
