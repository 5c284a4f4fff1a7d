// Package isize decides what a mount must do so that the size and mode which the kernel keeps of an open file (i_size,
// i_mode) do no harm. It is pure: package cache owns a State for each open inode, reports events and takes the steps.
// The tests run it against a model of the kernel; kernel_test.go has the kernel's rules.
//
// The kernel discards an answer that a write, a notification or another answer has overtaken. If it takes a new size
// from one, it clears the rest of that page at some later time. So no answer to a program is relied on to change the
// size. The mount changes it first, in one of three ways:
//
//	Raise       a notification. It is cheap, but cannot lower the size, and does not wait for writers
//	Refresh     the mount calls utimensat(2) on the file. The kernel locks the inode, and always takes the answer
//	Revalidate  the mount calls statx(2). That needs no lock, and the mount checks whether the kernel has taken it
//
// These are the invariants:
//
//   - Before a program gets a size or mode, the kernel has that one or a later one.
//   - Before a READ ends short, which fills its pages up with zeros, the kernel's size is no larger.
//   - Before the size grows, no page that lacks the new bytes is cached, or is in the hands of a reader.
package isize

import "math"

// Max is larger than any size.
const Max = math.MaxInt64

// Access is what the kernel checks permissions by.
type Access struct{ Mode, UID, GID uint32 }

// unknown is an Access that no file has.
var unknown = Access{Mode: math.MaxUint32}

// Attr is a size with the Access of the same moment.
type Attr struct {
	Size int64
	Access
}

// State is what is known of the kernel's copy.
type State struct {
	Unchecked bool // the kernel checks no permissions
	NoRaise   bool // this kernel ignores a Raise
	Writers   int  // handles that write through the page cache
	Direct    int  // handles that write around it
	Mappable  int  // handles that allow stores into a mapping

	low, high int64 // bounds of the kernel's size, whichever of the answers under way it takes
	access    Access
	pending   update

	// Raise and Revalidate take no lock, so its holder may go by a size outside those bounds. See LockedBounds.
	floor, ceiling        int64
	passed, passedCeiling int64 // see Passed

	latest int64  // the size that was last reported to the kernel
	gen    uint32 // counts those reports
	peak   int64  // the largest of them

	// Until a file is disturbed, all its changes go through the page cache, and the kernel needs no help.
	disturbed bool
	suspect   int64  // see Suspect
	wroteBack bool   // the last page, since the last change
	dropped   uint32 // counts drops of the last page since the last Drain

	changes  int  // in work
	clearing int  // calls of Revalidate that have got another size, and have not returned
	outgrown bool // a change has raised the size again meanwhile
}

// update is a size that a thread gives the inode after its answer, when it runs again. It holds the inode's lock.
type update struct {
	thread uint32
	size   int64
	least  int64 // the size, or a smaller one that was reported since

	exact  bool // else it only raises the size
	access Access
	drops  bool // it takes pages whose zeros may be inside a later size
}

// Unknown is the State of an inode whose kernel may have any size.
func Unknown() State {
	return State{high: Max, peak: Max, access: unknown, latest: Max, suspect: Max, disturbed: true}
}

// Suspect is a size by which a writer may go, though pages have bytes past it; or Max.
func (s *State) Suspect() int64 { return s.suspect }

// Inherit takes the Suspect of an earlier process.
func (s *State) Inherit(suspect int64) { s.suspect = suspect }

// Open notes a first open. The kernel has just checked permissions, so it has the attributes, unless other mounts have
// lately made the file longer or shorter.
func (s *State) Open(a Attr, grew, shrank bool) {
	s.report(a.Size)
	s.low, s.high, s.access, s.disturbed, s.dropped = a.Size, a.Size, a.Access, grew || shrank, 0
	if s.pending.exact { // of a Refresh that has outlasted the last handle
		s.low, s.high = min(s.low, s.pending.size), max(s.high, s.pending.size)
	} else {
		s.pending = update{}
	}
	if grew {
		s.low = 0
	}
	if shrank {
		s.high, s.peak = Max, Max
	}
	s.floor, s.ceiling, s.passed, s.passedCeiling = s.low, 0, 0, 0
}

// Forget notes that the kernel may have missed an answer, or takes one that was not prepared.
func (s *State) Forget() {
	s.floor, s.low, s.high, s.access, s.pending, s.disturbed = 0, 0, Max, unknown, update{}, true
	s.passed, s.peak = 0, Max
}

// Disturb notes that another mount may change the file, or that pages are dropped.
func (s *State) Disturb() { s.disturbed = true }

// Disturbed says whether the file may have changed in another way than through the page cache.
func (s *State) Disturbed() bool { return s.disturbed }

