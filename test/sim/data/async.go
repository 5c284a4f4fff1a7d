package data

import (
	"context"
	"fmt"
	"slices"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// async is a mount's nameproto.Queue. Package meta orders the changes, as in the product.
type async struct {
	queue   *meta.Queue[*operation] // nil: the mount changes no names
	open    []*operation            // that have no answer, with those whose callers wait
	numbers []inode.Ino             // reserved
	made    []*entry                // by this process
	turns   seed.Cond               // the turn of a waiting caller has come
	leaving bool                    // the queue is about to be sent
	syncing bool                    // the writes of deferred operations are being committed
	off     int                     // so many calls want to wait for the master

	promises map[meta.Name]promise // of the calls that are making these names
}

// operation is a change with what the checks have to know of it.
type operation struct {
	*nameproto.Change
	excused bool // the mount has lost W, so the master may refuse the operation
	promise promise
}

// means is the inode that an async operation gives to its i-th name.
func (o *operation) means(i int) inode.Ino {
	switch {
	case o.Req.Kind() == wire.KindMake:
		return o.Made
	case i == len(o.Names)-1:
		return o.Publishes
	}
	return 0
}

// excuse lets the master refuse the operations that are open.
func (a *async) excuse() {
	for _, o := range a.open {
		o.excused = true
	}
}

// intents is the memory of the intent log of each host. No process reads that of an earlier one.
var intents = map[int][]byte{}

func newAsync(w *world, host int) async {
	if intents[host] == nil {
		intents[host] = make([]byte, meta.IntentsSize)
	}
	log, err := meta.OpenIntents(intents[host])
	if err != nil {
		w.Failf("intent log: %v", err)
	}
	a := async{queue: meta.NewQueue[*operation](), promises: map[meta.Name]promise{}}
	a.queue.Log = log
	a.begin(0)
	return a
}

func (a *async) begin(session uint64) {
	a.numbers = nil
	a.queue.Log.Begin(session, "")
}

// reserve asks for inode numbers, if none are left.
func (m *mount) reserve() {
	if a := &m.async; len(a.numbers) == 0 {
		var reply wire.ReserveReply
		_ = m.do(&wire.Reserve{Count: 64}, &reply, func(*request, error) { a.numbers = reply.Inos }) // or none
	}
}

func (m mountHost) WantsW() bool                 { return m.async.off == 0 && !m.proto.Disabled.Has(optim.Async) }
func (m mountHost) Concerns(name meta.Name) bool { return m.async.queue.Concerns(name) }
func (m mountHost) Persist(context.Context)      {}

func (m mountHost) Ready(bool) bool {
	return m.WantsW() && (m.guest == nil || m.guest.announced == nil) && m.async.queue.Ready()
}

func (m mountHost) ReadyNameless() bool { return m.Ready(true) }

func (m mountHost) Number() (ino inode.Ino, ok bool) {
	a := &m.async
	if len(a.numbers) == 0 {
		return 0, false
	}
	ino, a.numbers = a.numbers[0], a.numbers[1:]
	delete(m.files, ino)
	return ino, true
}

func (m mountHost) Add(c *nameproto.Change) {
	m.w.stats.Async++
	m.w.Notef("%s: answers %T %+v", m.host, c.Req, c.Req)
	o := m.track(c)
	for i, n := range o.Names { // the kernel changes its names by itself
		m.file(n.Dir).lend(n.Name, o.means(i))
	}
	m.async.queue.Add(o)
	m.sendAsync(m.w.Between(0, 5*seed.Ms))
}

func (m mountHost) AwaitTurn(_ context.Context, c *nameproto.Change) error {
	a, o := &m.async, m.track(c)
	if !a.queue.Turn(&c.Op) {
		a.queue.Add(o)
		for m.sendAsync(0); c.State() == meta.Queued; {
			a.turns.Wait(m.w.Run)
		}
	}
	return nil
}

// track lists a change among the open ones until its answer.
func (m *mount) track(c *nameproto.Change) *operation {
	w, a, o, install := m.w, &m.async, &operation{Change: c}, c.Install
	if a.open = append(a.open, o); len(c.Names) > 0 {
		o.promise = a.promises[c.Names[len(c.Names)-1]]
	}
	c.Install = func(k fileproto.Call, err error) {
		a.open = slices.DeleteFunc(a.open, func(other *operation) bool { return other == o })
		if err != nil {
			install(k, err)
			return
		}
		for _, n := range c.Names {
			m.file(n.Dir).beforeAnswer(k, n.Name, !c.Waits)
		}
		install(k, nil)
		for _, n := range c.Names {
			_, step := m.file(n.Dir).names.Next(0)
			w.countIf(c.Waits && step == dircache.Show, listedAfterSync)
		}
	}
	return o
}

// sendAsync has the queue sent after a while.
func (m *mount) sendAsync(after seed.Nanos) {
	a := &m.async
	if a.leaving {
		return
	}
	a.leaving = true
	m.After(after, func() {
		a.leaving = false
		for o, ok := a.queue.Next(); ok; o, ok = a.queue.Next() {
			if o.Waits {
				a.turns.Broadcast()
				continue
			}
			m.start(o.Req, o.Reply, func(k *request, err error) { m.finishAsync(o, k, err) }).Queued = true
		}
		m.syncDeferred()
	})
}

// syncDeferred starts to commit the writes for which operations are deferred.
func (m *mount) syncDeferred() {
	a := &m.async
	var changes []*nameproto.Change
	for _, o := range a.queue.Deferred() {
		if o.Unsynced {
			changes = append(changes, o.Change)
		}
	}
	if a.syncing || len(changes) == 0 {
		return
	}
	a.syncing = true
	m.w.stats.Lives[deferredOps] += len(changes)
	m.Go(func() {
		m.w.must("commit for deferred operations", m.proto.CommitDeferred(changes))
		for _, c := range changes {
			a.queue.Synced(&c.Op)
		}
		a.syncing = false
		m.sendAsync(0)
	})
}

func (m *mount) finishAsync(o *operation, k *request, err error) {
	if err != nil && (!meta.Kinds[o.Req.Kind()].Attrs || status.CodeOf(err) != status.NotFound) {
		m.loses(fmt.Sprintf("%T %+v", o.Req, o.Req), err)
		if m.w.stats.Lost++; m.w.access == nil && !o.excused {
			m.w.Failf("%s has had W all the time, and the master refuses %T %+v: %v", m.host, o.Req, o.Req, err)
		}
		for _, ino := range o.Inodes {
			m.file(ino).unsure = true
		}
		m.async.excuse()
	}
	q := m.async.queue
	q.Answer(&o.Op)
	o.Install(answered{k}, err)
	if q.End(&o.Op); q.Held() {
		m.sendAsync(0)
	}
}

// dropAsync fails what was not sent when the session ended.
func (m *mount) dropAsync() {
	a := &m.async
	a.numbers = nil
	a.excuse()
	for _, o := range a.queue.Drop() {
		m.finishAsync(o, &request{}, status.Errorf(status.Stale, "%T: its session was ended", o.Req))
	}
}

func (m *mount) drainAsync() {
	for m.async.queue.Open() > 0 {
		m.w.Sleep(1 * seed.Ms)
	}
}
