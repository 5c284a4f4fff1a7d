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

// WState is how far the capability W is.
type WState uint8

// The states of W. A write begins at once in WLent, asks the master in WAbsent and WLapsed, and else waits.
const (
	WAbsent    WState = iota
	WAsked            // an Acquire is in flight
	WLent             // it may be used
	WLapsed           // it is held, but the session's lease has run out or the attributes are unknown
	WRevoked          // the master waits for it: uses that have begun go on, and what they wrote is delivered
	WBarred           // a truncation has the file for itself
	WReturning        // a Commit in flight gives it back
	WStranded         // it was lost with dirty data, which Regain writes after all or gives up
)

// W returns the state of W for a caller that needs it alone. A shared one is WLapsed.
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

// Phase is how far capability r is for a caller that wants to use it.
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

// holdsW reports whether W is there for work that began under it.
func (f *Inode) holdsW() bool { return f.caps.Holds(inode.W) }

// Grant takes the capabilities that the reply to call number num has brought.
func (f *Inode) Grant(num uint64, lent, asked inode.Rights) {
	if f.caps.Shared() && lent&inode.SharedW == inode.W && asked != 0 && f.caps.Fresh(num) {
		if f.dropW(); !f.data.Stranded() { // the master has ended it without a revocation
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

// dropW gives up a W that the master does not count. A shared one leaves no R.
func (f *Inode) dropW() {
	shared := f.caps.Shared()
	if f.caps.Drop(inode.W); shared {
		f.forget()
	}
}

// Ahead reports whether the attributes here may be newer than the master's, as until a revocation of W is answered.
func (f *Inode) Ahead() bool { return *f.known && f.data != nil && f.holdsW() }

// Learn takes over attributes that the master has sent, but for what was changed here. It does so after the lease has
// run out, too: that may be renewed, and no revocation tells of a change of the mount's own.
func (f *Inode) Learn(a *inode.Attr) {
	if (f.caps.May(inode.R) || f.Ahead()) && (!*f.known || a.Gen >= f.attr.Gen && !f.owner.Presence().Async) {
		f.learn(a)
	}
}

// learn is Learn for attributes that count. Under a shared W they may have sizes and times that other writers have only
// shown, and this mount must not commit.
func (f *Inode) learn(a *inode.Attr) {
	if a.Kind != inode.Dir {
		f.validate(a)
	}
	local, shown, attr := *f.attr, *f.known, f.attr
	*f.known, *attr = true, *a
	attr.Version = 0 // local changes would outdate it
	if d := f.data; d != nil {
		if !shown && !f.holdsW() && f.share == nil { // a reader may come before regain, which alone can judge a sharer
			d.Supersede(&local, a)
		}
		if shown && f.caps.Shared() || !d.Learn(a.Size, a.Mtime, shown) {
			if attr.Size, attr.Mtime = local.Size, local.Mtime; d.Stranded() && !f.caps.Shared() {
				attr.Size = max(local.Size, a.Size) // a former sharer has had only a lower bound
			}
			attr.Ctime, attr.Blocks = max(local.Ctime, a.Ctime), max(local.Blocks, a.Blocks)
			sets, kill := d.Local()
			if kill {
				attr.Kill(true)
				attr.Flags = local.Flags
			}
			attr.Take(sets, &local)
		}
		if d.MayHoleAny() { // the master does not know better than the estimate
			attr.Blocks = local.Blocks
		}
	}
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
		case *f.dead:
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

// Leave ends a use of Enter.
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

// awaitRetry waits until it makes sense to repeat an Acquire that has brought nothing. The master answers so while it
// waits for this mount's answer to a revocation, which may not have arrived yet. answers is the count from before the
// Acquire. A master of 0.4.0 has other reasons, whose end it does not announce; for those there is the limit.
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

// renew is Host.Renew without the lock.
func (f *Inode) renew(ctx context.Context) error {
	f.owner.Unlock()
	defer f.owner.Lock()
	return f.m.Host.Renew(ctx)
}

// Acquire asks the master for r once. When it is granted, a use is counted before a revocation that follows at once
// can take it away again, so that all mounts that contend for a file get on.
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
			if !*f.dead && f.Phase(r) == caps.Lent && !k.Abandoned() {
				f.caps.Use(r)
				f.beginHold(r)
				got = true
			}
		})
	}
	f.caps.Told(r)
	f.owner.Wake()
	if Gone(err) {
		f.Bury()
	}
	return got, err
}

func (f *Inode) sleep(ctx context.Context, d time.Duration) {
	f.owner.Unlock()
	defer f.owner.Lock()
	f.m.Host.Sleep(ctx, d)
}

// request returns the Acquire for a use as r, and what it asks for. While another call needs more, a shared W would
// only be revoked again.
func (f *Inode) request(r inode.Rights) (inode.Rights, *wire.Acquire) {
	switch {
	case r == inode.R:
		return r, &wire.Acquire{Ino: f.ino, Rights: r}
	case r == inode.S && f.demands == 0:
		return r, &wire.Acquire{Ino: f.ino, Rights: inode.SharedW, Attempt: f.owner.Attempt(false)}
	}
	return inode.W, &wire.Acquire{Ino: f.ino, Rights: inode.W, Attempt: f.owner.Attempt(false)}
}
