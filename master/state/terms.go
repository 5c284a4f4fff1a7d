package state

import (
	"fmt"
	"math"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
)

// The ops about the terms of leaders, and about what a lost history has left on the chunkservers.
const (
	OpBeginTerm OpCode = 220 + iota
	OpForgetUnknown
	OpAdoptSuccessor
)

// maxTerms is how many terms are kept. A chunkserver that has been away for longer proves nothing.
const maxTerms = 1024

// term is one term of a leader. Its id has the number of Leaps before it in the highest byte, and below that the
// microsecond at which it began.
type term struct {
	id      uint64
	end     uint64 // index of its last entry; 0 in the last term
	granted bool   // chunks got numbers or leases in it
}

const leapsShift = 56

// termTable is immutable. The zero termTable is that of a state without a BeginTerm.
type termTable struct {
	list      []term
	epoch     uint64 // of the last term
	leapt     uint64 // header.leapt when that began
	recovered int64  // when the last term began that a recovery had prepared; 0: none has
	forgotten uint64 // header.leapt at the last ForgetUnknown
	granted   int64  // when a chunk last got a number or a lease
	parted    int64  // granted at the last Leap
}

// Fields encodes and decodes.
func (t *termTable) Fields(c *codec.Codec) {
	codec.List(c, &t.list, maxTerms, 17, func(c *codec.Codec, k *term) {
		c.U64(&k.id)
		c.U64(&k.end)
		c.Bool(&k.granted)
	})
	c.U64(&t.epoch)
	c.U64(&t.leapt)
	c.I64(&t.recovered)
	c.U64(&t.forgotten)
	c.I64(&t.granted)
	c.I64(&t.parted)
}

// Terms is the part of a State that knows under which leaders its changelog was written, and so whether a chunkserver
// has seen more of it than this master has.
type Terms struct{ s *State }

// TermsOf returns that part.
func TermsOf(s *State) Terms { return Terms{s} }

// leaps counts the Leaps since the first BeginTerm.
func (t Terms) leaps() (n uint64) {
	table := &t.s.terms
	if len(table.list) > 0 {
		n = table.list[len(table.list)-1].id >> leapsShift
	}
	if t.s.head.leapt > table.leapt && n < math.MaxUint8 {
		n++
	}
	return n
}

// Current returns the chunk.Mark.Term of the leader of an epoch; false: that has not logged its BeginTerm.
func (t Terms) Current(epoch uint64) (id uint64, ok bool) {
	table := &t.s.terms
	if len(table.list) == 0 || table.epoch != epoch || table.leapt != t.s.head.leapt {
		return 0, false
	}
	return table.list[len(table.list)-1].id, true
}

// Standing is how a changelog relates to the mark of a chunkserver.
type Standing uint8

// The standings.
const (
	// Covers: the changelog has all that the chunkserver has seen, or has left the rest behind by a Leap.
	Covers Standing = iota
	// Behind: it lacks entries that the chunkserver has seen.
	Behind
	// Diverged: it lacks them, and has given numbers or versions since, without a Leap. The chunkserver may have the
	// bytes of other chunks under those.
	Diverged
)

// Judge compares the changelog with a mark. end is the index of the last entry of the last term that has a BeginTerm.
func (t Terms) Judge(m chunk.Mark, end uint64) Standing {
	list := t.s.terms.list
	if m.Term == 0 || len(list) == maxTerms && m.Term < list[0].id {
		return Covers
	}
	for i, k := range list {
		if i == len(list)-1 {
			k.end = end
		}
		if k.id == m.Term && m.Index <= k.end {
			return Covers
		}
		if k.id > m.Term && k.id>>leapsShift == m.Term>>leapsShift && k.granted {
			return Diverged
		}
	}
	if m.Term>>leapsShift < t.leaps() {
		return Covers
	}
	return Behind
}

