package fileproto

import (
	"context"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Set carries out a SetAttr that sets the size or times of a file that may have dirty data. What lies behind the new
// size is dropped, nothing is in flight while the master cuts, and no Commit can tell the old size afterwards. answered
// gets the master's attributes with the lock held, and passes them to Learn.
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
	if cuts(set) || f.holdsW() { // what is written meanwhile may leave notes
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
		ctx = context.WithoutCancel(ctx) // half a cut is none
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

// claimToSet claims a file whose W is not shared, nor about to be. Stranded data is decided about first: size and time at
// the master tell whether another mount has changed the file.
func (f *Inode) claimToSet(ctx context.Context) error {
	for d := f.data; ; {
		busy := f.caps.Barred() || f.owner.Presence().Async || d.Stranded() || f.caps.Asking(inode.W)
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

// sendSet is the second half of Set. It ends the claim.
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
		case !cuts(set), code == status.Perm: // its flags have come in between, and with them all was sent
		case code == status.QuotaExceeded && !shrinks, code == status.ReadOnly && !dirty: // nothing has changed
		default:
			f.owner.CutFailed(err, shrinks && dirty)
		}
	})
	if err != nil && f.m.ended() {
		d.Unclaim()
	}
	if Gone(err) {
		f.Bury()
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

// wasSet takes over the answer to a SetAttr, and ends the claim.
func (f *Inode) wasSet(k Call, set *wire.SetAttr, reply *wire.AttrReply) {
	d, a := f.data, &reply.Attr
	f.Grant(k.Num(), reply.Rights, 0)
	if cuts(set) {
		d.Resized(set.Size)
		f.owner.Resizing(set.Size)
		f.attr.Size, f.attr.Mtime = set.Size, a.Mtime
		d.WasCut(f.m.Host.Now(), set.Size, a.Size, a.Mtime) // also if it grows: the master cuts what is leased all the same
	} else if set.Valid&(wire.SetMtime|wire.SetMtimeNow) != 0 {
		f.attr.Mtime = a.Mtime
		d.Timed(a.Mtime)
	}
	f.owner.WasSet(set)
	d.Unclaim() // the reply is newer than what is here, but for what is still changed
}
