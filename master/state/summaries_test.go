package state

import (
	"reflect"
	"testing"

	"github.com/varvefs/varve/inode"
)

// TestSummaries: a summary grows by entries and by what its session makes, is in images, and ends with the session.
func TestSummaries(t *testing.T) {
	s := New(0)
	id := must(t, s, 0, &SessionOpen{}).Session
	more := &Summarize{Summary{Session: id, Any: Locked, Listed: []Listed{{7, inode.R}}}, true}
	if must(t, s, 0, more); SummaryOf(s, id).Any != Anything {
		t.Fatal("to widen has narrowed")
	}
	must(t, s, 0, &Summarize{Summary: Summary{Session: id, Cached: inode.Filter{5}}})
	must(t, s, 0, more)
	made := must(t, s, id, &Make{Parent: inode.Root, Name: "f", What: inode.File}).Ino
	want := Summary{id, Locked, inode.Filter{5}, []Listed{{7, inode.R}, {made, inode.R | inode.D | inode.W}}}
	if _, again := sections(t, s); !reflect.DeepEqual(SummaryOf(again, id), want) {
		t.Errorf("from an image: %+v", SummaryOf(again, id))
	}
	must(t, s, 0, &Summarize{Summary{Session: id, Listed: make([]Listed, MaxListed)}, true})
	if u := SummaryOf(s, id); u.Any != Anything || u.Listed != nil {
		t.Errorf("a summary has %d inodes", len(u.Listed))
	}
	if must(t, s, 0, &SessionClose{id}); len(s.mounts.summaries) > 0 {
		t.Error("it outlasts the session")
	}
}
