package reconnect

import (
	"sync/atomic"

	"github.com/varvefs/varve/wire"
)

// Timeline keeps the wire.Timeline of a mount. It needs no lock.
type Timeline struct{ p atomic.Pointer[wire.Timeline] }

func (t *Timeline) get() wire.Timeline { return deref(t.p.Load()) }

func deref(p *wire.Timeline) wire.Timeline {
	if p == nil {
		return wire.Timeline{}
	}
	return *p
}

// Saw records the changelog position of a master's reply. Call it for each reply, before the mount uses the reply.
func (t *Timeline) Saw(reply wire.Message) {
	versioned, ok := reply.(wire.Versioned)
	for ok {
		p, mark := t.p.Load(), *versioned.MarkOf()
		old := deref(p)
		later := mark.Term > old.Seen.Term || mark.Term == old.Seen.Term && mark.Index > old.Seen.Index
		if !later || t.p.CompareAndSwap(p, &wire.Timeline{Forks: old.Forks, Seen: mark}) {
			return
		}
	}
}

func (t *Timeline) fork() { t.p.Store(&wire.Timeline{Forks: t.get().Forks + 1}) }
