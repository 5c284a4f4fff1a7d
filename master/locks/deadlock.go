package locks

// maxFollowed is how many locks the search for a deadlock looks at. Like Linux, it gives up and lets the request wait.
const maxFollowed = 256

// deadlock reports whether a request, if it waited for the locks in its way on f, would wait for itself: it follows
// owners that are waited for to the locks that these wait for in turn.
func (t *Table) deadlock(f *file, want Lock) bool {
	s := search{waits: t.waits, asker: want.Owner, seen: map[Owner]bool{}}
	s.follow(f, &want)
	return s.found
}

type search struct {
	waits    byOwner
	asker    Owner
	seen     map[Owner]bool
	followed int
	found    bool
}

// follow visits the locks in want's way, and reports whether the search goes on.
func (s *search) follow(f *file, want *Lock) bool {
	return f.held[Write].rivals(want, s.visit) && (want.Type == Read || f.held[Read].rivals(want, s.visit))
}

func (s *search) visit(blocker *Lock) bool {
	s.followed++
	if s.found = blocker.Owner == s.asker; s.found || s.followed == maxFollowed {
		return false
	}
	l := s.waits[blocker.Owner].first
	if l == nil || s.seen[blocker.Owner] {
		return true
	}
	s.seen[blocker.Owner] = true
	for l != nil && s.follow(l.waiter.file, &l.waiter.Lock) {
		l = l.next
	}
	return l == nil
}
