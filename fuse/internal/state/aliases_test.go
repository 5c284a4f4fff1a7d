package state

import (
	"testing"

	"github.com/varvefs/varve/fuse/internal/notify"
)

// TestAliasesAreForgotten: the table has no more than the kernel.
func TestAliasesAreForgotten(t *testing.T) {
	table := open(t, nil).LoadAliases()
	todo, running, done := EntryName{2, "job"}, EntryName{3, "job"}, EntryName{4, "job"}
	table.Answered(9, todo, 1)
	table.Answered(9, EntryName{}, 1)
	table.Answered(9, running, 1)
	table.BeginRename(running, done)
	table.EndRename(running, done, 1, true, false)
	table.Forget(9, 2)
	if elsewhere, _ := table.Elsewhere(9, done.Dir, 1); elsewhere {
		t.Error("a rename of this mount has not moved the dentry")
	}
	if elsewhere, _ := table.Elsewhere(9, running.Dir, 1); !elsewhere {
		t.Error("a directory is forgotten of which the kernel has a reference")
	}
	table.Forget(9, 1)
	if table.store.aliases.Len()+table.store.pieces.Len()+len(table.dirs)+len(table.byName) > 0 {
		t.Errorf("left: %v, %v", table.dirs, table.byName)
	}
}

// TestEvictionIsSparing: it detaches mounts and drops pages, so it is for calls that may fail or have failed.
func TestEvictionIsSparing(t *testing.T) {
	table := open(t, nil).LoadAliases()
	todo, running := EntryName{2, "job"}, EntryName{3, "job"}
	evicts := func(thread uint32, now, pinned bool) bool {
		n, from := table.Eviction(9, thread, now, func(*notify.Sender, EntryName) bool { return pinned })
		if n != nil {
			<-n.Done
		}
		return n != nil && from == todo
	}
	move := func() {
		table.Answered(9, todo, 1)
		table.Answered(9, running, 1)
	}
	move()
	if evicts(2, false, false) {
		t.Error("another thread's LOOKUP counts as the repetition")
	}
	if !evicts(1, false, false) || evicts(1, true, false) {
		t.Error("the repetition does not evict exactly once")
	}
	move()
	if !evicts(2, true, true) {
		t.Error("no eviction while others rename")
	}
	if elsewhere, _ := table.Elsewhere(9, running.Dir, 1); !elsewhere {
		t.Error("a dentry that is in use counts as moved")
	}
	move()
	table.Answered(10, todo, 1)
	if evicts(1, true, false) {
		t.Error("the directory is evicted that has the old name now")
	}
}
