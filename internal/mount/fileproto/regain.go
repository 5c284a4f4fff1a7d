package fileproto

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

const errorBackoff = time.Second

// regain asks for W again after it was lost with dirty data, and decides whether the data is written or given up.
func (f *Inode) regain() {
	d, life, answers := f.data, f.m.Life, f.answers
	f.owner.Observe(Regaining, nil)
	var reply wire.AttrReply
	var num uint64
	losses := 0
	req := &wire.Acquire{Ino: f.ino, Rights: inode.W, Attempt: f.owner.Attempt(true)}
	req.Changed = f.m.Host.Wall() - (f.m.Host.Now() - d.LastChange())
	req.Ended = f.m.endedSince(d.LastChange())
	sets, _ := d.Local()
	err := f.call(life, req, &reply, func(k Call, err error) {
		if err != nil {
			return
		}
		f.owner.Lock()
		defer f.owner.Unlock()
		num, losses = k.Num(), d.Losses()
		f.Grant(num, reply.Rights, inode.W)
	})
	there := true
	if err == nil && d.Stranded() {
		there, err = f.stillThere()
	}
	if !d.Stranded() || f.m.ended() {
		return
	}
	f.owner.Observe(Deciding, err)
	undoes := reply.Overtaken && f.differs(sets, &reply.Attr)
	switch {
	case Gone(err):
		f.Free()
	case Forbidden(err): // the file was made immutable meanwhile, or the credential's rule has changed
		f.denied(err)
	case err != nil:
		f.m.Log.Info("waiting for the capability to write", "inode", uint64(f.ino), "err", err)
		f.sleep(life, errorBackoff)
	case !f.caps.May(inode.W) || reply.Rights&inode.W == 0: // the answer to a revocation does not wait for this file
		f.awaitRetry(life, answers, retryMost)
	case !f.caps.Fresh(num) || losses != d.Losses(): // W came with another reply: other mounts may have written before
	case req.Ended != f.m.endedSince(d.LastChange()): // the session has ended during the call
	case *f.known && reply.Attr.Gen < f.attr.Gen, d.Setting(): // the answer to another change has come since, or is due
		f.awaitRetry(life, answers, retryMost)
	case f.regained(&reply, there):
		d.Reaffirm(f.m.Host.Now())
		if undoes {
			f.dropSets(&reply.Attr)
		}
		f.m.Log.Info("unwritten data is written after all", "inode", uint64(f.ino))
		f.owner.Observe(Regained, nil)
	default:
		f.outdate()
		*f.known, *f.attr = true, reply.Attr
		f.attr.Version = 0
		f.life.Learn(f.attr)
	}
}

// differs reports whether the master has other values for the attributes that were set here.
func (f *Inode) differs(sets uint32, master *inode.Attr) bool {
	theirs := *f.attr
	theirs.Take(sets, master)
	return theirs != *f.attr
}

// dropSets gives up the mode, owner and access time that were set here before W was lost, since they would undo another
// mount's change. The file's bytes are still written.
func (f *Inode) dropSets(master *inode.Attr) {
	f.m.Log.Warn("attributes that were set here are dropped: another mount has changed the file while this one was cut off",
		"inode", uint64(f.ino))
	sets, kill := f.data.DropSets()
	if f.attr.Take(sets, master); kill {
		f.attr.Kill(true)
	}
	f.owner.Learned(true)
}

// denied gives up the dirty data of a file whose lost W the master refuses to grant again. The data counts as lost,
// unless the master already has all of it.
func (f *Inode) denied(refusal error) {
	d, losses := f.data, f.data.Losses()
	var reply wire.AttrReply
	answered := d.Secured() && f.call(f.m.Life, &wire.GetAttr{Ino: f.ino}, &reply, nil) == nil
	if !d.Stranded() || losses != d.Losses() || f.m.ended() {
		return
	}
	if !answered || !d.Resign(f.attr, &reply.Attr) {
		d.DeniedW(refusal)
	}
	*f.known = false // the cached attributes may have the size and mtime of the discarded data
}

// regained decides about data that was dirty when W was lost, and reports whether it will be written. Under a shared W
// the mount has not seen all writes of the others, so the master's reply says whether the file has changed since.
func (f *Inode) regained(reply *wire.AttrReply, there bool) bool {
	a := &reply.Attr
	shared := reply.Unchanged && f.share != nil && !f.share.undelivered
	if shared {
		f.data.Base(a.Size, a.Mtime)
	} else if reply.Written {
		f.data.Overwritten()
	}
	kept := !f.data.Supersede(f.attr, a) && f.data.RegainedW(a.Size, a.Mtime, there)
	if kept && shared { // a backup may have read the file with the mtime of a later write
		*f.attr = merged(*f.attr, a)
		f.attr.Mtime = max(f.attr.Mtime, a.Mtime+1)
		f.attr.Ctime = max(f.attr.Ctime, f.attr.Mtime)
		f.data.Changed(f.m.Host.Now(), false)
	}
	return kept
}

// stillThere asks whether the file still has the chunks that were written under lost leases.
func (f *Inode) stillThere() (bool, error) {
	left := f.data.Left()
	for _, index := range slices.Sorted(maps.Keys(left)) {
		var reply wire.LayoutReply
		if err := f.call(f.m.Life, &wire.Layout{Ino: f.ino, First: index, Count: 1}, &reply, nil); err != nil {
			return false, err
		}
		if len(reply.Chunks) == 0 || reply.Chunks[0].Chunk == 0 || !f.data.Survives(reply.Chunks[0]) {
			f.m.Log.Info("a chunk went with its lease", "inode", uint64(f.ino), "chunk", left[index].String())
			return false, nil
		}
	}
	return true, nil
}
