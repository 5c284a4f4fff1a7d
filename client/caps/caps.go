// Package caps decides what a mount may do with one inode without asking the master: which
// capabilities (inode.Rights) it has, which of them are on their way out, and who uses them.
//
// Package client keeps a State in each of its nodes, under the node's lock. State is pure: it
// waits for nobody and sends nothing. Whether the session's lease has run out is for its owner to say.
//
// # The way of a capability
//
// It is asked for (Asked), comes with a reply (Lent), and is used. The master may revoke it: from
// then on nobody begins to use it (Revoked). When the last use has ended, the owner tells the
// master what was done under it, gives it back (Surrender), answers, and ends the revocation (Answered).
// Only then it can be had again (Absent).
//
// Replies may be late. So a reply brings no capability that is being revoked, nor any if its
// request was made before the last answer to a revocation left.
package caps

import "github.com/varvefs/varve/inode"

// Phase is how far a capability has come.
type Phase uint8

// The phases. Whoever wants to use a capability begins at once when it is Lent, asks the master when it
// is Absent, and else waits.
const (
	Absent  Phase = iota
	Asked         // somebody here is asking the master for it
	Lent          // it may be used
	Revoked       // the master wants it back and has no answer yet
	Barred        // somebody here has the inode for himself
)

// All capabilities.
const All = inode.R | inode.W | inode.D

// State is what there is to know of one inode's capabilities. The zero State has none.
type State struct {
	held        inode.Rights
	revoked     inode.Rights // the master waits for them, whether they are held or not
	asked       inode.Rights // a request for them is in work
	barred      bool
	revocations int32  // that are not answered
	fence       uint64 // replies to older requests bring nothing
	readers     int32  // uses of R
	writers     int32  // uses of W
}

// Held are the capabilities that are here, those that are being revoked among them.
func (s *State) Held() inode.Rights { return s.held }

// Holds says whether r is here, though it may be on its way out.
func (s *State) Holds(r inode.Rights) bool { return s.held&r == r }

// May says whether r may be used: inode.S under any W, and inode.W only if that is not shared.
func (s *State) May(r inode.Rights) bool { return s.held.Keep(^s.revoked).Allows()&r == r }

// Shared says whether inode.SharedW is here, though it may be on its way out.
func (s *State) Shared() bool { return s.held&inode.S != 0 }

// carrier is the capability that is asked for, used and revoked in place of r.
func carrier(r inode.Rights) inode.Rights {
	if r == inode.S {
		return inode.W
	}
	return r
}

// Phase tells what somebody who wants to use r has to do. good: the lease lasts, and what is known under
// capabilities is known.
func (s *State) Phase(r inode.Rights, good bool) Phase {
	switch {
	case s.barred:
		return Barred
	case good && s.May(r):
		return Lent
	case s.revoked&carrier(r) != 0:
		return Revoked
	case s.Asking(r):
		return Asked
	}
	return Absent
}

// Ask notes that the master is being asked for r, and Told that it has answered.
func (s *State) Ask(r inode.Rights) { s.asked |= carrier(r) }

// Asking says whether Told has yet to follow Ask.
func (s *State) Asking(r inode.Rights) bool { return s.asked&carrier(r) != 0 }

// Told ends Ask.
func (s *State) Told(r inode.Rights) { s.asked &^= carrier(r) }

// Grant takes what a reply lends and returns what is taken. W comes only to those who asked for it, for it is
// in everybody else's way, and a shared one only to those who asked for inode.S. request is the number of the call.
func (s *State) Grant(request uint64, lent, asked inode.Rights) inode.Rights {
	if !s.Fresh(request) || lent&inode.S != 0 && (asked != inode.S || s.held&inode.R != 0) || s.Shared() && lent&inode.S == 0 {
		return 0
	}
	lent = lent.Keep((inode.R | inode.D | carrier(asked)) &^ s.revoked)
	s.held |= lent
	return lent
}

