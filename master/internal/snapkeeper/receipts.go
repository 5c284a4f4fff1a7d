package snapkeeper

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/delta"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Each step follows from the state and the receiver's goal alone. So either side may be killed at any time.

const (
	sweepStep = 2048
	smallFile = 256 << 10
	// spareSnaps is the room that a receipt leaves, so that it can be rolled back and the mirror promoted.
	spareSnaps = 8
)

// attempted returns the mirror of a request, if that belongs to its current attempt.
func (m *Mirrors) attempted(q *Request, attempt uint64) (*state.MirrorInfo, error) {
	if !m.mirrors.Current(state.Attempt{Root: q.Dir, Number: attempt}, q.Session) {
		return nil, ErrFenced
	}
	info, _ := m.mirrors.Get(q.Dir)
	return &info, nil
}

// afterLeases passes on the error of an op. If that has met a lease, it waits until the op is worth another try.
func (m *Mirrors) afterLeases(dir inode.Ino, err error, done func(error)) {
	if status.CodeOf(err) == status.Again {
		m.settle(dir, done)
	} else {
		done(err)
	}
}

// Step answers wire.AskMirrorStep.
func (m *Mirrors) Step(q *Request, args *wire.MirrorStepArgs, answer func(*wire.MirrorStep, error)) {
	var op state.Op
	var before state.MirrorInfo
	plan := func(pipeline.Pending) (_ state.Op, err error) {
		before, _ = m.mirrors.Get(q.Dir)
		op, err = m.nextStep(q, args)
		return op, err
	}
	ends := func() bool {
		info, _ := m.mirrors.Get(q.Dir)
		return m.mirrors.Swept(&info) || args.Goal == wire.MirrorPromote
	}
	m.k.submit(m.k.root(q.Dir), touchIf(q.Dir, ends), plan, func(_ *state.Result, err error) {
		step := &wire.MirrorStep{Done: op == nil, Records: before.Receipt.Start.Records, Newest: m.snapInfo(before.Newest)}
		if err == nil {
			m.recordStep(q, op, &before)
		}
		m.afterLeases(q.Dir, err, func(err error) { answer(step, err) })
	})
}

func (m *Mirrors) recordStep(q *Request, op state.Op, before *state.MirrorInfo) {
	k := m.k
	old, _ := k.snaps.Get(before.Newest)
	switch op.(type) {
	case *state.PromoteMirror:
		k.root(q.Dir).progress = wire.MirrorProgress{}
		k.record(wire.EventMirrorPromoted, q.Dir, q.By, old.Name)
	case *state.CommitReceipt:
		if s, _ := k.snaps.Get(m.mirrors.Newest(q.Dir)); before.Receipt.To != 0 && s.Original() != old.Original() {
			k.record(wire.EventMirrorSetBack, q.Dir, q.By, fmt.Sprintf("from %s to %s", old.Name, before.Receipt.Snap.Name))
		} else if len(s.Lost) > len(old.Lost) {
			k.record(wire.EventMirrorFailed, q.Dir, "", fmt.Sprintf("%s; files that the source cannot read: %d", s.Name, len(s.Lost)))
		}
	}
}

// nextStep returns nil at the goal.
func (m *Mirrors) nextStep(q *Request, args *wire.MirrorStepArgs) (state.Op, error) {
	if _, exists := m.mirrors.Get(q.Dir); !exists && args.Goal == wire.MirrorPromote {
		return nil, nil
	}
	info, err := m.attempted(q, args.Attempt)
	if err != nil {
		return nil, err
	}
	switch newest, _ := m.k.snaps.Get(info.Newest); {
	case args.Goal == wire.MirrorBegin:
		return m.begin(info, args)
	case args.Goal == wire.MirrorCommit && receives(info, &args.Header):
		if m.mirrors.Swept(info) {
			err = m.host.CheckQuota(q.Dir)
		}
		return m.commit(info, args.Name), err
	case args.Goal == wire.MirrorCommit && newest.UUID == args.Header.Snap.UUID:
		return nil, nil
	case args.Goal == wire.MirrorAbort:
		return m.rollBack(info, info.Newest)
	case args.Goal == wire.MirrorPromote:
		op, err := m.rollBack(info, cmp.Or(args.To, info.Newest))
		if op == nil {
			op = &state.PromoteMirror{Attempt: info.Attempt}
		}
		return op, err
	}
	return nil, status.Errorf(status.Invalid, "the mirror cannot %.20q now", args.Goal)
}

