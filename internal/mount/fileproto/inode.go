package fileproto

import (
	"context"
	"errors"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/lifecycle"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// State points to what the protocol shares with the Owner, under the Owner's lock.
type State struct {
	Caps  *caps.State
	Attr  *inode.Attr // with the local changes that W allows
	Known *bool       // Attr was filled under a capability that is still held
	Life  *lifecycle.Inode
}

// Inode runs the protocol of one inode.
type Inode struct {
	Async AsyncOps

	m     *Mount
	owner Owner
	ino   inode.Ino
	caps  *caps.State
	attr  *inode.Attr
	known *bool
	life  *lifecycle.Inode
	data  *writeback.File // nil before the first read or write, and after Detach
	alone [1]*Inode       // the Inode itself, for calls that take a list

	cached  cached
	hold    hold
	split   *split // nil before the first append, and after Detach
	answers uint32 // counts the revocations that have ended
	demands uint32 // calls in progress that need an unshared W
	share   *share // nil: W has never been shared
}

// AsyncOps counts the unanswered async operations that name an inode.
type AsyncOps struct {
	Count   int32
	setting int32 // those that change its attributes, links among them
	Making  bool  // one of them creates the inode
}

// Any reports whether there is one.
func (a *AsyncOps) Any() bool { return a.Count > 0 }

// Setting reports whether one of them changes the inode's attributes.
func (a *AsyncOps) Setting() bool { return a.setting > 0 }

// Begin counts an operation. sets: it changes the attributes.
func (a *AsyncOps) Begin(sets bool) {
	if a.Count++; sets {
		a.setting++
	}
}

// End ends a Begin.
func (a *AsyncOps) End(sets bool) {
	if a.Count--; sets {
		a.setting--
	}
}

// Init prepares a zero Inode, which must not be copied afterwards.
func (f *Inode) Init(m *Mount, owner Owner, ino inode.Ino, s State) {
	*f = Inode{m: m, owner: owner, ino: ino, caps: s.Caps, attr: s.Attr, known: s.Known, life: s.Life, alone: [1]*Inode{f}}
}

// Ino is the inode's number. It needs no lock.
func (f *Inode) Ino() inode.Ino { return f.ino }

// Caps returns State.Caps.
func (f *Inode) Caps() *caps.State { return f.caps }

// Attr returns State.Attr.
func (f *Inode) Attr() *inode.Attr { return f.attr }

// Life returns State.Life.
func (f *Inode) Life() *lifecycle.Inode { return f.life }

// Known reads State.Known.
func (f *Inode) Known() bool { return *f.known }

// SetKnown writes State.Known.
func (f *Inode) SetKnown(known bool) { *f.known = known }

// Data returns the write-back of Attach, or nil.
func (f *Inode) Data() *writeback.File { return f.data }

// Attach sets the file's write-back state.
func (f *Inode) Attach(data *writeback.File) { f.data = data }

// Detach drops the write-back state of a file that is not in use and has no W. It reports false, and does nothing, if W
// has ever been shared.
func (f *Inode) Detach() bool {
	if f.share == nil {
		f.data, f.split = nil, nil
	}
	return f.share == nil
}

// Owner returns the Owner that was passed to Init. It needs no lock.
func (f *Inode) Owner() Owner { return f.owner }

// Dispatch starts the effects that package writeback has queued since the last call.
func (f *Inode) Dispatch() {
	if f.data == nil {
		return
	}
	for list := f.data.Take(); len(list) > 0; list = f.data.Take() {
		for i := range list {
			switch e := &list[i]; e.Do {
			case writeback.Wake:
				f.owner.Wake()
			case writeback.Bury:
				f.Free()
			default:
				f.owner.Start(e)
			}
		}
	}
}

// Wait releases the lock until the inode has changed. It fails if ctx is done or the mount has ended.
func (f *Inode) Wait(ctx context.Context) error {
	if f.m.ended() {
		return caller.Ended(f.m.Life)
	}
	caller.Waits(ctx)
	f.block(ctx.Done(), 0)
	if ctx.Err() != nil {
		return caller.Error(ctx)
	}
	return nil
}

// block releases the lock until the inode has changed, done is closed or limit, unless 0, has passed. The caller is not
// woken by its own changes.
func (f *Inode) block(done <-chan struct{}, limit time.Duration) {
	f.Dispatch()
	f.owner.Wait(done, limit)
}

// call runs Host.Call with the inode's lock released.
func (f *Inode) call(ctx context.Context, req, reply wire.Message, install func(Call, error)) error {
	f.owner.Unlock()
	defer f.owner.Lock()
	return f.m.Host.Call(ctx, req, reply, install)
}

// AwaitMade waits until the master has answered the async operation that creates the inode.
func (f *Inode) AwaitMade(ctx context.Context) error {
	for f.Async.Making {
		f.m.Host.SendAsync()
		if err := f.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Free marks the inode as gone, and drops its capabilities, cached data and dirty data.
func (f *Inode) Free() {
	f.owner.BeforeFree()
	f.life.Free()
	*f.known = false
	f.caps.Drop(caps.All)
	f.cached.backed = false
	f.outdate()
	f.share.end()
	if f.data != nil {
		f.data.Discard()
	}
	f.owner.AfterFree()
	f.owner.Wake()
}

// Closed reports whether no program has the file open and no use of W is in progress.
func (f *Inode) Closed() bool { return f.owner.Presence().Closed && !f.caps.Used(inode.W) }

// Gone reports whether an error means that the inode or the session is no more.
func Gone(err error) bool { return errors.Is(err, status.Stale) || errors.Is(err, status.NotFound) }

// Forbidden reports whether the master has refused a change for good.
func Forbidden(err error) bool {
	code := status.CodeOf(err)
	return code == status.Perm || code == status.Access || code == status.ReadOnly
}
