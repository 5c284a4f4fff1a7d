package isize

// Step is what the mount does next for a request. After each one but the first two it asks again.
type Step uint8

// The steps.
const (
	Answer     Step = iota
	Refuse          // fail with EINTR
	Reload          // get the attributes or bytes again
	Raise           // then call Raised
	Refresh         // then call Ready, if the kernel has taken it
	Revalidate      // then call Measured
	Lower           // Refresh, or Revalidate if that is blocked, until Lowered
	Wait            // until no Revalidate is Clearing
	Drop            // the pages from the lower bound on
	Drain           // wait until each reader that is running has gone on; then call Drained
)

// Kind is what the kernel does with an answer.
type Kind uint8

// The kinds.
const (
	Stat         Kind = iota // it may take the attributes. The caller may hold the inode's lock
	Unlocked                 // it gets none, and the caller does not hold that lock
	Revalidation             // it may take them, for the mount's own Revalidate
	Locked                   // it gets none, and no write can begin meanwhile
	SetAttr                  // it takes them under the inode's lock
	Truncate                 // likewise, and it must find the old size, to clear what mappings have stored past it
	Read                     // it fills pages
)

// Attempts is how often a request reloads before it turns to Refresh, and how often it revalidates for a size.
const Attempts = 3

// AccessAttempts is how often it revalidates for a mode or owner. Each write overtakes a Revalidate, so beside a writer
// the attempts must outlast the Refresh that waits for the lock.
const AccessAttempts = 250

// Request is the state of one request.
type Request struct {
	kind   Kind
	thread uint32
	gen    uint32

	reloads, revalidations uint8
	taken                  uint16 // a bit for each Step
	ready                  bool   // the kernel has the attributes, or later ones
	undone                 bool   // a SETATTR may lower the size after its Raise
	unreachable            bool
}

// first says whether a step is yet to be taken, and notes that it is.
func (r *Request) first(step Step) bool {
	before := r.taken
	r.taken |= 1 << step
	return r.taken != before
}

// Ready notes that a Refresh has loaded attributes since r began, so that the kernel discards the answer to r; or that a
// Lower has done what it can.
func (r *Request) Ready() { r.ready = true }

// Unreachable notes that a Revalidate has failed, so that r makes no more than Attempts.
func (r *Request) Unreachable() { r.unreachable = true }

// IsReady says whether it has.
func (r *Request) IsReady() bool { return r.ready }

// Ask begins a request, before its attributes or bytes are loaded.
func (s *State) Ask(kind Kind, thread uint32) Request {
	switch {
	case kind == SetAttr, kind == Truncate:
		s.unlocked()
	case kind == Stat, kind == Unlocked, kind == Read && s.pending.exact: // a write can fault, and so read
		s.Returned(thread)
	}
	return Request{kind: kind, thread: thread, gen: s.gen}
}

// Reloading notes that r is loaded again. A READ does not wait again: revocations could keep it from ever giving up.
func (s *State) Reloading(r *Request) {
	kept := uint16(1 << Refresh)
	if r.kind == Read && s.outgrown {
		kept |= 1 << Wait
	}
	r.gen, r.taken, r.ready = s.gen, r.taken&kept, false
}

func (s *State) reload(r *Request) Step {
	r.reloads = min(r.reloads+1, Attempts)
	s.Reloading(r)
	return Reload
}

// overtaken says whether the kernel may have got a later size than the one that r has loaded.
func (s *State) overtaken(r *Request, size int64) bool { return r.gen != s.gen && s.latest != size }

// Attrs returns the next step of a request that has loaded a.
func (s *State) Attrs(r *Request, a Attr) Step {
	stat := r.kind == Stat || r.kind == Unlocked
	outdated := a.Size < s.high || s.NoRaise && a.Size > s.low || !s.checksBy(a) // no Raise mends that
	// A writer may have taken the size already, to append, to clear a hole or to roll back. A SETATTR may be about to set it.
	needsLock := a.Size > s.settled() && (s.disturbed && s.writable() || s.pending.exact)
	switch overtaken := s.overtaken(r, a.Size); {
	case r.ready:
		return Answer
	case overtaken && stat && r.reloads == Attempts && r.first(Refresh):
		return Refresh
	case overtaken:
		return s.reload(r)
	case stat && (outdated || needsLock) && r.first(Refresh):
		return Refresh
	case stat && (outdated && r.revalidations < Attempts || !s.checksBy(a) && !r.unreachable && r.revalidations < AccessAttempts):
		if !r.first(Revalidate) && !s.checksBy(a) { // the kernel may have taken a later one
			return s.reload(r)
		}
		r.revalidations++
		return Revalidate
	case a.Size > s.low:
		return s.grow(r, a)
	}
	return s.answer(r, a)
}

