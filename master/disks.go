package master

import (
	"fmt"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/reconcile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// settleBeats is how many beats a disk must have been away before the leader looks whether a lease depends on it. By
// then its chunkserver has reported the copies that went with it.
const settleBeats = 5

// diskTracker keeps the leader's inventory of disks, and the changelog's, in step with what chunkservers report.
// While a master of an earlier version may come to lead, only the leader's memory has the inventory.
type diskTracker struct {
	*inventory.Table
	l       *loop
	checked time.Time // when the leases were last looked at
}

func newDiskTracker(l *loop) *diskTracker {
	return &diskTracker{Table: inventory.New(l.st.Disks()), l: l}
}

// diskID is the identity of a disk as operators see it; "": it is not known.
func diskID(id uint64) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", id)
}

// observe takes in the disks of a chunkserver's registration or beat.
func (t *diskTracker) observe(s *chunkd) {
	l := t.l
	left, arrived := t.Observe(l.nanos(), s.id, s.beat.Disks)
	for _, d := range left {
		l.slog.Warn("a disk has failed or is missing", "server", s.id, "addr", s.addr, "dir", d.Path, "disk", diskID(d.ID))
		l.chunks.plan.Lost(s.id, nil) // copies that are missing need not be with a chunkserver in maintenance
	}
	t.flush()
	if len(arrived) > 0 && s.told { // a beat can overtake the report of the disk's copies
		s.told = false
		l.follow(s, func() { l.toldAll(s) })
	}
}

// loggable reports whether every master can follow a changelog with disks.
func (t *diskTracker) loggable() bool { return t.l.st.HasDisks() || t.l.mastersHave(wire.Disks) }

// flush logs the records that have changed.
func (t *diskTracker) flush() {
	if !t.HasUnlogged() || !t.loggable() {
		return
	}
	for _, d := range t.Unlogged() {
		t.l.log1(&state.SetDisk{Disk: d}, func(res state.Result, err error) {
			if err != nil || res.Code != status.OK {
				t.NotLogged(d.Server)
			}
		})
	}
}

// tick settles disks that are away once every open lease has a copy with its last writes elsewhere. From then on a
// disk that waits for its replacement holds up no lease, under this leader or the next.
func (t *diskTracker) tick() {
	l, delay := t.l, settleBeats*t.l.cfg.Beat
	if t.UnsettledServers() > 0 && l.now.Sub(t.checked) >= delay {
		t.checked = l.now
		covered := true
		l.st.Leases(func(c state.ChunkInfo) bool {
			covered = slices.ContainsFunc(l.chunks.plan.Copies(c.ID), func(k placement.CopyInfo) bool {
				return k.InLease && k.Up && k.State == placement.Valid
			})
			return covered
		})
		if covered {
			t.Settle(l.nanos() - int64(delay))
		}
	}
	t.flush()
}

// mayHold reports whether a disk that is away may have acknowledged writes of a leased chunk. A chunk that was made
// under its lease and lies behind the end of the file has none that its writer could not send again.
func (t *diskTracker) mayHold(c *state.ChunkInfo) bool {
	return t.UnsettledServers() > 0 && (!c.Fresh || uint64(c.Index)*chunk.Size < t.l.attr(c.Ino).Size)
}

// doubtNoChunk turns "no such chunk" into "ask again" where the copy may be on a disk that is away.
func doubtNoChunk[R any](t *diskTracker, answers []reconcile.Answer[R]) []reconcile.Answer[R] {
	for i := range answers {
		if a := &answers[i]; status.CodeOf(a.Err) == status.NoChunk && t.Unsettled(a.Server) {
			a.Err = status.Errorf(status.Again, "a disk of chunkserver %v is away", a.Server)
		}
	}
	return answers
}

