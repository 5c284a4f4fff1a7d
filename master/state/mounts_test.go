package state

import (
	"encoding/hex"
	"slices"
	"testing"
)

// Images have the expiry and the root of a session until it is closed.
func TestMountTables(t *testing.T) {
	s := New(0)
	id := must(t, s, 0, &SessionOpen{}).Session
	for want, op := range map[string]Op{
		"f400 010000000000000001":               &SessionExpiry{id, true},
		"f500 01000000000000000700000000000000": &SessionRoot{id, 7},
		"f600 01000000000000000400000000000000": &SessionLoss{id, LostLock},
	} {
		e := &Entry{Time: 5e18, Op: op}
		s.Apply(e)
		entry := AppendEntry(nil, e)
		if got := hex.EncodeToString(entry[:2]) + " " + hex.EncodeToString(entry[34:]); got != want {
			t.Errorf("%v in the changelog: %s", op, got)
		}
	}
	if got := hex.EncodeToString(s.mounts.roots.save(nil, 0, 1)); got != "01000000000000000700000000000000" {
		t.Errorf("in the image: %s", got)
	}
	if _, again := sections(t, s); OutageOf(again, id) != (Outage{5e18, 0, 5}) || RootOf(again, id) != 7 {
		t.Errorf("from an image: %+v", again.mounts)
	}
	must(t, s, 0, &SessionClose{id})
	if names, _ := sections(t, s); slices.Contains(names, "mounts.expired") || slices.Contains(names, "mounts.lost") ||
		slices.Contains(names, "mounts.roots") {
		t.Errorf("without sessions: %v", names)
	}
}
