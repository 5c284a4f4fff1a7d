package locks

// node is the root of an interval tree of held locks: a treap in the order of first byte and owner. nil is the empty
// tree.
type node struct {
	left, right *node
	Lock
	maxEnd   uint64 // of the tree
	priority uint32
	mixed    bool // the tree has locks of several owners
}

func (l *Lock) before(o *Lock) bool {
	switch {
	case l.Start != o.Start:
		return l.Start < o.Start
	case l.Owner.Session != o.Owner.Session:
		return l.Owner.Session < o.Owner.Session
	}
	return l.Owner.Number < o.Owner.Number
}

// include adds a subtree to the summary of n.
func (n *node) include(sub *node) {
	if sub != nil {
		n.maxEnd, n.mixed = max(n.maxEnd, sub.maxEnd), n.mixed || sub.mixed || sub.Owner != n.Owner
	}
}

// with gives n other children.
func (n *node) with(left, right *node) *node {
	n.left, n.right, n.maxEnd, n.mixed = left, right, n.End, false
	n.include(left)
	n.include(right)
	return n
}

// insert returns the tree with one more node.
func (n *node) insert(leaf *node) *node {
	if n == nil || leaf.priority > n.priority {
		return leaf.with(n.split(&leaf.Lock))
	}
	if n.include(leaf); leaf.before(&n.Lock) {
		n.left = n.left.insert(leaf)
	} else {
		n.right = n.right.insert(leaf)
	}
	return n
}

// split divides the tree into the locks before at and the others.
func (n *node) split(at *Lock) (low, high *node) {
	switch {
	case n == nil:
		return nil, nil
	case n.before(at):
		low, high = n.right.split(at)
		return n.with(n.left, low), high
	}
	low, high = n.left.split(at)
	return low, n.with(high, n.right)
}

// remove returns the tree without one of its locks.
func (n *node) remove(l *Lock) *node {
	switch {
	case l.before(&n.Lock):
		return n.with(n.left.remove(l), n.right)
	case n.before(l):
		return n.with(n.left, n.right.remove(l))
	}
	return join(n.left, n.right)
}

func join(low, high *node) *node {
	switch {
	case low == nil:
		return high
	case high == nil:
		return low
	case low.priority > high.priority:
		return low.with(low.left, join(low.right, high))
	}
	return high.with(join(low, high.left), high.right)
}

// each yields all locks in order, and reports whether it came to the end.
func (n *node) each(yield func(*Lock) bool) bool {
	return n == nil || n.left.each(yield) && yield(&n.Lock) && n.right.each(yield)
}

// rivals is each for the locks of other owners that overlap want. It takes logarithmic time for each of them.
func (n *node) rivals(want *Lock, yield func(*Lock) bool) bool {
	switch {
	case n == nil, n.maxEnd < want.Start, !n.mixed && n.Owner == want.Owner:
		return true
	case !n.left.rivals(want, yield):
		return false
	case n.Start > want.End:
		return true
	}
	return (n.Owner == want.Owner || n.End < want.Start || yield(&n.Lock)) && n.right.rivals(want, yield)
}

// firstRival is the first of rivals, or nil.
func (n *node) firstRival(want *Lock) (first *Lock) {
	n.rivals(want, func(l *Lock) bool {
		first = l
		return false
	})
	return first
}
