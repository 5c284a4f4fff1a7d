package client

import (
	"context"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// A change of attributes needs no word to the master while W is held: nobody else can see
// the inode. It is carried out here and goes through the line of early changes, but for mode,
// owner and times of a file, which its next Commit takes along. All of it is noted in the intent log.
//
// The line and Commits may overtake each other. So while something about a file's attributes is in the
// line, all that is set follows there, and what waits for a Commit goes there first. And while a Commit that sets
// attributes is in work, nothing about them goes into the line, or is asked of the master.

// settable are the parts of a SetAttr that can be made early.
const settable = wire.SetMode | wire.SetUid | wire.SetGid | wire.SetAtime | wire.SetMtime | wire.SetAtimeNow | wire.SetMtimeNow | wire.SetKill

// setEarly carries out a SetAttr before the master knows of it; ok false: it
// cannot, and nothing has happened.
func (c *Client) setEarly(ctx context.Context, n *node, set *wire.SetAttr) (out Node, ok bool) {
	ready := c.async.ready()
	if set.Valid&^settable != 0 || !ready && !n.queuesAsNameless() {
		return Node{}, false
	}
	if set.ClearIDs && c.ses.Features().Has(wire.Release6) {
		return Node{}, false // a mode that waits for a Commit would undo a chmod if W is lost and regained
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.needsW(ctx)
	if set.ClearIDs && n.proto.Enter(ctx, inode.W) == nil { // an older master sets the mode that it is sent
		n.leave(inode.W)
		set.Mode = set.ModeAfter(n.attr.Mode)
	}
	if !ready && !n.proto.Nameless() || !n.proto.Settable() || n.data != nil && n.data.Outgrown(n.proto.Becomes(set)) {
		return Node{}, false
	}
	n.set(set)
	return Node{Attr: n.attr, AttrTTL: c.ttl()}, true
}

// queuesAsNameless reports whether the file's changes can be async because it has never had a name. The caller checks
// nameproto.Inode.Nameless again when it has taken mu for the change.
func (n *node) queuesAsNameless() bool {
	n.mu.Lock()
	nameless := n.proto.Nameless()
	n.mu.Unlock()
	return nameless && n.c.async.readyNameless()
}

// set carries out a SetAttr here. Without a prefetched W the call would have waited for the master, so under that it goes
// into the line: it keeps its place before a later rename, and counts for a limit of operations. mu is held.
func (n *node) set(set *wire.SetAttr) {
	n.resolve(set)
	n.xattrs.edits++ // an access list follows the mode
	n.setAttrs(set)
	if n.attr.Kind != inode.File {
		n.proto.Enqueue(set)
		return
	}
	kills := set.Valid&(wire.SetUid|wire.SetGid|wire.SetKill) != 0 // also what another mount sets if W is lost
	n.file().Set(n.c.now(), setsOf(set), kills, n.c.async.note(set))
	if n.proto.Async.Setting() || n.fetched && n.proto.Queueable() {
		n.enqueueSets()
	}
	n.proto.ExpectLink()
}

// enqueueSets puts what a Commit was to tell of mode, owner and access time into the line. mu is held.
func (n *node) enqueueSets() {
	d := n.data
	if d == nil {
		return
	}
	sets, kill := d.Sets()
	if sets == 0 && !kill {
		return
	}
	a := &n.attr
	set := &wire.SetAttr{Ino: n.ino, Valid: sets, Mode: a.Mode, Uid: a.Uid, Gid: a.Gid, Atime: a.Atime, Early: wire.Early{Time: a.Ctime}}
	if kill {
		set.Valid |= wire.SetKill
	}
	noted, times := d.TakeSets()
	n.proto.Enqueue(set)
	if times { // the time of writing is left to the Commit
		mtime := &wire.SetAttr{Ino: n.ino, Valid: wire.SetMtime, Mtime: a.Mtime, Early: set.Early}
		d.Intend(n.c.async.note(mtime))
	}
	n.c.async.noted(noted)
}

// resolve replaces "now" by the time that it is, here. The ctime never goes back.
func (n *node) resolve(set *wire.SetAttr) {
	now := n.c.wallTime()
	set.Ino, set.Time = n.ino, max(now, n.attr.Ctime)
	if set.Valid&wire.SetAtimeNow != 0 {
		set.Valid, set.Atime = set.Valid&^wire.SetAtimeNow|wire.SetAtime, now
	}
	if set.Valid&wire.SetMtimeNow != 0 {
		set.Valid, set.Mtime = set.Valid&^wire.SetMtimeNow|wire.SetMtime, n.proto.Moment()
	}
}

// setAttrs carries out a SetAttr that resolve has seen. mu is held.
func (n *node) setAttrs(set *wire.SetAttr) {
	had := n.attr.Flags
	n.attr.Set(set.Valid, &inode.Attr{Mode: set.Mode, Uid: set.Uid, Gid: set.Gid, Atime: set.Atime, Mtime: set.Mtime}, set.Time)
	if had&^n.attr.Flags&inode.HasCaps != 0 {
		n.xattrs.dropCaps(&n.attr)
	}
	if set.Valid&wire.SetMode != 0 {
		n.xattrs.chmod(n.attr.Mode)
	}
}

// setsOf says what a Commit must carry for a SetAttr of a file. A mode that has only lost suid or sgid stays out: it
// would undo another mount's chmod if W is lost and regained.
func setsOf(set *wire.SetAttr) uint32 {
	return set.Valid & (wire.SetMode | wire.SetUid | wire.SetGid | wire.SetAtime)
}

// tell makes the master know what was set early on a file, so that a change
// that is not made early comes after it.
func (n *node) tell(ctx context.Context) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.proto.AwaitLogged(ctx); err != nil {
		return err
	}
	if n.data == nil {
		return nil
	}
	for !n.life.Freed() && n.data.Setting() {
		if err := n.await(ctx); err != nil {
			return err
		}
	}
	if sets, kill := n.data.Sets(); sets == 0 && !kill {
		return nil
	}
	return n.fsync(ctx, false)
}
