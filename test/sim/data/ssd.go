package data

import (
	"cmp"
	"io"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/engine/sim"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/test/sim/seed"
)

// ssd models the log on a chunkserver's SSD. With it, the disk of a serverHost stands for the hard disk and the log
// together, and the hard disk alone is an earlier copy of that. It catches up now and then, and whenever the store
// promises to wait for it.
type ssd struct {
	alone *sim.Disk // the hard disk; nil: the chunkserver has no log
	wait  *logWait  // nil: the disk has what its log had, or has discarded that
	lost  bool      // see segment.Ledger.LogLost

	absence *state.ServerAbsent // that the present leader has found in the changelog since the loss, or nil
}

// closed reports whether the disk does not serve yet.
func (d *ssd) closed() bool { return d.wait != nil || d.lost }

// unwrittenLeases finds the one case in which a chunk is rightly named as missing though it has lost nothing. It is fresh
// and leased, and was never written. A chunkserver has lost its log, and may have been the whole set: the leader has
// inherited the lease, or the cluster had no other chunkserver. All disks and the changelog would be the same if that
// one had acknowledged writes.
type unwrittenLeases struct {
	written, mayBeAlone, suspected map[chunk.ID]bool
}

// follow is told of an entry before it is applied. It ends the run when such a chunk is given up: programs expect no error.
func (u *unwrittenLeases) follow(w *world, op state.Op) {
	st := w.truth.st
	mayBeAlone := func(k state.ChunkInfo) bool {
		u.mayBeAlone[k.ID] = true
		return true
	}
	switch op := op.(type) {
	case *state.BeginTerm:
		st.Leases(mayBeAlone)
		for _, h := range w.servers {
			h.ssd.absence = nil
		}
	case *state.ServerSeen:
		if len(st.Servers()) == 1 {
			st.Leases(mayBeAlone)
		}
		if absence, ok := state.AbsenceOf(st, op.ID); ok {
			i := slices.IndexFunc(w.servers, func(h *serverHost) bool { return h.id == op.ID })
			w.servers[i].ssd.absence = &absence
		}
	case *state.LeaseDrop:
		k, _ := st.Chunk(op.Chunk)
		if k.Fresh && op.Version != 0 && u.mayBeAlone[k.ID] && u.suspected[k.ID] && !u.written[k.ID] {
			w.stats.SSDs.Undecidable++
			w.Failf("nobody can know that chunk %v was never written", k.ID)
		}
	}
}

// holdsUp is told of a disk that waits in peace for a log that is dead. It ends the run if that lasts, and a lease is the reason
// under which nothing was written: only the operator can decide then, and these worlds have none.
func (u *unwrittenLeases) holdsUp(h *serverHost) {
	w, wait := h.w, h.ssd.wait
	if wait.calm = cmp.Or(wait.calm, w.Now); w.Now-wait.calm < 5*sessionLease {
		return
	}
	w.truth.st.Leases(func(k state.ChunkInfo) bool {
		if u.mayBeAlone[k.ID] && len(w.holders(&k)) == 0 && k.Fresh && !u.written[k.ID] {
			w.stats.SSDs.Undecidable++
			w.Failf("nobody can know that chunk %v was never written", k.ID)
		}
		return true
	})
}

// suspect is told of the chunks for which a chunkserver makes empty copies.
func (u *unwrittenLeases) suspect(h *serverHost, ids []chunk.ID) {
	for _, id := range ids {
		if a := h.ssd.absence; a == nil || slices.Contains(a.Leases, id) {
			u.suspected[id] = true
		}
	}
}

// ssdFate is what a crash does to an SSD.
type ssdFate string

const (
	ssdMissing  ssdFate = "is missing"                   // or is another server's, or recognisably outdated
	ssdLate     ssdFate = "is late"                      // or slow, or is found under another name
	ssdOutdated ssdFate = "is outdated, and looks right" // only the other copies can tell
)

// SSDStats counts what has happened to SSDs.
type SSDStats struct {
	Failed, Missing, Outdated int // while their chunkservers ran; and the fates of crashes
	Late, Replayed            int // SSDs, and those for which a running chunkserver has waited
	Confirmed, Forced         int // logs that the master has discarded by itself, and for the operator
	Discarded, Named          int // copies, and files
	Undecidable               int // runs that unwrittenLeases has ended
}

func (s *SSDStats) add(o *SSDStats) {
	s.Failed, s.Missing, s.Outdated = s.Failed+o.Failed, s.Missing+o.Missing, s.Outdated+o.Outdated
	s.Late, s.Replayed, s.Confirmed, s.Forced = s.Late+o.Late, s.Replayed+o.Replayed, s.Confirmed+o.Confirmed, s.Forced+o.Forced
	s.Discarded, s.Named, s.Undecidable = s.Discarded+o.Discarded, s.Named+o.Named, s.Undecidable+o.Undecidable
}

