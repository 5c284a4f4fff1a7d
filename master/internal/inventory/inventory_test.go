package inventory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// report reads "1:/a 2:/b!", where ! marks a failed disk.
func report(text string) (list []wire.Disk) {
	for word := range strings.FieldsSeq(text) {
		path, failed := strings.CutSuffix(word[2:], "!")
		list = append(list, wire.Disk{ID: uint64(word[0] - '0'), Path: path, Failed: failed})
	}
	return list
}

func away(t *Table) string {
	var words []string
	for _, d := range t.Away() {
		words = append(words, fmt.Sprintf("%d:%s%s", d.ID, d.Path, map[Condition]string{Failed: "!"}[d.Condition]))
	}
	return strings.Join(words, " ")
}

func TestObserve(t *testing.T) {
	for _, c := range []struct {
		name, report, away string
		logs               int
	}{
		{"nothing has changed", "1:/a 2:/b", "", 0},
		{"taken out of the settings", "1:/a", "2:/b", 0},
		{"a new store in its mount point", "1:/a 3:/b", "2:/b", 1},
		{"failed", "1:/a 2:/b!", "2:/b!", 0},
		{"it cannot be opened", "1:/a 0:/b!", "2:/b!", 0},
		{"an unknown directory cannot be opened", "1:/a 2:/b 0:/c!", "0:/c!", 0},
		{"moved", "1:/a 2:/c", "", 1},
		{"moved, and expected in its old place", "1:/a 2:/b! 2:/c", "", 1},
		{"places changed", "2:/a 1:/b", "", 2},
		{"none is left", "", "1:/a 2:/b", 0},
	} {
		table := New([]state.Disk{{Server: 7, ID: 1, Path: "/a"}, {Server: 7, ID: 2, Path: "/b"}})
		left, _ := table.Observe(0, 7, report(c.report))
		if got, logs := away(table), table.Unlogged(); got != c.away || len(logs) != c.logs || len(left) != len(table.Away()) {
			t.Errorf("%s: away %q, want %q; left %v; to be logged %v", c.name, got, c.away, left, logs)
		}
		if left, arrived := table.Observe(1, 7, report(c.report)); len(left)+len(arrived) > 0 || table.HasUnlogged() || away(table) != c.away {
			t.Errorf("%s, once more: left %v, arrived %v, away %q", c.name, left, arrived, away(table))
		}
		if table.Observe(2, 7, report("1:/a 2:/b 3:/c")); away(table) != "" || table.Unsettled(7) {
			t.Errorf("%s, and all are back: away %q", c.name, away(table))
		}
	}
}

// TestLife follows a disk that fails, is settled, forgotten, and comes back all the same.
func TestLife(t *testing.T) {
	table := New(nil)
	step := func(what string, unsettled bool, isAway string, logs ...state.DiskState) {
		t.Helper()
		var got []state.DiskState
		for _, d := range table.Unlogged() {
			got = append(got, d.State)
		}
		if fmt.Sprint(got) != fmt.Sprint(logs) || table.Unsettled(7) != unsettled || away(table) != isAway {
			t.Errorf("%s: logs %v, unsettled %v, away %q", what, got, table.Unsettled(7), away(table))
		}
	}
	table.Observe(0, 7, report("1:/a"))
	step("new", false, "", state.DiskActive)
	table.Observe(10, 7, report("1:/a!"))
	table.Settle(10)
	step("just failed", true, "1:/a!")
	table.Settle(11)
	step("settled", false, "1:/a!", state.DiskAbsent)
	table.Forget(7, 1)
	table.Observe(12, 7, report("1:/a!"))
	step("forgotten", false, "", state.DiskForgotten)
	table.Observe(13, 7, report("0:/a!"))
	step("forgotten, and cannot be opened", false, "")
	if _, arrived := table.Observe(14, 7, report("1:/a")); len(arrived) != 1 {
		t.Errorf("arrived: %v", arrived)
	}
	step("back", false, "", state.DiskActive)
	table.Forget(7, 1)
	step("back while it was being forgotten", false, "", state.DiskActive)
	table.Observe(15, 7, nil)
	table.ForgetServer(7)
	step("gone with its server", false, "")
}

// TestOpening: a disk that is being opened may have copies, but has not left and is never settled.
func TestOpening(t *testing.T) {
	table := New([]state.Disk{{Server: 1, ID: 5, Path: "/a"}})
	disk := wire.Disk{Path: "/a", ID: 5, Failed: true, Opening: true}
	left, _ := table.Observe(1, 1, []wire.Disk{disk})
	if table.Settle(100); len(left) > 0 || len(table.Away()) != 1 || !table.Unsettled(1) {
		t.Errorf("left %v, away %v", left, table.Away())
	}
	disk.Opening, disk.Error = false, "input/output error"
	if left, _ := table.Observe(2, 1, []wire.Disk{disk}); len(left) != 1 {
		t.Errorf("a disk that could not be opened: left %v", left)
	}
}

// TestAddedDiskHasNotLeft: a disk that a reload adds is reported without its identity first.
func TestAddedDiskHasNotLeft(t *testing.T) {
	table := New(nil)
	table.Observe(1, 1, []wire.Disk{{Path: "/a", Failed: true, Opening: true}})
	if left, _ := table.Observe(2, 1, report("5:/a")); len(left) > 0 || away(table) != "" {
		t.Errorf("left %v, away %q", left, away(table))
	}
}
