package data

import (
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/revoke"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Package revoke decides about revocations, as in the product. Here its steps are carried out.

type revocation = revoke.Item[*file]

// recallDesk takes the calls of a master on one connection.
type recallDesk struct{ m *mount }

// Opened implements link.Watcher.
func (d *recallDesk) Opened(*link.Conn) {}

// Closed implements link.Watcher.
func (d *recallDesk) Closed(*link.Conn, error) { d.m.closed.Broadcast() }

// Serve marks what is recalled at once; the answer follows when all was told that was done under it.
func (d *recallDesk) Serve(_ *link.Conn, r *link.Request) {
	m := d.m
	if r.Kind == wire.KindRuleChange {
		m.changeRule(r)
		return
	}
	var msg wire.Recall
	err := r.Decode(&msg)
	r.Free()
	if err != nil {
		r.Fail(err)
		return
	}
	m.w.stats.Recalls++
	list := make([]*revocation, len(msg.Items))
	for i := range msg.Items {
		f := m.file(msg.Items[i].Ino)
		list[i] = revoke.Begin(f, &f.caps, &msg.Items[i])
		f.cond.Broadcast()
	}
	m.Go(func() { m.runRevocation(revoke.New(list), r) })
}

// giveBack tells the master everything that was done under W.
func (f *file) giveBack() {
	f.m.runRevocation(revoke.Deliver([]*revocation{{Node: f, Ino: f.ino}}), nil)
}

func (m *mount) runRevocation(machine *revoke.Machine[*file], r *link.Request) {
	for step, list := machine.Next(); step != revoke.Done; step, list = machine.Next() {
		switch step {
		case revoke.Pause:
			m.w.Sleep(1 * seed.Ms)
		case revoke.Answer:
			m.answer(r, list)
		default:
			for _, v := range list {
				v.Node.advance(step, v)
			}
		}
	}
}

func (f *file) advance(step revoke.Step, v *revocation) {
	for !v.Advance(step, f.view()) {
		f.wait()
	}
	switch step {
	case revoke.Push:
		f.begin()
	case revoke.Sync:
		f.harden()
	case revoke.Commit:
		if _ = f.commit(writeback.CommitAll); f.making { // the next round looks at it again
			f.wait()
		}
	case revoke.Forget:
		f.forget()
	case revoke.Invalidate:
		if contents, _ := v.Stale(); contents {
			f.invalidate()
		}
	}
}

func (f *file) view() revoke.View {
	return revoke.View{Caps: &f.caps, Data: &f.data, Dead: f.dead, Making: f.making, Naming: f.dir && f.early > 0}
}

func (m *mount) answer(r *link.Request, list []*revocation) {
	reply := &wire.RecallReply{}
	for _, v := range list {
		v.Node.caps.Surrender(v.Revocation)
		if v.Node.opens > 0 {
			reply.Open = append(reply.Open, v.Ino)
		}
	}
	r.Reply(reply, nil, nil)
	m.w.moment()
	mark := m.ses.Mark()
	for _, v := range list {
		v.Node.caps.Answered(v.Revocation, mark)
		v.Node.cond.Broadcast()
	}
}

// forget drops what only R made good.
func (f *file) forget() {
	f.known = false
	f.layout.Clear()
}

// confirm keeps of the capabilities only those that a master has confirmed.
func (f *file) confirm(r inode.Rights) {
	loss := revoke.Confirm(f.view(), r)
	if loss.Gone&inode.W != 0 && f.data.Claimed() { // what a Commit in flight tells may come too late
		f.m.w.truth.doubted(f.m, f.ino)
	}
	if loss.Forget {
		f.forget()
	}
	if loss.Invalidate {
		f.invalidateLater()
	}
	f.begin()
	f.cond.Broadcast()
}
