// Package lifecycle tracks whether an inode exists, as one mount sees it, and whether the master keeps the inode for that
// mount. The master frees an inode without a name when no mount has it open, and then forgets its capabilities.
//
//	          last name lost             last close with unsent writes
//	Linked ---------------------> Orphan -----------------------------> MaybeFreed
//	 |  ^ <---------------------    |    <-----------------------------     |
//	 |  |   linked, or the removal  |       opened, or it still exists      | the master
//	 |  |   was refused             | last close                            | has freed it
//	 v  | restored                  v                                       |
//	Trashed ----- purged -------> Freed <-----------------------------------+
//
// An async removal makes an Orphan at once, and the master's answer may turn that into Trashed. Every state becomes Freed
// when the master calls the inode stale.
//
// The package is pure. An Inode is guarded by its owner's lock. Package nameproto carries the Actions out.
package lifecycle

import "github.com/varvefs/varve/inode"

// State is whether an inode exists.
type State uint8

// The states.
const (
	Linked     State = iota // the inode has a name outside the trash, or nothing is known of it
	Orphan                  // the inode has no name, and exists while a mount has it open
	MaybeFreed              // the orphan is closed here; its unsent writes wait until the master says whether it exists
	Trashed                 // the inode's only name is in the trash
	Freed                   // the inode exists no more
)

// hold is what the master believes of this mount's use of an inode.
type hold uint8

const (
	notHeld       hold = iota
	heldOpen           // the master counts the inode as open here, until a wire.Release
	heldForKernel      // the same for an orphan that may be closed, while the kernel can still refer to it
)

// Action is what has to follow a transition.
type Action uint8

// The actions, which may be combined.
const (
	Release Action = 1 << iota // have the master told soon that the inode is closed here
	Free                       // drop the inode with its unsent writes
	Forget                     // drop what is cached of the trashed inode, and call Forgotten
	Ask                        // ask the master whether the orphan exists, and call Exists or Free
)

// Inode is the life of one inode. The zero value is Linked, closed and not held.
//
// INVARIANT: 0 <= late <= opens; MaybeFreed implies opens == 0.
type Inode struct {
	state State
	hold  hold
	opens int32
	late  int32 // the opens that began when the inode was Unheld
	// closing counts the requests in flight that tell the master that the inode is closed here. An open waits for their
	// answers, since the master may free the inode meanwhile.
	closing int32
	until   int64 // monotonic ns: when heldForKernel ends, if the kernel cannot tell whether the inode is in use
}

// State returns the state.
func (l *Inode) State() State { return l.state }

// Linked reports whether the state is Linked.
func (l *Inode) Linked() bool { return l.state == Linked }

// Orphaned reports whether the state is Orphan or MaybeFreed.
func (l *Inode) Orphaned() bool { return l.state == Orphan || l.state == MaybeFreed }

// Trashed reports whether the state is Trashed.
func (l *Inode) Trashed() bool { return l.state == Trashed }

// Freed reports whether the state is Freed.
func (l *Inode) Freed() bool { return l.state == Freed }

// Reachable reports whether the inode has a name, which may be in the trash.
func (l *Inode) Reachable() bool { return l.state == Linked || l.state == Trashed }

// KeepsWrites reports whether what was written to the inode has to be sent.
func (l *Inode) KeepsWrites() bool { return l.state != MaybeFreed && l.state != Freed }

// Opens counts the open files and directories.
func (l *Inode) Opens() int { return int(l.opens) }

// Closing reports whether an open has to wait for a request that says that the inode is closed.
func (l *Inode) Closing() bool { return l.closing > 0 }

// HeldForKernel reports whether the master keeps the orphan for this mount even if it is closed.
func (l *Inode) HeldForKernel() bool { return l.hold == heldForKernel }

// InUse reports whether the inode is open here, or the master believes so.
func (l *Inode) InUse() bool { return l.opens > 0 || l.hold != notHeld }

// KeptOpen reports whether the inode has been in use here since before it lost its last name, if it has.
func (l *Inode) KeptOpen() bool { return l.hold == heldForKernel || l.opens > l.late }

// Unheld reports whether the inode has lost its last name and is not KeptOpen. The master then forgets this mount's W.
func (l *Inode) Unheld() bool { return (l.Orphaned() || l.Trashed()) && !l.KeptOpen() }

// MayBecomeUnheld reports whether the requests in flight can take all of so many names from the closed inode.
func (l *Inode) MayBecomeUnheld(links uint32) bool {
	return l.closing > 0 && uint32(l.closing) >= links
}

// MayOpen reports whether a program may open the inode. A closed orphan exists only for other mounts.
func (l *Inode) MayOpen() bool {
	return l.Reachable() || l.Orphaned() && (l.opens > 0 || l.hold == heldForKernel)
}

// become changes the state, unless the inode is Freed.
func (l *Inode) become(s State) {
	if l.state != Freed {
		l.state = s
	}
}

// Learn follows attributes from the master.
func (l *Inode) Learn(a *inode.Attr) {
	switch {
	case a.Flags&inode.Trashed != 0:
		l.become(Trashed)
	case a.Nlink > 0:
		l.become(Linked)
	case l.state != MaybeFreed:
		l.become(Orphan)
	}
}

// Free notes that the inode exists no more, or has left the directory of the mount's credential.
func (l *Inode) Free() { l.state = Freed }

// Found follows a reply that has the inode with a name. A Freed one has come back, but not for programs that have it open.
func (l *Inode) Found(a *inode.Attr) {
	if l.state == Freed && l.opens == 0 && a.Nlink > 0 {
		l.state = Linked
		l.Learn(a)
	}
}

