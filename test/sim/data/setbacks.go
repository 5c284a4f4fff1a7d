package data

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/disk"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Disasters after which something is older than the rest.

// loseAllPower cuts the power of everything, at times during a write or a start. The cluster must need no operator.
func (s *site) loseAllPower() {
	if r := pick(s.world, s.ledger); s.One(2) {
		m, write := s.mount, s.writer(r, s.Rng.IntN(r.blocks()), 1)
		m.Go(func() { _ = write(m) }) // else the file stays vague
		s.Sleep(s.Between(0, 2*seed.Ms))
	}
	for again := true; again; again = s.One(3) {
		s.mounts, s.mount.host.power = nil, false
		s.mount.kill()
		s.blackout()
		s.Sleep(s.Between(0, 3000*seed.Ms))
	}
	s.remount()
	s.await(func() string {
		if slices.ContainsFunc(s.servers, func(h *serverHost) bool { return !h.removed && h.run == nil }) {
			return "a chunkserver has no power"
		}
		return ""
	})
	s.Sleep(noticed)
	if _, advised := s.recoveryAdvised(); advised {
		s.Failf("after a blackout status says: %q", s.status().Problems)
	}
	s.newFile(s.anyClass(anyForm), s.fileBlocks())
}

// startWithoutSome cuts the power of everything, and leaves a chunkserver and, of three, a master off. The user goes on
// working, also over a further start of the leader, and no operator forgets the chunkserver.
func (s *site) startWithoutSome() {
	s.awaitSafe()
	server, voter := pick(s.world, s.members(s.running())), pick(s.world, s.masters)
	s.Notef("%s stays off, and %s unless it is the only one", server, voter)
	if server.cutPower(); len(s.masters) > 1 {
		voter.cutPower()
	}
	s.mounts, s.mount.host.power = nil, false
	s.mount.kill()
	s.blackout() // which switches on only what it has switched off
	s.Sleep(3000 * seed.Ms)
	s.remount()
	s.checkFiles()
	s.work(1 + s.Rng.IntN(3))
	s.Sleep(10 * beat)
	s.writeUnderInheritedLease(pick(s.world, []*record{pick(s.world, s.ledger), s.newFile(s.anyClass(anyForm), 4)}))
	s.checkFiles()
	if voter.powerOn(); s.One(2) {
		server.powerOn()
	} else {
		s.writeOff(s.hostsWhere(func(h *serverHost) bool { return h == server }), true)
	}
}

// writeUnderInheritedLease has the leader restart between a grant and the first write, at times with the mount.
func (s *site) writeUnderInheritedLease(r *record) {
	s.keepOpen(r)
	s.must("lease", s.try(patience, func(m *mount) error {
		f := m.file(r.ino)
		if err := f.enterToWrite(); err != nil {
			return err
		}
		defer f.leaveWritten()
		return m.do(&wire.Lease{Ino: r.ino, First: uint32(r.base / chunk.Size), Count: 1}, &wire.LeaseReply{}, nil)
	}))
	leader := s.masters[s.leader()]
	leader.end()
	if leader.start(); s.One(2) {
		s.remount()
	}
	s.must("write", s.change(r))
}

// backup is the masters' directories at some time, with the files of that time.
type backup struct {
	masters []*masterHost
	dirs    []*disk.Disk
	ledger  ledger
}

// backUp copies the directories of all masters at once.
func (s *site) backUp() *backup {
	b := &backup{masters: s.masters, ledger: s.ledger.clone()}
	for _, h := range s.masters {
		b.dirs = append(b.dirs, h.disk.Copy())
	}
	for _, r := range b.ledger { // a size that only the replicas' notes have is not in the backup
		r.vague = r.vague || s.truth.attr(r.ino).Size != r.base+uint64(len(r.data))
		r.lost = r.lost || r.vague
	}
	return b
}

// putBack ends the masters and gives them the directories of a backup.
func (s *site) putBack(b *backup) {
	s.Notef("the masters get other directories")
	s.mount.kill()
	for _, h := range s.masters {
		h.end()
	}
	s.masters = b.masters
	for i, h := range s.masters {
		h.boot++
		h.disk = b.dirs[i].Copy()
	}
}

// startMasters starts them with another changelog than they had, and then the mount.
func (s *site) startMasters() {
	s.truth.begin(s.world)
	for _, h := range s.masters {
		h.start()
	}
	s.mount.ses.Expire()
	s.remount()
	s.leader()
	s.Sleep(noticed)
}

var epochFlag = regexp.MustCompile(`--epoch (\d+)`)

