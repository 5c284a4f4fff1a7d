package prefetch

// Many hosts have filled a directory at the same time, and a program goes through the files of one of them, in the order
// in which they were made. Pages of the listing would mostly bring the files of the others, each of which costs a
// capability, and a revocation when it is changed. The cookies of the names that the program misses show how far apart
// they are in the listing.

const (
	strideMost  = 6  // entries from one name to the next, up to which pages cost less than lookups
	strideAfter = 5  // steps in one direction, which a random order hardly makes
	strideSteps = 64 // after which older steps count half
)

// stride follows the misses in a directory while they go through its listing in one direction.
type stride struct {
	last   int64 // cookie; 0: there is none
	steps  int64
	span   int64 // of the steps together, with their direction as its sign
	misses int   // all of them
}

// missed notes the cookie of a name that the master has found.
func (s *stride) missed(cookie uint64) {
	step := int64(cookie) - s.last
	switch s.misses++; {
	case cookie == 0 || s.last == 0: // a master of 0.6.0 sends none
		s.steps, s.span = 0, 0
	case s.span != 0 && (step < 0) != (s.span < 0):
		s.steps, s.span = 1, step
	case s.steps == strideSteps:
		s.steps, s.span = s.steps/2+1, s.span/2+step
	default:
		s.steps, s.span = s.steps+1, s.span+step
	}
	s.last = int64(cookie)
}

// sparse reports whether the program uses too few of a directory's entries for its listing to be fetched. Removed names
// leave gaps between the cookies, so the number of misses has the last word.
func (s *stride) sparse(size int) bool {
	return size > PageSize && s.steps >= strideAfter && max(s.span, -s.span) > strideMost*s.steps && s.misses*strideMost < size
}
