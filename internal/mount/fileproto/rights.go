package fileproto

import (
	"context"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// WState is the state of an inode's capability W.
type WState uint8

// The states of W. A write begins at once in WLent, asks the master in WAbsent and WLapsed, and else waits.
const (
	WAbsent    WState = iota
	WAsked            // an Acquire is in flight
	WLent             // W may be used
	WLapsed           // W is held, but the session lease has expired or the attributes are unknown
	WRevoked          // W is being revoked: uses that have begun go on, and their writes are committed
	WBarred           // a truncation excludes all other uses
	WReturning        // a Commit in flight gives W back
	WStranded         // W was lost with dirty data, which regain either writes after all or gives up
)

// W returns the state of capability W for a caller that needs it unshared. A shared W counts as WLapsed.
func (f *Inode) W() WState { return f.stateFor(inode.W) }

// stateFor returns the state of W for a use as inode.W or as inode.S.
func (f *Inode) stateFor(use inode.Rights) WState {
	switch d := f.data; {
	case d == nil:
	case d.Stranded():
		return WStranded
	case d.Sealed():
		return WReturning
	}
	switch f.caps.Phase(use, *f.known && f.m.Host.Alive()) {
	case caps.Lent:
		return WLent
	case caps.Asked:
		return WAsked
	case caps.Revoked:
		return WRevoked
	case caps.Barred:
		return WBarred
	}
	if f.holdsW() {
		return WLapsed
	}
	return WAbsent
}

var phaseOfW = [...]caps.Phase{
	WAbsent: caps.Absent, WAsked: caps.Asked, WLent: caps.Lent, WLapsed: caps.Absent, WRevoked: caps.Revoked,
	WBarred: caps.Barred, WReturning: caps.Revoked, WStranded: caps.Revoked,
}

// Phase returns the state of capability r for a caller that wants to use it.
func (f *Inode) Phase(r inode.Rights) caps.Phase {
	if r == inode.W || r == inode.S {
		return phaseOfW[f.stateFor(r)]
	}
	return f.caps.Phase(r, *f.known && f.m.Host.Alive())
}

// MayFinish reports whether a use of W that has begun may still write.
func (f *Inode) MayFinish() bool { return !f.caps.Shared() && f.writing() }

// writing is MayFinish for a W that may be shared.
func (f *Inode) writing() bool {
	w := f.stateFor(inode.S)
	return w == WLent || (w == WRevoked || w == WBarred) && f.holdsW() && f.m.Host.Alive()
}

// Can reports whether capability r may be used now.
func (f *Inode) Can(r inode.Rights) bool { return f.caps.May(r) && f.m.Host.Alive() }

// holdsW reports whether the mount still has capability W for work that has begun, as during a revocation.
func (f *Inode) holdsW() bool { return f.caps.Holds(inode.W) }

// Grant installs the capabilities lent by the reply to call number num.
func (f *Inode) Grant(num uint64, lent, asked inode.Rights) {
	if f.caps.Shared() && lent&inode.SharedW == inode.W && asked != 0 && f.caps.Fresh(num) {
		if f.dropW(); !f.data.Stranded() { // the master has ended the shared W without a revocation
			f.data.LostW()
		}
	}
	if f.attr.Kind == inode.File {
		lent &^= inode.D // see cached.backed
	}
	had := f.caps.Held()
	taken := f.caps.Grant(num, lent, asked)
	f.cached.backed = f.cached.backed && taken == 0
	f.owner.Granted(taken, taken&^had)
}

// dropW drops a W that the master no longer records. A shared W leaves no R, so the cached attributes are dropped, too.
func (f *Inode) dropW() {
	shared := f.caps.Shared()
	if f.caps.Drop(inode.W); shared {
		f.forget()
	}
}

// Ahead reports whether the local attributes may be newer than the master's. They may be while the mount has W, up to
// its answer to a revocation.
func (f *Inode) Ahead() bool { return *f.known && f.data != nil && f.holdsW() }

// Learn stores attributes from the master, but keeps local changes. It does so even after the session lease has
// expired: the lease may be renewed, and no revocation reports the mount's own changes.
func (f *Inode) Learn(a *inode.Attr) {
	if (f.caps.May(inode.R) || f.Ahead()) && (!*f.known || a.Gen >= f.attr.Gen && !f.Async.Any()) {
		f.learn(a)
	}
}

// learn is Learn without the check that the attributes may be cached. Under a shared W it keeps the local size and
// mtime: a may include uncommitted values of other writers, which this mount must not commit.
func (f *Inode) learn(a *inode.Attr) {
	if a.Kind != inode.Dir {
		f.validate(a)
	}
	local, shown, attr := *f.attr, *f.known, f.attr
	*f.known, *attr = true, *a
	attr.Version = 0 // local changes would outdate it
	if d := f.data; d != nil {
		if !shown && !f.holdsW() && f.share == nil { // a reader may come before regain, which decides if W was shared
			d.Supersede(&local, a)
		}
		if shown && f.caps.Shared() || !d.Learn(a.Size, a.Mtime, shown) {
			if attr.Size, attr.Mtime = local.Size, local.Mtime; d.Stranded() && !f.caps.Shared() {
				attr.Size = max(local.Size, a.Size) // under a shared W the local size was only a lower bound
			}
			attr.Ctime, attr.Blocks = max(local.Ctime, a.Ctime), max(local.Blocks, a.Blocks)
			sets, kill := d.Local()
			if kill {
				attr.Kill(true)
				attr.Flags = local.Flags
			}
			attr.Take(sets, &local)
		}
		if d.MayHoleAny() { // the master's count is no better than the local estimate
			attr.Blocks = local.Blocks
		}
	}
	f.life.Learn(attr)
	f.owner.Learned(attr.Mode != local.Mode || attr.Flags != local.Flags)
}

// Enter waits until capability r (R, W or S) may be used, and counts one use of it. A revocation waits for Leave.
func (f *Inode) Enter(ctx context.Context, r inode.Rights) error {
	if r != inode.S {
		f.demands++
		defer func() { f.demands-- }()
	}
	for limit := retryLeast; ; {
		switch phase := f.Phase(r); {
		case f.life.Freed():
			return status.Errorf(status.Stale, "inode %d", f.ino)
		case phase == caps.Lent:
			f.caps.Use(r)
			return nil
		case phase == caps.Absent:
			answers := f.answers
			if got, err := f.Acquire(ctx, r); got || err != nil {
				return err
			}
			if f.Phase(r) == caps.Absent {
				f.awaitRetry(ctx, answers, limit)
				if limit = min(2*limit, retryMost); limit == retryMost && r == inode.S {
					r = inode.W // the master may count a shared W that this mount cannot take
				}
			}
			if ctx.Err() != nil {
				return caller.Error(ctx)
			}
		default:
			if err := f.Wait(ctx); err != nil {
				return err
			}
		}
	}
}

// Leave ends a use of capability r that Enter has counted.
func (f *Inode) Leave(r inode.Rights) {
	f.caps.Unuse(r)
	if f.hold.Limit() != 0 {
		f.usedInHold()
	}
	if !f.hold.wanted { // else only the delayed revocation waits, and it has a timer
		f.owner.Wake()
	}
}

// Limits of the wait after an Acquire that has brought nothing.
const (
	retryLeast = 2 * time.Millisecond
	retryMost  = 32 * time.Millisecond
)

// awaitRetry waits before the repetition of an Acquire that was granted nothing. The master grants nothing while it
// waits for this mount's answer to a revocation, which may not have arrived yet. answers is f.answers from before the
// Acquire. limit bounds the wait, since a master of 0.4.0 also refuses for reasons whose end it does not announce.
func (f *Inode) awaitRetry(ctx context.Context, answers uint32, limit time.Duration) {
	host := f.m.Host
	if !host.Alive() && f.renew(ctx) == nil && host.Alive() {
		return
	}
	for end := host.Now() + int64(limit); f.answers == answers && !f.over() && ctx.Err() == nil; {
		left := end - host.Now()
		if left <= 0 {
			return
		}
		caller.Waits(ctx)
		f.block(ctx.Done(), time.Duration(left))
	}
}

// renew runs Host.Renew with the inode's lock released.
func (f *Inode) renew(ctx context.Context) error {
	f.owner.Unlock()
	defer f.owner.Lock()
	return f.m.Host.Renew(ctx)
}

// Acquire asks the master for capability r once. If r is granted, it counts a use before any revocation can begin, so
// that all mounts that contend for a file make progress.
func (f *Inode) Acquire(ctx context.Context, r inode.Rights) (got bool, err error) {
	return f.acquire(ctx, r, false)
}

// AcquireIfFree is Acquire for W, which the master grants only if it has nothing to revoke. It needs wire.Release6.
func (f *Inode) AcquireIfFree(ctx context.Context) (got bool, err error) {
	return f.acquire(ctx, inode.W, true)
}

func (f *Inode) acquire(ctx context.Context, r inode.Rights, ifFree bool) (got bool, err error) {
	f.EndHold() // the master grants nothing before a revocation is answered
	f.caps.Ask(r)
	var reply wire.AttrReply
	if err = f.AwaitMade(ctx); err == nil {
		asked, req := f.request(r)
		req.IfFree = ifFree
		err = f.call(ctx, req, &reply, func(k Call, err error) {
			if err != nil {
				return
			}
			f.owner.Lock()
			defer f.owner.Unlock()
			if f.Grant(k.Num(), reply.Rights, asked); f.caps.Shared() && reply.Rights&inode.S != 0 {
				f.beginShare(&reply.Attr)
			}
			f.Learn(&reply.Attr)
			if !f.life.Freed() && f.Phase(r) == caps.Lent && !k.Abandoned() {
				f.caps.Use(r)
				f.beginHold(r)
				got = true
			}
		})
	}
	f.caps.Told(r)
	f.owner.Wake()
	if Gone(err) {
		f.Free()
	}
	return got, err
}

func (f *Inode) sleep(ctx context.Context, d time.Duration) {
	f.owner.Unlock()
	defer f.owner.Lock()
	f.m.Host.Sleep(ctx, d)
}

// request returns the capability to ask for and the wire.Acquire, for a use as r. It asks for an unshared W while
// another call needs one, since a shared W would only be revoked again.
func (f *Inode) request(r inode.Rights) (inode.Rights, *wire.Acquire) {
	switch {
	case r == inode.R:
		return r, &wire.Acquire{Ino: f.ino, Rights: r}
	case r == inode.S && f.demands == 0:
		return r, &wire.Acquire{Ino: f.ino, Rights: inode.SharedW, Attempt: f.owner.Attempt(false)}
	}
	return inode.W, &wire.Acquire{Ino: f.ino, Rights: inode.W, Attempt: f.owner.Attempt(false)}
}