// grow is Attrs for a size that may be larger than the kernel's.
func (s *State) grow(r *Request, a Attr) Step {
	switch {
	case s.Clearing() && r.first(Wait):
		return Wait
	case s.mayLack(r) && r.first(Drop):
		return Drop
	case s.Undrained() > 0 && r.first(Drain):
		return Drain
	case r.kind == Truncate && r.reloads == 0:
		return s.answer(r, a)
	case (r.kind == Stat || r.kind == Revalidation) && !s.checksBy(a): // a Raise would make the kernel discard the mode
		return s.answer(r, a)
	}
	if (r.kind == Stat || r.kind == Unlocked) && s.Writers > 0 {
		s.exposes(a.Size)
	}
	s.answer(r, a)
	r.undone = s.pending.exact && s.pending.size < a.Size
	return Raise
}

// mayLack says whether pages may have other bytes than the file past the kernel's size: for a change in work, or since a
// write-back has cleared them. During a truncation the kernel writes no page, and so can drop no dirty one.
func (s *State) mayLack(r *Request) bool {
	return s.disturbed && s.Changing() || s.suspect != Max && s.Mappable > 0 && r.kind != Locked && r.kind != Truncate
}

func (s *State) answer(r *Request, a Attr) Step {
	resizes := a.Size < s.high || a.Size > s.low && !s.checksBy(a) // else a Raise precedes the answer
	s.report(a.Size)
	r.gen, s.high = s.gen, max(s.high, a.Size)
	if r.kind == Locked {
		s.floor = max(s.floor, s.low)
	}
	if r.kind == Stat && !s.pending.exact { // if all else has failed, the answer has to do it
		s.access = a.Access
	}
	if r.kind == Revalidation && resizes && r.first(Answer) {
		s.clearing++
	}
	return Answer
}

// exposes notes that pages may get bytes up to end, unknown to the holder of the inode's lock.
func (s *State) exposes(end int64) {
	if s.disturbed && end > s.settled() {
		s.suspect = min(s.suspect, s.settled())
	}
}

// Raised ends a Raise.
func (s *State) Raised(r *Request, size int64) {
	if !r.undone {
		s.reached(size)
	}
	if r.kind == Locked || !s.writable() {
		s.floor = max(s.floor, s.low)
	}
	r.ready = true
}

// Commit follows Answer for SetAttr and Truncate, when no Raise is under way. It returns Answer or Reload.
func (s *State) Commit(r *Request, a Attr) Step {
	if s.overtaken(r, a.Size) {
		return s.reload(r)
	}
	s.set(r.thread, a)
	return Answer
}

// Clearing says whether a Revalidate may yet clear the page in which its size ends.
func (s *State) Clearing() bool { return s.clearing > 0 }

// Outgrown says whether a change has raised the size meanwhile.
func (s *State) Outgrown() bool { return s.outgrown }

// Revalidated notes that a Revalidate has returned, and that the page which it has cleared is dropped.
func (s *State) Revalidated(r *Request) {
	if !r.first(Answer) {
		s.clearing--
		s.outgrown = s.outgrown && s.Clearing()
		s.DroppedLast()
	}
}

// Pages returns the next step of a READ that has loaded the bytes up to end. If it is short, the file is no longer.
func (s *State) Pages(r *Request, end int64, short bool) Step {
	switch {
	case short && r.gen != s.gen && s.latest > end:
		return s.reload(r)
	case s.outgrown && r.first(Wait):
		return Wait
	case s.outgrown: // the Revalidate waits for this page, to clear bytes that are inside the size
		return Refuse
	case short && s.high > end && !r.ready:
		return Lower
	case s.disturbed && s.Mappable > 0 && end > s.settled() && r.first(Refresh): // a store past the size would be lost
		return Refresh
	}
	if s.exposes(end); short {
		s.report(end)
	}
	return Answer
}

// Lowered says whether a Lower is over.
func (s *State) Lowered(r *Request, end int64) bool {
	return s.high <= end || r.gen != s.gen && s.latest > end
}
