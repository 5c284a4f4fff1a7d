package state

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
)

// setQuota draws limits for a directory or owner.
func (x *machine) setQuota(t *rapid.T) {
	o := &SetQuota{
		Of:     QuotaOf{rapid.SampledFrom([]QuotaKind{0, DirQuota, DirQuota, DirQuota, UserQuota, GroupQuota, 4}).Draw(t, "kind"), uint64(x.dir(t))},
		Limits: uint8(rapid.SampledFrom([]int{0, 1, 0x10, 0x21, 0xff}).Draw(t, "limits")), Grace: rapid.Uint32Range(0, 2).Draw(t, "grace"),
	}
	if o.Of.Kind != DirQuota {
		o.Of.ID = rapid.SampledFrom([]uint64{0, 1, 2, 7, 8, 1 << 32}).Draw(t, "owner")
	}
	for i := range o.Soft {
		o.Soft[i], o.Hard[i] = uint64(rapid.IntRange(0, 3).Draw(t, "soft")), uint64(rapid.IntRange(0, 3).Draw(t, "hard"))
	}
	r := x.apply(t, 0, o)
	x.agree(t, o, &r, x.m.setQuota(o))
}

func (m *model) setQuota(o *SetQuota) status.Code {
	if o.Of.Kind == DirQuota {
		if _, code := m.dir(inode.Ino(o.Of.ID)); code != 0 {
			return code
		}
	} else if o.Of.Kind < DirQuota || o.Of.Kind > GroupQuota || o.Of.ID >= 1<<32 {
		return status.Invalid
	}
	if o.Limits == 0 {
		delete(m.quotas, o.Of)
		return 0
	}
	q := m.quotas[o.Of]
	q.Of, q.Limits, q.Soft, q.Hard, q.Grace = o.Of, o.Limits, o.Soft, o.Hard, o.Grace
	for i := range q.Passed {
		if o.Limits&(1<<i) == 0 {
			q.Passed[i] = 0
		}
	}
	m.quotas[o.Of] = q
	return 0
}

// passed has the state look for passed soft limits, and notes them.
func (x *machine) passed(t *rapid.T) {
	o, next := x.s.PassedSoft(0, 1<<20)
	if next != 0 {
		t.Fatalf("there is more behind all quotas: %d", next)
	}
	r := x.apply(t, 0, &o)
	x.m.pruneQuotas()
	for of, q := range x.m.quotas {
		if of.Kind == DirQuota && x.m.nodes[inode.Ino(of.ID)] == nil {
			continue // it went with its directory
		}
		used := x.m.used(x.s, of)
		if x.m.copy != nil && of.Kind != DirQuota {
			used = x.s.Used(of) // users and groups have a copy while it is made
		}
		for i := range used {
			switch above := q.Limits&(1<<i) != 0 && used[i] > q.Soft[i]; {
			case !above:
				q.Passed[i] = 0
			case q.Passed[i] == 0:
				q.Passed[i] = x.m.now
			}
		}
		x.m.quotas[of] = q
	}
	x.agree(t, &o, &r, status.OK)
}

func (n *mNode) extraInodes() uint64 {
	size := 0
	for name, value := range n.xattrs {
		size += 32 + len(name) + len(value)
	}
	return uint64(size/8192 + len(n.parents)/64)
}

// used walks the tree.
func (m *model) used(s *State, of QuotaOf) (sum inode.Usage) {
	if of.Kind == DirQuota {
		c := m.counters(s, inode.Ino(of.ID))
		for ino, n := range m.nodes {
			if extra := n.extraInodes(); extra > 0 && slices.Contains(m.dirsAbove(s, ino), inode.Ino(of.ID)) {
				c.Inodes += extra
			}
		}
		return inode.Usage{c.Inodes, c.Length, c.Size, c.Real}
	}
	for ino, n := range m.nodes {
		id := n.attr.Uid
		if of.Kind == GroupQuota {
			id = n.attr.Gid
		}
		if uint64(id) != of.ID || ino == inode.Root || len(n.parents) == 0 {
			continue
		}
		sum.Add(&inode.Usage{1 + n.extraInodes(), 0, n.filled(s), n.filled(s) * m.charged(n)})
		if n.attr.Kind == inode.File {
			sum[inode.UsedLength] += n.attr.Size
		}
	}
	return sum
}

// dirsAbove lists the directories in which an inode counts, the nearest first.
func (m *model) dirsAbove(s *State, ino inode.Ino) (dirs []inode.Ino) {
	for ino != inode.Root && len(m.nodes[ino].parents) > 0 {
		ino = s.ParentOf(ino)
		dirs = append(dirs, ino)
	}
	return dirs
}

// pruneQuotas forgets the quotas that have gone with their directories.
func (m *model) pruneQuotas() {
	maps.DeleteFunc(m.quotas, func(of QuotaOf, _ Quota) bool { return of.Kind == DirQuota && m.nodes[inode.Ino(of.ID)] == nil })
}

