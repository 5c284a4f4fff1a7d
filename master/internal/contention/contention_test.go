package contention

import (
	"testing"

	"github.com/varvefs/varve/inode"
)

const ms = 1e6

func TestModes(t *testing.T) {
	var table Table
	now := int64(ms)
	want := func(mode Mode, first, second bool) {
		t.Helper()
		if r := table.Of(7); r.Mode(now) != mode || r.Contended(1, now) != first || r.Contended(2, now) != second {
			t.Fatalf("mode %d with owner %d, want mode %d", r.Mode(now), r.Owner(), mode)
		}
	}
	alternate := func(overlaps bool) {
		for i := range uint64(50) {
			now += ms
			table.Changed(7, 1+i%2, overlaps, now)
		}
		table.Await(7, 1, Delays{}, now)
	}
	table.Changed(7, 1, false, now)
	want(Exclusive, false, false)
	alternate(false)
	want(Shared, true, true)
	alternate(true)
	want(Rotating, false, true)
	table.Changed(7, 1, false, now)
	now += table.Await(7, 2, Delays{}, now)
	table.Await(7, 2, Delays{}, now)
	want(Rotating, true, false)
	now += inode.ContendedFor
	want(Exclusive, false, false)
	if table.Await(7, 1, Delays{HandOver: true}, now) != 0 {
		t.Error("a session waits in a quiet directory")
	}
}

// Each hand-over takes twice as long as the slice before it, as if every change had to revoke from all other sessions.
func TestManySessionsHaveShortRounds(t *testing.T) {
	const sessions = 16
	var table Table
	now := int64(ms)
	for i := range uint64((1 + busyAfter) * sessions) {
		now += 5 * ms
		table.Changed(7, 1+i%sessions, true, now)
	}
	var began, took int64
	for slice := range 3 * sessions {
		if slice%sessions == 0 {
			began = now
		}
		for id := range uint64(sessions) {
			table.Await(7, 1+id, Delays{}, now)
		}
		record, from := table.Of(7), now
		if record.Mode(now) != Rotating {
			t.Fatalf("slice %d: mode %d", slice, record.Mode(now))
		}
		for ; now < record.rotation.slice.End(); now += ms / 10 {
			table.Changed(7, record.Owner(), false, now)
		}
		now += 2 * (now - from)
		took = now - began
	}
	if took > roundMost*11/10 {
		t.Errorf("a round takes %d ms", took/ms)
	}
}

func TestTableIsBounded(t *testing.T) {
	var table Table
	for dir := range inode.Ino(2*maxRecords + 1) {
		table.Changed(dir, 1, false, int64(dir))
	}
	if len(table.dirs) > maxRecords {
		t.Errorf("%d records", len(table.dirs))
	}
}
