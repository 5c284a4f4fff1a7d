package placement

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// recode is a Rebuild or a Convert in flight. It stands until Stripes.Done, even if its servers go: what they have made
// may still be entered, and until then no sibling must take its places.
type recode struct {
	reason   Reason
	claim    Claim
	legs     []leg
	chosen   []choice
	replaces []chunk.ID // Rebuild: the parts that are lacking
	witness  chunk.ID   // Rebuild: a part that stays, if any does, by which the stripe is found afterwards
}

// leg is what a recode asks of one server in one direction. It counts as a batch.
type leg struct {
	srv   *server
	way   *traffic // of srv
	disk  *disk    // that is read; nil: none, or not known
	bytes uint32
}

func (r *recode) send(srv *server, from *disk, bytes uint32) {
	r.legs = append(r.legs, leg{srv, &srv.out, from, bytes})
}

func (r *recode) receive(srv *server, bytes uint32) {
	r.legs = append(r.legs, leg{srv, &srv.in, nil, bytes})
}

// tally counts a recode that begins, or with -1 one that has ended.
func (r *recode) tally(f *flow, by int) {
	f.chunks[r.reason] += by
	for _, l := range r.legs {
		bytes := uint64(by) * uint64(l.bytes)
		l.way.batches, l.way.bytes = l.way.batches+by, l.way.bytes+bytes
		if l.disk != nil {
			l.disk.out.batches, l.disk.out.bytes = l.disk.out.batches+by, l.disk.out.bytes+bytes
		}
		f.charge(l.srv, r.reason, by, l.bytes*uint32(count(by > 0)))
	}
}

// issue enters a recode, and completes its order.
func (t Stripes) issue(r *recode, o Order) Order {
	p := t.p
	p.layout.effort += orderEffort
	p.lastOrder++
	p.stripes.recodes[p.lastOrder] = r
	r.tally(&p.flow, 1)
	o.ID, o.Targets = p.lastOrder, give(r.chosen)
	return o
}

// Done ends a Rebuild or a Convert, after the new chunks were entered or given up. failed is the target that is to
// blame, or 0. It must be called for each of them, also if its server has gone.
func (t Stripes) Done(now int64, order uint64, code status.Code, failed chunk.Server) {
	p := t.p
	r, ok := p.stripes.recodes[order]
	if !ok {
		return
	}
	delete(p.stripes.recodes, order)
	p.flow.now = now
	r.tally(&p.flow, -1)
	for _, c := range r.chosen {
		switch {
		case code == status.OK || c.srv.info.ID != failed:
		case code == status.NoSpace && r.claim != Reclaim:
			c.srv.loc.refuse(c.disks, now+crowded)
		default:
			c.srv.rest = now + p.cfg.RetryMin
		}
	}
	if r.reason == ForRepair {
		t.endRebuild(now, r, code == status.OK)
	}
}

// retriesMost is how many back-offs there are before a part gets none of its own, and waits for Config.RetryMax at
// once. The rebuilds of all that a server had may fail for one cause.
const retriesMost = 1 << 16

// endRebuild has a stripe looked at again. Its parts are put off unless they were made.
func (t Stripes) endRebuild(now int64, r *recode, made bool) {
	p, untracked := t.p, false
	p.stripes.stats.Rebuilding--
	for _, id := range r.replaces {
		delete(p.stripes.targets, id)
		ref, ok := p.table.find(id)
		if !ok {
			continue
		}
		p.table.at(ref).flags &^= slotBusy
		if _, tracked := p.retries[id]; made {
			delete(p.retries, id)
		} else if tracked || len(p.retries) < retriesMost {
			p.again(now, id)
		} else {
			untracked = true
		}
	}
	p.recheck(r.witness)
	var sb siblings
	if !untracked || !sb.look(p, r.witness) {
		return
	}
	for _, part := range sb.parts[:sb.Parts()] {
		if part.slot != nil && part.valid == 0 && !part.unsure {
			p.postpone(part.ref, now+p.cfg.RetryMax, sb.urgent())
		}
	}
}