// sameQuotas compares what can be asked of quotas with the model.
func (m *model) sameQuotas(t failer, s *State) {
	t.Helper()
	m.pruneQuotas()
	var want []Quota
	for _, of := range slices.SortedFunc(maps.Keys(m.quotas), QuotaOf.compare) {
		want = append(want, m.quotas[of])
		if m.copy != nil && of.Kind != DirQuota {
			continue // users and groups have it while it is made
		}
		if got, all := s.Used(of), m.used(s, of); got != all {
			t.Fatalf("quota %s has %v, model %v", of, got, all)
		}
	}
	if got := s.Quotas(); !slices.Equal(got, want) {
		t.Fatalf("quotas are\n%+v, model\n%+v", got, want)
	}
	for ino, n := range m.nodes {
		dirs := m.dirsAbove(s, ino)
		if n.attr.Kind == inode.Dir {
			dirs = append([]inode.Ino{ino}, dirs...)
		}
		var list []Quota
		for _, dir := range dirs {
			if q, ok := m.quotas[QuotaOf{DirQuota, uint64(dir)}]; ok {
				list = append(list, q)
			}
		}
		makers := len(want) > 0 && want[len(want)-1].Of.Kind != DirQuota && n.attr.Kind == inode.Dir // whoever makes something there
		for _, of := range []QuotaOf{{UserQuota, uint64(n.attr.Uid)}, {GroupQuota, uint64(n.attr.Gid)}} {
			if q, ok := m.quotas[of]; ok {
				list = append(list, q)
			}
		}
		if a, _ := s.Attr(ino); a.Flags&inode.HasQuota != 0 != (len(list) > 0 || makers) {
			t.Fatalf("inode %d has flags %x, and quotas %v", ino, a.Flags, list)
		}
		if len(dirs) == 0 {
			continue
		}
		if got := s.QuotasFor(nil, dirs[0], n.attr.Uid, n.attr.Gid); !slices.Equal(got, list) {
			t.Fatalf("quotas for inode %d are\n%+v, model\n%+v", ino, got, list)
		}
	}
}

// TestMost: a soft limit counts when its grace time is over, and the lower limit does.
func TestMost(t *testing.T) {
	const hour = 3600e9
	for _, c := range []struct {
		limits     uint8
		soft, hard uint64
		passed     int64
		now        int64
		most       uint64
		limited    bool
	}{
		{0, 5, 6, 0, hour, 0, false},
		{HardLimit(0), 5, 0, 0, hour, 0, true},
		{SoftLimit(0), 5, 0, 0, 9 * hour, 0, false},
		{SoftLimit(0), 5, 0, hour, 2*hour - 1, 0, false},
		{SoftLimit(0), 5, 0, hour, 2 * hour, 5, true},
		{SoftLimit(0) | HardLimit(0), 5, 6, hour, 2 * hour, 5, true},
		{SoftLimit(0) | HardLimit(0), 7, 6, hour, 2 * hour, 6, true},
		{SoftLimit(1) | HardLimit(1), 7, 6, hour, 2 * hour, 0, false},
	} {
		q := Quota{Limits: c.limits, Soft: inode.Usage{c.soft}, Hard: inode.Usage{c.hard}, Passed: [inode.UsageKinds]int64{c.passed}, Grace: 3600}
		if most, limited := q.Most(0, c.now); most != c.most || limited != c.limited {
			t.Errorf("%+v: %d, %v", c, most, limited)
		}
	}
	if week := (&Quota{}).GraceTime(); week != 7*24*hour {
		t.Errorf("the grace time is %d", week)
	}
}

// TestImageWithoutQuotas: earlier versions can read it, also when there were quotas before.
func TestImageWithoutQuotas(t *testing.T) {
	s := New(0)
	has := func() bool {
		return slices.ContainsFunc(saved(t, s), func(b savedBlock) bool { return b.section == tableQuotas })
	}
	of := QuotaOf{UserQuota, 1000}
	must(t, s, 0, &SetQuota{Of: of, Limits: 1})
	if !has() {
		t.Error("the image lacks the quota")
	}
	must(t, s, 0, &SetQuota{Of: of})
	if has() {
		t.Error("an image without quotas has what earlier versions cannot read")
	}
}

// quotaOp reads "quota PATH|user:N|group:N WHAT=SOFT:HARD... [grace=N]"; "-": no limit.
func (g *golden) quotaOp(a *args) Op {
	o := &SetQuota{Of: g.quotaOf(a.plain[0]), Grace: uint32(a.num("grace"))}
	for what, name := range inode.UsageNames {
		soft, hard, _ := strings.Cut(a.keys[name], ":")
		for _, limit := range []struct {
			text string
			bit  uint8
			to   *uint64
		}{{soft, SoftLimit(what), &o.Soft[what]}, {hard, HardLimit(what), &o.Hard[what]}} {
			if _, err := fmt.Sscan(limit.text, limit.to); err == nil {
				o.Limits |= limit.bit
			}
		}
	}
	return o
}

func (g *golden) quotaOf(name string) QuotaOf {
	kind, id, ok := strings.Cut(name, ":")
	if !ok {
		return QuotaOf{DirQuota, uint64(g.resolve(name))}
	}
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		g.t.Fatal(err)
	}
	return QuotaOf{QuotaKind(slices.Index(quotaKinds[:], kind)), n}
}

func (g *golden) quotas(b *strings.Builder) {
	for _, q := range g.s.Quotas() {
		fmt.Fprintf(b, "%s grace=%d", q.Of, q.Grace)
		used := g.s.Used(q.Of)
		for what, name := range inode.UsageNames {
			fmt.Fprintf(b, " %s=%d", name, used[what])
			if q.Limits&SoftLimit(what) != 0 {
				fmt.Fprintf(b, " soft=%d", q.Soft[what])
			}
			if q.Limits&HardLimit(what) != 0 {
				fmt.Fprintf(b, " hard=%d", q.Hard[what])
			}
			if since := q.Passed[what]; since != 0 {
				fmt.Fprintf(b, " passed=%ds", since/1e9)
			}
		}
		b.WriteByte('\n')
	}
}
