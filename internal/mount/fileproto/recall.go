package fileproto

import (
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/revoke"
	"github.com/varvefs/varve/wire"
)

// Recall begins to serve a wire.Recall, and must be called before any later message of the master is handled. The
// revoked capabilities are unusable from now on, or from the end of the file's time slice. files are the inodes of
// msg.Items. The caller runs finish concurrently: it writes back and commits what was done under the capabilities,
// calls answer, and returns when the inodes are usable again.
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

// revoke is Recall without the wait for a time slice. It still waits for the rest of an append: see split.go.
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

// beginRevocation stops new uses of the capabilities and starts write-back, so that a file of a wire.Recall is sent
// while the uses of other files end. If alone is set, no other file could share a sync request, so the last writes
// carry the sync flag instead.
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

// Deliver writes back and commits everything that was done to files under W. Nothing new is written meanwhile.
func (m *Mount) Deliver(files []*Inode) {
	items := make([]*Revocation, len(files))
	for i, f := range files {
		items[i] = &Revocation{Node: f, Ino: f.ino}
	}
	m.run(revoke.Deliver(items), nil)
}

// run carries out the steps of a revocation, and calls answer at the step revoke.Answer.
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
		_ = f.AwaitMade(m.Life) // no Commit can name a file before the master has created it
		f.owner.Unlock()
	}
}

// advance carries out a step of the inode's revocation. It takes the inode's lock.
func (f *Inode) advance(step revoke.Step, it *Revocation) {
	f.owner.Lock()
	defer f.owner.Unlock()
	for !it.Advance(step, f.view()) {
		if step == revoke.Drain {
			f.m.Host.SendAsync()
			f.block(nil, 0)
		} else {
			_ = f.Wait(f.m.Life) // if the mount has ended, f.view reports that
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
		Caps: f.caps, Data: f.data, Dead: f.over(), Making: f.Async.Making, Setting: f.Async.Setting(), Naming: p.Dir && f.Async.Any(),
	}
}

func (m *Mount) answer(items []*Revocation, began int64, answer func(*wire.RecallReply)) {
	reply, took := &wire.RecallReply{}, max(1, m.Host.Now()-began)
	for _, it := range items {
		f := it.Node
		f.owner.Lock()
		if it.Wrote || f.hold.right != inode.W { // a writer's time slice depends on how long it takes to give W back
			f.hold.handOver = took
		}
		f.caps.Surrender(it.Revocation)
		if it.Gone&inode.R != 0 && !it.KeepsPages {
			f.cached.backed = false
		}
		if f.life.Opens() > 0 {
			f.life.Hold()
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

// EndRevocation makes the inode usable again. Only replies to calls from number mark on can grant the capabilities
// anew.
func (f *Inode) EndRevocation(r caps.Revocation, mark uint64) {
	f.caps.Answered(r, mark)
	f.answers++
	f.owner.Wake()
}

// Confirm drops the capabilities that the master has not confirmed on a new connection, and what was cached under them.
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

// forget drops all that was valid only under capability R. File data stays if its version is known.
func (f *Inode) forget() {
	*f.known = false
	f.share.end()
	if f.owner.Forget(); f.cached.version == 0 {
		f.outdate()
	}
}
