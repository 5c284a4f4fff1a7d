package writeback

import (
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// shell is what package client knows of the file beside the machine.
type shell struct {
	size, mtime int64
	clock       int64 // the last time of a write
	copies      int   // that a chunk should have
	w           bool  // W is held
	alive       bool  // so is the session's lease
	revoked     bool  // W is being given back
	frozen      bool  // a truncation has the file for itself
	closed      bool
	queued      bool // the background looks at it
	finished    bool // the user has done all that he wanted
	asked       int  // requests to the master
	served      int
	replied     int
}

// call is the way to the master: requests wait for the session, and keep their order.
func (s *sim) call() {
	s.asked++
	mine := s.asked
	for s.others(); !s.alive || mine != s.served+1; {
		s.sleep(1e6)
	}
	s.served, s.running.call = mine, mine
}

// reply is the way back. Answers keep their order, too.
func (s *sim) reply() {
	for s.others(); s.running.call != s.replied+1; {
		s.sleep(1e6)
	}
	s.replied++
}

// work carries out the steps of a chunk.
func (s *sim) work(w *Chunk) {
	for {
		s.effects()
		prompt := w.Prompt()
		st := w.Next(s.now)
		if prompt && st.Do != Send && st.Do != Rest {
			panic("BUG: the step of a prompt chunk waits")
		}
		switch st.Do {
		case Rest:
			return
		case Pause:
			s.sleep(st.For)
		case AskLease:
			s.call()
			locs, err := s.m.lease(w.Index())
			s.logf("lease of chunk %d: %v %v", w.Index(), locs, err)
			s.reply()
			s.others()
			w.Granted(s.now, &st, locs, err)
		case Regain:
			s.regain()
		case Send:
			s.send(w, &st)
		case Probe:
			s.others()
			unreached := make(map[chunk.Server]error)
			for _, r := range st.Replicas {
				if _, err := s.m.server(r.Server).dial(); err != nil {
					unreached[r.Server] = err
				}
			}
			w.Probed(s.now, &st, unreached, false)
		case Drop:
			s.call()
			locs, err := s.m.drop(&st.Loc, st.Failed, st.Whole)
			s.logf("drop %v of chunk %d: %v %v", st.Failed, w.Index(), locs, err)
			s.reply()
			s.others()
			w.Dropped(s.now, &st, locs, err)
		case Hide, AskParts, Seal:
			s.ask(w, &st)
		case WriteParts:
			s.writeParts(w, &st)
		}
	}
}

// send sends the extents of a step.
func (s *sim) send(w *Chunk, st *Step) {
	s.others()
	conns, known := make([]*conn, len(st.Loc.Replicas)), make([]Conn, len(st.Loc.Replicas))
	errs := make([]error, len(conns))
	for i, r := range st.Loc.Replicas {
		if conns[i], errs[i] = s.m.server(r.Server).dial(); errs[i] == nil {
			known[i] = conns[i]
		}
	}
	w.Connected(st, known, !slices.ContainsFunc(conns, func(c *conn) bool { return c == nil || c.at.old }))
	s.others()
	for _, e := range st.Extents {
		s.logf("send %d+%d %v of chunk %d, sync %v, chained %v, note %v", e.Off, e.Len, e.kind, w.index, e.Sync, e.Chained, e.Note)
		for i, r := range st.Loc.Replicas {
			done := func(err error) {
				s.logf("%v answers %d+%d of chunk %d: %v", r.Server, e.Off, e.Len, w.index, err)
				w.Answered(s.now, e, st.Round, r.Server, err)
			}
			if errs[i] == nil && conns[i].err != nil {
				errs[i] = conns[i].err
			}
			if errs[i] != nil {
				done(errs[i])
			} else {
				conns[i].queue = append(conns[i].queue, s.order(st, e, w.index, i, done))
			}
			if e.Chained {
				break
			}
		}
	}
	s.others()
}

// order is the request for one extent to one replica, and those behind it in a chain.
func (s *sim) order(st *Step, e *Extent, index uint32, i int, done func(error)) *request {
	what, note := imageOf(index, e), e.Note
	to := st.Loc.Replicas[i : i+1]
	if e.Chained {
		to = st.Loc.Replicas
	}
	return &request{done: done, do: func() error {
		if imageOf(index, e) != what {
			s.fail("bytes have changed in flight")
		}
		for _, r := range to {
			v := s.m.server(r.Server)
			if v.down {
				return status.Errorf(status.Closed, "%v is down", v.id)
			}
			if err := v.write(&st.Loc, st.Create, what, e.Sync, note); err != nil {
				return err
			}
		}
		return nil
	}}
}

// harden makes what was accepted durable.
func (s *sim) harden() {
	for _, h := range s.f.Accepted() {
		s.hardenChunk(h)
	}
}

func (s *sim) hardenChunk(h Hardening) {
	errs, left := make([]error, len(h.Conns)), len(h.Conns)
	for i, known := range h.Conns {
		c, _ := known.(*conn)
		done := func(err error) { errs[i], left = err, left-1 }
		if c == nil || c.err != nil {
			done(status.Closed)
			continue
		}
		c.queue = append(c.queue, &request{done: done, do: func() error {
			k := c.at.copies[h.Loc.Chunk]
			if k == nil {
				return status.NoChunk
			}
			k.sync()
			return nil
		}})
	}
	for left > 0 {
		s.others()
	}
	s.logf("chunk %d is durable: %v", h.Chunk.index, errs)
	h.Hardened(errs)
}

func (s *sim) flush() {
	stamp := s.f.Stamp()
	if mine := s.f.Flush(); mine != nil {
		s.work(mine)
	}
	for !s.f.Settled(stamp) {
		s.await()
	}
}

func (s *sim) flushDurable() {
	for stamp := s.f.Stamp(); ; {
		s.flush()
		if s.f.Durable(stamp) {
			return
		}
		s.others()
		s.harden()
	}
}

// sync returns when everything is durable and known to the master.
func (s *sim) sync(datasync bool) error {
	for {
		for s.f.Stranded() {
			s.await()
		}
		losses := s.f.Losses()
		err := s.syncOnce(datasync)
		if err != nil && status.CodeOf(err) != status.NoLease || err == nil && losses == s.f.Losses() {
			return err
		}
	}
}

func (s *sim) syncOnce(datasync bool) error {
	s.f.Synced()
	for range 1000 {
		if err := s.persist(datasync); err != nil || s.f.Counted() {
			return err
		}
	}
	s.fail("a sync does not get on")
	return nil
}

func (s *sim) persist(datasync bool) (err error) {
	is := s.news()
	noted := s.f.SyncLast(is, s.noteCopies())
	pending := !noted && !datasync && s.w && s.f.ClaimTimes(uint64(s.size))
	if pending {
		s.spawn("times", func() {
			err = s.commit(CommitNews)
			pending = false
		})
	}
	s.flushDurable()
	for pending {
		s.others()
	}
	for err == nil {
		switch s.f.Awaits(datasync, is) {
		case ForNothing:
			return nil
		case ForClaim:
			s.await()
		case ForCommit:
			s.f.Claim()
			return s.commit(CommitNews)
		}
	}
	return err
}

// news is what the file is, and noteCopies whether the chunkservers may keep that for the master.
func (s *sim) news() wire.Note { return wire.Note{Size: uint64(s.size), Mtime: s.mtime} }

func (s *sim) noteCopies() int {
	if !s.w || !s.alive || s.revoked || s.frozen || s.mtime > s.clock {
		return 0
	}
	return s.copies
}

// endNotes ends the leases whose notes say more than the file is to become. It is claimed, before and after.
func (s *sim) endNotes(is wire.Note) {
	for f := &s.f; s.w && f.Outgrown(is); {
		s.flushDurable()
		for !f.AtRest() {
			s.await()
		}
		_ = s.commit(CommitAll)
		for f.Stranded() || !f.Claim() {
			s.await()
		}
	}
}

// date sets the time of writing.
func (s *sim) date(mtime int64) {
	f, is := &s.f, wire.Note{Size: uint64(s.size), Mtime: mtime}
	s.logf("the time of writing is set to %d", mtime)
	if !f.Stranded() && !f.Outgrown(is) {
		s.seq++
		s.dated(mtime)
		f.Set(s.now, 0, false, 0)
		return
	}
	for f.Stranded() || !f.Claim() {
		s.await()
	}
	s.frozen = true
	s.endNotes(is)
	s.call()
	s.m.mtime = mtime
	s.seq++
	s.times = []version{{s.seq, mtime}}
	s.reply()
	s.mtime = mtime
	f.Timed(mtime)
	f.Unclaim()
	s.frozen = false
}

// commit sends a Commit for the file, which is claimed.
func (s *sim) commit(how How) error {
	f := &s.f
	defer f.Unclaim()
	m := &wire.CommitFile{Size: uint64(s.size), Mtime: s.mtime, DropW: how == CommitIdle && s.closed && !s.revoked}
	if !s.w || !f.Compose(s.now, how, s.closed, m) {
		return nil
	}
	s.call()
	err := s.m.commit(m)
	size, mtime := s.m.size, s.m.mtime
	s.logf("commit %d of %d bytes, trimmed %v, ended %v, W %v: %v", how, m.Size, m.Trimmed, m.Ended, !m.DropW, err)
	s.reply()
	if m.DropW || err != nil {
		s.w = false
	}
	f.Committed(s.now, m, err)
	if err != nil {
		return err
	}
	f.Told(m, uint64(size), mtime, uint64(s.size))
	f.Unclaim()
	s.learn(size, mtime)
	return nil
}

// survey asks how much of the chunks is filled that may have holes.
func (s *sim) survey(how How) {
	list, asked := s.f.Survey(s.now, how, s.closed), s.now
	if len(list) > 0 {
		s.others()
		s.f.Surveyed(asked, list, make([]uint32, len(list)))
	}
}

// learn takes over what the master says of the file, where nothing newer is here.
func (s *sim) learn(size, mtime int64) {
	if s.f.Learn(uint64(size), mtime, true) {
		if s.elsewhere {
			s.taken()
		}
		if size != s.size {
			s.fail("the file has %d bytes, and the master may say %d", s.size, size)
		}
		s.mtime = mtime
	}
}

// regain asks for W again after it was lost with unwritten data.
func (s *sim) regain() {
	f := &s.f
	s.call()
	s.m.w = true
	size, mtime := s.m.size, s.m.mtime
	s.reply()
	s.w = s.w || s.m.w
	s.others()
	there := true
	for index := range f.Left() {
		k := s.m.chunks[index]
		there = there && k != nil && f.Survives(k.loc)
	}
	if !f.Stranded() {
		return
	}
	if !s.w {
		s.sleep(PauseMin)
		return
	}
	if f.RegainedW(uint64(size), mtime, there) {
		s.logf("what was stranded is written after all")
		if s.elsewhere {
			s.fail("what another mount has changed is written over")
		}
		return
	}
	s.taken()
}

// truncate sets the size of the file at the master, down or up.
func (s *sim) truncate(to int) {
	f, size := &s.f, marks[to]
	for f.Stranded() || !f.Claim() {
		s.await()
	}
	s.frozen = true
	s.endNotes(wire.Note{Size: uint64(size), Mtime: s.clock + 1})
	f.CutTo(uint64(size))
	for !f.BeginCut() {
		s.await()
	}
	s.call()
	s.clock = max(s.clock, s.mtime) + 1
	s.mtime = s.clock
	s.m.truncate(size, s.mtime)
	s.cutAt(to)
	s.logf("the master cuts at %d", size)
	s.reply()
	s.size = size
	f.WasCut(s.now, uint64(size), uint64(size), s.mtime)
	f.Unclaim()
	f.Learn(uint64(size), s.mtime, true)
	s.frozen = false
	f.say(Wake)
}

// giveBack tells the master everything and gives W back.
func (s *sim) giveBack() {
	f := &s.f
	for !f.Stranded() && f.Pending() {
		f.Push()
		for stamp := f.Stamp(); !f.Stranded() && !f.Settled(stamp); {
			s.await()
		}
		s.harden()
		for !f.Stranded() && f.Claimed() {
			s.await()
		}
		if !f.Stranded() && f.AtRest() && f.Claim() {
			s.survey(CommitAll)
			_ = s.commit(CommitAll)
		}
		s.sleep(1e6)
	}
}

// background looks after the file while there is something to do.
func (s *sim) background() {
	for {
		s.sleep(100e6)
		if !s.queued {
			continue
		}
		f := &s.f
		v := View{W: s.w, Frozen: s.frozen, Closed: s.closed && !s.revoked, Pressed: s.wild(10), Hurried: s.rnd.IntN(2) == 0}
		switch need := f.Look(s.now, v); need {
		case NeedNothing:
			s.queued = false
		case NeedDurable:
			f.Hardening(true)
			s.spawn("hardening", func() {
				s.harden()
				f.Hardening(false)
			})
		case NeedCommit:
			f.Claim()
			s.spawn("idle", func() {
				s.harden()
				s.survey(CommitIdle)
				_ = s.commit(CommitIdle)
			})
		case NeedOwn:
			f.Claim()
			s.spawn("own", func() {
				s.flushDurable()
				_ = s.commit(CommitNews)
			})
		case NeedSize:
			f.Claim()
			s.spawn("size", func() { _ = s.commit(CommitNews) })
		case NeedW:
			f.Claim()
			s.spawn("regain", func() {
				s.regain()
				f.Unclaim()
			})
		}
	}
}
