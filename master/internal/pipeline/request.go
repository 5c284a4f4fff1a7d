package pipeline

import "github.com/varvefs/varve/master/state"

// Request names a tool's question that its mount sends again if the answer is lost. The state can remember it with one
// operation: that after which the same question would do something else. The zero Request is never remembered,
// nor one for which state.CanRemember does not hold.
type Request struct {
	Session   uint64
	Seq, Done uint64 // as in wire.Once
}

// Executed returns what is remembered of the request: the codes, Ino and Count of a result.
func (r Request) Executed(st *state.State) (state.Result, bool) { return st.Replied(r.Session, r.Seq) }

// Log is Host.Log for an operation with which the request is remembered.
func (r Request) Log(h Host, op state.Op, done func(state.Result, error)) {
	h.Submit(&Change{
		Op:   func(c Pending) (state.Op, error) { c.Remember(r); return op, nil },
		Done: func(res state.Result) { done(res, nil) },
		Fail: func(err error) { done(state.Result{}, err) },
	})
}
