package client

import (
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/statefile"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Early changes. A mount that holds W on a directory alone knows its names: it
// makes, removes and renames there at once, notes the change in its intent log,
// and tells the master a moment later, in the order in which the changes were
// made. Nobody else can see the directory before W was recalled, and a recall is
// answered when all of its changes have been logged by the master. fsync of a
// file or directory waits for that, too. When this process is killed, the next
// one reads the intent log and finishes (see resume.go); when the whole machine
// dies, changes of the last moment may be lost unless they were synced, as in any
// file system.
//
// What cannot be made early waits for the master in the same queue: package client/meta has the order.

// change is a change of names or attributes on its way to the master.
type change struct {
	meta.Op
	install func(k *session.Call, err error) // takes the answer, on the read goroutine
	turn    chan struct{}                    // closed when its caller may send it
	account *account                         // has one inode more until the master knows of it; nil: none
	writes  []unsynced                       // that must be durable before it is sent
}

// early sends the changes. Its mu is taken with a node's mu held, never the other way round.
type early struct {
	c         *Client
	wake      chan struct{}
	hurry     chan struct{}    // somebody waits
	deferring chan struct{}    // changes wait for writes
	disk      statefile.Health // of the intent log; while it fails, every change waits for the master
	opened    chan error       // takes the outcome of the first attempt to get an intent log

	mu      sync.Mutex
	session uint64 // that begin has been told of
	cluster string
	queue   *meta.Queue[*change]
	file    *intentFile        // nil: every change waits for the master
	alone   map[*node]struct{} // with W that no Commit will give back, pinned
	numbers numbers            // for new inodes
	ended   uint64             // changes that are over
}

func newEarly(c *Client) *early {
	e := &early{
		c: c, wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1), deferring: make(chan struct{}, 1),
		queue: meta.NewQueue[*change](), alone: make(map[*node]struct{}), opened: make(chan error, 1),
	}
	e.disk.Changed = e.diskChanged
	return e
}

