package state

import (
	"slices"
	"testing"
)

// TestAliasesAreForgotten: the table has no more than the kernel.
func TestAliasesAreForgotten(t *testing.T) {
	table := open(t, nil).LoadAliases()
	todo, running, done := EntryName{2, "job"}, EntryName{3, "job"}, EntryName{4, "job"}
	table.Answered(9, todo)
	table.Answered(9, EntryName{})
	table.Arrived(9, table.Offer(9, running))
	table.Renamed(running, done, false, false)
	table.Forget(9, 2)
	if table.Moved(9, done) != nil {
		t.Error("a rename of this mount has not moved the dentry")
	}
	if table.Moved(9, running) == nil {
		t.Error("a directory is forgotten of which the kernel has a reference")
	}
	table.Forget(9, 1)
	if table.store.aliases.Len()+table.store.pieces.Len()+len(table.dirs)+len(table.byName) > 0 {
		t.Errorf("left: %v, %v", table.dirs, table.byName)
	}
}

// TestMoveEndsWhenSeen: an answer does not end a move, and a dentry that may be a stand-in's does not either.
func TestMoveEndsWhenSeen(t *testing.T) {
	table := open(t, nil).LoadAliases()
	todo, running := EntryName{2, "job"}, EntryName{3, "job"}
	table.Answered(9, todo)
	offer := table.Offer(9, running)
	if m := table.Moved(9, running); m == nil || m.Offered != running || !slices.Equal(m.From, []EntryName{todo}) {
		t.Errorf("after an offer: %+v", m)
	}
	if table.NewStandIn(9); table.Arrived(9, offer) || table.Moved(9, running).Offered == running {
		t.Error("a stand-in counts as the directory")
	}
	if table.Answered(10, todo); table.MayEvict(9, todo) {
		t.Error("the directory is evicted that has the old name now")
	}
	if !table.Arrived(9, table.Offer(9, running)) || table.Moved(9, running) != nil {
		t.Error("the move does not end")
	}
}

// TestMoveOutlastsTheWorker: a successor knows that the kernel may have failed to move a dentry.
func TestMoveOutlastsTheWorker(t *testing.T) {
	table := open(t, nil).LoadAliases()
	todo, running := EntryName{2, "job"}, EntryName{3, "job"}
	reloaded := func() *Move {
		table = table.store.LoadAliases()
		return table.Moved(9, running)
	}
	table.Answered(9, todo)
	table.Offer(9, running)
	if m := reloaded(); m == nil || m.Offered != running || !m.Inherited {
		t.Errorf("after an offer: %+v", m)
	}
	table.NewStandIn(9)
	if m := reloaded(); m == nil || m.Offered == running {
		t.Errorf("after a stand-in: %+v", m)
	}
	table.Arrived(9, table.Offer(9, running))
	if m := reloaded(); m != nil {
		t.Errorf("after the arrival: %+v", m)
	}
	table.Offer(9, todo)
	if table.Forget(9, 4); table.store.aliases.Len() > 0 {
		t.Error("a directory in doubt is never forgotten")
	}
}
