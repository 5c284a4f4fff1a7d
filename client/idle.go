package client

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

const (
	idleAfter = 5e9 // ns without an early change after which W is given back
	idleEvery = time.Second
)

// watch has W given back when it is not used, on a directory or what else no Commit will speak of. mu of the
// node is held.
func (e *asyncOps) watch(n *node) {
	n.proto.Changed = e.c.now()
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, known := e.alone[n]; !known {
		e.alone[n.pin()] = struct{}{}
	}
}

// giveBackIdle gives back W on what has not been changed for a
// while: should this mount die, others need not wait for its session to expire.
func (e *asyncOps) giveBackIdle() {
	for e.c.sleep(e.c.ctx, idleEvery) {
		e.giveBack(e.idle())
	}
}

// returning is W on its way back. Until the master has answered it counts as revoked: a request that leaves
// before the Release finds it still lent, and its reply would bring it again.
type returning struct {
	caps.Revocation
	n *node // pinned
}

// idle takes W from what is idle, and stops watching what has none.
func (e *asyncOps) idle() (list []returning) {
	e.mu.Lock()
	watched := slices.Collect(maps.Keys(e.alone))
	e.mu.Unlock()
	for _, n := range watched {
		n.mu.Lock()
		if len(list) < maxHeld && n.idle(len(watched) > freshMost) {
			list = append(list, returning{n.caps.Revoke(inode.R | inode.D), n.pin()})
			n.caps.Return(e.c.ses.Mark())
		}
		over := !n.holdsW()
		if over {
			e.mu.Lock()
			_, over = e.alone[n]
			delete(e.alone, n)
			e.mu.Unlock()
		}
		n.mu.Unlock()
		if over {
			n.unpin()
		}
	}
	return list
}

// idle says whether W is held for nothing. crowded: so many are watched that closed files do not wait. mu is held.
func (n *node) idle(crowded bool) bool {
	if !n.holdsW() || n.caps.Shared() || n.proto.Async.Any() || n.caps.Used(inode.W) || n.caps.Revocations() > 0 {
		return false
	}
	if d := n.data; d != nil && d.gaveUp {
		// The chunk may be unreadable until the master has recovered its lease, which it does when W is back.
		return !d.Pending()
	}
	if n.attr.Kind == inode.File && (n.life.Opens() > 0 || n.data != nil && n.data.Pending()) {
		return false
	}
	return crowded && n.attr.Kind == inode.File || n.c.now()-n.proto.Changed > idleAfter
}

// giveBack tells the master.
func (e *asyncOps) giveBack(list []returning) {
	if len(list) == 0 {
		return
	}
	req := &wire.Release{Rights: make([]wire.Held, len(list))}
	for i, r := range list {
		req.Rights[i] = wire.Held{Ino: r.n.ino, Rights: inode.W}
	}
	err := e.c.ses.Do(e.c.ctx, req, nil, func(*session.Call, error) {
		mark := e.c.ses.Mark()
		for _, r := range list {
			r.n.mu.Lock()
			r.n.proto.EndRevocation(r.Revocation, mark)
			r.n.mu.Unlock()
			r.n.unpin()
		}
	})
	if err != nil && e.c.ctx.Err() == nil {
		e.c.log.Debug("capabilities on what is idle were not given back yet", "err", err)
	}
}
