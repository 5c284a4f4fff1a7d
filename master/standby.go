package master

import (
	"runtime/debug"
	"time"

	"github.com/varvefs/varve/wire"
)

// A standby applies the changelog as it is committed, so that its tree is the
// leader's. Chunkservers tell it their copies as they tell the leader; it keeps
// the lists as they are and makes its placement of them when it begins to lead.
// Mounts keep a connection to it and ask who leads.

// followed notes when a standby has caught up: when it has applied what the leader
// had committed by its first word to this standby.
func (l *loop) followed() {
	if l.catchUp == nil || l.net == nil {
		return
	}
	if leader := l.log.Status().Leader; l.catchUp.target == 0 && leader != 0 {
		for _, b := range l.net.Beats() {
			if b.ID == leader {
				l.catchUp.target = b.Commit
			}
		}
	}
	if l.catchUp.target != 0 && l.index >= l.catchUp.target {
		l.caughtUp()
	}
}

// caughtUp ends the start of a master: what comes behind is new.
func (l *loop) caughtUp() {
	if l.catchUp != nil {
		l.met.started("changelog", time.Since(l.catchUp.since))
		l.catchUp = nil
		l.cfg.Keys.SetChain(l.keyChange().Chain)
		l.published.started.Store(true)
		if !l.cfg.Light {
			go debug.FreeOSMemory() // what reading image and changelog took is not needed again
		}
	}
}

// maxAsking bounds the questions that wait; further ones are answered at once.
const maxAsking = 10_000

func (l *loop) whoReply(q *request) *wire.WhoReply {
	return &wire.WhoReply{Leads: l.helm.Ready(), Epoch: l.epoch, Masters: l.masters(q)}
}