// RunWithSSDs is a run whose chunkservers have SSDs and lose them: a site (ssdsite.go), or a world of programs and faults.
func RunWithSSDs(n uint64, trace io.Writer) (Stats, error) {
	if n%3 != 0 {
		return playSite(n, trace, (*site).drawSSDs)
	}
	stats, err := play(n, trace, func(w *world) {
		w.draw(1)
		w.unwritten = &unwrittenLeases{map[chunk.ID]bool{}, map[chunk.ID]bool{}, map[chunk.ID]bool{}}
		p := &w.plan
		p.ssds, p.servers, p.goal, p.pause = true, 3+w.Rng.IntN(2), uint8(2+w.Rng.IntN(2)), 3*p.pause
		if n%2 == 0 {
			p.far, p.others, p.mounts = true, 6, 2+w.Rng.IntN(2)
		}
		w.start()
		p.lateSSDs = true
		w.After(1500*seed.Ms, w.loseAnySSD)
	})
	if stats.SSDs.Undecidable > 0 {
		err = nil
	}
	return stats, err
}

// useSSD is called when a process has opened its store.
func (s *server) useSSD() {
	if !s.w.plan.ssds || s.h.ssd.wait != nil {
		return
	}
	s.h.ssd.alone = s.h.disk.CrashClone(sim.Oldest) // the log was replayed
	var catchUp func()
	catchUp = func() {
		_ = s.flushed(nil)
		s.After(s.w.Between(0, 3000*seed.Ms), catchUp)
	}
	s.After(s.w.Between(0, 3000*seed.Ms), catchUp)
}

// flushed follows a call of the store that has waited for the hard disk, and returns its error.
func (s *server) flushed(err error) error {
	if ssd := &s.h.ssd; ssd.alone != nil {
		ssd.alone = s.h.disk.CrashClone(sim.Oldest)
	}
	return err
}

// failSSD has the SSD of a running chunkserver fail. That goes on without it until its next start.
func (h *serverHost) failSSD() {
	h.w.Notef("the SSD of %s fails", h)
	h.w.stats.SSDs.Failed++
	h.ssd.alone = nil
}

// crashWith ends the process, and takes away what only the log has had.
func (h *serverHost) crashWith(fate ssdFate) {
	w := h.w
	w.Notef("%s crashes, and its SSD %s", h, fate)
	if h.end(sim.Newest); h.ssd.alone == nil {
		return
	}
	if fate == ssdOutdated {
		h.disk, h.ssd.alone = h.ssd.alone, nil
		w.stats.SSDs.Outdated++
	} else {
		h.withholdLog(fate)
	}
}

// loseAnySSD takes an SSD away, and comes back. A crash takes one only while each chunk is durable elsewhere, too.
func (w *world) loseAnySSD() {
	if w.Calm {
		return
	}
	w.After(w.Between(0, 400*seed.Ms), w.loseAnySSD)
	switch h := w.anyServer(); {
	case h.run == nil || h.ssd.alone == nil || len(w.files) == 0:
	case w.One(10):
		h.failSSD()
	case w.One(8) && w.whole():
		w.blackout()
	case w.needsNothingOf(h):
		h.crashWith(ssdMissing)
		w.later(h.start)
		w.crisis()
	}
}

// whole reports whether no chunkserver lacks its log.
func (w *world) whole() bool {
	return !slices.ContainsFunc(w.servers, func(h *serverHost) bool { return h.ssd.closed() })
}

// needsNothingOf reports whether all chunkservers serve, and others have each chunk of one at the same version.
func (w *world) needsNothingOf(h *serverHost) bool {
	ok := len(w.cuts) == 0 && !slices.ContainsFunc(w.servers, func(o *serverHost) bool { return o.run == nil }) && w.whole()
	w.truth.st.Chunks(func(k state.ChunkInfo) bool {
		holders := w.holders(&k)
		ahead := slices.ContainsFunc(w.servers, func(o *serverHost) bool { return o.version(k.ID) > k.Version })
		ok = ok && !ahead && (len(holders) > 1 || k.Lease == 0 && !slices.Contains(holders, h))
		return ok
	})
	return ok
}

// discardSuspects does for a disk that has lost its log what package chunkd does. Until then the disk is being opened.
func (s *server) discardSuspects() {
	s.awaitLog()
	for ; s.h.ssd.lost; s.w.Sleep(s.w.Between(10*seed.Ms, 60*seed.Ms)) {
		if h := (auditHost{orderHost{server: s, conn: s.leader}}); h.conn != nil && h.conn.Err() == nil {
			n, _ := replica.DiscardSuspects(lostLogDisk{orderDisk{s}, s.ledger()}, h.Ask) // what fails is tried again
			s.w.stats.SSDs.Discarded += n
			s.kick()
		}
	}
}

// lostLogDisk is the store as a replica.LostLogDisk.
type lostLogDisk struct {
	orderDisk
	replica.Ledger
}

func (d lostLogDisk) Writer() chunk.Server { return d.h.id }

func (d lostLogDisk) MakeEmpty(ids []chunk.ID) error {
	if u := d.w.unwritten; u != nil {
		u.suspect(d.h, ids)
	}
	d.yield()
	return d.flushed(segment.Repair{Store: d.store.Store}.MakeEmpty(ids))
}

func (d lostLogDisk) ClearLogLost() error {
	d.w.crisis()
	d.yield()
	d.w.Notef("%s has discarded the copies that may lack writes", d.h)
	d.h.ssd.lost = false
	return nil
}

// stampedLedger is the ledger of a store whose stamp is on the hard disk.
type stampedLedger struct {
	segment.Ledger
	s *server
}

func (s *server) ledger() replica.Ledger {
	return stampedLedger{segment.Ledger{Store: s.store.Store}, s}
}

func (l stampedLedger) SetStamp(stamp uint32) error { return l.s.flushed(l.Ledger.SetStamp(stamp)) }