// Forgotten ends the action Forget. The inode can be looked up and opened in the trash.
func (l *Inode) Forgotten() { l.state = Trashed }

// Exists notes that the writes of an orphan are needed: another mount has it open, or the kernel refers to it.
func (l *Inode) Exists() {
	if l.state == MaybeFreed {
		l.state = Orphan
	}
}

// Open counts an open. late: it does not make the inode KeptOpen.
func (l *Inode) Open(late bool) {
	l.opens++
	if late {
		l.late++
	}
	l.Exists()
}

// Close ends an Open, and reports whether LastClosed has to follow.
func (l *Inode) Close(late bool) (last bool) {
	l.opens--
	if late {
		l.late--
	}
	return l.opens == 0
}

// LastClosed follows the last close. unsent: the inode has writes that are not committed. kernel: a kernel may still refer
// to the inode.
func (l *Inode) LastClosed(unsent, kernel bool) Action {
	switch {
	case !l.Orphaned() || l.hold == notHeld:
	case kernel:
		l.hold = heldForKernel
	default:
		l.hold = heldOpen
	}
	return l.closed(unsent)
}

// closed decides about an inode that no program here has open. The writes of an orphan are mostly needless, but another
// mount may have it open.
func (l *Inode) closed(unsent bool) (todo Action) {
	if l.hold != notHeld {
		todo = Release
	}
	switch {
	case !l.Orphaned():
	case unsent:
		l.state, todo = MaybeFreed, Release
	case l.hold == heldForKernel:
		l.state = Orphan
	default:
		todo |= Free
	}
	return todo
}

// Hold notes that the master counts the inode as open here.
func (l *Inode) Hold() { l.hold = max(l.hold, heldOpen) }

// HoldForKernel notes that the master keeps an orphan for this mount, and that the kernel may refer to it until a time.
func (l *Inode) HoldForKernel(until int64) { l.hold, l.until = heldForKernel, until }

// KernelUses takes the kernel's word on an inode that is HeldForKernel, and reports whether the hold goes on. Unless the
// kernel is sure, it may only have the inode cached.
func (l *Inode) KernelUses(uses, sure bool, now int64) bool {
	if uses = uses && (sure || now < l.until); uses {
		l.Exists()
	}
	return uses
}

// BeginUnlink precedes a request that takes a name from the inode, and returns whether that request says that the inode is
// open here. keep: it shall say so also of a closed inode. If it does not, EndClosing must follow the answer.
func (l *Inode) BeginUnlink(keep bool) (open bool) {
	if open = l.opens > 0 || keep; open {
		l.Hold()
	} else {
		l.BeginClosing()
	}
	return open
}

// BeginClosing makes opens and releases wait for a request, until EndClosing.
func (l *Inode) BeginClosing() { l.closing++ }

// EndClosing ends a BeginClosing.
func (l *Inode) EndClosing() { l.closing-- }

// Unlink notes that an async operation has taken the last name. kernelUntil is as for HoldForKernel; 0: there is no kernel.
func (l *Inode) Unlink(kernelUntil int64) {
	if !l.Orphaned() {
		l.become(Orphan)
	}
	if l.hold != notHeld && l.closing == 0 && kernelUntil != 0 {
		l.HoldForKernel(kernelUntil)
	}
}

// UnlinkRefused takes back an Unlink.
func (l *Inode) UnlinkRefused() {
	if l.Orphaned() {
		l.state = Linked
	}
	l.hold = min(l.hold, heldOpen)
}

// Unlinked follows the master's answer that the inode has lost its last name. held: the master keeps it for this mount.
// unsent is as for LastClosed, and kernelUntil as for Unlink.
func (l *Inode) Unlinked(held, unsent bool, kernelUntil int64) Action {
	if !l.Orphaned() {
		l.become(Orphan)
	}
	if held || l.opens > 0 {
		l.Hold()
	}
	if held && kernelUntil != 0 {
		l.HoldForKernel(kernelUntil)
	}
	if l.opens > 0 {
		return 0
	}
	return l.closed(unsent)
}

// MovedToTrash is Unlinked for an inode that the trash has taken. leased: the mount has an unused chunk lease, which may
// have come with the answer to the creation after the removal had left.
func (l *Inode) MovedToTrash(held, leased bool) Action {
	l.become(Trashed)
	if l.hold = min(l.hold, heldOpen); held || l.opens > 0 {
		l.Hold()
	}
	switch {
	case l.opens > 0:
		return 0
	case held || leased:
		return Release
	}
	return Forget
}

// BeginRelease reports whether a wire.Release may say now that the inode is closed. If so, EndRelease must follow the
// answer. unsent is as for LastClosed: the master forgets W with the last hold, so a trashed file is delivered first. So is
// a held one with a name, since its removal to the trash may be in flight.
func (l *Inode) BeginRelease(unsent bool) bool {
	needsW := l.state == Trashed || l.state == Linked && l.hold != notHeld
	if l.opens > 0 || l.closing > 0 || needsW && unsent {
		return false
	}
	l.hold = notHeld
	l.BeginClosing()
	return true
}

// EndRelease follows the answer to a wire.Release.
func (l *Inode) EndRelease(unsent bool) Action {
	switch l.EndClosing(); {
	case l.opens > 0:
	case l.state == MaybeFreed, l.state == Orphan && unsent:
		return Ask
	case l.state == Orphan:
		return Free
	case l.state == Trashed && !unsent:
		return Forget
	}
	return 0
}