// Fresh says whether the reply to a request may speak of capabilities that are still lent.
func (s *State) Fresh(request uint64) bool { return request >= s.fence }

// Fence is Answered for a revocation that was answered before this State existed.
func (s *State) Fence(mark uint64) { s.fence = max(s.fence, mark) }

// Own gives capabilities on an inode that was made here and that nobody else knows.
func (s *State) Own(r inode.Rights) { s.held |= r }

// Use counts a use of r (R or W), and Unuse its end.
func (s *State) Use(r inode.Rights) { *s.uses(r)++ }

// Unuse ends Use.
func (s *State) Unuse(r inode.Rights) {
	n := s.uses(r)
	if *n--; *n < 0 {
		panic("BUG: a capability is left that nobody uses")
	}
}

func (s *State) uses(r inode.Rights) *int32 {
	if carrier(r) == inode.W {
		return &s.writers
	}
	return &s.readers
}

// Used says whether any of r is in use.
func (s *State) Used(r inode.Rights) bool {
	return r&inode.W != 0 && s.writers > 0 || r&inode.R != 0 && s.readers > 0
}

// Bar keeps everybody out until Unbar: no use begins.
func (s *State) Bar() { s.barred = true }

// Unbar ends Bar.
func (s *State) Unbar() { s.barred = false }

// Barred says whether somebody has the inode for himself.
func (s *State) Barred() bool { return s.barred }

// Revocation is one request of the master to give capabilities back.
type Revocation struct {
	Gone  inode.Rights // what must not be used any more when it is answered
	Wrote bool         // W was held: there may be changes of which the master does not know
}

// Revoke notes that the master wants all but keep.
func (s *State) Revoke(keep inode.Rights) Revocation {
	s.revocations++
	if s.held&inode.SharedW == inode.W && keep&inode.R != 0 {
		s.held |= inode.R // W included it
	}
	r := Revocation{Gone: All &^ keep, Wrote: s.held&inode.W != 0}
	s.revoked |= r.Gone
	return r
}

// RevokeNames notes that the master waits until names are forgotten, and no capability.
func (s *State) RevokeNames() Revocation {
	s.revocations++
	return Revocation{}
}

// Revoking says whether any of r is being revoked.
func (s *State) Revoking(r inode.Rights) bool { return s.revoked&r != 0 }

// Revocations is how many are not answered, also of names.
func (s *State) Revocations() int { return int(s.revocations) }

// Surrender gives up what a revocation is about, just before it is answered.
func (s *State) Surrender(r Revocation) { s.Drop(r.Gone) }

// Answered ends a revocation. mark is a number that is greater than that of each request that was
// made before the answer.
func (s *State) Answered(r Revocation, mark uint64) {
	if r.Gone != 0 {
		s.fence = mark
	}
	if s.revocations--; s.revocations == 0 {
		s.revoked = 0
	}
}

// Drop gives up capabilities of which the master knows that they are not here.
func (s *State) Drop(r inode.Rights) { s.held = s.held.Keep(^r) }

// Downgrade leaves R of a W that is not shared, when the master has taken W back unasked.
func (s *State) Downgrade() {
	if s.held&inode.SharedW == inode.W {
		s.held |= inode.R
	}
	s.Drop(inode.W)
}

// Return gives W back unasked. mark is as in Answered: a reply that is on its way may still lend it. If other requests
// can leave before the one that tells the master, Revoke comes first, and Answered with its answer.
func (s *State) Return(mark uint64) {
	s.Drop(inode.W)
	s.fence = mark
}

// Confirm keeps only what the master has confirmed after a lost connection, and returns what is lost.
func (s *State) Confirm(r inode.Rights) (lost inode.Rights) {
	if s.Shared() != (r&inode.S != 0) {
		r &^= inode.SharedW
	}
	lost = s.held &^ r
	s.held &= r
	return lost
}
