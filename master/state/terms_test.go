package state

import (
	"encoding/hex"
	"reflect"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
)

// beginTerm logs a term, and returns its identity.
func beginTerm(t *testing.T, s *State, epoch, after uint64) uint64 {
	t.Helper()
	s.Apply(&Entry{Time: s.Time() + 5000, Op: &BeginTerm{Epoch: epoch, After: after}})
	id, ok := TermsOf(s).Current(epoch)
	if !ok {
		t.Fatalf("epoch %d has no term", epoch)
	}
	return id
}

func TestTermsJudgeMarks(t *testing.T) {
	s := New(1e9)
	session := must(t, s, 0, &SessionOpen{}).Session
	first, second := beginTerm(t, s, 1, 0), beginTerm(t, s, 2, 10)
	want := func(what string, term, index uint64, want Standing) {
		t.Helper()
		if have := TermsOf(s).Judge(chunk.Mark{Term: term, Index: index}, 20); have != want {
			t.Errorf("%s: standing %d, want %d", what, have, want)
		}
	}
	want("no mark", 0, 0, Covers)
	want("the end of an earlier term", first, 10, Covers)
	want("the last entry", second, 20, Covers)
	want("an index that a later term has", first, 11, Behind)
	want("an entry to come", second, 21, Behind)
	want("a term of another history", first+1, 1, Behind)

	must(t, s, session, &Make{Parent: inode.Root, Name: "f", What: inode.File, Lease: true})
	want("a lease since the histories have parted", first, 11, Diverged)
	want("a lease before they have", second, 21, Behind)

	must(t, s, 0, &Leap{Epoch: 1003})
	want("left behind by a leap", second, 21, Covers)
	want("a leap does not take numbers back", first, 11, Diverged)
	leapt := beginTerm(t, s, 1004, 20)
	want("another recovery of the same backup", leapt-1, 1, Behind)

	for epoch := range uint64(maxTerms) {
		beginTerm(t, s, 2000+epoch, 20)
	}
	want("older than all terms that are kept", first, 11, Covers)
}

func TestNeverGiven(t *testing.T) {
	s := New(1e9)
	session := must(t, s, 0, &SessionOpen{}).Session
	id := must(t, s, session, &Make{Parent: inode.Root, Name: "f", What: inode.File, Lease: true}).Chunks[0].ID
	terms := TermsOf(s)
	if terms.NeverGiven(id) || !terms.NeverGiven(id+1) || !terms.NeverGiven(id+1<<32) || terms.KeepsUnknown() {
		t.Error("before a leap")
	}
	must(t, s, 0, &Leap{Epoch: 1003})
	if terms.NeverGiven(id+1) || !terms.BeforeLeap(id+1) || !terms.NeverGiven(id+leapUses<<32) || !terms.KeepsUnknown() {
		t.Error("after a leap")
	}
	if must(t, s, 0, &ForgetUnknown{}); terms.KeepsUnknown() {
		t.Error("unknown chunks are still kept")
	}
}

func TestTermsInImage(t *testing.T) {
	s := New(1e9)
	if names, _ := sections(t, s); slices.Contains(names, sectionTerms) {
		t.Error("older versions cannot read an image without terms")
	}
	beginTerm(t, s, 1, 0)
	must(t, s, 0, &Leap{Epoch: 1002})
	must(t, s, 0, &BeginTerm{Epoch: 1003, After: 7, Recovered: true})
	must(t, s, 0, &ForgetUnknown{})
	if _, again := sections(t, s); !reflect.DeepEqual(again.terms, s.terms) {
		t.Errorf("%+v is read as %+v", s.terms, again.terms)
	}
	entry := AppendEntry(nil, &Entry{Op: &BeginTerm{Epoch: 1, After: 2, Recovered: true}})
	if got := hex.EncodeToString(entry[:2]) + " " + hex.EncodeToString(entry[34:]); got != "dc00 0100000000000000020000000000000001" {
		t.Errorf("in the changelog: %s", got)
	}
}
