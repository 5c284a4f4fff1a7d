package chunks

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Drains empties disks and chunkservers so that they can be removed. The changelog has which ones, and which of them
// no chunk needs any more. Placement moves the copies; drainCheck finds out when that is done.
type Drains struct {
	*term
	servers    *Servers
	replicas   *Replicas
	disks      *Disks
	replicator *Replicator
	census     *Census
	check      *drainCheck

	all      map[placement.Part]*drain
	followed time.Time // when follow last ran
}

// drain is one drain, as the changelog has it, with what this leader has found out.
type drain struct {
	state.Drain
	logged  bool // the changelog has its beginning
	logging int  // entries about it that are on their way
	last    bool // it is that of a disk, and no disk of its chunkserver stays

	seen     *finding  // by the last pass of drainCheck that has ended; nil: none
	polling  bool      // the chunkserver has been asked to report its new copies
	obstacle error     // why it could not go on
	examined time.Time // when that was looked at
}

func (d *drain) part() placement.Part { return placement.Part{Server: d.Server, Disk: d.Disk} }

// scope is what has to be empty. A chunkserver needs somewhere to put the chunks that mounts were sent to it with. So
// it does not learn of the drain of its last disks, and these are empty only when all of it is.
func (d *drain) scope() placement.Part {
	if d.last && d.Ended == 0 {
		return placement.Part{Server: d.Server}
	}
	return d.part()
}

func (t *Drains) init(orders *orders, clones *clones) {
	t.all = map[placement.Part]*drain{}
	t.check = &drainCheck{
		term: t.term, drains: t, orders: orders, clones: clones, holdings: placement.HoldingsOf(t.replicas.plan),
		preempted: map[chunk.ID]time.Time{},
	}
}

// load takes over the drains of the changelog, before anything is placed.
func (t *Drains) load() {
	for _, record := range state.Drains(t.host.State()) {
		d := &drain{Drain: record, logged: true}
		t.all[d.part()] = d
	}
	t.arrangeAll()
}

func (t *Drains) sorted() []*drain {
	return slices.SortedFunc(maps.Values(t.all), func(a, b *drain) int {
		return cmp.Or(cmp.Compare(a.Server, b.Server), cmp.Compare(a.Disk, b.Disk))
	})
}

// Set begins or cancels a drain in the name of an operator.
func (t *Drains) Set(args *wire.DrainArgs, by string, done func(*wire.DrainStatus, error)) {
	part, err := t.named(args.Server, args.Disk)
	if err != nil {
		done(nil, err)
		return
	}
	d := t.all[part]
	answer := func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		out := t.describe(d, t.outlook())
		if args.Cancel {
			out.State, out.Waits, out.Blocked = wire.DrainCancelled, "", false
		}
		done(&out, nil)
	}
	switch {
	case d != nil && !d.logged:
		answer(status.Errorf(status.Again, "the drain of %s is just beginning; run the command again", t.title(part)))
	case args.Cancel:
		if err := t.cancellable(part); err != nil {
			answer(err)
			return
		}
		t.cancel(d, by, answer)
	case d != nil:
		answer(nil)
	default:
		if err := t.admissible(part, args.Force); err != nil {
			answer(err)
			return
		}
		d = &drain{Drain: state.Drain{Server: part.Server, Disk: part.Disk, By: by}}
		t.begin(d, answer)
	}
}

// named finds a chunkserver of the changelog, or one of its disks.
func (t *Drains) named(server, disk string) (placement.Part, error) {
	s, err := t.servers.named(server)
	if err != nil || disk == "" {
		return placement.Part{Server: s.ID}, err
	}
	for _, k := range t.disks.table.Of(s.ID) {
		if DiskID(k.ID) == disk {
			return placement.Part{Server: s.ID, Disk: k.ID}, nil
		}
	}
	return placement.Part{}, status.Errorf(status.NotKnown, "disk %q of chunkserver %s", disk, s.Addr)
}

// cancellable returns an error if a part has no drain that a command may cancel.
func (t *Drains) cancellable(part placement.Part) error {
	d, name := t.all[part], t.title(part)
	switch k := t.reported(part); {
	case d == nil && t.all[placement.Part{Server: part.Server}] != nil:
		return status.Errorf(status.Invalid, "%s is drained with its whole chunkserver; 'varve server undrain %v' "+
			"cancels that", name, part.Server)
	case d == nil && part.Disk == 0 && slices.ContainsFunc(t.sorted(), func(o *drain) bool { return o.Server == part.Server }):
		return status.Errorf(status.Invalid, "%s is not drained as a whole, but disks of it are; 'varve disk list' "+
			"shows which, and 'varve disk undrain' cancels that", name)
	case d == nil:
		return status.Errorf(status.Invalid, "%s is not being drained", name)
	case d.Marked && k == nil, k != nil && k.Marked:
		return status.Errorf(status.Busy, "%s is drained because a * stands before it in chunkd.dirs on that host; "+
			"remove the * there and reload the chunkserver (systemctl reload varve-chunkd)", name)
	}
	return nil
}

// begin closes the part to new copies at once, so that all entries which place something there precede the drain's.
func (t *Drains) begin(d *drain, done func(error)) {
	d.Since, d.Bytes = t.host.Now().UnixNano(), t.used(d.part())
	t.all[d.part()] = d
	t.arrange(d.Server)
	t.commit(d, &state.SetDrain{Drain: d.Drain}, func(err error) {
		if d.logged = err == nil; d.logged {
			t.announce(wire.EventDrainBegun, d, d.By, "")
		} else {
			t.drop(d)
		}
		done(err)
	})
}

