package fileproto

import (
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/revoke"
	"github.com/varvefs/varve/wire"
)

// Recall begins to serve a wire.Recall, before any later message of the master is looked at: what it revokes is
// unusable from here on, or from the end of a minimum hold time. files are the inodes of its items. The caller runs finish
// concurrently. That delivers what was done under the capabilities, calls answer, and returns when the inodes are usable
// again.
func (m *Mount) Recall(msg *wire.Recall, files []*Inode, answer func(*wire.RecallReply)) (finish func()) {
	held := delayer(msg, files)
	if held == nil {
		return m.revoke(msg, files, answer)
	}
	return func() {
		held.awaitHold()
		m.revoke(msg, files, answer)()
	}
}

// revoke is Recall without a hold. It still waits for the rest of an append: see split.go.
func (m *Mount) revoke(msg *wire.Recall, files []*Inode, answer func(*wire.RecallReply)) (finish func()) {
	began, items := m.Host.Now(), make([]*Revocation, len(files))
	for i, f := range files {
		f.owner.Lock()
		if !f.splits(&msg.Items[i]) {
			items[i] = f.beginRevocation(&msg.Items[i], len(files) == 1)
		}
		f.owner.Unlock()
	}
	return func() {
		until := began + splitMost
		for i, f := range files {
			if items[i] == nil {
				f.owner.Lock()
				f.awaitCall(&msg.Items[i], until)
				began, items[i] = m.Host.Now(), f.beginRevocation(&msg.Items[i], len(files) == 1)
				f.owner.Unlock()
			}
		}
		m.run(revoke.New(items), func() { m.answer(items, began, answer) })
	}
}

// beginRevocation stops new uses, and starts the write-back, so that the files of one wire.Recall are sent while the uses
// of others end. alone: there are no others to share a Sync with, so the last writes carry the flag instead.
func (f *Inode) beginRevocation(item *wire.RecallItem, alone bool) *Revocation {
	f.EndHold()
	backed := f.staysBacked(item.Keep)
	it := revoke.Begin(f, f.caps, item)
	it.KeepsPages, f.cached.backed = backed, backed || f.cached.backed
	f.owner.Revoking(it)
	f.owner.Wake()
	if d := f.data; d != nil && it.Wrote && it.Gone&inode.W != 0 && !f.over() && !d.Stranded() && !f.caps.Used(inode.W) {
		if alone {
			d.SyncLast(f.Is(), 0)
		}
		d.Push()
	}
	return it
}

// Deliver tells the master everything that was done under W. Nothing new is written meanwhile.
func (m *Mount) Deliver(files []*Inode) {
	items := make([]*Revocation, len(files))
	for i, f := range files {
		items[i] = &Revocation{Node: f, Ino: f.ino}
	}
	m.run(revoke.Deliver(items), nil)
}

// run carries out the steps of a machine.
func (m *Mount) run(machine *revoke.Machine[*Inode], answer func()) {
	for step, items := machine.Next(); step != revoke.Done; step, items = machine.Next() {
		switch step {
		case revoke.Sync:
			m.Host.Sync(filesOf(items))
		case revoke.Commit:
			m.commitAll(filesOf(items))
		case revoke.Invalidate:
			m.Host.Invalidate(items)
		case revoke.Answer:
			answer()
		default:
			for _, it := range items {
				it.Node.advance(step, it)
			}
		}
	}
}

func filesOf(items []*Revocation) []*Inode {
	files := make([]*Inode, len(items))
	for i, it := range items {
		files[i] = it.Node
	}
	return files
}

// commitAll commits claimed files and ends their leases. The next round sees what is left.
func (m *Mount) commitAll(files []*Inode) {
	m.Host.Survey(files, writeback.CommitAll)
	_ = m.Commit(m.Life, files, writeback.CommitAll)
	for _, f := range files {
		f.owner.Lock()
		_ = f.AwaitMade(m.Life) // until then no Commit can name it
		f.owner.Unlock()
	}
}

// advance carries out a step that needs the lock, which is not held.
func (f *Inode) advance(step revoke.Step, it *Revocation) {
	f.owner.Lock()
	defer f.owner.Unlock()
	for !it.Advance(step, f.view()) {
		if step == revoke.Drain {
			f.m.Host.SendAsync()
			f.block(nil, 0)
		} else {
			_ = f.Wait(f.m.Life) // the view tells that the mount has ended
		}
	}
	if step == revoke.Forget {
		f.revoked(it)
	}
}

// view describes the inode to package revoke.
func (f *Inode) view() revoke.View {
	p := f.owner.Presence()
	return revoke.View{
		Caps: f.caps, Data: f.data, Dead: f.over(), Making: p.Making, Setting: p.Setting, Naming: p.Dir && p.Async,
	}
}

func (m *Mount) answer(items []*Revocation, began int64, answer func(*wire.RecallReply)) {
	reply, took := &wire.RecallReply{}, max(1, m.Host.Now()-began)
	for _, it := range items {
		f := it.Node
		f.owner.Lock()
		if it.Wrote || f.hold.right != inode.W { // a writer's hold goes by what it takes to give W back
			f.hold.handOver = took
		}
		f.caps.Surrender(it.Revocation)
		if it.Gone&inode.R != 0 && !it.KeepsPages {
			f.cached.backed = false
		}
		if f.owner.ReportOpen() {
			reply.Open = append(reply.Open, f.ino)
		}
		f.owner.Unlock()
	}
	answer(reply)
	mark := m.Host.Mark()
	for _, it := range items {
		it.Node.owner.Lock()
		it.Node.EndRevocation(it.Revocation, mark)
		it.Node.owner.Unlock()
	}
}

// EndRevocation makes the inode usable again, for the calls from number mark on.
func (f *Inode) EndRevocation(r caps.Revocation, mark uint64) {
	f.caps.Answered(r, mark)
	f.answers++
	f.owner.Wake()
}

// Confirm keeps of the capabilities only those that the master has confirmed on a new connection.
func (f *Inode) Confirm(kept inode.Rights) revoke.Loss {
	f.EndHold()
	loss := revoke.Confirm(f.view(), kept)
	if f.cached.backed && kept&(inode.R|inode.D) == 0 {
		f.cached.backed, loss.Forget, loss.Invalidate = false, true, true
	}
	if loss.Forget {
		f.cached.version = 0 // a read may have outlasted the capability
		f.forget()
	}
	if loss.Gone != 0 {
		f.owner.Wake()
	}
	return loss
}

// forget drops all that only R made good.
func (f *Inode) forget() {
	*f.known = false
	f.share.end()
	if f.owner.Forget(); f.cached.version == 0 {
		f.outdate()
	}
}
