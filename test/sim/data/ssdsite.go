package data

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Sites whose chunkservers crash and lose the logs on their SSDs, just after a file was written.

var oneCopy = safety{copies: 1}

// writerState is what becomes of the program that has written the file.
type writerState uint8

const (
	writerLives writerState = iota // with its lease
	writerDies
	writerHasClosed
	writerStates
)

// ssdLoss is one such disaster.
type ssdLoss struct {
	class    safety
	fresh    bool // the file was empty before
	degraded bool // a chunkserver with a copy is down during the writes
	writer   writerState
	fate     ssdFate
	all      bool // chunkservers with a copy lose their SSDs; else one does

	othersAway bool // those that keep their SSDs are down until the rest has settled
	failover   bool
	blackout   bool
}

func (s *site) drawSSDs() func() {
	s.drawDisasters(0)
	s.plan.ssds = true
	return func() {
		s.setUpSSDs()
		s.populate()
		for range 1 + s.Rng.IntN(2) {
			s.loseSSDs(s.drawSSDLoss())
			s.checkAftermath()
		}
	}
}

func (s *site) setUpSSDs() {
	s.tool.defineClass(wire.ClassCreate, oneCopy.name(), wire.ClassUpdate{Keep: new(oneCopy.String())})
}

func (s *site) drawSSDLoss() ssdLoss {
	l := ssdLoss{
		class: pick(s.world, []safety{oneCopy, s.anyClass(isPlain), s.anyClass(isPlain), s.anyClass(anyForm)}),
		fresh: s.One(2), writer: writerState(s.Rng.IntN(int(writerStates))), fate: ssdMissing, failover: s.One(3),
	}
	switch what := s.Rng.IntN(6); {
	case s.One(3):
		l.fate, l.all, l.blackout, l.degraded = ssdLate, true, what > 0, s.One(3)
	case l.class == oneCopy:
		l.blackout = what == 0
	case what < 2:
		l.fate, l.degraded = ssdOutdated, l.class.copies == 3 && s.One(2)
	default:
		l.all, l.othersAway, l.blackout = what == 2, what == 3, what == 4
		l.degraded = s.One(3)
	}
	return l
}

// loseSSDs plays a loss. The file must then have all that was synced, or be named as missing if no copy is sure to have that.
func (s *site) loseSSDs(l ssdLoss) *record {
	s.Notef("DISASTER: %+v", l)
	r, holders := s.writeIntoLogs(l)
	victims := holders
	if !l.all {
		victims = s.someOf(holders, 1)
	}
	if s.One(4) { // that is no loss, whatever comes after it
		pick(s.world, s.members(s.running())).failSSD()
	}
	if l.writer == writerDies {
		s.mount.kill()
	}
	if l.fate == ssdLate { // all chunkservers are alike
		victims = s.running()
	}
	for _, h := range s.members(victims) {
		h.crashWith(l.fate)
	}
	away := s.members(holders &^ victims)
	if !l.othersAway {
		away = nil
	}
	for _, h := range away {
		h.cutPower()
	}
	s.restartAfter(l, victims)
	if len(away) > 0 {
		s.Sleep(s.Between(0, 4*sessionLease))
		s.checkUnreadable(r)
		for _, h := range away {
			h.powerOn()
		}
	}
	if victims == holders && l.fate != ssdLate {
		s.awaitWholeOrNamed(r)
		return r
	}
	s.await(s.stillClosed)
	if s.checkFile(r); s.One(2) {
		s.must("write", s.change(r))
	}
	return r
}

// writeIntoLogs makes a file, and writes it when all else has reached the hard disks. It returns who has the writes.
func (s *site) writeIntoLogs(l ssdLoss) (r *record, holders hostSet) {
	r = s.emptyFile(l.class)
	if !l.fresh {
		s.must("write", s.write(r, 0, s.fileBlocks()))
	}
	s.awaitSafe()
	s.await(s.stillOpen)
	s.keepOpen(r)
	if at := s.stored(r); l.degraded && at.copies.len() > 1 {
		h := pick(s.world, s.members(at.copies))
		h.end(sim.Newest)
		s.Sleep(s.Between(0, 50*seed.Ms))
		defer h.start()
	}
	for range 1 + s.Rng.IntN(3) {
		if s.must("write", s.change(r)); s.One(4) {
			s.Sleep(s.Between(0, 1000*seed.Ms))
		}
	}
	if l.writer == writerHasClosed {
		s.closeFiles()
		s.Sleep(s.Between(0, 1000*seed.Ms))
	}
	return r, s.stored(r).copies
}

