package pipeline

import (
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
)

// Request names a tool's command that its mount sends again if the answer is lost. One rule makes it run once: every
// entry that it logs has a checkpoint (Pending.Remember), and its handler begins at the last one (Resume, Executed).
// The loop serves no request twice at the same time.
//
// The zero Request is never remembered.
type Request struct {
	Session   uint64
	Seq, Done uint64 // as in wire.Once
	Key       uint64 // see state.Checkpoint
	// Resumable: all masters know checkpoints. Otherwise only the result of the entry that decides is remembered, among
	// the replies of the session, and only if state.CanRemember holds.
	Resumable bool

	stage    *state.Stage // nil: state.StageDecided
	progress string
}

// ErrInterrupted answers a command that cannot be resumed, and must not begin again.
var ErrInterrupted = status.Errorf(status.IO,
	"an answer of the master was lost, and the command may have taken effect in part; check before you repeat it")

// At returns the request for an entry of another stage than state.StageDecided.
func (r Request) At(stage state.Stage) Request {
	r.stage = &stage
	return r
}

// With returns the request for an entry after which Resume gives progress. That is stored as JSON, and later versions
// must read it.
func With[P any](r Request, progress *P) Request {
	if r.Resumable {
		if text, err := json.Marshal(progress); err == nil && len(text) <= state.MaxProgress {
			r.progress = string(text)
		}
	}
	return r
}

// Progress decodes what was given to With, or returns ErrInterrupted.
func Progress[P any](k *state.Command) (progress P, err error) {
	if json.Unmarshal([]byte(k.Progress), &progress) != nil {
		err = ErrInterrupted
	}
	return progress, err
}

// Mark puts the request into an entry.
func (r Request) Mark(st *state.State, e *state.Entry) {
	stage := state.StageDecided
	if r.stage != nil {
		stage = *r.stage
	}
	if r.Resumable {
		e.Checkpoint = &state.Checkpoint{Session: r.Session, Seq: r.Seq, Done: r.Done, Key: r.Key, Stage: stage, Progress: r.progress}
	} else if stage == state.StageDecided && state.CanRemember(st, r.Session, r.Seq, r.Done) {
		e.Session, e.Seq, e.Done = r.Session, r.Seq, r.Done
	}
}

// Resume returns the last checkpoint of the request.
func (r Request) Resume(st *state.State) (state.Command, bool) {
	return state.CommandsOf(st, r.Session).Get(r.Seq)
}

// Executed returns the codes, Ino and Count of the entry that has decided the request.
func (r Request) Executed(st *state.State) (state.Result, bool) {
	if k, ok := r.Resume(st); ok && k.Stage == state.StageDecided {
		return k.Result(), true
	}
	return st.Replied(r.Session, r.Seq)
}

// Log is Host.Log for an operation with which the request is remembered.
func (r Request) Log(h Host, op state.Op, done func(state.Result, error)) {
	if r.Seq == 0 {
		h.Log(op, done)
		return
	}
	h.Submit(&Change{
		Op:   func(c Pending) (state.Op, error) { c.Remember(r); return op, nil },
		Done: func(res state.Result) { done(res, nil) },
		Fail: func(err error) { done(state.Result{}, err) },
	})
}
