// Package pipelinetest has a pipeline.Host for the tests of the master's parts: a real state, with a clock, a changelog
// and mounts that the test drives. It locks no names. One goroutine uses a Host.
package pipelinetest

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Session is the session that New opens, and in whose name Apply acts.
const Session = 1

// Host queues all that a part asks for; nothing happens before Run.
type Host struct {
	Unconfirmed time.Duration // the part of Now that is a step of the clock
	NoMemory    error         // what CheckMemory returns

	T     testing.TB
	State *state.State

	Lacks  wire.Features // what some master does not have
	LogErr error         // if set, entries fail with it instead of being applied
	Logged []state.Op    // the operations that were applied for the part
	Events []wire.Event  // that the part has recorded

	// Caps has the capabilities of the one mount. It answers revocations in Run, unless Stalled is set.
	Caps    map[inode.Ino]inode.Rights
	Stalled bool

	now     time.Time
	waits   *wait.Table
	queue   []func()
	answers []func()
	timers  []timer
}

type timer struct {
	at time.Time
	f  func()
}

// New makes a host whose state has a root that all may write, and one session.
func New(t testing.TB) *Host {
	h := &Host{T: t, State: state.New(0), Caps: map[inode.Ino]inode.Rights{}, now: time.Unix(1_000_000, 0)}
	h.waits = wait.New(h.Later)
	h.Apply(&state.SessionOpen{})
	h.Apply(&state.SetAttr{Ino: inode.Root, Valid: inode.SetMode, Mode: 0o777})
	return h
}

// Now implements pipeline.Host. Only Advance moves the clock.
func (h *Host) Now() time.Time { return h.now }

// TrustedTime is Now without Unconfirmed.
func (h *Host) TrustedTime() int64 { return h.now.Add(-h.Unconfirmed).UnixNano() }

// DeadlineTime is TrustedTime: no step is logged.
func (h *Host) DeadlineTime() int64 { return h.TrustedTime() }

// Later implements pipeline.Host.
func (h *Host) Later(f func()) { h.queue = append(h.queue, f) }

// Post implements pipeline.Host.
func (h *Host) Post(f func()) bool {
	h.Later(f)
	return true
}

// After implements pipeline.Host.
func (h *Host) After(d time.Duration, f func()) { h.timers = append(h.timers, timer{h.now.Add(d), f}) }

// Waits implements pipeline.Host.
func (h *Host) Waits() *wait.Table { return h.waits }

// MastersHave implements pipeline.Host.
func (h *Host) MastersHave(f wire.Features) bool { return h.Lacks&f == 0 }

// CheckMemory implements pipeline.Host.
func (h *Host) CheckMemory(uint64) error { return h.NoMemory }

// Record implements pipeline.Host.
func (h *Host) Record(e wire.Event) { h.Events = append(h.Events, e) }

// Log implements pipeline.Host.
func (h *Host) Log(op state.Op, done func(state.Result, error)) { h.log(pipeline.Request{}, op, done) }

func (h *Host) log(r pipeline.Request, op state.Op, done func(state.Result, error)) {
	h.Later(func() {
		var res state.Result
		if h.LogErr == nil {
			h.Logged = append(h.Logged, op)
			e := &state.Entry{Time: h.entryTime(), Op: op}
			r.Mark(h.State, e)
			res = h.State.Apply(e)
		}
		if done != nil {
			done(res, h.LogErr)
		}
	})
}

func (h *Host) entryTime() int64 { return max(h.now.UnixNano(), h.State.Time()) }

// Revoke implements pipeline.Host.
func (h *Host) Revoke(w *wait.Group, ino inode.Ino, drop inode.Rights) {
	if h.Caps[ino]&drop == 0 {
		return
	}
	done := w.Add()
	h.answers = append(h.answers, func() {
		if h.Caps[ino] &^= drop; done != nil {
			done()
		}
	})
}

// RevokeWrites implements barrier.Host. It has two slices, and all capabilities are in the second.
func (h *Host) RevokeWrites(w *wait.Group, cursor uint64, _ bool, match func(inode.Ino) bool) (next uint64, revoked bool) {
	if cursor == 0 {
		return 1, false
	}
	for ino, held := range h.Caps {
		if held&inode.W != 0 && match(ino) {
			h.Revoke(w, ino, inode.W)
			revoked = true
		}
	}
	return 0, revoked
}

// SilentWriter implements barrier.Host.
func (h *Host) SilentWriter(func(inode.Ino) bool) uint64 { return 0 }

// Owing implements barrier.Host.
func (h *Host) Owing(ino inode.Ino) uint64 {
	if h.Caps[ino] != 0 {
		return Session
	}
	return 0
}

// MountName implements barrier.Host.
func (h *Host) MountName(session uint64) string { return fmt.Sprint("mount ", session) }

// Submit implements pipeline.Host.
func (h *Host) Submit(c *pipeline.Change) { (&pending{host: h, change: c}).Retry() }

// Step runs the next thing that is queued, and reports whether there was one.
func (h *Host) Step() bool {
	from := &h.queue
	if len(h.queue) == 0 && !h.Stalled {
		from = &h.answers
	}
	if len(*from) == 0 {
		return false
	}
	f := (*from)[0]
	*from = (*from)[1:]
	f()
	return true
}

