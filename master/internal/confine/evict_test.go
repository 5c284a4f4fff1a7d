package confine

import (
	"fmt"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestEviction(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*mount)
		evicted   bool
	}{
		"silent":         {func(*mount) {}, true},
		"connects again": {func(mt *mount) { mt.f.caps.EndAll(mt.id, nil) }, true},
		"answers":        {(*mount).answer, false},
		"is sending":     {func(mt *mount) { mt.Flushing() }, false},
		"has stopped":    {func(mt *mount) { mt.Flushing(); mt.f.Advance(recallLimit) }, true},
		"sends for ever": {func(mt *mount) { mt.f.Advance(sendingLimit * recallLimit); mt.Flushing() }, true},
		"expires":        {func(mt *mount) { mt.gone = true }, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			mt := f.mount(auth.Rule{})
			mt.take(rw, f.file)
			mt.Revoke(nil, f.file, inode.R)
			f.Advance(recallLimit)
			mt.CheckOverdue()
			is(t, "evicted at the limit", mt.evicted, false)
			c.meanwhile(mt)
			mt.Revoke(nil, f.file, 0)
			f.Advance(time.Second)
			mt.CheckOverdue()
			is(t, "evicted", mt.evicted, c.evicted)
			is(t, "recorded", len(f.Events) == 1, c.evicted)
		})
	}
}

func TestEndlessWriterIsEvictedByAMoveOut(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	mt.take(rw, f.file)
	c := f.rename("/own/d", "/other/d", 0)
	for i := range 3 {
		is(t, "over before the limit", mt.evicted || c.logged, false)
		mt.take(rw, f.Create(fmt.Sprint("/own/d/", i), 0, 0))
		mt.answer()
		f.Advance(recallLimit / 2)
	}
	c.apply()
	mt.reads(NoInodes, &wire.Ping{}, status.Stale)
}

func TestLeaseFailsArePaced(t *testing.T) {
	f := newFixture(t)
	mt := f.mount(auth.Rule{})
	for range 2 {
		var pauses time.Duration
		for range LeaseFailBurst {
			pauses += mt.PaceLeaseFail()
		}
		is(t, "within the burst", pauses, 0)
		is(t, "beyond it", mt.PaceLeaseFail(), LeaseFailEvery)
		f.Advance(time.Hour)
	}
}
