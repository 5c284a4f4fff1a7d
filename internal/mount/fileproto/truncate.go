package fileproto

import (
	"context"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Set carries out a SetAttr of the size or times of a file that may have dirty data. Data beyond the new size is
// dropped, no write is in flight while the master truncates, and no later Commit reports the old size. answered is
// called with the master's attributes and the lock held, and must pass them to Learn.
func (f *Inode) Set(ctx context.Context, set *wire.SetAttr, answered func(Call, *inode.Attr)) error {
	d := f.data
	f.demands++
	defer func() { f.demands-- }()
	if err := f.claimToSet(ctx); err != nil {
		return err
	}
	if *f.known && !f.attr.Extra.MaySet(set.Valid) {
		d.Unclaim()
		return status.Perm
	}
	if cuts(set) || f.holdsW() { // concurrent writes could leave a wire.Note that undoes the change
		f.EndHold()
		f.EndSplit()
		f.caps.Bar()
		defer func() {
			f.caps.Unbar()
			f.owner.Wake()
		}()
		for f.caps.Used(inode.R | inode.W) {
			if err := f.Wait(ctx); err != nil {
				d.Unclaim()
				return err
			}
		}
		ctx = context.WithoutCancel(ctx) // a truncation must not stop halfway
		d.Unnote()
		is := f.Becomes(set)
		if f.holdsW() {
			set.Time = max(f.Moment(), f.attr.Ctime)
		}
		if err := f.endNotes(ctx, is); err != nil {
			return err
		}
	}
	return f.sendSet(ctx, set, answered)
}

// claimToSet claims the file for Set, once its W is neither shared nor being requested. It first waits for the decision
// about dirty data of a lost W, which needs the master's size and mtime to detect changes by other mounts.
func (f *Inode) claimToSet(ctx context.Context) error {
	for d := f.data; ; {
		busy := f.caps.Barred() || f.Async.Any() || d.Stranded() || f.caps.Asking(inode.W)
		switch {
		case !busy && f.caps.Shared():
			if err := f.Enter(ctx, inode.W); err != nil {
				return err
			}
			f.Leave(inode.W)
		case !busy && d.Claim():
			return nil
		default:
			f.m.Host.SendAsync()
			if err := f.Wait(ctx); err != nil {
				return err
			}
		}
	}
}

func cuts(set *wire.SetAttr) bool { return set.Valid&wire.SetSize != 0 }

// sendSet sends the SetAttr for Set, applies the answer and unclaims the file.
func (f *Inode) sendSet(ctx context.Context, set *wire.SetAttr, answered func(Call, *inode.Attr)) error {
	d := f.data
	shrinks, dirty := cuts(set) && set.Size < f.attr.Size, !d.Durable(d.Stamp())
	if cuts(set) {
		if err := f.cutTo(ctx, set.Size); err != nil {
			d.Unclaim()
			return err
		}
	}
	var reply wire.AttrReply
	err := f.call(context.WithoutCancel(ctx), set, &reply, func(k Call, err error) {
		f.owner.Lock()
		defer f.owner.Unlock()
		if err == nil {
			f.wasSet(k, set, &reply)
			answered(k, &reply.Attr)
			return
		}
		d.Unclaim()
		switch code := status.CodeOf(err); {
		case !cuts(set), code == status.Perm: // Perm: the flags changed meanwhile, after all data was sent
		case code == status.QuotaExceeded && !shrinks, code == status.ReadOnly && !dirty: // nothing has changed
		case code == status.NotFound: // the file is gone, so nothing is missing in it
		default:
			f.owner.CutFailed(err, shrinks && dirty)
		}
	})
	if err != nil && f.m.ended() {
		d.Unclaim()
	}
	if Gone(err) {
		f.Free()
	}
	return err
}

// cutTo drops dirty data behind size and waits until nothing is in flight.
func (f *Inode) cutTo(ctx context.Context, size uint64) error {
	f.cached.version = 0
	f.data.CutTo(size)
	f.owner.Cutting(size)
	for !f.data.BeginCut() {
		if err := f.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// wasSet applies the reply to a SetAttr, and unclaims the file.
func (f *Inode) wasSet(k Call, set *wire.SetAttr, reply *wire.AttrReply) {
	d, a := f.data, &reply.Attr
	f.Grant(k.Num(), reply.Rights, 0)
	if cuts(set) {
		d.Resized(set.Size)
		f.owner.Resizing(set.Size)
		f.attr.Size, f.attr.Mtime = set.Size, a.Mtime
		d.WasCut(f.m.Host.Now(), set.Size, a.Size, a.Mtime) // also for growth: the master cuts leased chunks then, too
	} else if set.Valid&(wire.SetMtime|wire.SetMtimeNow) != 0 {
		f.attr.Mtime = a.Mtime
		d.Timed(a.Mtime)
	}
	f.owner.WasSet(set)
	d.Unclaim() // the reply is newer than the local attributes, except for uncommitted changes
}
