// Package clone drives, on the leading master, the requests that share chunks between files: it makes clones, removes
// them, and appends the chunks of one file to another. Package state does the copying, by operations that are named
// Snapshot. Package snapkeeper has the read-only snapshots.
//
// A clone begins behind a barrier, and so has a tree as it is at one instant. The copy is then made in steps, between
// which other requests are served, and at last it is linked into the tree. Clones are made one after the other.
//
// The master's loop owns the Manager: there is no lock. Its state is volatile; a new leader finds an unfinished copy in
// the tree and continues it.
package clone

import (
	"log/slog"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/barrier"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Host is the master's loop.
type Host interface {
	pipeline.Host
	// TurnTime is how long the current turn of the loop has taken so far.
	TurnTime() time.Duration
	// InGrace reports whether a mount has not returned to this new leader yet.
	InGrace() bool
	// StartImage starts an image of the state, if one is due or requested. None can start during a copy.
	StartImage()
	// OpenIn lists the sessions that may have an inode open.
	OpenIn(ino inode.Ino) []uint64
	// Forget drops the capabilities and locks on an inode that no mount can reach any more.
	Forget(ino inode.Ino)
	// TrashChanged reports the result of an operation that may have moved files into or out of the trash.
	TrashChanged(res *state.Result)
}

// Quotas is the part of quota.Manager that copies need.
type Quotas interface {
	Reserve(c pipeline.Pending, of state.QuotaOf, use inode.Usage) error
	ReserveGrowth(c pipeline.Pending, ino inode.Ino, use inode.Usage) error
}

// Manager makes the clones of one state, for one term of leadership.
type Manager struct {
	host     Host
	st       *state.State
	quotas   Quotas
	barriers *barrier.Set
	log      *slog.Logger

	queue   []*request
	current *request      // nil: there is no copy, or no tool waits for it
	unheard state.Copying // the previous leader began it, and it was linked before its tool asked again

	pace     pacer
	inFlight int  // steps of the copy in the changelog
	linking  bool // a change has begun that links the complete copy, drops its leftovers, or gives a copy up
	closed   bool

	room []func() // releases what a merge in steps has reserved in quotas
}

// request is one wire.AskCopyTree.
type request struct {
	m       *Manager
	args    *wire.CopyArgs
	once    pipeline.Request // remembered when the copy is linked
	check   func() error
	answer  func(*wire.CopyReply, error)
	source  inode.Ino
	barrier *barrier.Barrier // nil: this leader has needed none
	leftOut uint64
}

// New makes a Manager. Resume sets it going.
func New(host Host, st *state.State, barriers *barrier.Set, quotas Quotas, log *slog.Logger) *Manager {
	return &Manager{host: host, st: st, barriers: barriers, quotas: quotas, log: log}
}

// Close abandons all clones when the master is deposed. Their tools ask the next leader.
func (m *Manager) Close() { m.closed, m.current = true, nil }

// Take answers wire.AskCopyTree: it makes a clone, after those that were requested earlier. check returns why the
// request is no longer allowed, if so; it is asked before the copy begins, and before it is linked.
func (m *Manager) Take(args *wire.CopyArgs, once pipeline.Request, check func() error, answer func(*wire.CopyReply, error)) {
	r := &request{m: m, args: args, once: once, check: check, answer: answer, source: inode.Ino(args.Source)}
	if err := checkCopy(args); err != nil {
		answer(nil, err)
		return
	}
	if r.repeated() {
		return
	}
	c, copying := m.st.Copying()
	if copying && c.Failed == status.OK && m.current == nil && c.Time == args.Time && c.Source == r.source {
		m.current = r // the previous leader began it
		return
	}
	m.queue = append(m.queue, r)
	m.Resume()
}

// Resume continues an unfinished copy, or starts the next clone. The loop calls it when it begins to serve, and when
// the grace period ends.
func (m *Manager) Resume() {
	if _, copying := m.st.Copying(); copying {
		m.continueCopy()
		return
	}
	if m.releaseRoom(); m.current != nil || len(m.queue) == 0 {
		return
	}
	m.host.StartImage()
	r := m.queue[0]
	m.queue = m.queue[1:]
	if r.repeated() {
		m.host.Later(m.Resume)
		return
	}
	m.current = r
	below, _ := m.st.Counters(r.source) // zero in a snapshot: that copy ends when the memory is full
	if err := m.host.CheckMemory(below.Inodes); err != nil {
		r.finish(0, err)
		return
	}
	if r.source.ReadOnly() {
		r.startFromSnap()
		return
	}
	r.quiesce()
}

// repeated answers a request whose clone exists already, because the first answer was lost with a leader.
func (r *request) repeated() bool {
	m := r.m
	ino, found := m.st.Lookup(inode.Ino(r.args.Parent), r.args.Name)
	a, _ := m.st.Attr(ino)
	res, executed := r.once.Executed(m.st)
	switch u := &m.unheard; {
	case executed:
	case u.Whole && u.Time == r.args.Time && u.Source == r.source && u.Parent == inode.Ino(r.args.Parent) && u.Name == r.args.Name:
		res.Ino, m.unheard = m.unheard.Copy, state.Copying{}
	case found && a.Btime == r.args.Time && a.Extra&inode.Snapshot != 0:
		res.Ino = ino
	default:
		return false
	}
	last, _ := r.once.Resume(m.st)
	reply, err := pipeline.Progress[wire.CopyReply](&last)
	if reply.Ino = uint64(res.Ino); err != nil { // it has no checkpoints
		reply.LeftOut = state.LeftOut(m.st, r.args.Time)
	}
	r.answer(&reply, pipeline.Err(&res, nil))
	return true
}

// finish answers the current request, and starts the next one.
func (r *request) finish(ino inode.Ino, err error) {
	m := r.m
	if m.current != r {
		return
	}
	r.barrier.End()
	m.current = nil
	r.answer(&wire.CopyReply{Ino: uint64(ino), LeftOut: r.leftOut}, err)
	m.host.Later(m.Resume)
}