// Run runs all that is queued, and all that follows from it.
func (h *Host) Run() {
	for more := true; more; {
		more = h.Step()
	}
}

// Advance moves the clock, fires the timers that are due, and calls Run.
func (h *Host) Advance(d time.Duration) {
	h.now = h.now.Add(d)
	slices.SortStableFunc(h.timers, func(a, b timer) int { return a.at.Compare(b.at) })
	for ; len(h.timers) > 0 && !h.timers[0].at.After(h.now); h.timers = h.timers[1:] {
		h.Later(h.timers[0].f)
	}
	h.Run()
}

// Depose drops all that is queued or waits. Timers stay.
func (h *Host) Depose() { h.queue, h.answers, h.waits = nil, nil, wait.New(h.Later) }

// Try applies an operation of Session at once.
func (h *Host) Try(op state.Op) state.Result {
	return h.State.Apply(&state.Entry{Time: h.entryTime(), Session: Session, Op: op})
}

// Apply is Try, but the test fails if the state refuses.
func (h *Host) Apply(op state.Op) state.Result {
	h.T.Helper()
	res := h.Try(op)
	if res.Code != status.OK {
		h.T.Fatalf("%s: %v", op, res.Code)
	}
	return res
}

// At returns the inode at a path below the root, or 0.
func (h *Host) At(p string) inode.Ino {
	ino := inode.Root
	for name := range strings.SplitSeq(p, "/") {
		if name != "" && name != "." {
			ino, _ = h.State.Lookup(ino, name)
		}
	}
	return ino
}

// Mkdir makes a directory that all may write.
func (h *Host) Mkdir(p string) inode.Ino {
	h.T.Helper()
	return h.Apply(&state.Make{Parent: h.At(path.Dir(p)), Name: path.Base(p), What: inode.Dir, Mode: 0o777}).Ino
}

// Create makes a file of a user. If size is not 0, the file has a first chunk.
func (h *Host) Create(p string, uid uint32, size uint64) inode.Ino {
	h.T.Helper()
	ino := h.Apply(&state.Make{
		Parent: h.At(path.Dir(p)), Name: path.Base(p), What: inode.File, Mode: 0o644, Uid: uid, Lease: size > 0,
	}).Ino
	if size > 0 {
		h.Finish(ino, size)
	}
	return ino
}

// Finish gives a file a size, and ends the lease on its first chunk.
func (h *Host) Finish(ino inode.Ino, size uint64) {
	h.T.Helper()
	file := state.CommitFile{Ino: ino, Size: size}
	h.State.FileChunks(ino, 0, 1, func(k state.ChunkSlot) bool {
		file.Ended = []state.LeaseEnd{{Chunk: k.ID, Version: k.Version, Written: true}}
		return false
	})
	h.Apply(&state.Commit{Files: []state.CommitFile{file}})
}

// Code gives the first chunk of a file a stripe, and returns that.
func (h *Host) Code(ino inode.Ino, k, m uint8) state.NewStripe {
	h.T.Helper()
	var first state.ChunkSlot
	h.State.FileChunks(ino, 0, 1, func(c state.ChunkSlot) bool {
		first = c
		return false
	})
	made := state.NewStripe{K: k, Length: state.StripesOf(h.State).Extent(first.ID)}
	for _, part := range h.Apply(&state.ReserveParts{Count: uint32(k + m)}).Chunks {
		made.Parts = append(made.Parts, part.ID)
	}
	h.Apply(&state.SetStripe{Chunk: first.ID, Version: first.Version, NewStripe: made})
	return made
}

// pending implements pipeline.Pending.
type pending struct {
	request  pipeline.Request
	host     *Host
	change   *pipeline.Change
	deferred []func()
	deadline time.Time
	ended    bool
}

func (p *pending) Remember(r pipeline.Request) { p.request = r }

func (p *pending) Retry() {
	w := p.host.waits.Group(p.Retry)
	for _, n := range p.change.Names {
		p.host.Revoke(w, n.Dir, inode.R|inode.W|inode.D)
	}
	if p.change.Touch != nil {
		for _, ino := range p.change.Touch() {
			p.host.Revoke(w, ino, inode.R|inode.W)
		}
	}
	if w.Waiting() {
		return
	}
	p.release()
	switch op, err := p.change.Op(p); {
	case errors.Is(err, wait.ErrWaiting):
	case err != nil || op == nil:
		p.end(state.Result{}, err)
	default:
		p.host.log(p.request, op, p.end)
	}
}

func (p *pending) end(res state.Result, err error) {
	if p.release(); err != nil {
		p.change.Fail(err)
	} else {
		p.change.Done(res)
	}
	p.ended = true
}

func (p *pending) release() {
	for _, f := range p.deferred {
		f()
	}
	p.deferred = nil
}

func (p *pending) Abort(err error)      { p.end(state.Result{}, err) }
func (p *pending) Active() bool         { return !p.ended }
func (p *pending) Defer(release func()) { p.deferred = append(p.deferred, release) }

func (p *pending) Deadline(first time.Time) time.Time {
	p.deadline = cmp.Or(p.deadline, first)
	return p.deadline
}
