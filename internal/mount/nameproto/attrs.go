package nameproto

import (
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// Settable reports whether the mount may change the inode's attributes without waiting for the master.
func (n *Inode) Settable() bool {
	if !n.current(inode.W) || n.guarded() {
		return false
	}
	if l := n.Life(); l.Unheld() || l.MayBecomeUnheld(n.Attr().Nlink) { // the master forgets W, or may be about to
		return false
	}
	switch n.Attr().Kind {
	case inode.File:
		return n.W() == fileproto.WLent
	case inode.Dir:
		return n.Changeable()
	}
	return true
}

// Queueable is Settable for an async operation, which a Commit in flight that sets attributes could overtake.
func (n *Inode) Queueable() bool { return n.Settable() && (n.Data() == nil || !n.Data().Setting()) }

// Enqueue queues a change of attributes that the caller has carried out here.
func (n *Inode) Enqueue(req wire.Message) {
	n.Changed = n.m.Host.Now()
	n.Async.Begin(true)
	c := n.AttrChange(req, nil)
	if n.isDir() {
		c.Quiet, c.Free = n.Ino(), false
	}
	n.owner.Pin()
	n.m.Host.Add(c)
	n.ExpectLink()
}

// AttrChange returns the Change for a request that changes only the inode's attributes. out, which may be nil, receives
// the answer. It needs no lock.
func (n *Inode) AttrChange(req wire.Message, out *Entry) *Change {
	reply := &wire.AttrReply{}
	c := &Change{Op: meta.Op{Req: req, Reply: reply, Inodes: []inode.Ino{n.Ino()}, Made: n.Ino(), Free: true, Stamp: true}}
	c.Install = func(k fileproto.Call, err error) {
		shown := n.takeAnswer(k, c, answer{rights: reply.Rights, attr: &reply.Attr}, err)
		if out != nil {
			*out = shown
		}
	}
	return c
}

// correctTimes sends the master the times that programs have seen here, after it has stamped async operations by its own
// clock. It waits for the last of those.
func (n *Inode) correctTimes() {
	if !n.untimed || n.Async.Setting() || n.isDir() && n.Async.Any() {
		return
	}
	n.untimed = false
	if !n.Life().Reachable() || !n.Known() {
		return
	}
	set := &wire.SetAttr{Ino: n.Ino(), Early: wire.Early{Time: n.Attr().Ctime}}
	if n.isDir() {
		set.Valid, set.Mtime = wire.SetMtime, n.Attr().Mtime
	}
	n.Enqueue(set)
}
