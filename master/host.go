package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/barrier"
	"github.com/varvefs/varve/master/internal/classes"
	"github.com/varvefs/varve/master/internal/clone"
	"github.com/varvefs/varve/master/internal/credentials"
	"github.com/varvefs/varve/master/internal/events"
	"github.com/varvefs/varve/master/internal/namelog"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/quota"
	"github.com/varvefs/varve/master/internal/snapkeeper"
	"github.com/varvefs/varve/master/internal/throttle"
	"github.com/varvefs/varve/master/internal/trashkeeper"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// resetParts replaces the parts that act on the tree: when a term of leadership ends, and when the state is replaced.
func (l *loop) resetParts() {
	if l.quota != nil {
		l.barriers.Close()
		l.snaps.Close()
		l.clones.Close()
		l.trash.Close()
		l.throttle.Close()
	}
	l.confine.SetState(l.st)
	l.memory.follow(l.st)
	l.nameLog = namelog.New(l.cfg.NameLogBytes)
	state.WatchNames(l.st, l.nameLog.Changed)
	h := host{l}
	l.events = events.New(h, l.st)
	l.credentials = credentials.New(credentialHost{h}, l.st)
	l.throttle = throttle.New(throttleHost{h})
	l.quota = quota.New(quotaHost{h}, l.st)
	l.classes = classes.New(classHost{quotaHost{h}}, l.st)
	l.barriers = barrier.NewSet(snapshotHost{h}, l.st)
	l.snaps = snapkeeper.New(snapHost{snapshotHost{h}}, l.st, l.barriers)
	l.mirrors = l.snaps.Mirrors(mirrorHost{h})
	l.clones = clone.New(snapshotHost{h}, l.st, l.barriers, l.quota, l.slog)
	l.trash = trashkeeper.New(trashHost{h}, l.st, l.quota, trashkeeper.Config{
		NoReclaim: l.cfg.KeepTrash, MaxTime: l.cfg.TrashTimeMax, Memory: l.cfg.TrashMemory, Log: l.slog,
		Held: func() bool { return !l.chunks.Rollback.Current() },
	})
}

// host is the loop as its parts see it: a pipeline.Host. A part that needs more has a type that embeds host, beside its
// handlers.
type host struct{ l *loop }

func (h host) Now() time.Time     { return h.l.now }
func (h host) Later(f func())     { h.l.later(f) }
func (h host) Post(f func()) bool { return h.l.in.post(func(*loop) { f() }) }
func (h host) Waits() *wait.Table { return h.l.waits }

func (h host) InGrace() bool        { return h.l.inGrace() }
func (h host) Forget(ino inode.Ino) { h.l.goneInode(ino) }

func (h host) After(d time.Duration, f func()) { h.l.after(d, func() { h.Post(f) }) }

func (h host) MastersHave(f wire.Features) bool { return h.l.mastersHave(f) }

func (h host) CheckMemory(inodes uint64) error { return h.l.checkMemory(inodes) }

func (h host) Record(e wire.Event) {
	if h.l.helm.Leading() {
		h.l.events.Record(e)
	}
}

func (h host) Log(op state.Op, done func(state.Result, error)) { h.l.log1(op, done) }

func (h host) Revoke(w *wait.Group, ino inode.Ino, drop inode.Rights) {
	h.l.caps.RevokeOthers(w, 0, ino, drop)
}

func (h host) Submit(d *pipeline.Change) {
	c := &change{touch: d.Touch, keepsBytes: d.KeepsBytes, done: d.Done, fail: d.Fail}
	c.claim.Names = d.Names
	c.op = func() (state.Op, error) { return d.Op(c) }
	h.l.begin(c)
}

// A change that has begun is a pipeline.Pending.

func (c *change) Retry()               { c.loop.step(c) }
func (c *change) Abort(err error)      { c.loop.drop(c, err) }
func (c *change) Active() bool         { return c.claim.Locked() }
func (c *change) Defer(release func()) { c.deferred = append(c.deferred, release) }

func (c *change) Remember(r pipeline.Request) { c.request = r }

func (c *change) Deadline(first time.Time) time.Time {
	if c.deadline.IsZero() {
		c.deadline = first
	}
	return c.deadline
}

// release ends an attempt: it runs what was given to Defer.
func (c *change) release() {
	for _, f := range c.deferred {
		f()
	}
	c.deferred = nil
}
