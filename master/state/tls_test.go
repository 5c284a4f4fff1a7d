package state

import (
	"encoding/hex"
	"slices"
	"testing"
)

// Images have the requirement, and are as they were without it.
func TestRequireTLS(t *testing.T) {
	s := New(0)
	for _, on := range []bool{true, false} {
		must(t, s, 0, &RequireTLS{on})
		names, again := sections(t, s)
		if TLSRequired(s) != on || TLSRequired(again) != on || slices.Contains(names, tableTLS) != on {
			t.Errorf("set to %v: %v, from an image with %v: %v", on, TLSRequired(s), names, TLSRequired(again))
		}
	}
	entry := AppendEntry(nil, &Entry{Op: &RequireTLS{true}})
	if got := hex.EncodeToString(entry[:2]) + " " + hex.EncodeToString(entry[34:]); got != "b400 01" {
		t.Errorf("in the changelog: %s", got)
	}
}
