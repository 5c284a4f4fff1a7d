package master

import (
	"sync"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A busy loop does not send the common replies to mounts. It queues them by session, and starts a goroutine for every
// few, which encodes, counts and writes them.
//
// A mount must get everything in the order in which the loop has said it: a revocation that overtook its grant would
// leave the capability in use. So the loop flushes a session's queue before it sends anything there itself.

// repliesPerSender is how many replies gather before a goroutine is started for them, unless the turn ends first.
const repliesPerSender = 32

// outcome is the reply to a request, or its error.
type outcome struct {
	q   *request
	m   wire.Message
	err error
}

// detached reports whether o refers to nothing that the loop will change.
func (o outcome) detached() bool {
	switch o.m.(type) {
	case nil, *wire.Empty, *wire.EntryReply, *wire.AttrReply, *wire.ReadDirReply, *wire.RemoveReply, *wire.RenameReply,
		*wire.CommitReply, *wire.LeaseReply, *wire.LayoutReply:
		return true
	}
	return false
}

// send hands o to its connection, and counts it.
func (o outcome) send(met *meters) {
	if r := o.q.r; o.err != nil {
		r.Fail(o.err)
		met.refused(r.Kind, status.CodeOf(o.err), o.q.start)
	} else {
		r.Reply(o.m, nil, nil)
		met.served(r.Kind, o.q.start)
	}
}

// replyQueue has the replies to one session that its connection does not have yet.
type replyQueue struct {
	sending sync.Mutex // taken before mu, and held until the connection has all that was taken from list
	spare   []outcome  // guarded by sending

	mu   sync.Mutex
	list []outcome
}

// add queues a reply. After the first one the caller has to see to a flush.
func (r *replyQueue) add(o outcome) (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, o)
	return len(r.list) == 1
}

// flush returns when the connection has all replies. lazy leaves the system call to its write goroutine.
func (r *replyQueue) flush(met *meters, lazy bool) {
	r.sending.Lock()
	r.mu.Lock()
	list := r.list
	r.list, r.spare = r.spare[:0], list
	r.mu.Unlock()
	if len(list) == 0 {
		r.sending.Unlock()
		return
	}
	batch := &link.Batch{Direct: !lazy}
	for _, o := range list {
		o.q.r.Batch = batch
		o.send(met)
	}
	clear(list)
	r.sending.Unlock()
	batch.Flush()
}

// unsent are the replies for which no goroutine has been started.
type unsent struct {
	queues []*replyQueue
	count  int
}

// deliver lets an outcome go that the helm has passed.
func (l *loop) deliver(o outcome) {
	q := o.q
	switch {
	case q.local != nil:
		q.local(o.m, o.err)
		return
	case q.s == nil:
	case q.s.summary.entries > 0:
		q.s.summary.withheld = append(q.s.summary.withheld, func() { l.deliver(o) })
		return
	case l.hurry && l.hand == nil && o.detached():
		if q.s.replies.add(o) {
			l.unsent.queues = append(l.unsent.queues, &q.s.replies)
		}
		if l.unsent.count++; l.unsent.count == repliesPerSender {
			l.unsent.start(l.met, &l.exit.background)
		}
		return
	default:
		q.s.replies.flush(l.met, true)
	}
	q.r.Lazy = l.hurry
	o.send(l.met)
}

// start has a goroutine send them.
func (u *unsent) start(met *meters, background *sync.WaitGroup) {
	u.count = 0
	if queues := u.queues; len(queues) > 0 {
		u.queues = make([]*replyQueue, 0, len(queues))
		background.Go(func() {
			for _, r := range queues {
				r.flush(met, false)
			}
		})
	}
}