// recoveryAdvised reports whether status names 'varve master recover', and with which epoch.
func (s *site) recoveryAdvised() (epoch uint64, advised bool) {
	for _, p := range s.status().Advice {
		if text := p.Command + p.Text + p.Remedy; strings.Contains(text, "varve master recover") {
			if flag := epochFlag.FindStringSubmatch(text); flag != nil {
				epoch, _ = strconv.ParseUint(flag[1], 10, 64)
			}
			return epoch, true
		}
	}
	return 0, false
}

// recoverMaster is 'varve master recover' on the first master. The others never run again.
func (s *site) recoverMaster(epoch uint64) {
	s.mount.kill()
	for _, h := range s.masters {
		h.end()
	}
	h := s.masters[0]
	s.masters = s.masters[:1]
	s.recoveries++
	s.Notef("%s is recovered, with an epoch above %d", h, epoch)
	if _, err := journal.SurviveManual(journal.Config{Files: h.disk, Log: s.Log}, epoch); err != nil {
		s.Failf("recover %s: %v", h, err)
	}
	s.startMasters()
}

// followAdvice recovers the master while status says so. That takes one recovery more than the lost history has had.
func (s *site) followAdvice() {
	for left := s.recoveries + 1; ; left-- {
		epoch, advised := s.recoveryAdvised()
		if !advised {
			return
		}
		if left == 0 {
			s.Failf("after the recovery that it has advised, status says: %q", s.status().Problems)
		}
		s.recoverMaster(epoch)
	}
}

// removeUnknown is 'varve unknown --remove', if a recovered master counts such chunks.
func (s *site) removeUnknown() {
	if s.truth.st.Leapt() != 0 && s.status().Chunks.Unknown > 0 {
		_, err := order[wire.UnknownReply](s.tool, wire.AskUnknown, &wire.UnknownArgs{Remove: true})
		s.tool.expect(err, status.Again, status.Busy)
	}
}

// madeSince lists what the disks have of the files that owe nothing to those of an earlier ledger.
func (s *site) madeSince(then ledger) (list []piece) {
	for _, r := range s.ledger {
		if !slices.ContainsFunc(then, func(old *record) bool { return old.family == r.family }) {
			list = append(list, s.pieces(r)...)
		}
	}
	return list
}

// checkKept makes sure that a master does not delete by itself what it does not know.
func (s *site) checkKept(unknown []piece) {
	unknown = slices.DeleteFunc(unknown, func(p piece) bool { return p.h.version(p.id) == 0 }) // by an earlier order
	s.Sleep(strayTime)
	for _, p := range unknown {
		if p.h.version(p.id) == 0 {
			s.Failf("%s has deleted chunk %v, which the master does not know", p.h, p.id)
		}
	}
}

// goOn is the time after a backup. Files change, and the cluster codes, folds, clones and rebuilds.
func (s *site) goOn() {
	for range 1 + s.Rng.IntN(3) {
		switch s.Rng.IntN(6) {
		case 0:
			s.setClass(pick(s.world, s.ledger), s.anyClass(isCoded))
		case 1:
			h := pick(s.world, s.members(s.running()))
			s.awaitSafe()
			h.cutPower()
			s.Sleep(2 * noticed)
			h.powerOn()
		case 2: // one file is left with a chunk that it has shared, and writes it
			r := pick(s.world, s.ledger)
			last := s.snapshot(r)
			if s.One(2) {
				s.remove(r)
			} else {
				s.must("write", s.change(r))
			}
			s.must("write", s.change(last))
		default:
			s.work(1 + s.Rng.IntN(2))
		}
		if s.pause(); s.One(3) {
			s.awaitSafe()
		}
	}
}

// restoreBackup loses all masters, and recovers one from a backup. Now and then that is done twice.
func (s *site) restoreBackup() {
	if s.pause(); s.One(2) {
		s.awaitSafe()
	}
	i, b := s.leader(), s.backUp()
	b.masters, b.dirs = b.masters[i:i+1], b.dirs[i:i+1]
	for again := true; again; again = s.One(6) {
		s.goOn()
		b.ledger = s.ledger.since(b.ledger)
		unknown := s.madeSince(b.ledger)
		s.putBack(b)
		s.ledger = b.ledger.clone()
		s.recoverMaster(0)
		if s.followAdvice(); len(unknown) > 0 && s.One(3) {
			s.checkKept(unknown)
		}
		s.newFile(s.anyClass(anyForm), s.fileBlocks())
		s.checkFiles()
		s.removeSpoilt()
	}
}

