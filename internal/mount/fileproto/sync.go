package fileproto

import (
	"cmp"
	"context"
	"errors"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// fsyncOnce is one pass of Fsync: it makes the file's data durable, and its attributes, unless datasync is set and only
// times have changed. A retryable error means that a failure or another mount has interfered.
func (f *Inode) fsyncOnce(ctx context.Context, datasync bool) error {
	// 1. If W was lost with dirty data, wait until the data is either writable again or given up.
	for !f.life.Freed() && f.data != nil && f.data.Stranded() {
		if err := f.Wait(ctx); err != nil {
			return err
		}
	}
	losses := 0
	if f.data != nil {
		losses = f.data.Losses()
	}

	// 2. Wait until the master has logged the file's async metadata operations, such as its creation.
	if err := f.AwaitLogged(ctx); err != nil || f.data == nil {
		return err
	}
	d := f.data
	d.Synced()

	// 3. Piggyback size and mtime on the last write. Where that is impossible and only mtime has changed, commit it in
	// parallel with the next two steps.
	current, stamp, changes := f.Is(), d.Stamp(), d.Changes()
	var times *timesCommit
	if piggybacked := d.SyncLast(current, f.NoteCopies()); !piggybacked && !datasync {
		times = f.startTimesCommit()
	}

	// 4. Write back the dirty extents.
	err := f.Flush(ctx)

	// 5. Sync the replicas, unless the writes carried the flag Sync.
	if err == nil && !f.durable(stamp) {
		err = f.syncReplicas(ctx)
	}
	durable := f.durable(stamp)
	if err = cmp.Or(err, f.awaitTimesCommit(times)); err != nil {
		return err
	}
	if !durable {
		return errReplicaFailed
	}

	// 6. Commit size and mtime at the master, unless the replicas have them.
	if err := f.commitAttrs(ctx, datasync, current); err != nil {
		return err
	}

	// 7. Check that the result still holds.
	switch {
	case !f.life.Freed() && !d.Counted():
		return errTruncated
	case losses != d.Losses():
		return errLostW
	case d.Young() && !f.m.Host.Alive():
		return cmp.Or[error](f.renew(ctx), errSessionInDoubt)
	}
	d.Secure(changes)
	return nil
}

// retryReason is why a pass of fsync has to be repeated.
type retryReason string

func (r retryReason) Error() string { return string(r) }

const (
	errReplicaFailed  retryReason = "a replica failed before the data was durable"
	errTruncated      retryReason = "a truncation came between the data and the commit"
	errLostW          retryReason = "capability W was lost, and the master may have missed the commit"
	errSessionInDoubt retryReason = "the session may have expired, and the master may have freed new chunks"
)

func retryable(err error) bool {
	_, ok := errors.AsType[retryReason](err)
	return ok || status.CodeOf(err) == status.NoLease
}

// routinePasses is how many passes of one fsync a failover or a restart of chunkservers can explain.
const routinePasses = 16

// Fsync repeats fsyncOnce until a pass is conclusive. It is the only place where an fsync retries, and it ends with
// ctx, with the mount, or Mount.Patience after the routine passes. It does not pause: each pass waits for the recovery
// that the failure of the last one has started.
func (f *Inode) Fsync(ctx context.Context, datasync bool) error {
	m := f.m
	var since int64
	for pass := 1; ; pass++ {
		err := f.fsyncOnce(ctx, datasync)
		switch {
		case err == nil || !retryable(err):
			return err
		case ctx.Err() != nil:
			return caller.Error(ctx)
		case m.ended():
			return caller.Ended(m.Life)
		case pass <= routinePasses:
			since = m.Host.Now()
		case m.Host.Now()-since > m.Patience:
			return status.Errorf(status.Timeout, "fsync of inode %d after %d passes: %v", f.ino, pass, err)
		case pass&(pass-1) == 0:
			m.Log.Warn("fsync keeps retrying", "inode", uint64(f.ino), "passes", pass, "err", err)
		}
	}
}

// SyncOthers is called after Fsync, and has other mounts make their writes to the file durable. Mounts that share W
// keep it.
func (f *Inode) SyncOthers(ctx context.Context) error {
	switch {
	case f.caps.Shared(), f.caps.Held() == 0 && f.share != nil:
		return f.call(ctx, &wire.GetAttr{Ino: f.ino, Sync: true}, &wire.AttrReply{}, nil)
	case f.caps.Held() != 0:
		return nil
	}
	err := f.Enter(ctx, inode.R)
	if err == nil {
		f.Leave(inode.R)
	}
	return err
}

// AwaitLogged waits until the master has answered the async metadata operations that name the inode.
func (f *Inode) AwaitLogged(ctx context.Context) error {
	if f.Async.Any() {
		f.m.Host.AwaitsAsync(ctx)
	}
	for f.Async.Any() {
		f.m.Host.SendAsync()
		if err := f.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Flush writes back the dirty extents, and waits until all replicas have accepted what was written so far. The caller
// sends one chunk itself, which saves waking a goroutine.
func (f *Inode) Flush(ctx context.Context) error {
	d := f.data
	if d == nil {
		return nil
	}
	stamp := d.Stamp()
	if mine := d.Flush(); mine != nil {
		f.owner.Work(ctx, mine)
	}
	f.Dispatch() // the caller looks at failures next
	for !f.life.Freed() && !d.Settled(stamp) {
		if err := f.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// syncReplicas has the replicas make durable what they have accepted. If one fails, it returns after replica recovery,
// with the data accepted again but not durable.
func (f *Inode) syncReplicas(ctx context.Context) error {
	f.owner.Unlock()
	f.m.Host.Sync(f.alone[:])
	f.owner.Lock()
	switch {
	case ctx.Err() != nil:
		return caller.Error(ctx)
	case f.m.ended():
		return caller.Ended(f.m.Life)
	}
	return f.Flush(ctx)
}

// FlushDurable makes what was written so far durable, for callers that commit by themselves.
func (f *Inode) FlushDurable(ctx context.Context) error {
	stamp := f.data.Stamp()
	err := f.Flush(ctx)
	for err == nil && !f.durable(stamp) {
		err = f.syncReplicas(ctx)
	}
	return err
}

// SyncData is the part of an fsync that precedes its Commit, for callers that go on with ComposeAll.
func (f *Inode) SyncData(ctx context.Context) error {
	if err := f.AwaitMade(ctx); err != nil {
		return err
	}
	if d := f.data; d != nil && !d.Stranded() {
		if f.Async.Any() {
			f.m.Host.SendAsync()
		}
		d.SyncLast(f.Is(), 0)
		if err := f.FlushDurable(ctx); err != nil {
			return err
		}
	}
	return f.AwaitLogged(ctx)
}

// durable reports whether the writes up to stamp are on the disks of all replicas, or the file is gone.
func (f *Inode) durable(stamp uint64) bool { return f.life.Freed() || f.data.Durable(stamp) }

// timesCommit is a Commit of a file's times that runs in parallel with the write-back of an fsync.
type timesCommit struct {
	done bool
	err  error
}

// startTimesCommit starts the commit of a file of which the master lacks only times. It returns nil if the master lacks
// more, or nothing.
func (f *Inode) startTimesCommit() *timesCommit {
	if f.life.Freed() || !f.holdsW() || !f.data.ClaimTimes(f.attr.Size) {
		return nil
	}
	t := new(timesCommit)
	started := f.m.Host.Go(func() {
		err := f.m.Commit(f.m.Life, f.alone[:], writeback.CommitNews)
		f.owner.Lock()
		defer f.owner.Unlock()
		t.done, t.err = true, err
		f.owner.Wake()
	})
	if !started {
		f.data.Unclaim()
		return nil
	}
	return t
}

// awaitTimesCommit returns the result of startTimesCommit.
func (f *Inode) awaitTimesCommit(t *timesCommit) error {
	if t == nil {
		return nil
	}
	for !t.done {
		f.block(nil, 0)
	}
	return t.err
}

// commitAttrs commits what an fsync needs the master to know, after any commit or truncation in flight. current is the
// size and mtime at the start of the pass.
func (f *Inode) commitAttrs(ctx context.Context, datasync bool, current wire.Note) error {
	for !f.life.Freed() {
		switch f.data.Awaits(datasync, current) {
		case writeback.ForNothing:
			return nil
		case writeback.ForClaim:
			if err := f.Wait(ctx); err != nil {
				return err
			}
		case writeback.ForCommit:
			f.data.Claim()
			return f.Commit(ctx, writeback.CommitNews)
		}
	}
	return nil
}
