package state

import (
	"encoding/hex"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

func TestChangeKey(t *testing.T) {
	s, cert := New(0), []byte{9}
	if names, _ := sections(t, s); slices.Contains(names, sectionKeys) {
		t.Error("an image has keys before the first change")
	}
	for i, c := range []struct {
		step           KeyStep
		old, new       byte
		leaked, taken  bool
		retired, chain int
	}{
		{KeyUse, 1, 2, false, false, 0, 0},
		{KeyInstall, 1, 2, false, true, 0, 0},
		{KeyInstall, 1, 3, false, false, 0, 0}, // a second change
		{KeyRemove, 1, 2, false, false, 0, 0},
		{KeySettled, 1, 2, false, true, 1, 0},  // abandoned
		{KeyInstall, 1, 2, false, false, 1, 0}, // its key is spent
		{KeyInstall, 1, 3, false, true, 1, 0},
		{KeyUse, 1, 3, false, true, 1, 1},
		{KeyUse, 1, 3, false, true, 1, 1}, // of two commands at once
		{KeySettled, 1, 3, false, false, 1, 1},
		{KeyRemove, 1, 3, false, true, 2, 1},
		{KeyRemove, 1, 3, true, true, 2, 0}, // the leak is found late
		{KeySettled, 1, 3, false, true, 2, 0},
		{KeyInstall, 3, 4, false, true, 2, 0},
		{KeyInstall, 7, 8, false, true, 2, 0}, // restored under another key
	} {
		var r Result
		op := &ChangeKey{c.step, auth.PublicKey{c.old}, auth.PublicKey{c.new}, c.leaked, cert}
		op.apply(s, &Entry{Time: int64(i)}, &r)
		k := ClusterKeysOf(s)
		if (r.Code == status.OK) != c.taken || k != nil && (len(k.Retired) != c.retired || len(k.Chain) != c.chain) {
			t.Fatalf("%d, %v: %v, %+v", i, op, r.Code, k)
		}
		if _, again := sections(t, s); k != nil && !reflect.DeepEqual(ClusterKeysOf(again), k) {
			t.Fatalf("%d: an image has %+v of %+v", i, ClusterKeysOf(again), k)
		}
	}
	entry := AppendEntry(nil, &Entry{Op: &ChangeKey{KeyUse, auth.PublicKey{1}, auth.PublicKey{2}, true, cert}})
	zeros := strings.Repeat("00", 31)
	got := hex.EncodeToString(entry[:2]) + " " + hex.EncodeToString(entry[34:])
	if got != "be00 0201"+zeros+"02"+zeros+"010100000009" {
		t.Errorf("in the changelog: %s", got)
	}
}
