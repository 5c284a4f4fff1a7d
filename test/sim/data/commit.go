package data

import (
	"cmp"
	"errors"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// commit tells the master of the file, which the caller has claimed, and ends the claim.
func (f *file) commit(how writeback.How) error {
	f.survey(how)
	a := &f.attr
	file := wire.CommitFile{Ino: f.ino, Size: a.Size, Mtime: a.Mtime, DropW: how == writeback.CommitIdle && f.closed() && !f.caps.Revoking(inode.W)}
	if f.making || !f.caps.Holds(inode.W) || !f.data.Compose(f.m.now(), how, f.closed(), &file) {
		f.data.Unclaim()
		f.begin()
		if f.data.Stranded() {
			return status.Errorf(status.NoLease, "file %d", f.ino)
		}
		return nil
	}
	slices.Sort(file.Trimmed)
	slices.SortFunc(file.Ended, func(a, b wire.LeaseEnd) int { return cmp.Compare(a.Index, b.Index) })
	f.begin()
	var reply wire.CommitReply
	var failed error
	err := f.m.do(&wire.Commit{Files: []wire.CommitFile{file}}, &reply, func(_ *request, err error) {
		if err == nil && status.Code(reply.Codes[0]) != status.OK {
			err = status.Errorf(status.Code(reply.Codes[0]), "commit of file %d", f.ino)
		}
		failed = f.committed(&file, &reply, err)
	})
	if err == nil {
		err = failed
	}
	return err
}

// closed tells whether nobody writes to the file any more.
func (f *file) closed() bool { return f.opens == 0 && !f.caps.Used(inode.W) }

// survey tells how much of chunks is filled that may have holes: all, since nobody looks at it here.
func (f *file) survey(how writeback.How) {
	list := f.data.Survey(f.m.now(), how, f.closed())
	slices.Sort(list)
	pages := make([]uint32, len(list))
	for i := range pages {
		pages[i] = chunk.Size / pageSize
	}
	f.data.Surveyed(f.m.now(), list, pages)
}

// committed takes the master's answer.
func (f *file) committed(file *wire.CommitFile, reply *wire.CommitReply, err error) error {
	defer f.begin()
	defer f.data.Unclaim()
	if file.DropW { // if it did not go with a connection meanwhile
		f.caps.Downgrade()
	}
	if status.CodeOf(err) == status.NoLease {
		f.caps.Drop(inode.W)
	}
	f.data.Committed(f.m.now(), file, err)
	switch {
	case status.CodeOf(err) == status.NoLease:
		return err
	case f.dead:
		return nil
	case forbidden(err) && f.m.guest != nil:
		f.m.loses(f.writes(), err)
		f.m.w.truth.forfeited(f.m, f.ino)
		f.data.Fail(err)
		return err
	case err != nil:
		f.m.w.Failf("%s: the master refuses a commit of file %d: %v", f.m.host, f.ino, err)
	}
	a := &reply.Attrs[0]
	f.data.Told(file, a.Size, a.Mtime, f.attr.Size)
	f.data.Unclaim()
	f.learn(a)
	return nil
}

// flush sends everything that was written so far and waits until all replicas have accepted it.
func (f *file) flush() {
	stamp := f.data.Stamp()
	for f.data.Push(); !f.dead && !f.data.Settled(stamp); {
		f.wait()
	}
}

// syncReplicas has the replicas make durable what they have accepted, and waits for replica recovery if one fails.
func (f *file) syncReplicas() {
	f.harden()
	f.flush()
}

// flushDurable is flush until all replicas have it on disk.
func (f *file) flushDurable() {
	stamp := f.data.Stamp()
	for f.flush(); !f.dead && !f.data.Durable(stamp); {
		f.syncReplicas()
	}
}

// errRetry ends a pass of fsync that has to be repeated.
var errRetry = errors.New("fsync has to be repeated")

// sync is fsync(2), or fdatasync(2).
func (f *file) sync(datasync bool) error {
	for {
		if err := f.fsyncOnce(datasync); f.dead || !errors.Is(err, errRetry) && status.CodeOf(err) != status.NoLease {
			return err
		}
	}
}

// fsyncOnce has the steps of its namesake in package client.
func (f *file) fsyncOnce(datasync bool) error {
	for f.data.Stranded() {
		f.wait()
	}
	losses := f.data.Losses()
	for f.early > 0 {
		f.wait()
	}
	f.data.Synced()

	current, stamp := f.is(), f.data.Stamp()
	piggybacked := f.data.SyncLast(current, f.noteCopies())
	var err error
	committing := !piggybacked && !datasync && f.caps.Holds(inode.W) && f.data.ClaimTimes(f.attr.Size)
	if committing {
		f.m.Go(func() {
			err = f.commit(writeback.CommitNews)
			committing = false
			f.cond.Broadcast()
		})
	}

	f.flush()
	if !f.data.Durable(stamp) {
		f.syncReplicas()
	}
	durable := f.data.Durable(stamp)
	for committing {
		f.wait()
	}
	if err != nil || !durable {
		return cmp.Or(err, errRetry)
	}

	for f.data.Awaits(datasync, current) == writeback.ForClaim {
		f.wait()
	}
	if f.data.Awaits(datasync, current) == writeback.ForCommit {
		f.data.Claim()
		if err := f.commit(writeback.CommitNews); err != nil {
			return err
		}
	}

	switch {
	case !f.data.Counted() || losses != f.data.Losses():
		return errRetry
	case f.data.Young() && !f.m.alive():
		if err := f.m.do(&wire.Ping{}, &wire.PingReply{}, nil); err != nil {
			return err
		}
		f.m.w.Sleep(2 * seed.Ms)
		return errRetry
	}
	return nil
}

// set is ftruncate(2) or utimensat(2). What lies behind a new size is dropped, and nothing is
// in flight while the master cuts.
func (f *file) set(m wire.SetAttr) error {
	if m.Ino = f.ino; f.dead || !f.m.admit(&m) {
		return status.Access
	}
	defer f.m.endChange()
	for f.caps.Barred() || f.data.Stranded() || !f.data.Claim() {
		f.wait()
	}
	cut := m.Valid&wire.SetSize != 0
	if cut || f.caps.Holds(inode.W) { // what is written meanwhile may leave notes
		f.caps.Bar()
		defer func() {
			f.caps.Unbar()
			f.begin()
			f.cond.Broadcast()
		}()
		for f.caps.Used(inode.R | inode.W) {
			f.wait()
		}
		f.data.Unnote()
		is := wire.Note{Size: f.attr.Size, Mtime: m.Mtime}
		if cut {
			is = wire.Note{Size: m.Size, Mtime: f.moment()}
		}
		if f.caps.Holds(inode.W) {
			m.Time = max(f.moment(), f.attr.Ctime)
		}
		f.endNotes(is)
	}
	if cut {
		for f.data.CutTo(m.Size); !f.data.BeginCut(); {
			f.wait()
		}
	}
	var reply wire.AttrReply
	f.timing++
	return f.m.do(&m, &reply, func(k *request, err error) {
		defer f.begin()
		f.timing--
		switch {
		case err == nil:
			f.wasSet(k, &m, &reply)
		case cut: // what was to be cut off is gone here, and perhaps not there
			f.half = true
			f.m.w.truth.cutFailed(f.m, f.ino)
			f.data.Fail(err)
		}
		f.data.Unclaim()
	})
}

// wasSet takes the master's answer.
func (f *file) wasSet(k *request, m *wire.SetAttr, reply *wire.AttrReply) {
	f.caps.Grant(k.Num, reply.Rights, 0)
	f.attr.Mtime = reply.Attr.Mtime
	if m.Valid&wire.SetSize != 0 {
		f.cache.empty()
		f.data.Resized(m.Size)
		f.attr.Size = m.Size
		f.data.WasCut(f.m.now(), m.Size, reply.Attr.Size, reply.Attr.Mtime)
	} else {
		f.data.Timed(reply.Attr.Mtime)
		// What was written here meanwhile was written before: the call has not returned. When the lease is over, others may have come since.
		if f.caps.Holds(inode.W) && (f.m.alive() || f.m.w.truth.files[f.ino].last == f.m) {
			f.m.w.truth.wrote(f.m, f.ino, 0, nil, f.attr.Mtime)
		}
	}
	f.m.w.moment()
	f.data.Unclaim()
	f.learn(&reply.Attr)
}

// background looks after what was written, as the client does.
func (m *mount) background() {
	for {
		m.w.Sleep(100 * seed.Ms)
		m.recovered()
		for _, f := range m.sorted() {
			if f.dir || f.dead || f.making {
				continue
			}
			need := f.data.Look(m.now(), writeback.View{
				W: f.caps.Holds(inode.W), Frozen: f.caps.Barred(), Closed: f.closed() && f.caps.Revocations() == 0,
				Pressed: m.w.plan.pressed && m.w.One(3),
			})
			f.begin()
			switch need {
			case writeback.NeedDurable:
				f.data.Hardening(true)
				m.Go(func() {
					f.harden()
					f.data.Hardening(false)
					f.begin()
				})
			case writeback.NeedCommit:
				f.data.Claim()
				m.Go(func() {
					f.harden()
					_ = f.commit(writeback.CommitIdle)
				})
			case writeback.NeedOwn, writeback.NeedW:
				f.data.Claim()
				m.Go(f.alone)
			case writeback.NeedSize:
				m.w.stats.Stripes[streamSizes]++
				f.data.Claim()
				m.Go(func() { _ = f.commit(writeback.CommitNews) })
			}
		}
	}
}

// alone commits a file that is never at rest, or asks for its lost W. It is claimed.
func (f *file) alone() {
	if f.data.Stranded() {
		f.regain()
		f.data.Unclaim()
		f.begin()
		return
	}
	f.flushDurable()
	_ = f.commit(writeback.CommitNews)
}
