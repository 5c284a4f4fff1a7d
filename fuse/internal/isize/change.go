package isize

// Change is a write, a copy or a fallocate that has been carried out.
type Change struct {
	Thread   uint32
	Off, End int64 // where the kernel believes the bytes to be. It raises its size to End, unless that is Off
	At       int64 // where they begin: an append goes to the true end
	Size     int64 // of the file afterwards
	Bypass   bool  // the kernel has not put them into its pages
	// Async: it may be an asynchronous write. If that ended inside the kernel's size when it was submitted, the kernel
	// holds no lock for it, and neither raises the size nor asks for attributes afterwards.
	Async bool
}

// Begin precedes a Change, and End its answer.
func (s *State) Begin(bypass bool) {
	if s.pending.exact {
		s.unlocked()
	}
	s.changes++
	s.disturbed = s.disturbed || bypass
}

// End follows the steps that Changed has asked for.
func (s *State) End() { s.changes-- }

// Changed returns the range whose pages must be dropped before the answer, which may be empty. If the size grows, a Drain
// must follow that.
func (s *State) Changed(c Change) (from, to int64, grows bool) {
	from, to = Max, c.End
	if c.Bypass {
		from = c.Off
	}
	if c.At != c.Off || c.Off < c.End && c.Size < c.End {
		from, to = min(c.Off, c.At, c.Size), Max
	}
	if s.suspect < c.Off { // newer kernels clear what they take for a hole
		from = min(from, s.suspect)
	}
	if c.End == c.Off {
		return from, to, false
	}
	if s.suspect = max(s.suspect, c.End); c.End >= c.Size {
		s.suspect = Max
	}
	if grows = c.End > s.settled(); grows {
		if s.wroteBack || s.Clearing() { // the kernel has copied the bytes, and may clear them again
			from, s.outgrown = min(from, s.settled()), s.Clearing()
		}
		least := min(c.End, c.Size)
		if c.Async && c.End <= s.peak { // the file may have been truncated since it was submitted
			least = 0
		}
		s.report(c.Size)
		s.high, s.pending = max(s.high, c.End), update{least: least}
	}
	s.pending.thread, s.pending.size = c.Thread, max(s.pending.size, c.End) // a Revalidate may lower the size before that
	s.floor, s.wroteBack = max(s.floor, min(c.End, s.settled())), false
	return from, to, grows
}

// WroteBack says whether the kernel may have cleared bytes of the file, when it wrote a mapped page up to its own size.
// That page must be dropped before the answer: the next store would write the zeros.
func (s *State) WroteBack(end, size int64) bool {
	s.wroteBack, s.disturbed = true, true
	return end < size
}
