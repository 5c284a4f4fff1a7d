package data

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// operator has the master move data while the nemesis is at work: a tool with the cluster key, on a host of its own.
type operator struct {
	*process
	conn  *link.Conn
	asked int  // the master that is tried next
	done  bool // peace has come, and no drain is left

	destroyed []*serverHost // that the masters have not forgotten yet
}

// chores are what an operator does. Each run has some of them only: plan.chores has a bit for each.
var chores = []func(*operator){
	(*operator).drain, (*operator).drain, (*operator).undrain, (*operator).setClass, (*operator).setClass,
	(*operator).changeClass, (*operator).relabel, (*operator).moveToRack, (*operator).addServer, (*operator).fillDisk,
}

// What an operator chooses from.
var (
	namedClasses = []string{"x", "y"}
	rules        = []string{"1", "2", "3", "A", "2A", "A,B", "B,2*", "2A mode=loose", "2 apart=rack", "A,* apart=rack"}
	labelSets    = []string{"A", "A", "B", "A,B"}
	racks        = []string{"r1", "r2"}
)

const (
	mostServers = 6 // that a run ever has, unless it begins with nearly as many
	lastServers = 2 // are not drained, nor are as many as may be destroyed
)

func pick[T any](w *world, list []T) T { return list[w.Rng.IntN(len(list))] }

func (w *world) startOperator() {
	w.operator = &operator{process: w.newHost("operator").newProcess(wire.RoleAdmin)}
	w.operator.Go(w.operator.run)
}

func (o *operator) run() {
	w := o.w
	for _, h := range w.servers {
		o.install(h)
	}
	for _, name := range namedClasses {
		o.editClass(wire.ClassCreate, name)
	}
	if w.coding != nil {
		w.coding.giveClass(o)
	}
	for !w.Calm {
		w.Sleep(w.Between(0, 400*seed.Ms))
		if len(o.destroyed) > 0 && w.One(4) {
			o.writeOff()
		}
		if i := w.Rng.IntN(len(chores)); len(w.files) > 0 && w.plan.chores&(1<<i) != 0 {
			chores[i](o)
		}
		if slices.ContainsFunc(w.servers, func(h *serverHost) bool { return h.drain != nil }) {
			o.watchDrains()
		}
	}
	o.writeOffAll()
	for _, h := range w.servers { // an order that was sent twice may have overtaken a later one
		o.describe(h)
	}
	for o.watchDrains() {
		w.Sleep(beat)
	}
	o.done = true
}

// order puts a question to one master after the other, until the leader answers. So it may be carried out twice.
func order[Answer any](o *operator, what string, args any) (answer Answer, err error) {
	w := o.w
	text, err := json.Marshal(args)
	if err != nil {
		w.Failf("%s: %v", what, err)
	}
	for ; ; w.Sleep(20 * seed.Ms) {
		if o.conn == nil {
			o.asked++
			if o.conn, err = o.dial(w.masters[o.asked%len(w.masters)].addr(), nil); err != nil {
				continue
			}
		}
		var reply wire.AdminReply
		err = o.call(o.conn, &wire.Admin{What: what, Args: text}, &reply)
		if err == nil || o.conn.Err() == nil && status.CodeOf(err) != status.NotLeader {
			w.Notef("operator: %s %s: %s %v", what, text, reply.JSON, err)
			if err == nil {
				err = json.Unmarshal(reply.JSON, &answer)
			}
			return answer, err
		}
		o.conn.Close()
		o.conn = nil
	}
}

// expect ends the run if the master has refused an order with any other code than these.
func (o *operator) expect(err error, codes ...status.Code) (obeyed bool) {
	if err != nil && !slices.Contains(codes, status.CodeOf(err)) {
		o.w.Failf("operator: %v", err)
	}
	return err == nil
}

// install gives a new chunkserver its labels, and the rack of its machine.
func (o *operator) install(h *serverHost) {
	h.labels, h.rack = class.LabelsOf(pick(o.w, labelSets)), pick(o.w, racks)
	for _, other := range o.w.servers {
		if other != h && other.machine() == h.machine() && other.rack != "" {
			h.rack = other.rack
		}
	}
	o.describe(h)
}

// describe sets the labels and the rack of a chunkserver, as soon as the masters know it.
func (o *operator) describe(h *serverHost) {
	for _, set := range [][2]string{{wire.AskSetLabels, h.labels.String()}, {wire.AskSetRack, h.rack}} {
		for !h.removed {
			_, err := order[struct{}](o, set[0], &wire.PlaceArgs{Server: h.id.String(), Value: set[1]})
			if o.expect(err, status.NotKnown, status.Again) {
				break
			}
			o.w.Sleep(50 * seed.Ms)
		}
	}
}

func (o *operator) relabel() {
	h := o.w.anyServer()
	h.labels = class.LabelsOf(pick(o.w, labelSets))
	o.describe(h)
}

func (o *operator) moveToRack() {
	machine, rack := o.w.anyServer().machine(), pick(o.w, racks)
	for _, h := range o.w.servers {
		if h.machine() == machine {
			h.rack = rack
			o.describe(h)
		}
	}
}