// receives reports whether a mirror has a part of a delta.
func receives(info *state.MirrorInfo, h *delta.Header) bool {
	r := &info.Receipt
	return r.Open() && r.To == 0 && r.Start.Delta == h.Start.Delta && r.Snap.UUID == h.Snap.UUID && r.Base.UUID == h.Base.UUID
}

// withUUID returns the newest such snapshot of a mirror, or the zero value.
func (m *Mirrors) withUUID(root inode.Ino, uuid delta.UUID) state.Snap {
	for _, s := range slices.Backward(m.k.snaps.OfRoot(root)) {
		if s.UUID == uuid && !uuid.IsZero() {
			return s
		}
	}
	return state.Snap{}
}

func (m *Mirrors) begin(info *state.MirrorInfo, args *wire.MirrorStepArgs) (state.Op, error) {
	h, stored := &args.Header, &info.Receipt.Start
	switch same := m.withUUID(info.Root, h.Snap.UUID); {
	case max(len(h.Snap.Name), len(h.Base.Name)) > inode.NameMax || len(h.Start.Cursor) > delta.MaxCursor:
		return nil, status.Errorf(status.BadMessage, "the header is too long")
	case args.Name != "" && !validName(args.Name):
		return nil, errSnapName
	case receives(info, h) && h.Start.Records > stored.Records:
		return nil, status.Errorf(status.Invalid, "the stream begins after %d records of %q, but the mirror has only %d; "+
			"send it from the start, or with --resume %s", h.Start.Records, h.Snap.Name, stored.Records, stored.Token())
	case receives(info, h):
		return nil, nil
	case same.ID != 0 && !args.Rollback:
		return nil, status.Errorf(status.Exists, "the mirror has snapshot %q already, as %q", h.Snap.Name, same.Name)
	case h.Start.Records > 0:
		return nil, status.Errorf(status.Invalid, "the stream begins in the middle of %q, and the mirror lacks what comes "+
			"before; send it from the start", h.Snap.Name)
	}
	base, err := m.baseFor(info, h, args.Rollback)
	if err == nil && info.Receipt.To == 0 {
		err = m.checkRoom(info.Root)
	}
	if err != nil {
		return nil, err
	}
	if op, err := m.rollBack(info, base); op != nil || err != nil {
		return op, err
	}
	op := m.beginOp(info, *h)
	op.Receipt.From, op.Receipt.AsOf = base, op.Receipt.Since-max(0, args.Age)
	return op, nil
}

func (m *Mirrors) beginOp(info *state.MirrorInfo, h delta.Header) *state.BeginReceipt {
	return &state.BeginReceipt{
		Attempt: info.Attempt, Receipt: state.Receipt{Header: h, Since: m.k.host.Now().UnixNano(), Holding: ".removed-" + rand.Text()},
	}
}

// baseFor returns the snapshot that a delta can be applied to; 0: an empty directory.
func (m *Mirrors) baseFor(info *state.MirrorInfo, h *delta.Header, rollback bool) (inode.SnapID, error) {
	newest, _ := m.k.snaps.Get(info.Newest)
	switch base, full := m.withUUID(info.Root, h.Base.UUID), h.Base.UUID.IsZero(); {
	case !full && newest.ID == 0:
		return 0, status.Errorf(status.Invalid, "the stream has the changes since %q, but the mirror has no snapshot yet; "+
			"receive that one first, or send without --since", h.Base.Name)
	case !full && base.ID == 0:
		return 0, status.Errorf(status.Invalid, "the stream has the changes since %q, which the mirror lacks; its newest "+
			"snapshot is %q: send the changes since that one, or receive the streams in their order", h.Base.Name, newest.Name)
	case base.ID == newest.ID || rollback:
		return base.ID, nil
	case full:
		return 0, status.Errorf(status.Invalid, "the stream has all of %q, but the mirror is at %q; send the changes since "+
			"that one, receive into an empty directory, or replace the tree with --rollback", h.Snap.Name, newest.Name)
	}
	return 0, status.Errorf(status.Invalid, "the stream has the changes since %q, but the mirror is at %q; send the changes "+
		"since that one, or go back with --rollback", h.Base.Name, newest.Name)
}

