package locks

import (
	"testing"

	"github.com/varvefs/varve/status"
)

func TestReclaim(t *testing.T) {
	for name, c := range map[string]struct {
		claim, rival Type // Free: there was no rival
		late, kept   bool
	}{
		"in time":                  {claim: Write, rival: Free, kept: true},
		"late for a former master": {claim: Write, rival: Free, late: true},
		"a reader has been there":  {claim: Write, rival: Read},
		"a writer has been there":  {claim: Read, rival: Write},
		"readers only":             {claim: Read, rival: Read, kept: true},
	} {
		tab := New()
		tab.Expect(1)
		mustSet(t, tab, posix(2, c.rival, 0, 9), status.OK)
		mustSet(t, tab, posix(2, Free, 0, 9), status.OK)
		for range 2 { // the first answer may be lost
			if kept, _ := tab.Reclaim(1, []Request{posix(1, c.claim, 0, 9)}, c.late); kept != c.kept {
				t.Errorf("%s: kept is %v", name, kept)
			}
		}
		mustSet(t, tab, posix(2, Write, 0, 9), status.NotWaited) // for mounts of earlier versions
		if c.kept {
			continue
		}
		if kept, _ := tab.Reclaim(1, nil, c.late); !kept {
			t.Errorf("%s: a session without claims has lost locks", name)
		}
		mustSet(t, tab, posix(2, Write, 0, 9), status.OK)
		if r := &tab.recovery; len(r.granted)+len(r.lost)+len(r.missing) > 0 {
			t.Errorf("%s: left over: %+v", name, r)
		}
	}
}
