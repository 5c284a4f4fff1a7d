package data

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/readplan"
	"github.com/varvefs/varve/internal/data/stripe"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Scenarios on a site: see scenario_test.go.

var twoCopies = safety{copies: 2}

// playDisaster runs a script on an empty site with one master and four chunkservers, and then the checks of a disaster.
func playDisaster(t *testing.T, script func(*site)) {
	t.Helper()
	const shortSessions = 2 // see masterHost.start
	_, err := playSite(shortSessions, nil, func(s *site) func() {
		s.drawDisasters(0)
		s.plan.masters, s.plan.servers, s.plan.notes, s.plan.delay = 1, 4, true, 20*seed.Ms
		return func() {
			script(s)
			s.checkAftermath()
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Whether the last files are coded in time depends on placement, so the disaster is repeated until one is not.
func TestTruncationOfCopiesOnFullDisks(t *testing.T) {
	which := slices.IndexFunc(disasters[:], func(d disaster) bool { return d.name == "full and truncated" })
	for n := range uint64(50) {
		var w *world
		_, err := playSite(n, nil, func(s *site) func() {
			w = s.world
			s.drawDisasters(which)
			return func() { s.run([]int{which}) }
		})
		if err != nil {
			t.Fatal(err)
		}
		if w.marks[fullWithCopies] {
			return
		}
	}
	t.Errorf("no run has reached this: %s", fullWithCopies)
}

// The master remembers the family from the first copy. By the second, one version lies on other chunkservers.
func TestCopyFromASourceWithoutKin(t *testing.T) {
	playDisaster(t, func(s *site) {
		r := s.restedFile(twoCopies)
		first := s.snapshot(r)
		s.must("write", s.write(r, 0, 1))
		s.awaitSafe()
		s.setClass(first, safety{copies: 3})
		s.awaitSafe()
		for apart := s.snapshot(r); s.stored(apart).copies&s.stored(r).copies != 0; {
			s.truncate(apart, 0)
			s.must("write", s.write(apart, 0, 1))
		}
		s.setClass(r, safety{copies: 3})
		s.awaitSafe()
		s.requireMark(sourceLacksKin)
	})
}

// restedFile makes a file, and waits until it has the form of its class.
func (s *site) restedFile(c safety) *record {
	r := s.emptyFile(c)
	s.must("write", s.write(r, 0, 8))
	s.awaitRest()
	return r
}

// code converts a file with copies, so that nothing is left under the number of its chunk.
func (s *site) code(r *record) {
	old := s.pieces(r)
	s.setClass(r, smallCode)
	s.awaitRest()
	left := slices.ContainsFunc(old, func(p piece) bool { return p.h.version(p.id) != 0 })
	s.require(len(old) > 0 && !left, "the copies of a coded chunk are deleted")
}

// rollBack gives the masters the directories of a backup. They do not run afterwards.
func (s *site) rollBack(b *backup) {
	s.ledger = s.ledger.since(b.ledger)
	s.putBack(b)
}

func (s *site) restore(b *backup) {
	s.rollBack(b)
	s.recoverMaster(0)
	s.followAdvice()
}

// The lost history has neither a later epoch nor a new chunk. Only the chunkservers' marks of the changelog show it.
func TestRollbackWithoutNewChunks(t *testing.T) {
	playDisaster(t, func(s *site) {
		r := s.restedFile(twoCopies)
		old, index := s.backUp(), s.truth.index
		s.setTrashTime(r, 0)
		s.Sleep(noticed)
		s.require(s.servers[0].run.mark.Index > index, "a chunkserver has a mark from after the backup")
		s.rollBack(old)
		s.startMasters()
		if _, advised := s.recoveryAdvised(); !advised {
			s.Failf("the master is rolled back, and status says: %q", s.status().Problems)
		}
		s.followAdvice()
	})
}

// A chunk that is leased in a backup, and has no copies any more, must not be taken for unwritten.
func TestLeasedChunkIsCodedAfterBackup(t *testing.T) {
	for name, start := range map[string]func(*site){
		"rolled back": (*site).startMasters,
		"recovered":   func(s *site) { s.recoverMaster(0) },
	} {
		t.Run(name, func(t *testing.T) {
			playDisaster(t, func(s *site) {
				r := s.emptyFile(twoCopies)
				s.keepOpen(r)
				s.must("write", s.write(r, 0, 8))
				s.Sleep(noticed)
				old, at := s.backUp(), s.stored(r)
				s.require(at.Lease != 0 && at.Fresh && !old.ledger[0].vague, "the backup has a new, leased chunk and its size")
				s.code(r)
				s.rollBack(old)
				start(s)
				s.Sleep(10 * sessionLease)
				s.followAdvice()
			})
		})
	}
}

func TestChunkIsCodedAfterBackup(t *testing.T) {
	playDisaster(t, func(s *site) {
		r := s.restedFile(twoCopies)
		old := s.backUp()
		s.code(r)
		s.restore(old)
	})
}

func TestFileIsMadeAfterBackup(t *testing.T) {
	playDisaster(t, func(s *site) {
		old := s.backUp()
		unknown := s.pieces(s.restedFile(twoCopies))
		s.restore(old)
		s.checkKept(unknown)
		s.require(s.status().Chunks.Unknown > 0, "the master knows of chunks without a file")
	})
}

// The file that was removed comes back with the backup, and must not show what the other has written since.
func TestLastSharerWritesAfterBackup(t *testing.T) {
	playDisaster(t, func(s *site) {
		r := s.restedFile(twoCopies)
		last := s.snapshot(r)
		old := s.backUp()
		s.require(s.stored(r).ID == s.stored(last).ID, "two files share a chunk in the backup")
		s.remove(r)
		s.must("write", s.write(last, 0, 1))
		s.restore(old)
	})
}

func TestChunkWithALostBlockIsMoved(t *testing.T) {
	playDisaster(t, func(s *site) {
		r := s.restedFile(twoCopies)
		copies := s.pieces(r)
		r.family.ruined = []int{3}
		for _, p := range copies {
			s.flip(p.h, p.id, 3)
		}
		s.scrub()
		s.require(copies[0].h.run.broken[copies[0].id] && copies[1].h.run.broken[copies[1].id], "both copies are damaged")
		for _, p := range copies {
			s.replace(p.h)
			s.drain(p.h)
		}
	})
}

func TestDegradedReadMeetsWrongParity(t *testing.T) {
	playDisaster(t, func(s *site) {
		r := s.restedFile(safety{code: stripe.Geometry{K: 2, M: 2}})
		parts := s.pieces(r)
		parts[2].h.spoil(parts[2].id, 0)
		parts[0].h.cutPower()
		for range 4 { // a read may avoid a part
			s.checkFiles()
		}
		s.require(s.stats.Stripes[wrongParts] > 0, "a read has decoded from the wrong part")
		parts[0].h.powerOn()
		s.remove(r)
	})
}

// When the longer file has left the chunk, the cluster codes only what the two others count.
func TestShorterSharersAreCodedAfterBackup(t *testing.T) {
	for name, leave := range map[string]func(*site, *record){
		"written":   func(s *site, r *record) { s.must("write", s.write(r, 1, 1)) },
		"truncated": func(s *site, r *record) { s.truncate(r, 100) },
	} {
		t.Run(name, func(t *testing.T) {
			playDisaster(t, func(s *site) {
				long := s.restedFile(twoCopies)
				short := s.snapshot(long)
				s.truncate(short, 10022)
				regrown := s.snapshot(short)
				s.truncate(regrown, len(long.data))
				s.Sleep(noticed)
				old := s.backUp()
				leave(s, long)
				s.setClass(long, smallCode)
				s.setClass(regrown, smallCode)
				s.code(short)
				s.restore(old)
			})
		})
	}
}

// The master needs R back to give a file newer bytes, and a read keeps R until it has bytes or hears that they are lost.
func TestReadWaitsForTheAdoptionOfItsFile(t *testing.T) {
	playDisaster(t, func(s *site) {
		r := s.restedFile(twoCopies)
		old := s.backUp()
		s.must("write", s.write(r, 0, 1))
		s.code(r)
		s.rollBack(old)
		s.recoverMaster(0)
		s.must("read", s.try(patience, func(m *mount) error {
			f := m.file(r.ino)
			s.must("acquire", f.enter(inode.R))
			defer f.proto.Leave(inode.R)
			for ; ; s.Sleep(beat) {
				loc, _, err := f.locate(uint32(r.base / chunk.Size))
				s.require(loc.Stripe == nil, "the read begins before the adoption")
				if f.layout.Invalidate(loc); err != nil || readplan.Lost(&loc) {
					return err
				}
			}
		}))
		s.Sleep(noticed)
		s.must("second read", s.try(patience, func(m *mount) error {
			return m.file(r.ino).fetchOnce(r.base, make([]byte, pageSize))
		}))
	})
}

// All machines lose power while one copy has a file's synced writes, and the other is from before the lease. The
// chunkserver with the writes starts long after the others.
func TestOnlyWrittenCopyIsLate(t *testing.T) {
	playDisaster(t, func(s *site) {
		r := s.restedFile(twoCopies)
		s.keepOpen(r)
		hosts := s.members(s.stored(r).copies)
		leftOut, written := hosts[0], hosts[1]
		leftOut.cutPower()
		s.await(func() string {
			if !strings.Contains(strings.Join(s.status().Problems, " "), leftOut.id.String()) {
				return "the master has not missed the chunkserver"
			}
			return ""
		})
		s.must("write", s.write(r, 0, 1))
		written.cutPower()
		s.mounts, s.mount.host.power = nil, false
		s.mount.kill()
		s.blackout()
		leftOut.powerOn()
		s.Sleep(300_000 * seed.Ms)
		if !slices.ContainsFunc(s.status().Advice, func(p wire.Problem) bool { return p.Kind == "files-wait" }) {
			s.Failf("status names no file that waits: %q", s.status().Problems)
		}
		written.powerOn()
		s.remount()
		s.checkFile(r)
	})
}