// ready says whether another change can be made early.
func (e *early) ready() bool {
	_, changing := e.c.policy.rule()
	if changing || e.c.cfg.disabled.Has(optim.Async) || !e.c.Defers() || e.disk.Failing() {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	window := e.c.asyncWindow.Load()
	return e.queue.Ready() && (window == 0 || int64(e.queue.Open()) < window)
}

// mayAdd is ready for a change that takes memory of the masters.
func (e *early) mayAdd() bool { return e.c.space.memoryLevel() == wire.MemoryFree && e.ready() }

// add puts a change that has been made here behind the others. The mu of the
// directory is held, so that the queue has the order of what was seen there.
func (e *early) add(a *change) {
	e.c.ses.Number(a.Req)
	e.mu.Lock()
	e.queue.Add(a)
	n := e.queue.Queued()
	e.mu.Unlock()
	e.c.met.early.Inc()
	switch n {
	case 1:
		select {
		case e.wake <- struct{}{}:
		default:
		}
	case gatherMost:
		e.push()
	}
}

// ask sends a change that could not be made here behind the earlier ones, and waits for the answer.
func (e *early) ask(ctx context.Context, a *change) error {
	a.Waits = true
	e.mu.Lock()
	if !e.queue.Turn(&a.Op) {
		a.turn = make(chan struct{})
		e.queue.Add(a)
	}
	e.mu.Unlock()
	if a.turn != nil {
		Waits(ctx)
		e.c.met.waits(ctx)
		e.push()
		select {
		case <-a.turn:
		case <-ctx.Done():
		case <-e.c.ctx.Done():
		}
		e.mu.Lock()
		e.queue.Withdraw(a)
		e.mu.Unlock()
		if ctx.Err() != nil {
			return caller.Error(ctx)
		}
	}
	return e.c.ses.Do(ctx, a.Req, a.Reply, func(k *session.Call, err error) {
		if a.install(k, err); err != nil {
			e.c.changeFailed(k, a.Names)
		}
	})
}

// Changes that nobody waits for gather until there are gatherMost of them, or for
// gatherTime: a hundred in one go cost everybody less than one after the other.
const (
	gatherTime = 5 * time.Millisecond
	gatherMost = 128
)

// push makes the line leave now: somebody waits for it.
func (e *early) push() {
	select {
	case e.hurry <- struct{}{}:
	default:
	}
}

// send hands the line to the session until the client is closed.
func (e *early) send() {
	gather := time.NewTimer(gatherTime)
	defer gather.Stop()
	for {
		select {
		case <-e.c.ctx.Done():
			return
		case <-e.hurry:
		case <-e.wake:
			gather.Reset(gatherTime)
			select {
			case <-e.c.ctx.Done():
				return
			case <-e.hurry:
			case <-gather.C:
			}
		}
		sent := 0
		for a := e.next(); a != nil; a = e.next() {
			if a.Waits {
				close(a.turn)
				continue
			}
			k := &session.Call{Req: a.Req, Reply: a.Reply, Install: func(k *session.Call, err error) { e.finish(a, k, err) }}
			if !e.c.ses.Queue(k) {
				return
			}
			if sent++; sent%gatherMost == 0 {
				e.c.ses.Flush()
			}
		}
		e.c.ses.Flush()
	}
}

func (e *early) next() *change {
	e.mu.Lock()
	defer e.mu.Unlock()
	a, ok := e.queue.Next()
	if !ok && len(e.queue.Deferred()) > 0 {
		select {
		case e.deferring <- struct{}{}:
		default:
		}
	}
	return a
}

// finish takes the answer to a change that was made early. It may bring another change.
func (e *early) finish(a *change, k *session.Call, err error) {
	e.mu.Lock()
	e.queue.Answer(&a.Op)
	e.mu.Unlock()
	a.install(k, err)
	e.mu.Lock()
	e.queue.End(&a.Op)
	e.ended++
	held := e.queue.Held()
	e.mu.Unlock()
	if held {
		e.push()
	}
}

// concerns says whether the master may know an older meaning of a name.
func (e *early) concerns(dir *node, name string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.queue.Concerns(meta.Name{Dir: dir.ino, Name: name})
}

// begin starts the intent log of a new session.
func (e *early) begin(session uint64, cluster string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.session, e.cluster = session, cluster; e.file == nil {
		return
	}
	e.file.Begin(session, cluster)
	e.askNumbers()
}

// drainLongest is the pause between two looks whether a line is empty that has not
// been for long, since no master is there mostly. The first ones are short.
const drainLongest = 20 * time.Millisecond

// drain waits until no early change is left.
func (e *early) drain(ctx context.Context) error {
	for wait := time.Millisecond; ; wait = min(wait+wait/8, drainLongest) {
		e.mu.Lock()
		open := e.queue.Open()
		e.mu.Unlock()
		if open == 0 {
			return nil
		}
		e.push()
		if !e.c.sleep(ctx, wait) {
			return status.Errorf(status.Timeout, "%d changes have not reached a master", open)
		}
	}
}

// lost fails what is still in line: the session has ended. What is under way is
// failed by the session.
func (e *early) lost() {
	e.mu.Lock()
	line := e.queue.Drop()
	e.numbers.left = nil
	e.mu.Unlock()
	for _, a := range line {
		e.finish(a, &session.Call{Req: a.Req}, status.Errorf(status.Stale, "%T: its session was ended", a.Req))
	}
}

// wanted says whether W on directories is of use.
func (e *early) wanted() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.file != nil && !e.disk.Failing() && !e.c.cfg.disabled.Has(optim.Async)
}

// note writes a change that goes with a Commit into the intent log.
func (e *early) note(m wire.Message) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.c.met.early.Inc()
	return e.queue.Log.Add(m)
}

// noted ends the intents of note. They have no request ID, so a replay could undo a later change.
func (e *early) noted(list []int) {
	e.mu.Lock()
	for _, i := range list {
		e.queue.Log.Done(i)
	}
	e.mu.Unlock()
	if len(list) > 0 {
		e.copy().Persist()
	}
}

// sofar returns a function that asks the queue about the changes that were made until now.
func (e *early) sofar(ask func(upTo uint64) bool) func() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	latest := e.queue.Latest()
	return func() bool {
		e.mu.Lock()
		defer e.mu.Unlock()
		return ask(latest)
	}
}

// progress counts the early changes that are over, and those that are not.
func (e *early) progress() (ended, open uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ended, uint64(e.queue.Open())
}
