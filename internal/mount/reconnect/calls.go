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
	Num    uint64 // grows with each call; set by Begin
	conn   C      // the connection on which the call was last sent
	Queued bool   // an async operation, which already has its request ID from Number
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

// SkipTo makes request IDs continue after seq. IDs up to seq count as answered.
func (m *Machine[K, C]) SkipTo(seq uint64) {
	m.lastSeq, m.doneSeq = seq, seq
	clear(m.unanswered)
}

// Begin registers a new call, and returns the connection to send it on now, or the zero C.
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

// Awaits reports whether a call is pending and was last sent on conn, so that a reply on conn counts. For the zero C it
// reports whether the call is unsent, and so can still be withdrawn.
func (m *Machine[K, C]) Awaits(k *Call[K, C], conn C) bool {
	return k.conn == conn && m.pending[k.Num] == k
}

// End removes a call whose reply was handled, or that is given up.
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

// Pending lists the pending calls, oldest first.
func (m *Machine[K, C]) Pending() []*Call[K, C] {
	list := make([]*Call[K, C], 0, len(m.pending))
	for _, num := range slices.Sorted(maps.Keys(m.pending)) {
		list = append(list, m.pending[num])
	}
	return list
}

// Resend returns the pending calls to send on a connection on which the session was just opened. Call it until it
// returns nothing. Only then does the connection take new calls, so that the order stays.
//
// Each wire.Acquire comes last. Otherwise a Commit that was made under a lost W would find W granted again, and commit
// a file that other mounts have changed since.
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

// Orphan is a change that fails because its session has ended.
type Orphan[K any] struct {
	Owner K
	Err   error
}

// Orphans removes and returns the changes that cannot be repeated in a new session. A change that was sent may or may
// not have been executed: it fails with NoLease, since its capability is gone, though the inode may exist. An async
// operation fails with Stale, since it has inode numbers of the old session.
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
