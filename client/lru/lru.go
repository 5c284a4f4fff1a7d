// Package lru keeps elements in the order of their last use, for whoever must forget the oldest. The
// owner of a List guards it with a lock of its own.
package lru

// Links are an element's neighbours in a List. They lie in the element: a list makes no garbage,
// and an element can be in one of them.
type Links[T any] struct{ Older, Newer *T }

// List is a list of elements by their last use.
type List[T any] struct {
	Newest, Oldest *T
	Of             func(*T) *Links[T] // where the links lie
}

// Front puts an element, which is in none, before all others.
func (o *List[T]) Front(e *T) {
	*o.Of(e) = Links[T]{Older: o.Newest}
	if o.Newest != nil {
		o.Of(o.Newest).Newer = e
	}
	o.Newest = e
	if o.Oldest == nil {
		o.Oldest = e
	}
}

// Back puts an element, which is in none, behind all others.
func (o *List[T]) Back(e *T) {
	*o.Of(e) = Links[T]{Newer: o.Oldest}
	if o.Oldest != nil {
		o.Of(o.Oldest).Older = e
	}
	o.Oldest = e
	if o.Newest == nil {
		o.Newest = e
	}
}

// Unlink takes an element out, and clears its links: whoever keeps it would else keep its neighbours, and in time theirs.
func (o *List[T]) Unlink(e *T) {
	l := o.Of(e)
	if l.Newer != nil {
		o.Of(l.Newer).Older = l.Older
	} else {
		o.Newest = l.Older
	}
	if l.Older != nil {
		o.Of(l.Older).Newer = l.Newer
	} else {
		o.Oldest = l.Newer
	}
	*l = Links[T]{}
}