// describe completes the disks of a chunkserver's status with those that it does not report.
func (t *diskTracker) describe(out *wire.ServerStatus, server chunk.Server) {
	for _, d := range t.Of(server) {
		id := diskID(d.ID)
		i := slices.IndexFunc(out.Disks, func(o wire.DiskStatus) bool {
			return o.ID == id || o.ID == "" && o.Path == d.Path && (d.Condition == inventory.Failed || d.Condition == inventory.Opening)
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

// forgetDisk answers wire.AskForgetDisk. Unless forced it refuses while the disk may have the only copy of a chunk.
func forgetDisk(l *loop, q *request, text []byte) {
	var args wire.ForgetDiskArgs
	t := l.chunks.disks
	err := decodeArgs(text, &args)
	var s state.ServerInfo
	if err == nil {
		s, err = l.serverNamed(args.Server)
	}
	if err == nil {
		_, err = t.forgettable(s, args.Disk)
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	l.onlyOn(s.ID, func(only uint64, err error) {
		var d inventory.Disk
		if err == nil {
			d, err = t.forgettable(s, args.Disk) // it may have come back meanwhile
		}
		if err == nil && only > 0 && !args.Force {
			err = status.Errorf(status.Busy, "%d chunks have no usable copy and may have one on disk %s of chunkserver %s "+
				"('varve missing' lists their files); bring the disk back, or give them up with --force", only, d.Path, s.Addr)
		}
		if err != nil {
			l.refuse(q, err)
			return
		}
		t.forget(d.Disk, func(err error) {
			l.answer(q, &wire.ForgetDiskReply{Disk: args.Disk, Path: d.Path, Addr: s.Addr, Lost: only}, err)
		})
	})
}

// forgettable finds a disk that its chunkserver, which is connected, does not serve.
func (t *diskTracker) forgettable(s state.ServerInfo, id string) (inventory.Disk, error) {
	list := t.Of(s.ID)
	i := slices.IndexFunc(list, func(d inventory.Disk) bool { return d.ID != 0 && diskID(d.ID) == id })
	if i < 0 {
		return inventory.Disk{}, status.Errorf(status.NotKnown, "disk %q of chunkserver %s", id, s.Addr)
	}
	d := list[i]
	switch c := t.l.chunks.servers[s.ID]; {
	case c == nil || c.conn == nil:
		return d, status.Errorf(status.Busy, "chunkserver %s is not connected; start it or, if it will never come back, "+
			"forget it with all its disks: 'varve server forget %v'", s.Addr, s.ID)
	case d.Condition == inventory.Serving, d.Condition == inventory.Opening:
		return d, status.Errorf(status.Busy, "disk %s of chunkserver %s is in use; take it out of chunkd.dirs and "+
			"reload the chunkserver first", d.Path, s.Addr)
	case !c.told:
		return d, status.Errorf(status.Again, "chunkserver %s is still reporting its copies", s.Addr)
	}
	return d, nil
}

// forget gives a disk up, in the changelog first.
func (t *diskTracker) forget(d state.Disk, done func(error)) {
	l := t.l
	logged := func(res state.Result, err error) {
		if err == nil && res.Code != status.OK {
			err = res.Code
		}
		if err == nil {
			l.slog.Warn("disk forgotten", "server", d.Server, "dir", d.Path, "disk", diskID(d.ID))
			t.Forget(d.Server, d.ID)
			l.lost.Hurry()
		}
		done(err)
	}
	if d.State = state.DiskForgotten; t.loggable() {
		l.log1(&state.SetDisk{Disk: d}, logged)
	} else {
		logged(state.Result{}, nil)
	}
}

// missingDisk names a disk that its chunkserver no longer reports.
func missingDisk(s *wire.ServerStatus, d *wire.DiskStatus) (text, remedy string) {
	text = fmt.Sprintf("Disk %s (%s) of chunkserver %s is missing: ", d.Path, d.ID, s.Addr)
	const forget = " If it is gone for good, forget it; that is refused while it may have the only copy of a chunk."
	if slices.ContainsFunc(s.Disks, func(o wire.DiskStatus) bool { return o.Path == d.Path && o.State != wire.DiskMissing }) {
		return text + "another disk is in its place.",
			"If it is only not mounted, mount it on another directory, add that to chunkd.dirs and reload the chunkserver." + forget
	}
	return text + "the chunkserver runs without it.", "Put it back into chunkd.dirs on that host and reload the chunkserver." + forget
}