// Bounds returns those of the kernel's size.
func (s *State) Bounds() (low, high int64) { return s.low, s.high }

// LockedBounds returns those of the size that the holder of the inode's lock has read: an append goes there, and a failed
// direct write truncates to it.
func (s *State) LockedBounds() (low, high int64) {
	locked := *s
	locked.unlocked() // by the holder before
	return s.floor, max(locked.high, s.ceiling)
}

// InheritBounds takes the LockedBounds of an earlier process.
func (s *State) InheritBounds(low, high int64) { s.floor, s.high, s.peak = low, high, high }

// Pass notes that the inode's lock has been free since the State was as before; unless that is sure, only for Passed.
func (s *State) Pass(before *State, sure bool) {
	if s.gen != before.gen {
		return
	}
	if s.passed, s.passedCeiling = min(s.low, before.low), before.high; sure {
		s.unlocked()
	}
}

// Passed narrows LockedBounds, if the caller of Pass was right.
func (s *State) Passed() (low, high int64) {
	narrow := *s
	narrow.floor, narrow.ceiling = max(s.floor, s.passed), min(s.ceiling, s.passedCeiling)
	return narrow.LockedBounds()
}

// Changing says whether a request between Begin and End is in work.
func (s *State) Changing() bool { return s.changes > 0 }

// Setting says whether the last holder of the inode's lock has sent a SETATTR.
func (s *State) Setting() bool { return s.pending.exact }

// Harmless says whether attributes may go to the kernel with a name, and without any Step.
func (s *State) Harmless(a Attr) bool {
	return s.checksBy(a) && (!s.disturbed || s.low == a.Size && s.high == a.Size)
}

// checksBy says whether the kernel's checks of permissions agree with a.
func (s *State) checksBy(a Attr) bool { return s.Unchecked || s.access == a.Access }

func (s *State) writable() bool { return s.Writers+s.Direct > 0 }

// settled is a lower bound of the size that the next holder of the inode's lock finds.
func (s *State) settled() int64 { return max(s.low, s.pending.least) }

// report notes that the file has had this size, and that the kernel may lower its own to it.
func (s *State) report(size int64) {
	s.gen++
	s.peak = max(s.peak, size)
	s.latest, s.low, s.pending.least = size, min(s.low, size), min(s.pending.least, size)
	s.floor, s.passed = min(s.floor, size), min(s.passed, size)
}

// Returned notes that a thread has left its last system call.
func (s *State) Returned(thread uint32) {
	if thread != 0 && thread == s.pending.thread {
		s.unlocked()
	}
}

// unlocked notes that the last holder of the inode's lock has released it.
func (s *State) unlocked() {
	if s.pending.exact && s.latest == s.pending.size {
		s.high = s.latest
	}
	if s.pending.exact {
		s.access = s.pending.access
	}
	if s.pending.drops {
		s.DroppedLast()
	}
	s.low, s.pending = s.settled(), update{}
}

// set notes attributes that the kernel is about to take in any case.
func (s *State) set(thread uint32, a Attr) {
	s.unlocked()
	drops := a.Size < s.high || s.disturbed && a.Size > s.low
	s.report(a.Size)
	s.high, s.pending = max(s.high, a.Size), update{thread, a.Size, a.Size, true, a.Access, drops}
	s.floor, s.ceiling, s.passedCeiling = a.Size, 0, 0
	if s.access != a.Access {
		s.access = unknown
	}
	if s.suspect != Max {
		s.suspect = a.Size
	}
}

// Measured notes what the kernel has just now. No Raise may be under way.
func (s *State) Measured(a Attr) {
	if !s.pending.exact && s.writable() && a.Size < s.high {
		s.ceiling, s.passedCeiling = max(s.ceiling, s.high), max(s.passedCeiling, s.high)
	}
	s.high = max(a.Size, s.pending.size)
	if s.reached(a.Size); !s.pending.exact {
		s.access = a.Access
	}
}

// reached notes that the kernel's size has been no smaller than this.
func (s *State) reached(size int64) {
	if s.pending.exact {
		size = min(size, s.pending.size)
	}
	s.low = min(max(s.low, size), s.latest, s.high)
}

// DroppedLast notes the beginning or the end of a drop that may take the page in which the size ends.
func (s *State) DroppedLast() { s.dropped++ }

// Undrained returns 0 if no reader can hold a dropped last page, and else the argument for Drained.
func (s *State) Undrained() uint32 {
	if s.pending.drops { // at any time
		s.dropped = max(s.dropped, 1)
	}
	return s.dropped
}

// Drained ends a Drain.
func (s *State) Drained(dropped uint32) {
	if s.dropped == dropped {
		s.dropped = 0
	}
}