// stillOpen describes a chunkserver with copies that a lost log would take along; "": there is none.
func (s *site) stillOpen() string {
	for _, h := range s.members(s.running()) {
		if len(h.run.ledger().Open()) > 0 {
			return h.name + " has open copies"
		}
	}
	for _, h := range s.members(s.running()) {
		h.run.store.Push()
		for h.disk.Step() {
		}
		_ = h.run.flushed(nil)
	}
	return ""
}

// stillClosed describes a chunkserver whose disk does not serve; "": there is none.
func (s *site) stillClosed() string {
	for _, h := range s.servers {
		if h.run == nil || h.ssd.closed() {
			return h.name + " does not serve"
		}
	}
	return ""
}

// restartAfter starts the chunkservers that have crashed, with whatever else fails meanwhile.
func (s *site) restartAfter(l ssdLoss, victims hostSet) {
	if l.blackout {
		s.mounts, s.mount.host.power = nil, false
		s.mount.kill()
		s.blackout()
		s.Sleep(3000 * seed.Ms)
	}
	for _, h := range s.members(victims) {
		s.pause()
		h.start()
	}
	if l.failover {
		s.Sleep(s.Between(0, 100*seed.Ms))
		leader := s.masters[s.leader()]
		leader.end()
		leader.start()
	}
	if s.mount.Dead() {
		s.remount()
	}
}

// checkUnreadable makes sure that a file shows no old bytes. Its size may be an old one, until a copy tells the last.
func (s *site) checkUnreadable(r *record) {
	p := make([]byte, len(r.data))
	err := s.try(noticed, func(m *mount) error { return m.file(r.ino).fetchOnce(r.base, p) })
	if s.Notef("%v is read: %v", r, err); err != nil {
		return
	}
	for block := range r.blocks() {
		if s.truth.attr(r.ino).Size > r.base+uint64(block*pageSize) {
			s.checkBlock(r, block, blockOf(p, block))
		}
	}
}

// awaitWholeOrNamed is for a file all of whose copies may have lost writes. If the disks go on waiting, the operator is warned
// of the file and discards their logs. If it is then named as missing, without any program's help, the user repairs it.
func (s *site) awaitWholeOrNamed(r *record) {
	s.closeFiles()
	if s.One(2) {
		s.checkUnreadable(r)
	}
	s.Sleep(4 * sessionLease)
	warned := s.discardLogs(r)
	s.await(s.stillClosed)
	s.Sleep(noticed)
	named := s.isMissing(r)
	if named && !warned {
		s.Failf("%v is missing, and the operator was not warned", r)
	}
	if !named {
		s.checkFile(r)
		return
	}
	s.stats.SSDs.Named++
	s.checkUnreadable(r)
	s.await(func() string {
		_, err := order[wire.RepairReply](s.tool, wire.AskRepair, &wire.RepairArgs{Ino: uint64(r.ino)})
		if s.tool.expect(err, status.Again, status.Busy) {
			return ""
		}
		return "filerepair is refused: " + err.Error()
	})
	r.vague = true
	s.checkFile(r)
}

// isMissing reports whether 'varve missing' names a file.
func (s *site) isMissing(r *record) bool {
	list, err := order[wire.MissingList](s.tool, wire.AskMissing, &wire.PartArgs{})
	s.must("missing", err)
	return slices.ContainsFunc(list.Chunks, func(f wire.MissingChunk) bool { return f.Ino == uint64(r.ino) })
}

// discardLogs is 'varve disk discard-log --all --force'. It reports whether that has named a file as at risk.
func (s *site) discardLogs(r *record) (warned bool) {
	s.await(func() string {
		for from := uint64(0); ; {
			list, err := order[wire.MissingList](s.tool, wire.AskLogRisks, &wire.PartArgs{From: from})
			if err != nil {
				return "the risks are not known: " + err.Error()
			}
			warned = warned || slices.ContainsFunc(list.Chunks, func(f wire.MissingChunk) bool { return f.Ino == uint64(r.ino) })
			if from = list.Next; from == 0 {
				break
			}
		}
		complaint := ""
		for _, h := range s.servers {
			if h.ssd.wait != nil {
				h.ssd.wait.forced, complaint = true, h.name+" has waited for its log"
				args := wire.DiscardLogsArgs{Server: h.id.String(), Disks: []string{fmt.Sprintf("%016x", uint64(h.id))}}
				_, _ = order[wire.Empty](s.tool, wire.AskDiscardLogs, &args) // what fails is tried again
			}
		}
		return complaint
	})
	return warned
}
