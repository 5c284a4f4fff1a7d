package client

import (
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

const (
	idleAfter = 5e9 // ns without an early change after which W on a directory is given back
	idleEvery = time.Second
)

// watch has W given back when it is not used, on a directory or what else has no data. mu of the
// node is held.
func (e *early) watch(n *node) {
	n.used = e.c.now()
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, known := e.alone[n]; !known {
		e.alone[n.pin()] = struct{}{}
	}
}

// giveBackIdle gives back W on what has not been changed for a
// while: should this mount die, others need not wait for its session to expire.
func (e *early) giveBackIdle() {
	for e.c.sleep(e.c.ctx, idleEvery) {
		e.mu.Lock()
		list := slices.Collect(maps.Keys(e.alone))
		e.mu.Unlock()
		req := &wire.Release{}
		for _, n := range list {
			n.mu.Lock()
			over := n.rest(req)
			if over {
				e.mu.Lock()
				delete(e.alone, n)
				e.mu.Unlock()
			}
			n.mu.Unlock()
			if over {
				n.unpin()
			}
		}
		if len(req.Rights) == 0 {
			continue
		}
		if err := e.c.ses.Do(e.c.ctx, req, nil, nil); err != nil && e.c.ctx.Err() == nil {
			e.c.log.Debug("capabilities on idle directories were not given back", "err", err)
		}
	}
}

// rest gives W back if it is idle; true: it is not held any more.
// mu is held.
func (n *node) rest(req *wire.Release) bool {
	switch {
	case !n.holdsW():
		return true
	case n.early > 0, n.caps.Used(inode.W), n.caps.Revocations() > 0, n.c.now()-n.used <= idleAfter, len(req.Rights) == maxHeld:
		return false
	}
	n.caps.Return(n.c.ses.Mark())
	req.Rights = append(req.Rights, wire.Held{Ino: n.ino, Rights: inode.W})
	return true
}