func (o *operator) addServer() {
	if w := o.w; len(w.servers) < max(mostServers, w.plan.code.Parts()+4) {
		h := w.newServer(len(w.servers) + 1)
		w.servers = append(w.servers, h)
		h.start()
		o.install(h)
	}
}

// fillDisk makes one chunkserver so much fuller than the others that the master moves away all that it can.
func (o *operator) fillDisk() {
	for _, h := range o.w.servers {
		h.ballast = false
	}
	h := o.w.anyServer()
	h.ballast = true
	o.w.Notef("%s is the fullest", h)
}

// setClass gives a file another class.
func (o *operator) setClass() {
	w := o.w
	args := &wire.ClassTreeArgs{Class: pick(w, namedClasses)}
	if args.Ino = uint64(pick(w, slices.Concat(w.files, w.cold, []inode.Ino{inode.Root}))); w.One(2) {
		args.Class = fmt.Sprint(max(1+w.Rng.IntN(3), w.plan.losses+1))
	}
	args.Recursive = args.Ino == uint64(inode.Root)
	if _, err := order[wire.GoalReply](o, wire.AskSetClass, args); o.expect(err) {
		w.stats.Classes++
	}
}

func (o *operator) changeClass() { o.editClass(wire.ClassChange, pick(o.w, namedClasses)) }

// editClass gives a class new rules. Each may be one that the cluster cannot meet.
func (o *operator) editClass(action, name string) {
	w, choice := o.w, rules
	if w.coding != nil {
		choice = w.coding.rules()
	}
	update := wire.ClassUpdate{Keep: new(pick(w, choice)), Write: new("")}
	if w.One(3) {
		update.Write = new(pick(w, choice))
	}
	if w.coding != nil {
		w.coding.lateStates(&update)
	}
	o.defineClass(action, name, update)
}

func (o *operator) defineClass(action, name string, update wire.ClassUpdate) {
	args := &wire.EditClassArgs{Action: action, Name: name, Update: update}
	if _, err := order[wire.ClassInfo](o, wire.AskEditClass, args); o.expect(err, status.Exists) {
		o.w.stats.Classes++
	}
}

// drain begins to drain a chunkserver.
func (o *operator) drain() {
	w := o.w
	staying := w.staying()
	if len(staying) <= lastServers+w.plan.losses {
		return
	}
	h := pick(w, staying)
	h.drain = demands{}
	w.coding.noteMachines()
	_, err := order[wire.DrainStatus](o, wire.AskDrain, &wire.DrainArgs{Server: h.id.String(), Force: w.One(2)})
	if o.expect(err, status.Busy, status.Again) {
		w.stats.Drains++
	} else {
		o.cancel(h) // an earlier attempt may have succeeded
	}
}

func (o *operator) undrain() {
	if h := o.w.anyServer(); h.drain != nil {
		o.cancel(h)
	}
}

func (o *operator) cancel(h *serverHost) {
	_, err := order[wire.DrainStatus](o, wire.AskDrain, &wire.DrainArgs{Server: h.id.String(), Cancel: true})
	if o.expect(err, status.Invalid, status.Again) || status.CodeOf(err) == status.Invalid {
		h.drain = nil
	}
}

// watchDrains removes the chunkservers that can be removed, and reports whether there were drains of others. In peace
// it cancels those that cannot end.
func (o *operator) watchDrains() (some bool) {
	w := o.w
	reply, err := order[wire.DrainsReply](o, wire.AskDrains, nil)
	o.expect(err)
	for _, h := range w.servers {
		i := slices.IndexFunc(reply.Drains, func(d wire.DrainStatus) bool { return d.Server == h.id.String() })
		switch {
		case h.removed && w.Calm && i >= 0 && reply.Drains[i].State == wire.DrainRunning:
			// A spare copy came to be needed before the master had noticed the removal. It asks for this.
			_, err := order[wire.ForgetReply](o, wire.AskForget, &wire.ForgetArgs{Server: h.id.String(), Force: true})
			o.expect(err, status.Busy, status.Again, status.NotKnown)
		case h.removed:
			continue
		case i < 0:
			h.drain = nil
			continue
		case h.drain == nil, w.Calm && !w.canMeetAll():
			o.cancel(h)
		case reply.Drains[i].State != wire.DrainRunning:
			o.remove(h)
		}
		some = true
	}
	return some
}

// remove takes the master at its word, at once or after a while, and destroys a chunkserver with its disk.
func (o *operator) remove(h *serverHost) {
	w := o.w
	if !w.checkRemovable(h) || !w.Calm && w.One(3) {
		return
	}
	w.Sleep(w.Between(0, pick(w, []seed.Nanos{seed.Ms, 300 * seed.Ms})))
	if !w.checkRemovable(h) {
		return
	}
	w.Notef("%s is removed for good", h)
	w.stats.Removed++
	h.removed, h.drain = true, nil
	h.cutPower()
	if w.One(2) {
		w.Sleep(w.silence())
		_, err := order[wire.ForgetReply](o, wire.AskForget, &wire.ForgetArgs{Server: h.id.String()})
		o.expect(err, status.Busy, status.NotKnown)
	}
}
