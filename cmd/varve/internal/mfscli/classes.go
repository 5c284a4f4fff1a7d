package mfscli

import (
	"fmt"
	"strings"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// What mfscli shows of storage classes and quotas: -SSC, -SQU.

// storageClass is one of the classes 1 to 9, or another one that is in use.
type storageClass struct {
	wire.ClassStatus
	exact uint64 // chunks that have their copies
}

func (v *view) storageClasses() (list []storageClass) {
	up := 0
	for i := range v.st.Servers {
		if v.st.Servers[i].State == "up" {
			up++
		}
	}
	for goal := 1; goal <= 9; goal++ {
		list = append(list, storageClass{ClassStatus: wire.ClassStatus{Name: fmt.Sprint(goal), Goal: uint8(goal), Can: up >= goal}})
	}
	for _, c := range v.st.Classes {
		if n := int(c.Goal); n >= 1 && n <= 9 && c.Name == list[n-1].Name {
			list[n-1] = storageClass{ClassStatus: c}
			continue
		}
		list = append(list, storageClass{ClassStatus: c})
	}
	for i := range list {
		c := &list[i]
		c.exact = c.Chunks - min(c.Chunks, c.Under+c.Gone)
	}
	return list
}

// labelsOf are the labels of so many copies anywhere.
func labelsOf(goal uint8) []string { return strings.Fields(strings.Repeat("* ", int(goal))) }

func (v *view) classes(*options) ([]table, error) {
	t := table{
		title: "storage classes",
		heads: []string{
			"id", "name", "admin only", "mode", "files", "dirs", "under", "exact", "over", "archived under", "archived exact", "archived over",
			"create", "goal", "labels", "keep", "goal", "labels", "archive", "goal", "labels", "delay",
		},
		keys: map[int]sortKey{
			2: byColumn(1), 3: byColumn(2), 4: byColumn(4), 5: byColumn(5), 6: byColumn(6), 7: byColumn(7), 8: byColumn(8), 9: byColumn(9), 10: byColumn(10), 11: byColumn(11),
			12: byColumn(3), 13: byColumn(12), 14: byColumn(13), 15: byColumn(14), 16: byColumn(15), 17: byColumn(16), 18: byColumn(17), 19: byColumn(18), 20: byColumn(19),
			21: byColumn(20), 22: byColumn(21),
		},
	}
	for i, c := range v.storageClasses() {
		can := "NO"
		if c.Can {
			can = "YES"
		}
		labels := strings.Join(labelsOf(c.Goal), " , ")
		row := []any{i + 1, c.Name, "NO", "STD", c.Files, c.Dirs, orZero(c.Under + c.Gone), c.exact, "-", "-", "-", "-"}
		for range 3 { // to create, keep and archive
			row = append(row, can, c.Goal, labels)
		}
		t.add(append(row, "-")...)
	}
	return []table{t}, nil
}

// dirQuotas are those that MooseFS has, too.
func (v *view) dirQuotas() (list []wire.QuotaInfo, err error) {
	all, err := v.from.Quotas(v.ctx)
	for _, q := range all {
		if q.Of == wire.QuotaOfDir {
			list = append(list, q)
		}
	}
	return list, err
}

// quotaTimes says whether a quota is exceeded, and how many seconds are left until a soft limit that is passed
// holds like a hard one; below 0: none is passed.
func quotaTimes(q *wire.QuotaInfo, now int64) (exceeded bool, left int64) {
	grace, left := int64(q.Grace), -1
	if grace == 0 {
		grace = wire.DefaultGrace
	}
	for _, since := range q.Passed {
		rest := max(grace-(now-since)/int64(time.Second), 0)
		if left < 0 || rest < left {
			left = rest
		}
	}
	for what, limit := range q.Hard {
		exceeded = exceeded || q.Used[what] > limit
	}
	return exceeded || left >= 0, left
}

func (v *view) quotas(*options) ([]table, error) {
	list, err := v.dirQuotas()
	t := table{title: "active quotas", heads: []string{"path", "exceeded", "grace period", "time to expire"}, keys: map[int]sortKey{1: byColumn(0), 2: byColumn(1), 9: byColumn(2), 10: byColumn(3)}}
	for i, kind := range []string{"soft ", "hard ", ""} {
		for k, what := range inode.UsageNames {
			t.heads = append(t.heads, kind+what)
			t.keys[10*i+11+k] = byColumn(4 + 4*i + k)
		}
	}
	for i := range 4 { // shares of soft and hard limits
		t.keys[41+i], t.keys[51+i] = sortKey{12 + i, 4 + i}, sortKey{12 + i, 8 + i}
	}
	for i := range list {
		q := &list[i]
		exceeded, left := quotaTimes(q, v.st.Time)
		row := []any{q.Path, "no", "default", "-"}
		if exceeded {
			row[1] = "yes"
		}
		if q.Grace != 0 {
			row[2] = q.Grace
		}
		if left >= 0 {
			row[3] = left
		}
		for _, limits := range []map[string]uint64{q.Soft, q.Hard, q.Used} {
			for k, what := range inode.UsageNames {
				n, is := limits[what]
				switch {
				case !is:
					row = append(row, "-")
				case k == 0:
					row = append(row, n)
				default:
					row = append(row, sizeCell(n))
				}
			}
		}
		t.add(row...)
	}
	return []table{t}, err
}
