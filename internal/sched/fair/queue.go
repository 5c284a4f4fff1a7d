package fair

// Queue is a round robin among flows, each of which keeps its own order. A flow that has nothing queued costs no
// memory. The zero Queue is empty.
type Queue[Flow comparable, Item any] struct {
	flows map[Flow]*fifo[Flow, Item]
	last  *fifo[Flow, Item] // the flows form a ring; last.next has the turn
}

// fifo is what one flow has queued.
type fifo[Flow comparable, Item any] struct {
	flow  Flow
	items []Item
	next  *fifo[Flow, Item]
}

// Empty reports whether nothing is queued.
func (q *Queue[Flow, Item]) Empty() bool { return q.last == nil }

// Len is how many items a flow has queued.
func (q *Queue[Flow, Item]) Len(flow Flow) int {
	if f := q.flows[flow]; f != nil {
		return len(f.items)
	}
	return 0
}

// Push queues an item. A flow that had none gets its turn after all others.
func (q *Queue[Flow, Item]) Push(flow Flow, item Item) {
	f := q.flows[flow]
	if f == nil {
		f = &fifo[Flow, Item]{flow: flow}
		if f.next = f; q.last != nil {
			f.next, q.last.next = q.last.next, f
		}
		if q.flows == nil {
			q.flows = map[Flow]*fifo[Flow, Item]{}
		}
		q.flows[flow], q.last = f, f
	}
	f.items = append(f.items, item)
}

// Peek returns the item whose turn it is. The queue must not be empty.
func (q *Queue[Flow, Item]) Peek() Item { return q.last.next.items[0] }

// Pop takes the oldest item of the first flow that may go on; with a nil may, every flow may. Flows that are passed
// over keep their places.
func (q *Queue[Flow, Item]) Pop(may func(Flow) bool) (flow Flow, item Item, ok bool) {
	before := q.last
	if before == nil {
		return flow, item, false
	}
	for may != nil && !may(before.next.flow) {
		if before = before.next; before == q.last {
			return flow, item, false
		}
	}
	f := before.next
	item = f.items[0]
	clear(f.items[:1])
	f.items = f.items[1:]
	switch done := len(f.items) == 0; {
	case done && f == before:
		delete(q.flows, f.flow)
		q.last = nil
	case done:
		delete(q.flows, f.flow)
		if before.next = f.next; f == q.last {
			q.last = before
		}
	case f != q.last:
		before.next = f.next
		f.next, q.last.next, q.last = q.last.next, f, f
	}
	return f.flow, item, true
}
