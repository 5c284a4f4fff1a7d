package client

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/internal/statefile"
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/session"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// asyncOps queues the async metadata operations of package nameproto, records them in the intent log, and sends them in
// the order of package client/meta. If this process is killed, the next one finishes them (resume.go). If the machine
// dies, those of the last moment may be lost, unless they were synced.
//
// Its mu is taken with a node's mu held, never the other way round.
type asyncOps struct {
	c         *Client
	wake      chan struct{}
	hurry     chan struct{}    // somebody waits
	deferring chan struct{}    // changes wait for writes
	disk      statefile.Health // of the intent log; while it fails, every change waits for the master
	opened    chan error       // takes the outcome of the first attempt to get an intent log

	mu      sync.Mutex
	session uint64 // that begin has been told of
	cluster string
	queue   *meta.Queue[*nameproto.Change]
	file    *intentFile        // nil: every change waits for the master
	alone   map[*node]struct{} // with W that no Commit will give back, pinned
	numbers numbers            // for new inodes
	ended   uint64             // changes that are over
	over    cond               // one more is, or the client has ended
}

func newAsyncOps(c *Client) *asyncOps {
	e := &asyncOps{
		c: c, wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1), deferring: make(chan struct{}, 1),
		queue: meta.NewQueue[*nameproto.Change](), alone: make(map[*node]struct{}), opened: make(chan error, 1),
	}
	e.disk.Changed = e.diskChanged
	return e
}