// Continues reports whether the changelog has the entry of a mark, and no Leap behind it. end is as for Judge.
func (t Terms) Continues(m chunk.Mark, end uint64) bool {
	list := t.s.terms.list
	i := slices.IndexFunc(list, func(k term) bool { return k.id == m.Term })
	if i >= 0 && i < len(list)-1 {
		end = list[i].end
	}
	return i >= 0 && m.Index <= end && m.Term>>leapsShift == t.leaps()
}

// grant notes that a chunk has got a number or a lease.
func (t Terms) grant() {
	table := &t.s.terms
	last := len(table.list) - 1
	if last < 0 {
		return
	}
	if table.granted = t.s.head.time; !table.list[last].granted {
		table.list = slices.Clone(table.list)
		table.list[last].granted = true
	}
}

// Parted returns when a chunk got a number or a lease last before the last Leap. What was made earlier is not of the
// history that the Leap has left behind.
func (t Terms) Parted() int64 { return t.s.terms.parted }

// Recovered returns when a master last began to lead on a directory that an operator had recovered; 0: never.
func (t Terms) Recovered() int64 { return t.s.terms.recovered }

// KeepsUnknown reports whether there was a Leap, and no ForgetUnknown since.
func (t Terms) KeepsUnknown() bool { return t.s.head.leapt > t.s.terms.forgotten }

// BeforeLeap reports whether a number is from before the last Leap. A lost history may have given it.
func (t Terms) BeforeLeap(id chunk.ID) bool { return uint32(id>>32) < t.s.head.floor }

// NeverGiven reports whether a number is yet to be given, to a chunk or to an alias. A copy that has it was made under a
// changelog that is ahead of this one.
func (t Terms) NeverGiven(id chunk.ID) bool {
	return !t.BeforeLeap(id) && uint32(id>>32) < maxUses && !t.s.Allocated(id) && t.s.aliasAt(id) == 0
}

// BeginTerm is logged by each leader before it gives a chunkserver a mark. After is the index of the last entry before
// its term. Recovered says that the term began with a Leap.
type BeginTerm struct {
	Epoch, After uint64
	Recovered    bool
}

// Code is OpBeginTerm.
func (*BeginTerm) Code() OpCode { return OpBeginTerm }

// Fields encodes and decodes.
func (o *BeginTerm) Fields(c *codec.Codec) {
	c.U64(&o.Epoch)
	c.U64(&o.After)
	c.Bool(&o.Recovered)
}

func (o *BeginTerm) String() string {
	return fmt.Sprintf("BEGINTERM(%d,%d,%t)", o.Epoch, o.After, o.Recovered)
}

func (o *BeginTerm) apply(s *State, e *Entry, _ *Result) {
	table := &s.terms
	next := term{id: TermsOf(s).leaps()<<leapsShift | uint64(max(e.Time/1000, 1))}
	list := slices.Clone(table.list[max(0, len(table.list)+1-maxTerms):])
	if n := len(list); n > 0 {
		list[n-1].end, next.id = o.After, max(next.id, list[n-1].id+1)
	}
	table.list, table.epoch, table.leapt = append(list, next), o.Epoch, s.head.leapt
	if o.Recovered {
		if table.recovered = e.Time; hasSteps(s) {
			s.steps.mut(1).recovery = 0
		}
	}
}

// ForgetUnknown gives up the chunks that the histories before the last Leap have left: from now on a copy that belongs
// to no file is deleted, whatever its number is.
type ForgetUnknown struct{}

// Code is OpForgetUnknown.
func (*ForgetUnknown) Code() OpCode { return OpForgetUnknown }

// Fields encodes and decodes.
func (*ForgetUnknown) Fields(*codec.Codec) {}

func (*ForgetUnknown) String() string { return "FORGETUNKNOWN()" }

func (*ForgetUnknown) apply(s *State, _ *Entry, _ *Result) { s.terms.forgotten = s.head.leapt }

// sectionTerms has one block, which the outline counts. It is there unless the table is zero.
const sectionTerms = "terms"

func (t *termTable) zero() bool { return len(t.list) == 0 && t.forgotten == 0 }

func (t *termTable) imageFields(c *codec.Codec) {
	t.list = slices.Clone(t.list) // Fields may write to what it encodes
	t.Fields(c)
}