// checkRoom refuses a receipt beyond the limits of its root. One that has begun, and a rollback, may exceed them.
func (m *Mirrors) checkRoom(dir inode.Ino) error {
	if most := state.MaxSnaps - spareSnaps; len(m.k.snaps.OfRoot(dir)) >= most {
		return status.Limitf(status.NoSpace, "a mirror can have %d snapshots; remove some, or give it --keep", most)
	}
	return m.k.checkRoom(&state.CreateSnap{Root: dir}, false)
}

func (m *Mirrors) commit(info *state.MirrorInfo, name string) state.Op {
	if !m.mirrors.Swept(info) {
		return &state.SweepMirror{Attempt: info.Attempt, What: state.SweepRemoved, Most: sweepStep}
	}
	name = m.freeName(info.Root, cmp.Or(name, info.Receipt.Snap.Name))
	return &state.CommitReceipt{Attempt: info.Attempt, Name: name, Time: m.k.host.Now().UnixNano()}
}

// rollBack returns the next op that makes a mirror idle and equal to a snapshot, which then is its newest; for 0, empty.
func (m *Mirrors) rollBack(info *state.MirrorInfo, id inode.SnapID) (state.Op, error) {
	to, _ := m.k.snaps.Get(id)
	asOf := min(to.Time, info.AsOf)
	if id != 0 && (to.Root != info.Root || to.Partial) {
		return nil, errGone
	}
	if newest, _ := m.k.snaps.Get(info.Newest); id != 0 && newest.Original() == to.Original() {
		to, asOf = newest, info.AsOf
	}
	switch r := &info.Receipt; {
	case info.Idle() && (id == 0 || to.ID == info.Newest) && m.mirrors.Equals(info.Root, to.ID):
		return nil, nil
	case id == 0:
		return &state.SweepMirror{Attempt: info.Attempt, What: state.SweepAll, Most: sweepStep}, nil
	case r.To == to.ID && r.Complete:
		return m.commit(info, ""), nil
	case r.To == to.ID:
		return m.listRollback(info)
	case !info.Idle():
		return &state.SweepMirror{Attempt: info.Attempt, What: state.SweepReceipt, Most: sweepStep}, nil
	case len(m.k.snaps.OfRoot(info.Root))+2 > state.MaxSnaps:
		return nil, status.Limitf(status.NoSpace, "the mirror has too many snapshots to go back to one; remove two")
	}
	op := m.beginOp(info, delta.Header{Snap: delta.Snap{UUID: to.UUID, Name: to.Name}})
	op.Receipt.To, op.Receipt.AsOf = to.ID, asOf
	return op, nil
}

// listRollback returns the op with the next records of a rollback.
func (m *Mirrors) listRollback(info *state.MirrorInfo) (state.Op, error) {
	r := &info.Receipt
	d, op := state.Delta{From: r.From, To: r.To}, &state.Receive{Attempt: info.Attempt}
	if len(r.Start.Cursor) > 0 && codec.Decode(r.Start.Cursor, &d.Cursor) != nil {
		return nil, errCursor
	}
	bytes, inTime := 0, m.k.budget()
	more := func() bool { return inTime() && bytes < deltaPageBytes/4 }
	last, code := m.k.snaps.StepDelta(&d, more, func(rec delta.Record) {
		if rec.Op == delta.Bind && m.mirrors.Bound(info.Root, rec.ID) != 0 || bytes > deltaPageBytes {
			return
		}
		op.Records, bytes = append(op.Records, rec), bytes+rec.Bytes()
	})
	if code != status.OK {
		return nil, errCursor
	}
	if bytes <= deltaPageBytes { // else the way to an inode is so long that it is bound in several steps
		op.Last, op.Position = last, delta.Position{Delta: r.Snap.UUID, Cursor: codec.Append(nil, &d.Cursor)}
	}
	return op, nil
}

