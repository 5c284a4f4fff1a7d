package chunks

import (
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// settleBeats is how many heartbeats a disk must have been away before the leader checks whether a lease depends on it.
// By then its chunkserver has reported the copies that went with it.
const settleBeats = 5

// Disks keeps the leader's inventory of disks, and the changelog's, in step with what chunkservers report. While a
// master of an earlier version may come to lead, only the leader's memory has the inventory.
type Disks struct {
	*term
	plan    *placement.Placement
	table   *inventory.Table // nil on a standby
	checked time.Time        // when the leases were last checked

	orders   *orders
	draining map[chunk.Server][]uint64 // see SetDraining
}

func newDisks(t *term, orders *orders, replicas *Replicas) *Disks {
	d := &Disks{term: t, plan: replicas.plan, orders: orders, draining: map[chunk.Server][]uint64{}}
	if t.leads {
		d.table = inventory.New(t.host.State().Disks())
	}
	return d
}

// DiskID is the identity of a disk as operators see it; "": it is not known.
func DiskID(id uint64) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", id)
}

// Away counts the disks that may have copies which their chunkservers cannot list.
func (t *Disks) Away() int { return len(t.table.Away()) }

// unsettled counts the chunkservers that lack a disk on which a lease may depend.
func (t *Disks) unsettled() int { return t.table.UnsettledServers() }

// unsettledAmongReady counts those of them that are ready. The others are among the absentees.
func (t *Disks) unsettledAmongReady() int {
	if t.unsettled() == 0 {
		return 0
	}
	return t.orders.servers.count(func(s *server) bool { return s.ready() && t.table.Unsettled(s.id) })
}

// observe takes in the disks of a chunkserver's registration or heartbeat, and reports whether one has arrived.
func (t *Disks) observe(s *server) bool {
	left, arrived := t.table.Observe(t.nanos(), s.id, s.beat.Disks)
	for _, d := range left {
		t.log.Warn("a disk has failed or is missing", "server", s.id, "addr", s.addr, "dir", d.Path, "disk", DiskID(d.ID))
		t.plan.Lost(s.id, nil) // copies that are missing need not be with a chunkserver in maintenance
	}
	t.recordDisks(s, left, arrived)
	t.inform(s)
	t.flush()
	return len(arrived) > 0
}

// loggable reports whether every master can follow a changelog with disks.
func (t *Disks) loggable() bool { return t.host.State().HasDisks() || t.host.MastersHave(wire.Disks) }

// flush logs the records that have changed.
func (t *Disks) flush() {
	if !t.table.HasUnlogged() || !t.loggable() {
		return
	}
	for _, d := range t.table.Unlogged() {
		t.host.Log(&state.SetDisk{Disk: d}, func(res state.Result, err error) {
			if pipeline.Err(&res, err) != nil {
				t.table.NotLogged(d.Server)
			}
		})
	}
}

// tick settles disks that are away once every open lease has a copy with its last writes elsewhere. From then on a
// disk that waits for its replacement holds up no lease, under this leader or the next.
func (t *Disks) tick() {
	now, delay := t.host.Now(), settleBeats*t.cfg.Beat
	if t.unsettled() > 0 && now.Sub(t.checked) >= delay {
		t.checked = now
		covered := true
		t.host.State().Leases(func(c state.ChunkInfo) bool {
			covered = slices.ContainsFunc(t.plan.Copies(c.ID), func(k placement.CopyInfo) bool {
				return k.InLease && k.Up && k.State == placement.Valid
			})
			return covered
		})
		if covered {
			t.table.Settle(t.nanos() - int64(delay))
		}
	}
	t.flush()
}

// mayHold reports whether a disk that is away may have acknowledged writes of a leased chunk. A chunk that was made
// under its lease and lies behind the end of the file has none that its writer could not send again.
func (t *Disks) mayHold(c *state.ChunkInfo) bool {
	return t.unsettled() > 0 && (!c.Fresh || uint64(c.Index)*chunk.Size < t.attr(c.Ino).Size)
}

// doubtNoChunk turns "no such chunk" into "ask again" where the copy may be on a disk that is away.
func doubtNoChunk[R any](t *Disks, answers []reconcile.Answer[R]) []reconcile.Answer[R] {
	for i := range answers {
		if a := &answers[i]; status.CodeOf(a.Err) == status.NoChunk && t.table.Unsettled(a.Server) {
			a.Err = status.Errorf(status.Again, "a disk of chunkserver %v is away", a.Server)
		}
	}
	return answers
}

// forget gives a disk up, in the changelog first.
func (t *Disks) forget(d state.Disk, done func(error)) {
	logged := func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err == nil {
			t.log.Warn("disk forgotten", "server", d.Server, "dir", d.Path, "disk", DiskID(d.ID))
			t.table.Forget(d.Server, d.ID)
		}
		done(err)
	}
	if d.State = state.DiskForgotten; t.loggable() {
		t.host.Log(&state.SetDisk{Disk: d}, logged)
	} else {
		logged(state.Result{}, nil)
	}
}

// describe completes the disks of a chunkserver's status with those that it does not report.
func (t *Disks) describe(out *wire.ServerStatus, server chunk.Server) {
	for _, d := range t.table.Of(server) {
		id, closed := DiskID(d.ID), d.Condition == inventory.Failed || d.Condition == inventory.Opening
		i := slices.IndexFunc(out.Disks, func(o wire.DiskStatus) bool {
			return o.ID == id || o.ID == "" && o.Path == d.Path && closed
		})
		switch forgotten := d.State == state.DiskForgotten; {
		case i >= 0:
			out.Disks[i].ID, out.Disks[i].Forgotten = id, forgotten
		case forgotten:
		case d.Condition == inventory.Unreported:
			out.Disks = append(out.Disks, wire.DiskStatus{ID: id, Path: d.Path, State: wire.DiskOffline})
		default:
			out.Disks = append(out.Disks, wire.DiskStatus{ID: id, Path: d.Path, State: wire.DiskMissing})
		}
	}
}
