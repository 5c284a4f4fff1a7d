package mfscli

import (
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/classes"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// What mfscli shows of storage classes and quotas: -SSC, -SQU.

// storageClass is a class, with the counts of its chunks.
type storageClass struct {
	wire.ClassInfo
	under, exact uint64 // chunks that lack copies, and that have them
	coded        uint64
}

func (v *view) storageClasses() ([]storageClass, error) {
	up := 0
	for i := range v.st.Servers {
		if v.st.Servers[i].State == "up" {
			up++
		}
	}
	known, err := v.from.Classes(v.ctx)
	var list []storageClass
	for _, c := range known {
		shown := storageClass{ClassInfo: c, exact: c.Chunks}
		can := up >= int(c.Number)
		if i := slices.IndexFunc(v.st.Classes, func(s wire.ClassStatus) bool { return s.Name == c.Name }); i >= 0 {
			s := &v.st.Classes[i]
			shown.Files, shown.Dirs, shown.under, can = s.Files, s.Dirs, s.Under+s.Gone, s.Can
			shown.exact, shown.coded = s.Chunks-min(s.Chunks, shown.under), s.Coded
		}
		if len(c.States) == 0 { // a goal of a master that has no classes
			shown.States = []wire.ClassState{{State: wire.StateKeep, Rule: c.Keep, Copies: int(c.Number), Can: can}}
		}
		list = append(list, shown)
	}
	return list, err
}

// codedChunks counts the erasure-coded chunks, and sorts them by the data parts of the first code that their class has.
func (v *view) codedChunks() (all uint64, byDataParts map[uint8]uint64, err error) {
	if v.st.Chunks.Stripes == nil {
		return 0, nil, nil
	}
	list, err := v.storageClasses()
	byDataParts = map[uint8]uint64{}
	for _, c := range list {
		if i := slices.IndexFunc(c.States, func(s wire.ClassState) bool { return s.Code != "" }); i >= 0 {
			byDataParts[classes.Rule(c.States[i].Code).Code().K] += c.coded
		}
	}
	return v.st.Chunks.Stripes.Chunks, byDataParts, err
}

// in returns what applies in the first of the states that the class defines, or else in keep.
func (c *storageClass) in(states ...string) wire.ClassState {
	for _, state := range append(states, wire.StateKeep) {
		if i := slices.IndexFunc(c.States, func(s wire.ClassState) bool { return s.State == state }); i >= 0 {
			return c.States[i]
		}
	}
	return wire.ClassState{}
}

// labelsOf writes the rule of a state with a term for each copy; an erasure code as MooseFS 4 does.
func labelsOf(s wire.ClassState, comma string) string {
	if s.Code != "" {
		return classes.Rule(s.Rule).MooseFS()
	}
	return strings.Join(classes.Rule(s.Rule).MooseFSTerms(), comma) + classes.Rule(s.Rule).MooseFSEnding()
}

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
	list, err := v.storageClasses()
	for _, c := range list {
		row := []any{
			int(c.Number), c.Name, classes.UpperYesOrNo(c.AdminOnly), classes.ModeOf(&c.ClassSpec).MooseFS(),
			c.Files, c.Dirs, orZero(c.under), c.exact, "-", "-", "-", "-",
		}
		for _, s := range []wire.ClassState{c.in(wire.StateWrite), c.in(), c.in(wire.StateArchive)} {
			row = append(row, classes.UpperYesOrNo(s.Can), s.Copies, labelsOf(s, " , "))
		}
		delay := "-"
		if c.Archive != "" {
			delay = classes.ArchiveDelay(&c.ClassSpec)
		}
		t.add(append(row, delay)...)
	}
	return []table{t}, err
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
