package writeback

import (
	"bytes"
	"maps"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/mount/layout"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Pauses between two attempts double from PauseMin to PauseMax, in nanoseconds.
const (
	PauseMin int64 = 20e6
	PauseMax int64 = 1e9
)

const (
	// maxRecoveries is how often a replica that answers again after a lost connection is
	// given everything once more, before the master is asked to drop it.
	maxRecoveries = 3
	// GoneFor is 30 s in nanoseconds.
	//
	// Deprecated: only Config.Patience bounds the wait for chunkservers.
	GoneFor = layout.GoneFor
	// maxDenied bounds how often in a row a master denies a lease for lack of the W that it has just granted. It is no
	// time, since the network may be down for any part of that.
	maxDenied = 500
)

// stage is how far the recovery of a chunk's replicas is.
type stage uint8

const (
	watching stage = iota // nothing was decided about a failure, if there is one
	probing               // it has to be found out which replicas answer
	dropping              // the master has to drop some
)

// recovery brings the replicas to the same bytes again after some did not take a
// write: those that can't are dropped by the master, the others are sent all
// that is not known to be durable.
type recovery struct {
	broken map[chunk.Server]error // replicas that failed since the round began
	stage  stage
	hasty  bool           // others can go on without a replica that answers again and again
	wait   int64          // before the next Probe, if nobody can be reached
	failed []chunk.Server // those to be dropped
	raised bool           // a Drop has failed, and may have left copies ahead of the lease

	// In a row, without a success:
	tries   int
	denied  int           // leases, for lack of W
	since   int64         // 0: all is well
	doubted chunk.Version // the lease was asked for anew because no replica took this version

	refused []byte // a bound token for which another one is to be asked; see wire.Lease.Refused

	pause int64 // to be made before the next step
	why   string
	err   error
}

// calm forgets the failures of a round.
func (r *recovery) calm() { r.broken, r.failed, r.stage, r.raised = nil, nil, watching, false }

func (r *recovery) succeeded() { r.tries, r.denied, r.since, r.doubted = 0, 0, 0, 0 }

// recover is Next for a chunk of which some replicas may lack what was sent, while nothing is
// in flight and the lease is held. Rest: there is nothing to be sent again.
func (w *Chunk) recover(now int64) Step {
	r := &w.recovery
	if len(r.broken) == 0 {
		return w.resend(now)
	}
	switch r.stage {
	case dropping:
		return Step{Do: Drop, Loc: w.loc, Failed: r.failed, Whole: w.whole(), Durable: w.use == solid, Round: w.round}
	case watching:
		if r.since == 0 {
			r.since = now
		}
		r.tries++
		// Impatience is for when others can go on. After a Drop that has failed they may be gone for good.
		r.hasty = r.tries > maxRecoveries && len(r.broken) < len(w.loc.Replicas) && !r.raised
		r.stage, r.wait = probing, PauseMin
		if r.tries > 1 {
			return w.backOff()
		}
	}
	s := Step{Do: Probe, Loc: w.loc, Round: w.round, broken: maps.Clone(r.broken)}
	for _, to := range w.loc.Replicas {
		if err, ok := s.broken[to.Server]; ok && silent(err) {
			s.Replicas = append(s.Replicas, to)
		}
	}
	return s
}

// backOff is the pause before another attempt at recovery. The log is told when the attempts have doubled.
func (w *Chunk) backOff() Step {
	r := &w.recovery
	s := Step{Do: Pause, For: min(PauseMin<<min(r.tries-2, 6), PauseMax)}
	for _, to := range w.loc.Replicas {
		if err := r.broken[to.Server]; err != nil && r.tries > maxRecoveries && r.tries&(r.tries-1) == 0 {
			s.Why, s.Err = "writes fail again and again", err
		}
	}
	return s
}

// whole says whether sent has every byte that a replica was ever given, so that resend makes a complete copy on a
// chunkserver that has none.
func (w *Chunk) whole() bool {
	return w.fresh && len(w.sent) > 0 && w.canResend()
}

// canResend says whether sent has every write of the lease.
func (w *Chunk) canResend() bool {
	return w.use < solid && !w.torn && w.loc.Chunk != w.f.forgot[w.index]
}

// WriteSet describes the last lease of the chunk for a new leader; nil: it has had none.
func (w *Chunk) WriteSet() *wire.WriteSet {
	if len(w.loc.Replicas) == 0 {
		return nil
	}
	set := &wire.WriteSet{Chunk: w.loc.Chunk, Version: w.loc.Version, Resends: w.whole() || !w.fresh && w.canResend()}
	for _, r := range w.loc.Replicas {
		set.Servers = append(set.Servers, r.Server)
	}
	return set
}

// forgetUse is called before the chunk forgets how far it was written. The master may grant a lease that has not ended
// once more, and then the chunk looks as fresh as one that has no bytes.
func (w *Chunk) forgetUse() {
	if w.use < begun {
		return
	}
	if w.loc.Chunk == 0 { // the lease has ended
		delete(w.f.forgot, w.index)
		return
	}
	if w.f.forgot == nil {
		w.f.forgot = make(map[uint32]chunk.ID)
	}
	w.f.forgot[w.index] = w.loc.Chunk
}

// resend sends all again that is not known to be durable.
func (w *Chunk) resend(now int64) Step {
	if s := w.hide(&w.sent); s.Do != Rest {
		return s
	}
	w.again = false
	if len(w.sent) == 0 {
		return Step{}
	}
	if w.loc.Valid < chunk.Size && !w.trimming() {
		w.sent = slices.Insert(w.sent, 0, w.trim(now)) // before what it must not cut
	}
	w.relocate()
	for _, e := range w.sent {
		e.Chained, e.Note = false, nil // what has failed may have been the note
		w.depart(e)
	}
	s := w.send(now, slices.Clone(w.sent))
	s.Again = true
	return s
}

func (w *Chunk) trimming() bool {
	return slices.ContainsFunc(w.sent, func(e *Extent) bool { return e.kind == trim })
}

// trim makes the bytes behind Valid zeros.
func (w *Chunk) trim(now int64) *Extent {
	return &Extent{Off: w.loc.Valid, Len: chunk.Size - w.loc.Valid, kind: trim, stamp: w.f.stamp, born: now}
}

// Probed takes what has come of a Probe: why replicas could not be reached or are to be left. It may name any replica
// of Loc. The last argument has no effect.
func (w *Chunk) Probed(now int64, s *Step, unreached map[chunk.Server]error, _ bool) {
	r := &w.recovery
	if s.Round != w.round {
		return // the lease was lost meanwhile
	}
	failed, renew := w.verdict(s, unreached)
	late := now-r.since > w.f.cfg.Patience
	switch {
	case renew && !late && s.tokenRefused() && !s.late() && !r.raised: // nothing speaks against the lease
		w.askAnew()
		r.refused = s.Loc.Token
	case renew && r.doubted == s.Loc.Version:
		// The lease that was asked for anew is refused, too: the copies are ahead
		// of it, because the answer to an order of the master was lost.
		r.doubted = 0
		for _, to := range s.Loc.Replicas {
			failed = append(failed, to.Server)
		}
		r.stage, r.failed = dropping, failed
	case renew && late:
		w.fail(status.Errorf(status.IO, "inode %d chunk %v: no replica takes writes", w.f.ino, s.Loc.Chunk))
	case renew:
		r.doubted = s.Loc.Version
		w.askAnew()
	case len(failed) == 0 && (s.late() || r.raised):
		// None is to be dropped, but all get a new version, which keeps out what is still on its way.
		r.stage, r.failed = dropping, nil
	case len(failed) == 0:
		r.calm()
		w.again = true
	case len(failed) == len(s.Loc.Replicas) && allFull(s) != nil:
		w.fail(allFull(s))
	case len(failed) < len(s.Loc.Replicas) || late:
		r.stage, r.failed = dropping, failed
	case s.readOnly(): // waiting is of no use: the master has the chunk copied elsewhere
		r.stage, r.failed = dropping, failed
	case r.wait == PauseMax: // they may have other addresses by now
		w.askAnew()
	default: // nobody can be reached: they may all be restarting
		r.pause, r.wait = r.wait, min(2*r.wait, PauseMax)
	}
}

// Renew asks for another token, since a read was refused with this one. Reads of a leased chunk use the lease's token,
// and nothing may end the lease meanwhile: a truncation waits for them. Writes that are under way meet the same refusal.
func (w *Chunk) Renew(token []byte) {
	if w.lease != held || !wire.IsBound(token) || !bytes.Equal(token, w.loc.Token) ||
		w.working || w.flying > 0 || w.unsound() || w.f.claim == cutting {
		return
	}
	w.askAnew()
	w.recovery.refused = token
	w.start()
}

// askAnew gives up a lease that is of no use, for another one.
func (w *Chunk) askAnew() {
	untold := w.lease == held && w.untold()
	w.lose()
	w.again = true
	if untold {
		w.lease = renewing // readers wait for the next one: by the master's word they would get zeros
	}
}

// silent says whether a replica has not answered, rather than refused.
func silent(err error) bool {
	switch status.CodeOf(err) {
	case status.Closed, status.Timeout, status.Interrupted:
		return true
	}
	return false
}

// late says whether writes may still reach a replica that were given up: it was stopped or cut off, and has not ended the
// connection itself. It may find them in its kernel, or another replica may pass them on.
func (s *Step) late() bool { return s.refusal(status.Timeout) != nil }

// tokenRefused says whether a replica wants a newer token of a mount with a credential.
func (s *Step) tokenRefused() bool {
	return wire.IsBound(s.Loc.Token) && (s.refusal(status.BadToken) != nil || s.refusal(status.OldEpoch) != nil)
}

// LockedOut is the error with which a replica of a Probe has refused the key of Loc.Token for good, or nil.
func (s *Step) LockedOut() error { return s.refusal(status.LockedOut) }

// refusal is an error with this code that a replica has answered, or nil.
func (s *Step) refusal(code status.Code) error {
	for _, err := range s.broken {
		if status.CodeOf(err) == code {
			return err
		}
	}
	return nil
}

// readOnly says whether a replica is on a disk that is mounted read-only.
func (s *Step) readOnly() bool { return s.refusal(status.ReadOnly) != nil }

// verdict tells which of the broken replicas are to be dropped. renew: the
// lease itself is no longer good.
func (w *Chunk) verdict(s *Step, unreached map[chunk.Server]error) (failed []chunk.Server, renew bool) {
	behind := 0
	for _, to := range s.Loc.Replicas {
		switch status.CodeOf(s.broken[to.Server]) {
		case status.StaleVersion, status.NoLease, status.NoChunk:
			behind++
		case status.BadToken, status.OldEpoch, status.LockedOut:
			return nil, true
		}
	}
	if behind == len(s.Loc.Replicas) {
		return nil, true // they cannot all be wrong
	}
	for _, to := range s.Loc.Replicas {
		err, ok := s.broken[to.Server]
		if ok && silent(err) {
			if why, out := unreached[to.Server]; out {
				err = why
			} else if !w.recovery.hasty {
				continue
			}
		} else if !ok {
			err, ok = unreached[to.Server] // behind the head of a chain
		}
		if ok {
			failed = append(failed, to.Server)
			w.f.out = append(w.f.out, Effect{Do: Refused, Chunk: w, Replica: to, Err: err})
		}
	}
	return failed, false
}

// allFull returns the error to report when every replica is out of space.
func allFull(s *Step) error {
	var full error
	for _, to := range s.Loc.Replicas {
		err := s.broken[to.Server]
		if status.CodeOf(err) != status.NoSpace {
			return nil
		}
		full = err
	}
	return full
}

// Dropped takes the master's answer to a Drop: where the chunk is now.
func (w *Chunk) Dropped(now int64, s *Step, chunks []wire.ChunkLoc, err error) {
	r := &w.recovery
	if s.Round != w.round {
		return // the lease was lost meanwhile
	}
	r.stage, r.failed = watching, nil
	switch code := status.CodeOf(err); code {
	case status.OK:
		if len(chunks) != 1 || len(chunks[0].Replicas) == 0 {
			w.fail(status.Errorf(status.IO, "inode %d chunk %d: no replica is left", w.f.ino, w.index))
			return
		}
		loc := chunks[0]
		loc.Index = w.index
		w.locate(loc)
		w.relocate()
		w.notes.kept = wire.Note{} // there are fewer copies of it: the master is to learn it soon
		w.f.since = min(w.f.since, now-w.f.cfg.MaxDirty)
		w.again = true
	case status.Stale, status.NotFound:
		w.f.say(Bury)
	case status.NoLease, status.NoChunk, status.StaleVersion, status.Again: // NoChunk is NoLease from a master of 0.4.0
		w.askAnew()
	default:
		away := code == status.NoServers || code == status.Busy || code == status.Timeout
		if !away || now-r.since > w.f.cfg.Patience {
			w.fail(err)
			return
		}
		r.raised = true // the replicas are looked at again, after a pause
		w.f.out = append(w.f.out, Effect{Do: Waiting, Chunk: w, Err: err})
	}
}
