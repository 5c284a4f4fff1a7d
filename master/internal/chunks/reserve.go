package chunks

import (
	"fmt"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// Each is the n of one n-th.
const (
	largeOutage  = 10 // of all disks are away
	fitsMargin   = 10 // of the space stays free after a repair that fits: more than that at which the trash is purged
	reserveShare = 5  // of the space is kept from a repair that does not
)

// Reserve keeps space free of repair while a large part of the cluster is away and its copies do not fit on the rest.
// Such a repair would purge the trash and leave no room for writes, and still not end.
type Reserve struct {
	*term
	servers *Servers
	disks   *Disks

	checked  time.Time
	shortage shortage
	paused   bool // by the last event
}

// shortage compares what is away with what is left.
type shortage struct {
	away, disks int
	need        uint64 // bytes of the copies and parts that are lacking, about
	total, free uint64 // of the disks that take copies
}

// withSpaceOf adds the disks of a chunkserver that neither drain nor have failed. A slow disk counts like any other.
func (o shortage) withSpaceOf(s *server) shortage {
	for i := range s.beat.Disks {
		if d := &s.beat.Disks[i]; !d.Failed && !s.drains(d) {
			o.total, o.free = o.total+d.Total, o.free+d.Free
		}
	}
	return o
}

// room is what a repair may take and still fit.
func (o shortage) room() uint64 { return o.free - min(o.free, o.total/fitsMargin) }

// reserve is the space that repair must leave free.
func (o shortage) reserve() uint64 {
	if o.away == 0 || o.away*largeOutage < o.disks || o.need < o.room() {
		return 0
	}
	return o.total / reserveShare
}

func (o shortage) String() string {
	return fmt.Sprintf("%d of %d disks are away; replacing their copies takes about %s, and the others have room for %s",
		o.away, o.disks, units.Bytes(o.need), units.Bytes(o.room()))
}

// Pause says why repair is paused; "": it is not.
func (r *Reserve) Pause() string {
	if !r.disks.plan.Background().Withheld() {
		return ""
	}
	return r.shortage.String()
}

// tick hands the reserve to placement. There is none while a master could not log the operator's overrule.
func (r *Reserve) tick(need func(servers int) uint64) {
	now := r.host.Now()
	if now.Sub(r.checked) < r.cfg.Beat/4 {
		return
	}
	r.checked, r.shortage = now, shortage{}
	if r.lacking() && !state.RepairReserveOff(r.host.State()) && r.host.MastersHave(wire.Release6) {
		r.shortage = r.measure(need(r.servers.count((*server).ready)) + r.disks.plan.Background().Unreported())
	}
	keep := r.shortage.reserve()
	r.disks.plan.Background().KeepFree(r.nanos(), keep, r.shortage.free)
	switch why := r.Pause(); {
	case why != "" && !r.paused:
		r.paused = true
		r.log.Warn("repair is paused; see 'varve status'", "why", why)
		r.host.Record(wire.Event{Kind: wire.EventRepairPaused, Text: why})
	case keep == 0 && r.paused:
		r.paused = false
		r.host.Record(wire.Event{Kind: wire.EventRepairResumed})
	}
}

// lacking reports whether repair has work.
func (r *Reserve) lacking() bool {
	chunks, _ := shortfall(r.disks.plan.Matrix())
	return chunks+r.disks.plan.Stripes().Stats().Degraded > 0
}

// measure counts disks and space. A chunkserver in maintenance is not away: its copies are not replaced.
func (r *Reserve) measure(need uint64) shortage {
	o, maintained := shortage{need: need}, map[chunk.Server]bool{}
	for _, m := range r.host.State().Maintained() {
		maintained[m.ID] = true
	}
	for _, known := range r.servers.expected() {
		s := r.servers.byID[known.ID]
		for _, d := range r.disks.table.Of(known.ID) {
			if d.State == state.DiskForgotten || d.Drained {
				continue
			}
			if o.disks++; d.Away() || !s.ready() && !maintained[known.ID] {
				o.away++
			}
		}
		if s.ready() && !r.servers.draining[s.id] {
			o = o.withSpaceOf(s)
		}
	}
	return o
}
