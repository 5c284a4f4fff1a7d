package data

import (
	"context"
	"errors"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The system calls that change names. Package nameproto carries them out, as in the product.

func (f *file) at(name string) meta.Name { return meta.Name{Dir: f.ino, Name: name} }

// claim asks for W on a directory, and reports whether async operations can change its names.
func (f *file) claim() bool {
	f.dir = true
	if !f.m.proto.Host.WantsW() {
		return false
	}
	if !f.proto.Changeable() && !f.proto.Async.Making && !f.caps.Revoking(caps.All) {
		f.proto.AskDirW(forever, false)
	}
	return f.proto.Changeable()
}

// prepare gets the mount what an async change of a name needs, if it can.
func (f *file) prepare(name string) {
	if f.m.reserve(); f.claim() {
		f.find(name)
	}
}

// make creates an inode in the directory, and opens it if req asks for that.
func (f *file) make(req *wire.Make) (*file, *open, error) {
	k, connected := &creator{req: req}, f.m.connected
	other, _ := f.m.changing(f.at(req.Name))
	f.m.w.countIf(other != nil && other.Waits, nameWaits)
	_, err := f.m.proto.Make(forever, &f.proto, req, k)
	if err == nil && f.m.w.plan.lives && f.m.connected != connected {
		k.made.unsure = true // a known fault: the mount could not claim the file as open when it reconnected
		if _, exists := f.m.w.truth.st.Attr(k.made.ino); !exists && !k.made.proto.Async.Making {
			k.opened.close()
			return nil, nil, status.Stale
		}
	}
	f.m.w.countIf(errors.Is(err, status.Exists), collisions)
	return k.made, k.opened, err
}

// creator is a nameproto.Maker without quotas and access lists.
type creator struct {
	req    *wire.Make
	made   *file
	opened *open
}

func (*creator) Charge(context.Context) bool { return true }
func (*creator) Settle()                     {}
func (*creator) DefaultACL() ([]byte, bool)  { return nil, true }
func (*creator) Abandoned()                  {}

func (k *creator) Queued(n *nameproto.Inode, _ inode.ACL) {
	if f := fileOf(&n.Inode); f.attr.Kind == inode.File {
		f.data.Base(0, f.attr.Mtime)
		f.m.w.truth.made(f.ino, f.attr.Mtime)
	}
	k.Answered(n, nil)
}

func (k *creator) Answered(n *nameproto.Inode, _ *wire.EntryReply) {
	if k.made = fileOf(&n.Inode); k.req.Open {
		k.opened = k.made.openAs(false)
	}
}

// beforeAnswer precedes the installation of the master's answer to a change of a name in the directory.
func (f *file) beforeAnswer(k fileproto.Call, name string, async bool) {
	w := f.m.w
	_, known := f.names.Lookup(name)
	w.countIf(async && !known && f.proto.Can(inode.D), doubtedReplies)
	w.countIf(f.m.host.lacks != 0, oldChanges)
	w.countIf(k.Num() < f.m.connected, resentChanges)
	w.countIf(!f.m.alive() && f.caps.May(inode.D), changesWithoutLease)
	if f.epoch = f.m.ses.Epoch.Load(); !async {
		delete(f.lent, name) // the kernel keeps only what the answer lends
	}
}

// calling runs a call that changes names in some directories. With async the mount first asks for W on them, and else the
// call waits for the master.
func (m *mount) calling(async bool, call func(), dirs ...*file) {
	if async {
		m.reserve()
		for _, dir := range dirs {
			dir.claim()
		}
	} else {
		m.async.off++
		defer func() { m.async.off-- }()
	}
	call()
}

// The calls below ignore errors: any refusal is an answer for the program.

func (f *file) symlink(name string, async bool) {
	req := &wire.Make{Parent: f.ino, Name: name, What: inode.Symlink, Target: f.m.w.naming.target()}
	f.m.calling(async, func() { _, _, _ = f.make(req) }, f)
}

func (f *file) link(name string, ino inode.Ino, async bool) {
	m := f.m
	m.calling(async, func() { _, _ = m.proto.Link(forever, &m.file(ino).proto, &f.proto, name, true) }, f)
}

func (f *file) unlink(name string, async bool) {
	req := &wire.Remove{Parent: f.ino, Name: name}
	f.m.calling(async, func() { _, _ = f.m.proto.Remove(forever, &f.proto, req) }, f)
}

func (m *mount) move(old, name meta.Name, flags uint32, async bool) {
	from, to := m.directory(old.Dir), m.directory(name.Dir)
	req := &wire.Rename{Parent: old.Dir, Name: old.Name, NewParent: name.Dir, NewName: name.Name, Flags: flags}
	m.calling(async, func() { _, _, _ = m.proto.Rename(forever, &from.proto, &to.proto, req, true) }, from, to)
}

// chown waits for the master. The kernel would keep other changes of the inode out meanwhile, and programs here do not.
func (f *file) chown(uid uint32) {
	f.settle()
	var reply wire.AttrReply
	f.owning++
	_ = f.m.do(&wire.SetAttr{Ino: f.ino, Valid: wire.SetUid, Uid: uid}, &reply, func(k *request, err error) { // it may be gone
		if f.owning--; err == nil {
			f.known = f.known && !f.proto.Async.Any() // async operations keep Learn from it
			f.m.seen(k, reply.Rights, &reply.Attr)
		}
	})
}