func (t *Drains) cancel(d *drain, by string, done func(error)) {
	t.commit(d, &state.SetDrain{Drain: d.Drain, Cancel: true}, func(err error) {
		if err == nil {
			t.announce(wire.EventDrainCancelled, d, by, "")
			t.drop(d)
		}
		done(err)
	})
}

// conclude logs that no chunk needs a part, or that one does again.
func (t *Drains) conclude(d *drain, removable bool) {
	op := &state.SetDrain{Drain: d.Drain}
	if op.Drain.Ended = 0; removable {
		op.Drain.Ended = t.host.Now().UnixNano()
	} else {
		d.Ended = 0 // the master waits for it again, from this moment on
		t.arrange(d.Server)
	}
	t.commit(d, op, func(err error) {
		switch {
		case err != nil:
		case removable:
			d.Ended = op.Drain.Ended
			t.arrange(d.Server)
			t.announce(wire.EventDrainEnded, d, "", "can be removed")
		default:
			t.announce(wire.EventDrainBegun, d, "", "again: it has reported copies that are needed")
		}
	})
}

func (t *Drains) commit(d *drain, op *state.SetDrain, done func(error)) {
	d.logging++
	t.host.Log(op, func(res state.Result, err error) {
		d.logging--
		done(pipeline.Err(&res, err))
	})
}

func (t *Drains) announce(kind wire.EventKind, d *drain, by, text string) {
	subject, id := t.address(d.Server), d.Server.String()
	if d.Disk != 0 {
		subject, id = subject+":"+t.record(d.part()).Path, DiskID(d.Disk)
	}
	t.log.Info("drain", "event", kind, "of", subject, "by", by)
	t.host.Record(wire.Event{Kind: kind, Subject: subject, ID: id, Text: text, By: by})
}

func (t *Drains) drop(d *drain) {
	if t.all[d.part()] == d {
		delete(t.all, d.part())
		t.arrange(d.Server)
	}
}

// prune drops the drains of what has been forgotten.
func (t *Drains) prune() {
	kept := map[placement.Part]bool{}
	for _, record := range state.Drains(t.host.State()) {
		kept[placement.Part{Server: record.Server, Disk: record.Disk}] = true
	}
	for _, d := range t.sorted() {
		if d.logged && !kept[d.part()] {
			t.drop(d)
		}
	}
}

func (t *Drains) tick() {
	if now := t.host.Now(); now.Sub(t.followed) >= t.cfg.Beat {
		t.followed = now
		t.followMarks()
		t.arrangeAll() // disks come and go
	}
	t.check.step()
}

// markedBy stands for the operator of a drain that comes from a chunkserver's settings.
const markedBy = "a * in chunkd.dirs"

// followMarks begins the drains that the settings of chunkservers ask for, and cancels those that they no longer do.
// They cannot be refused: the status says what is in their way.
func (t *Drains) followMarks() {
	for _, s := range t.servers.sorted() {
		for i := range s.beat.Disks {
			k := &s.beat.Disks[i]
			if k.Failed || !s.connected() {
				continue
			}
			switch d := t.all[placement.Part{Server: s.id, Disk: k.ID}]; {
			case d == nil && k.Marked && t.host.MastersHave(wire.Drains):
				t.begin(&drain{Drain: state.Drain{Server: s.id, Disk: k.ID, By: markedBy, Marked: true}}, func(error) {})
			case d != nil && d.Marked && !k.Marked && d.logging == 0:
				t.cancel(d, "the * is gone from chunkd.dirs", func(error) {})
			}
		}
	}
}

func (t *Drains) arrangeAll() {
	var previous chunk.Server
	for _, d := range t.sorted() {
		if d.Server != previous {
			t.arrange(d.Server)
		}
		previous = d.Server
	}
}

// arrange has placement, the inventory and a chunkserver follow the drains of that chunkserver and its disks.
func (t *Drains) arrange(id chunk.Server) {
	whole := t.all[placement.Part{Server: id}]
	var drains []*drain
	stays, holds := false, false // a disk may take new chunks; one may have chunks that are needed
	for _, k := range t.disks.table.Of(id) {
		switch d := t.all[placement.Part{Server: id, Disk: k.ID}]; {
		case k.ID == 0 || k.State == state.DiskForgotten:
		case d == nil:
			stays, holds = stays || k.Condition < inventory.Failed, true
		default:
			drains, holds = append(drains, d), holds || d.Ended == 0
		}
	}
	var closed, empty []uint64
	for _, d := range drains {
		if d.last = !stays; d.scope().Disk != 0 {
			closed = append(closed, d.Disk)
		}
		if d.Ended != 0 {
			empty = append(empty, d.Disk)
		}
	}
	draining := whole != nil || len(drains) > 0 && !stays
	drained := whole != nil && whole.Ended != 0 || len(drains) > 0 && !holds
	t.replicas.plan.Layout().SetDraining(id, draining)
	t.disks.SetDraining(id, closed)
	t.disks.table.SetDrained(id, func(disk uint64) bool { return drained || slices.Contains(empty, disk) })
	t.servers.setDrain(id, draining, drained)
}
