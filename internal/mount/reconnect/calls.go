package reconnect

import (
	"maps"
	"slices"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Change is a request that a master executes at most once.
type Change interface{ OnceOf() *wire.Once }

// Call is one request. It is pending from Begin to End, and is sent on each new connection meanwhile.
type Call[K any, C comparable] struct {
	Owner  K
	Req    wire.Message
	Num    uint64 // order of making; set by Begin
	conn   C      // on which it was last sent
	Queued bool   // it is an async operation, and has its request ID from Number
}

// Sent reports whether a master may know of the call.
func (k *Call[K, C]) Sent() bool {
	var none C
	return k.conn != none
}

// Mark returns a number greater than that of every call made so far.
func (m *Machine[K, C]) Mark() uint64 {
	m.lastNum++
	return m.lastNum
}

// Number gives a change the next request ID.
func (m *Machine[K, C]) Number(c Change) {
	if m.unanswered == nil {
		m.unanswered = make(map[uint64]struct{})
	}
	m.lastSeq++
	m.unanswered[m.lastSeq] = struct{}{}
	*c.OnceOf() = wire.Once{Seq: m.lastSeq}
}

// SkipTo has request IDs go on behind seq. All before count as answered.
func (m *Machine[K, C]) SkipTo(seq uint64) {
	m.lastSeq, m.doneSeq = seq, seq
	clear(m.unanswered)
}

// Begin takes a new call, and returns the connection on which it is to be sent now, if any.
func (m *Machine[K, C]) Begin(k *Call[K, C]) C {
	if c, ok := k.Req.(Change); ok {
		if !k.Queued {
			m.Number(c)
		}
		c.OnceOf().Done = m.doneSeq
	}
	if m.pending == nil {
		m.pending = make(map[uint64]*Call[K, C])
	}
	k.Num, k.conn = m.Mark(), m.conn
	m.pending[k.Num] = k
	return m.conn
}

// Awaits reports whether a call is pending and was last sent on conn, so that a reply there counts. For the zero C it
// reports whether the call can still be withdrawn.
func (m *Machine[K, C]) Awaits(k *Call[K, C], conn C) bool {
	return k.conn == conn && m.pending[k.Num] == k
}

// End takes out a call whose reply was installed, or that is given up.
func (m *Machine[K, C]) End(k *Call[K, C]) {
	delete(m.pending, k.Num)
	c, ok := k.Req.(Change)
	if !ok {
		return
	}
	delete(m.unanswered, c.OnceOf().Seq)
	for m.doneSeq < m.lastSeq {
		if _, waits := m.unanswered[m.doneSeq+1]; waits {
			break
		}
		m.doneSeq++
	}
}

// Waiting is the number of pending calls.
func (m *Machine[K, C]) Waiting() int { return len(m.pending) }

// Pending lists the calls in the order of making.
func (m *Machine[K, C]) Pending() []*Call[K, C] {
	list := make([]*Call[K, C], 0, len(m.pending))
	for _, num := range slices.Sorted(maps.Keys(m.pending)) {
		list = append(list, m.pending[num])
	}
	return list
}

// Resend returns what is to be sent on a connection on which the session was opened. It is called until it returns
// nothing. Only then does the connection take new calls, so that the order stays.
//
// What asks for capabilities comes last. Or a Commit that was made under a W which is lost would find it there again,
// and tell the master of a file that others have changed since.
func (m *Machine[K, C]) Resend(conn C) []K {
	var again, acquires []K
	for _, k := range m.Pending() {
		if k.conn == conn {
			continue
		}
		k.conn = conn
		if _, ok := k.Req.(*wire.Acquire); ok {
			acquires = append(acquires, k.Owner)
		} else {
			again = append(again, k.Owner)
		}
	}
	if again = append(again, acquires...); len(again) == 0 {
		m.conn = conn
	}
	return again
}

// Orphan is a change that fails with its session.
type Orphan[K any] struct {
	Owner K
	Err   error
}

// Orphans takes out the changes that mean nothing in another session. Of one that was sent nobody can tell whether it
// was made: it fails with NoLease, since its capability has gone, though the inode need not have. Async operations have
// inode numbers of the old session.
func (m *Machine[K, C]) Orphans() (list []Orphan[K]) {
	for _, k := range m.Pending() {
		if _, ok := k.Req.(Change); !ok || !k.Sent() && !k.Queued {
			continue
		}
		code := status.NoLease
		if k.Queued {
			code = status.Stale
		}
		m.End(k)
		list = append(list, Orphan[K]{k.Owner, status.Errorf(code, "%T: its session was ended before the reply came", k.Req)})
	}
	return list
}

// Renumber gives the changes that are left request IDs of the new session. None of them has been sent.
func (m *Machine[K, C]) Renumber() {
	m.SkipTo(0)
	for _, k := range m.Pending() {
		if c, ok := k.Req.(Change); ok {
			m.Number(c)
		}
	}
}