// ready says whether another change can be made early.
func (e *asyncOps) ready() bool {
	if !e.enabled() {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	window := e.c.asyncWindow.Load()
	return e.queue.Ready() && (window == 0 || int64(e.queue.Open()) < window)
}

// readyNameless is ready for a file that has never had a name. A mount that is to have no intent log needs none for it:
// see node.volatile. Under a limit of operations other mounts would have to wait for the creation's turn.
func (e *asyncOps) readyNameless() bool {
	if !e.enabled() || e.c.asyncWindow.Load() != 0 || e.c.space.memoryLevel() != wire.MemoryFree {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.queue.Ready() || e.c.cfg.Intents == "" && e.file == nil && e.queue.HasRoom()
}

func (e *asyncOps) enabled() bool {
	_, changing := e.c.policy.rule()
	return !changing && !e.c.cfg.disabled.Has(optim.Async) && e.c.Defers() && !e.disk.Failing()
}

// add puts a change that has been made here behind the others. The mu of the
// directory is held, so that the queue has the order of what was seen there.
func (e *asyncOps) add(a *nameproto.Change) {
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

// awaitTurn waits until a change whose caller waits may follow the queued ones.
func (e *asyncOps) awaitTurn(ctx context.Context, a *nameproto.Change) error {
	e.mu.Lock()
	if e.queue.Turn(&a.Op) {
		e.mu.Unlock()
		return nil
	}
	a.Turn = make(chan struct{})
	e.queue.Add(a)
	e.mu.Unlock()
	Waits(ctx)
	e.c.met.waits(ctx)
	e.push()
	select {
	case <-a.Turn:
	case <-ctx.Done():
	case <-e.c.ctx.Done():
	}
	e.mu.Lock()
	e.queue.Withdraw(a)
	e.mu.Unlock()
	if ctx.Err() != nil {
		return caller.Error(ctx)
	}
	return nil
}

// Changes that nobody waits for gather until there are gatherMost of them, or for
// gatherTime: a hundred in one go cost everybody less than one after the other.
const (
	gatherTime = 5 * time.Millisecond
	gatherMost = 128
)

// push makes the line leave now: somebody waits for it.
func (e *asyncOps) push() {
	select {
	case e.hurry <- struct{}{}:
	default:
	}
}

// send hands the line to the session until the client is closed.
func (e *asyncOps) send() {
	gather := time.NewTimer(gatherTime)
	defer gather.Stop()
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.over.Broadcast()
	}()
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
				close(a.Turn)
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

func (e *asyncOps) next() *nameproto.Change {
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
func (e *asyncOps) finish(a *nameproto.Change, k *session.Call, err error) {
	e.mu.Lock()
	e.queue.Answer(&a.Op)
	e.mu.Unlock()
	a.Install(k, err)
	e.mu.Lock()
	e.queue.End(&a.Op)
	e.ended++
	e.over.Broadcast()
	held := e.queue.Held()
	e.mu.Unlock()
	if held {
		e.push()
	}
}

// syncDeferred makes the writes durable for which operations are deferred, until the client is closed. Those that gather
// during one round share the next.
func (e *asyncOps) syncDeferred() {
	for {
		select {
		case <-e.c.ctx.Done():
			return
		case <-e.deferring:
		}
		e.mu.Lock()
		changes := slices.DeleteFunc(slices.Clone(e.queue.Deferred()), func(a *nameproto.Change) bool { return !a.Unsynced })
		e.mu.Unlock()
		if len(changes) == 0 {
			continue
		}
		if e.c.proto.CommitDeferred(changes) != nil {
			return
		}
		e.mu.Lock()
		for _, a := range changes {
			e.queue.Synced(&a.Op)
		}
		e.mu.Unlock()
		e.push()
	}
}

// concerns reports whether the master may know an older meaning of a name.
func (e *asyncOps) concerns(name meta.Name) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.queue.Concerns(name)
}

// begin starts the intent log of a new session.
func (e *asyncOps) begin(session uint64, cluster string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.session, e.cluster = session, cluster; e.file == nil {
		return
	}
	e.file.Begin(session, cluster)
	e.askNumbers()
}

// await hurries the queued operations, and waits until pending is false or limit has passed; 0: there is none. It calls
// pending with mu held, and returns its last result.
func (e *asyncOps) await(ctx context.Context, limit time.Duration, pending func() bool) (bool, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for end := e.c.now() + int64(limit); pending(); {
		left := time.Duration(0)
		switch {
		case ctx.Err() != nil:
			return true, caller.Error(ctx)
		case e.c.ctx.Err() != nil:
			return true, caller.Ended(e.c.ctx)
		case limit > 0:
			if left = time.Duration(end - e.c.now()); left <= 0 {
				return true, nil
			}
		}
		Waits(ctx)
		e.push()
		e.over.Wait(&e.mu, ctx.Done(), left)
	}
	return false, nil
}

// drain waits until no async operation is left.
func (e *asyncOps) drain(ctx context.Context) error {
	if _, err := e.await(ctx, 0, func() bool { return e.queue.Open() > 0 }); err != nil {
		_, open := e.progress()
		return status.Errorf(status.Timeout, "%d changes have not reached a master", open)
	}
	return nil
}

// lost fails what is still in line: the session has ended. What is under way is
// failed by the session.
func (e *asyncOps) lost() {
	e.mu.Lock()
	line := e.queue.Drop()
	e.numbers.left = nil
	e.mu.Unlock()
	for _, a := range line {
		e.finish(a, &session.Call{Req: a.Req}, status.Errorf(status.Stale, "%T: its session was ended", a.Req))
	}
}

// wanted says whether W on directories is of use.
func (e *asyncOps) wanted() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.file != nil && !e.disk.Failing() && !e.c.cfg.disabled.Has(optim.Async)
}

// note writes a change that goes with a Commit into the intent log.
func (e *asyncOps) note(m wire.Message) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.c.met.early.Inc()
	return e.queue.Log.Add(m)
}

// noted ends the intents of note. They have no request ID, so a replay could undo a later change.
func (e *asyncOps) noted(list []int) {
	e.mu.Lock()
	for _, i := range list {
		e.queue.Log.Done(i)
	}
	e.mu.Unlock()
	if len(list) > 0 {
		e.copy().Persist()
	}
}

// sofar makes a condition for await of a question to the queue about the operations that were made until now.
func (e *asyncOps) sofar(ask func(upTo uint64) bool) func() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	latest := e.queue.Latest()
	return func() bool { return ask(latest) }
}

// progress counts the early changes that are over, and those that are not.
func (e *asyncOps) progress() (ended, open uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ended, uint64(e.queue.Open())
}