// setBackMasters starts the masters from earlier copies of their directories, and lets a user at them. Then the
// operator finds the newer directories, or gives them up.
func (s *site) setBackMasters() {
	var trashed, leased *record
	if s.pause(); s.One(3) {
		trashed = s.trash(pick(s.world, s.ledger))
	} else if s.One(2) {
		leased = s.emptyFile(s.anyClass(isPlain))
		s.keepOpen(leased)
		s.must("write", s.write(leased, 0, s.fileBlocks()))
		s.Sleep(noticed)
	}
	old := s.backUp()
	if trashed != nil {
		s.untrash(trashed)
	}
	if leased != nil { // nothing is left under the number of its chunk
		s.setClass(leased, smallCode)
		s.awaitSafe()
	}
	if s.One(2) {
		s.newFile(s.anyClass(anyForm), s.fileBlocks())
	} else {
		s.setTrashTime(pick(s.world, s.ledger), 0) // a change of which the chunkservers may have no trace but its mark
	}
	s.goOn()
	s.Sleep(noticed)
	newer := s.backUp()
	s.ledger = s.ledger.since(old.ledger)
	s.putBack(old)
	for s.startMasters(); s.One(2); s.startMasters() { // each start raises the epoch
		for _, h := range s.masters {
			h.end()
		}
	}
	if _, advised := s.recoveryAdvised(); !advised {
		s.Failf("the masters are set back, and status says: %q", s.status().Problems)
	}
	s.useOldMaster()
	if trashed != nil {
		s.Sleep(trashTime * 1000 * seed.Ms)
	}
	if s.One(2) {
		s.putBack(newer)
		s.ledger = newer.ledger
		s.startMasters()
		if _, advised := s.recoveryAdvised(); advised {
			s.Failf("the masters have the newer directories again, and status says: %q", s.status().Problems)
		}
	} else if s.followAdvice(); trashed != nil {
		s.askTrash(wire.AskTrashPurge, trashed) // after a recovery it does not expire
	}
	s.newFile(s.anyClass(anyForm), s.fileBlocks())
}

// useOldMaster makes sure that a master which is behind shows no wrong bytes, and gives out no numbers.
func (s *site) useOldMaster() {
	for _, r := range s.ledger.clone() {
		r.lost = true
		s.checkFile(r)
	}
	if s.try(noticed, func(m *mount) error { _, err := s.create(m); return err }) == nil {
		s.Failf("a master that is set back makes a file")
	}
}

// trashTime is in seconds.
const trashTime = 3

// trash removes a file into the trash.
func (s *site) trash(r *record) *record {
	s.setTrashTime(r, trashTime)
	s.remove(r)
	return r
}

func (s *site) setTrashTime(r *record, seconds uint32) {
	s.must("set the trash time", s.try(patience, func(m *mount) error {
		return m.do(&wire.SetAttr{Ino: r.ino, Valid: wire.SetTrash, Trash: seconds}, &wire.AttrReply{}, nil)
	}))
}

func (s *site) askTrash(what string, r *record) {
	s.must(what, s.try(patience, func(m *mount) error {
		args := &wire.TrashWorkArgs{Ino: uint64(inode.Root), Inos: []uint64{uint64(r.ino)}}
		_, err := ask[wire.TrashWorkReply](m, what, args)
		return err
	}))
}

// untrash restores a file from the trash.
func (s *site) untrash(r *record) {
	s.askTrash(wire.AskTrashRestore, r)
	s.setTrashTime(r, 0)
	s.ledger = append(s.ledger, r)
}

// setBackServer starts a chunkserver from an earlier copy of its disk, made while a file was open for writing.
func (s *site) setBackServer() {
	s.awaitSafe()
	r := pick(s.world, s.ledger)
	s.keepOpen(r)
	s.must("write", s.change(r))
	at := s.stored(r)
	h := pick(s.world, s.members(at.holders()))
	earlier := h.disk.CrashClone(sim.Newest)
	for range 1 + s.Rng.IntN(3) {
		s.must("write", s.change(r))
	}
	if s.One(2) {
		s.work(1 + s.Rng.IntN(2))
	}
	switch s.Rng.IntN(4) {
	case 0: // it is still open
	case 1:
		s.remount()
	default:
		s.awaitSafe()
	}
	s.Notef("%s is set back", h)
	h.end(sim.Newest)
	h.disk = earlier
	s.pause()
	h.start()
	s.checkFiles()
	s.Sleep(noticed)
	if slices.Contains(s.ledger, r) && s.One(2) {
		s.must("write", s.change(r))
	}
}