// Receive serves wire.Receive. inos is that of the reply; small are those of them that are about to get a few bytes.
func (m *Mirrors) Receive(q *Request, req *wire.Receive, answer func(inos, small []inode.Ino, err error)) {
	op := &state.Receive{Attempt: state.Attempt{Root: q.Dir, Number: req.Attempt}, Position: req.Position}
	for rest := req.Records; len(rest) > 0; {
		var err error
		op.Records = append(op.Records, delta.Record{})
		if rest, err = codec.DecodePrefix(rest, &op.Records[len(op.Records)-1]); err != nil || len(op.Records) > wire.MaxReceive {
			answer(nil, nil, status.Errorf(status.BadMessage, "the records are damaged, or too many"))
			return
		}
	}
	m.k.submit(m.k.root(q.Dir), func() []inode.Ino { return m.rewritten(op) }, func(c pipeline.Pending) (state.Op, error) {
		if info, err := m.attempted(q, req.Attempt); err != nil || !info.Receipt.Open() || info.Receipt.To != 0 {
			return nil, ErrFenced
		}
		if !m.k.host.MastersHave(wire.Release5) && slices.ContainsFunc(op.Records, func(r delta.Record) bool { return r.Op == delta.Share }) {
			return nil, status.Errorf(status.Unsupported, "a master is older than 0.5.0, or has not been heard of")
		}
		return op, m.reserve(c, op)
	}, func(res *state.Result, err error) {
		var small []inode.Ino
		for i, ino := range res.Inos {
			if ino != 0 && op.Records[i].Size <= smallFile && err == nil {
				small = append(small, ino)
			}
		}
		m.afterLeases(q.Dir, err, func(err error) { answer(res.Inos, small, err) })
	})
}

// reserve shortens a batch until the quotas have room for it: its first records may remove what the later ones replace.
func (m *Mirrors) reserve(c pipeline.Pending, op *state.Receive) error {
	for {
		err := m.host.Reserve(c, op.Root, m.growth(op))
		if status.CodeOf(err) != status.QuotaExceeded || len(op.Records) < 2 {
			return err
		}
		op.Records, op.Position = op.Records[:len(op.Records)/2], delta.Position{}
	}
}

// rewritten lists the inodes that records change and the receiver may have written.
func (m *Mirrors) rewritten(op *state.Receive) (inos []inode.Ino) {
	for i := range op.Records {
		if r := &op.Records[i]; r.Op == delta.Set || r.Op == delta.Lose || r.Op == delta.Truncate || r.Op == delta.Share {
			if ino := m.mirrors.Bound(op.Root, r.ID); ino != 0 {
				inos = append(inos, ino)
			}
		}
	}
	return inos
}

// growth is the inodes that records add to a quota. The receiver borrows for its writes like any mount.
func (m *Mirrors) growth(op *state.Receive) (use inode.Usage) {
	if info, _ := m.mirrors.Get(op.Root); !m.k.st.HasQuotas() || info.Receipt.Complete {
		return use
	}
	made, footprint := map[delta.ID]bool{}, uint64(0)
	for i := range op.Records {
		switch r := &op.Records[i]; {
		case r.Op == delta.Make && m.mirrors.Bound(op.Root, r.ID) == 0:
			made[r.ID] = true
		case r.Op == delta.Make || r.Op == delta.Link || r.Op == delta.Xattr:
			footprint = 1 // they may count as inodes, so they end at a full quota
		}
	}
	use[inode.UsedInodes] = max(uint64(len(made)), footprint)
	return use
}
