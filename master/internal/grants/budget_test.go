package grants

import (
	"math"
	"testing"

	"github.com/varvefs/varve/inode"
)

// TestScanStaysInBudget: mounts that shed nothing fill the table no further than the budget. Only they are asked, as long
// as that is not full, and an Acquire is always served.
func TestScanStaysInBudget(t *testing.T) {
	const budget, hot = 8000, 3000
	f := newFixture(t)
	f.m.SetBudget(budget)
	scan := func(id uint64, n inode.Ino) {
		for ino := range n {
			f.m.Grant(id, 1000+ino, inode.R)
		}
	}
	scan(a, hot)
	scan(b, 3200)
	if shed := f.m.Shedding(b); shed == nil || shed.Uses != 0 || f.m.Shedding(a) != nil {
		t.Errorf("at three quarters the scanner is asked for %+v", shed)
	}
	scan(b, 100_000)
	if shed := f.m.Shedding(b); f.m.Len() != budget/8*7 || shed == nil || shed.Uses != 1 || f.m.Shedding(a) != nil {
		t.Errorf("with %d records the scanner is asked for %+v", f.m.Len(), shed)
	}
	scan(c, 100_000)
	scan(d, 100_000)
	if f.m.Len() != budget || f.m.LenOf(a) != hot {
		t.Errorf("%d records, %d of them in use", f.m.Len(), f.m.LenOf(a))
	}
	if shed := f.m.Shedding(a); shed == nil || shed.Uses != math.MaxUint8 || f.m.Shedding(a) != nil {
		t.Errorf("a full table has a mount above its share asked for %+v, or asked twice", shed)
	}
	turn := f.m.Queue(d, f.file, true, func() {})
	if f.m.Grant(d, f.file, inode.R) != inode.R {
		t.Error("an Acquire gets nothing")
	}
	turn.End()
}
