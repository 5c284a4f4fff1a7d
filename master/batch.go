package master

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

const (
	// maxBatch bounds the bytes of one log entry.
	maxBatch = 1 << 20
	// maxInFlight bounds the log entries that are proposed and not yet
	// committed. The journal writes all that wait with one sync; a second entry
	// is under way while the first is synced so that the disk never waits for
	// the loop, and what comes meanwhile gathers in the next batch.
	maxInFlight = 2
)

// batch is what becomes one entry of the log.
type batch struct {
	entries []state.Entry
	changes []*change // in the order of entries
	data    []byte
	life    uint64 // of the helm, when it was begun
}

// batcher gathers operations into batches, and counts those that the journal has not committed yet.
type batcher struct {
	open     *batch // nil: nothing has gathered
	inFlight int
	lastTime int64 // of the last operation; only followClock sets it back

	lastEntries int    // of the last batch
	buffer      []byte // in which it was encoded
}

// add puts an entry into the open batch, with a time that is not before that of any earlier one.
func (b *batcher) add(c *change, e state.Entry, life uint64) (full bool) {
	b.lastTime = max(b.lastTime, e.Time)
	e.Time = b.lastTime
	if b.open == nil {
		b.open = &batch{
			life: life, entries: make([]state.Entry, 0, b.lastEntries), changes: make([]*change, 0, b.lastEntries),
			data: b.buffer[:0],
		}
	}
	c.batch = b.open
	b.open.entries = append(b.open.entries, e)
	b.open.changes = append(b.open.changes, c)
	b.open.data = state.AppendEntry(b.open.data, &b.open.entries[len(b.open.entries)-1])
	return len(b.open.data) >= maxBatch
}

// gathers reports whether a change is in the open batch, so that the next operation shares its fate.
func (b *batcher) gathers(c *change) bool { return b.open != nil && c.batch == b.open }

// due reports whether a batch has gathered and the journal has room for it.
func (b *batcher) due() bool { return b.open != nil && b.inFlight < maxInFlight }

// take closes the open batch.
func (b *batcher) take() *batch {
	open := b.open
	b.open, b.lastEntries = nil, len(open.entries)
	b.buffer, open.data = open.data, slices.Clone(open.data) // the journal keeps it
	return open
}

// reset forgets all batches: this master leads no longer.
func (b *batcher) reset() { b.open, b.inFlight = nil, 0 }

// append puts a change's operation into the batch that is being built.
func (l *loop) append(c *change, op state.Op) {
	e := state.Entry{Time: l.steps.ForEntries(l.wall()), Session: c.author, Op: op}
	if c.s != nil {
		e.Session, e.Seq, e.Done = c.s.id, c.once.Seq, c.once.Done
	} else {
		c.request.Mark(l.st, &e)
	}
	l.mirrorGate.logging(c, op)
	if full := l.batches.add(c, e, l.helm.Life()); full {
		l.propose()
	}
}

// log1 logs an operation of the master itself, which touches nothing that
// anybody may hold rights on. done may be nil.
func (l *loop) log1(op state.Op, done func(state.Result, error)) { l.logFor(nil, op, done) }

// logFor is log1 in the name of a session.
func (l *loop) logFor(s *session, op state.Op, done func(state.Result, error)) {
	if done == nil {
		done = func(state.Result, error) {}
	}
	l.append(&change{
		s:    s,
		done: func(r state.Result) { done(r, nil) },
		fail: func(err error) { done(state.Result{}, err) },
	}, op)
}

// propose hands the batch to the journal.
func (l *loop) propose() {
	b := l.batches.take()
	if err := l.log.Propose(b.data, b); err != nil {
		l.fail(b, err)
		return
	}
	l.batches.inFlight++
	l.load.CountBatch()
	l.met.batches.Inc()
	l.met.batchEntries.Update(float64(len(b.entries)))
}

// fail ends all changes of a batch that did not make it into the log.
func (l *loop) fail(b *batch, err error) {
	for _, c := range b.changes {
		l.drop(c, status.Errorf(status.NotLeader, "%v", err))
	}
}

// committed applies what the log has committed.
func (l *loop) committed(list []journal.Committed) {
	defer func() { l.published.publish(l.index, l.st) }()
	l.hurry = len(list) > 1
	for i := range list {
		c := &list[i]
		b, own := c.Tag.(*batch)
		own = own && b.life == l.helm.Life() // else this master was deposed after it proposed b
		if own {
			l.batches.inFlight--
		}
		switch {
		case c.Err != nil:
			if own {
				l.fail(b, c.Err)
			}
			continue
		case c.Image:
			if err := l.reload(c.Index); err != nil {
				l.die(err)
				return
			}
			continue
		case own:
			l.applyOwn(b)
		case len(c.Data) > 0:
			if err := l.applyOther(c); err != nil {
				l.die(err)
				return
			}
		}
		l.index, l.term = c.Index, c.Term
		l.published.digests.Add(c.Index, c.Term, c.Data, l.treeDigest())
		if c.Data == nil {
			l.helm.CaughtUp(c.Term)
			l.lead()
		}
	}
}

// applyOwn applies a batch that this master proposed and answers the requests.
func (l *loop) applyOwn(b *batch) {
	l.hurry = l.hurry || len(b.entries) > 1
	for i := range b.entries {
		c := b.changes[i]
		l.quota.BeforeApply(c.claim.Marked())
		res := l.st.Apply(&b.entries[i])
		l.quota.AfterApply(c.claim.Marked(), featuresOf(c.s), b.entries[i].Op, &res)
		l.effects(&res.Effects)
		l.snapSweeper.applied(b.entries[i].Op)
		l.mirrorGate.applied(b.entries[i].Op, &res)
		l.applied(c, res)
	}
	l.met.changes.Add(len(b.entries))
	l.load.CountChanges(len(b.entries))
}

// applyOther applies an entry of before the start, or of another master.
func (l *loop) applyOther(c *journal.Committed) error {
	entries, err := state.DecodeBatch(c.Data)
	if err != nil {
		return fmt.Errorf("log entry %d: %w", c.Index, err)
	}
	for i := range entries {
		res := l.st.Apply(&entries[i])
		if l.helm.Ready() {
			l.effects(&res.Effects)
		}
	}
	l.load.CountChanges(len(entries))
	return nil
}

// effects passes on what an entry did.
func (l *loop) effects(e *state.Effects) {
	for _, ino := range e.Trashed {
		l.caps.RevokeOthers(nil, 0, ino, inode.R)
	}
	l.chunks.Applied(e)
}
