package caps

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig/seeds"
)

const (
	r = inode.R
	w = inode.W
	d = inode.D
)

// model is a table that is simple and slow: what each session holds, the inodes granted longest ago first.
type model map[uint64]*modelSession

type modelSession struct {
	held  map[inode.Ino]inode.Rights
	order []inode.Ino
}

func (m model) others(ino inode.Ino, but uint64) (sum inode.Rights) {
	for id, s := range m {
		if id != but {
			sum |= s.held[ino]
		}
	}
	return sum
}

func (s *modelSession) add(ino inode.Ino, more inode.Rights) {
	s.held[ino] |= more
	s.order = append(slices.DeleteFunc(s.order, func(o inode.Ino) bool { return o == ino }), ino)
}

func (s *modelSession) keep(ino inode.Ino, mask inode.Rights) {
	if s.held[ino]&^mask&w != 0 {
		s.add(ino, 0) // what is left of W counts as granted now
	}
	if s.held[ino] &= mask; s.held[ino] == 0 {
		delete(s.held, ino)
		s.order = slices.DeleteFunc(s.order, func(o inode.Ino) bool { return o == ino })
	}
}

// compare looks at all that a table tells.
func compare(t *testing.T, table *Table, m model, inos inode.Ino) {
	t.Helper()
	n := 0
	for id := range uint64(max(6, len(m)) + 1) {
		s := m[id]
		if s == nil {
			s = &modelSession{}
		}
		n += len(s.held)
		if got := table.LenOf(id); got != len(s.held) {
			t.Fatalf("session %d holds %d, want %d", id, got, len(s.held))
		}
		written := slices.DeleteFunc(slices.Clone(s.order), func(ino inode.Ino) bool { return s.held[ino]&w == 0 })
		if got := slices.Collect(table.Written(id)); !slices.Equal(got, written) {
			t.Fatalf("session %d writes %v, want %v", id, got, written)
		}
		if m[id] != nil {
			want := slices.DeleteFunc(slices.Clone(s.order), func(ino inode.Ino) bool { return s.held[ino]&w != 0 })
			if got := table.Surplus(id, 0, 1000); len(s.order) < 1000 && !slices.Equal(got, want) {
				t.Fatalf("session %d, the oldest first: %v, want %v", id, got, want)
			}
		}
		for ino := range inos {
			if got := table.Held(ino, id); got != s.held[ino] {
				t.Fatalf("session %d on inode %d: %v, want %v", id, ino, got, s.held[ino])
			}
			if got, want := table.Others(ino, id), m.others(ino, id); got != want {
				t.Fatalf("others than %d on inode %d: %v, want %v", id, ino, got, want)
			}
			want := map[uint64]inode.Rights{}
			for other, s := range m {
				if other != id && s.held[ino]&(r|w) != 0 {
					want[other] = s.held[ino]
				}
			}
			got := map[uint64]inode.Rights{}
			for _, h := range table.Holders(nil, ino, id, r|w) {
				got[h.Session] = h.Held
			}
			if !maps.Equal(got, want) {
				t.Fatalf("holders of R or W on inode %d but %d: %v, want %v", ino, id, got, want)
			}
		}
	}
	met := 0
	for at := uint32(0); ; {
		at = table.Each(at, 5, func(ino inode.Ino, id uint64, held inode.Rights) {
			if met++; m[id].held[ino] != held {
				t.Fatalf("session %d on inode %d: %v was met", id, ino, held)
			}
		})
		if at == 0 {
			break
		}
	}
	if table.Len() != n || met != n {
		t.Fatalf("%d are held, want %d", table.Len(), n)
	}
}

func TestTableIsLikeItsModel(t *testing.T) { seeds.Run(t, testTableIsLikeItsModel) }

// TestCrowdIsLikeItsModel has the holders of one inode grow beyond maxWalk and shrink again, many times.
func TestCrowdIsLikeItsModel(t *testing.T) {
	seeds.Run(t, func(t *testing.T, seed uint64) {
		rng := rand.New(rand.NewPCG(seed, 0))
		table, m := New(), model{}
		const sessions = 2 * maxWalk
		for id := uint64(1); id <= sessions; id++ {
			table.Join(id)
			m[id] = &modelSession{held: map[inode.Ino]inode.Rights{}}
		}
		for step := range 1000 {
			id, some := 1+rng.Uint64N(sessions), r
			if rng.IntN(sessions) == 0 { // so that often one session alone holds W or D
				some = inode.Rights(rng.Uint32()) & All
			}
			if step%100 < 50 && some != 0 {
				table.Add(0, id, some)
				m[id].add(0, some)
			} else {
				some *= inode.Rights(step % 2)
				table.Keep(0, id, some)
				m[id].keep(0, some)
			}
			compare(t, table, m, 1)
			if indexed := len(table.crowds) > 0; indexed != (table.Len() > maxWalk) {
				t.Fatalf("%d holders, indexed: %v", table.Len(), indexed)
			}
		}
	})
}

func testTableIsLikeItsModel(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 0))
	table, m := New(), model{}
	const inos = 12
	for range 3000 {
		id, ino, some := 1+rng.Uint64N(6), inode.Ino(rng.Uint64N(inos)), inode.Rights(rng.Uint32())&All
		s := m[id]
		if s == nil {
			table.Join(id)
			m[id] = &modelSession{held: map[inode.Ino]inode.Rights{}}
			continue
		}
		switch rng.IntN(20) {
		case 0:
			table.Leave(id)
			delete(m, id)
		case 1:
			table.Forget(ino)
			for _, s := range m {
				s.keep(ino, 0)
			}
		case 2:
			table.KeepOnly(id, func(ino inode.Ino, held inode.Rights) inode.Rights { return held & some * inode.Rights(ino%2) })
			for _, ino := range slices.Clone(s.order) {
				s.keep(ino, s.held[ino]&some*inode.Rights(ino%2))
			}
		case 3, 4, 5, 6, 7:
			table.Keep(ino, id, some)
			s.keep(ino, some)
		default:
			if got := table.Grant(ino, id, some); got != 0 {
				s.add(ino, got)
			}
		}
		compare(t, table, m, inos)
	}
}

func TestGrantIsInNobodysWay(t *testing.T) {
	for _, c := range []struct{ others, want, got inode.Rights }{
		{0, All, All},
		{r, All, r | d},
		{d, All, r | d},
		{r | d, w, 0},
		{w, All, d},
		{w, r, 0},
		{All, d, d},
	} {
		table := New()
		table.Join(1)
		table.Join(2)
		table.Add(5, 1, c.others)
		if got := table.Grant(5, 2, c.want); got != c.got || table.Held(5, 2) != c.got {
			t.Errorf("beside %v, of %v: granted %v, want %v", c.others, c.want, got, c.got)
		}
	}
}

// sent is what Send hands out, by session; away cannot be reached.
func sent(table *Table, most int, away ...uint64) map[uint64][][]*Revocation {
	all := map[uint64][][]*Revocation{}
	table.Send(most, 0, func(id uint64, list []*Revocation) bool {
		if slices.Contains(away, id) {
			return false
		}
		all[id] = append(all[id], list)
		return true
	})
	return all
}

func TestRevocation(t *testing.T) {
	table := New()
	table.Join(1)
	table.Add(5, 1, All)
	answers := 0
	after := func() { answers++ }
	if !table.Revoke(5, 1, r|d, 0, after) || table.Revoke(5, 1, r, 0, after) {
		t.Fatal("what has not left is not joined")
	}
	if table.Holds(5, 1) != r || table.Held(5, 1) != All || !table.Revoking(5, 1) {
		t.Fatalf("while it is revoked: %v of %v", table.Holds(5, 1), table.Held(5, 1))
	}
	list := sent(table, 10)[1]
	if len(list) != 1 || len(list[0]) != 1 || list[0][0].Keep != r {
		t.Fatalf("sent: %+v", list)
	}
	if table.Revoke(5, 1, r|w, 0, after) {
		t.Fatal("asked again for less than is on its way")
	}
	if !table.Revoke(5, 1, 0, 0, after) {
		t.Fatal("not asked for more than is on its way")
	}
	table.Answered(1, list[0][0])
	if answers != 3 || table.Held(5, 1) != r || table.Holds(5, 1) != 0 {
		t.Fatalf("after the first answer: %d heard of it, %v held, %v to be told", answers, table.Held(5, 1), table.Holds(5, 1))
	}
	table.Answered(1, sent(table, 10)[1][0][0])
	if answers != 4 || table.Held(5, 1) != 0 || table.Revoking(5, 1) {
		t.Fatalf("after the second answer: %d heard of it, %v held", answers, table.Held(5, 1))
	}
}

func TestNamesAreRevokedTogether(t *testing.T) {
	table := New()
	table.Join(1)
	table.Add(5, 1, r|d)
	if !table.RevokeName(5, "a", 1, 0, nil) || table.RevokeName(5, "b", 1, 0, nil) {
		t.Fatal("two names are not one item")
	}
	list := sent(table, 10)[1][0]
	if len(list) != 1 || !slices.Equal(list[0].Names, []string{"a", "b"}) || table.Holds(5, 1) != r|d {
		t.Fatalf("sent: %+v, held %v", list, table.Holds(5, 1))
	}
	if !table.RevokeName(5, "c", 1, 0, nil) {
		t.Fatal("a name joins what has left")
	}
	if !table.Revoke(5, 1, r, 0, nil) || table.RevokeName(5, "e", 1, 0, nil) {
		t.Fatal("a name is told although D itself is revoked")
	}
	table.Answered(1, list[0])
	if table.Held(5, 1) != r|d {
		t.Fatalf("names took capabilities: %v are left", table.Held(5, 1))
	}
}

func TestSendAndEndAll(t *testing.T) {
	table := New()
	table.Join(1)
	table.Join(2)
	for ino := inode.Ino(9); ino > 0; ino-- {
		table.Add(ino, 1, r)
		table.Add(ino, 2, r)
		table.Revoke(ino, 1, 0, 100, nil)
		table.Revoke(ino, 2, 0, 100, nil)
	}
	got := sent(table, 4, 2)
	if len(got[1]) != 3 || len(got[1][0]) != 4 || len(got[1][2]) != 1 || len(got[2]) != 0 {
		t.Fatalf("sent: %v", got)
	}
	if _, waited := table.Longest(1, 150); waited != 150 {
		t.Errorf("what left at 0 has waited for %d at 150", waited)
	}
	if _, waited := table.Longest(2, 150); waited != 50 {
		t.Errorf("what was made at 100 and has not left has waited for %d at 150", waited)
	}
	var order []inode.Ino
	table.EndAll(2, func(r *Revocation) { order = append(order, r.Ino) })
	if len(order) != 9 || !slices.IsSorted(order) || table.Revoking(1, 2) {
		t.Errorf("ended in the order %v", order)
	}
	if got := sent(table, 4); len(got) != 0 {
		t.Errorf("sent after the end: %v", got)
	}
	table.Leave(1)
	table.Answered(1, got[1][0][0]) // it was on its way
}

func TestSurplus(t *testing.T) {
	table := New()
	table.Join(1)
	for ino := inode.Ino(1); ino <= 10; ino++ {
		table.Add(ino, 1, r)
	}
	table.Add(1, 1, r) // the youngest
	table.Add(3, 1, w)
	table.Add(2, 1, r)
	table.Revoke(5, 1, 0, 0, nil)
	if got := table.Surplus(1, 10, 100); got != nil {
		t.Errorf("no more than the limit: %v", got)
	}
	if got := table.Surplus(1, 6, 100); !slices.Equal(got, []inode.Ino{4, 6, 7, 8}) {
		t.Errorf("4 too many: %v", got)
	}
	if got := table.Surplus(1, 6, 2); !slices.Equal(got, []inode.Ino{4}) {
		t.Errorf("at most 2 are looked at: %v", got)
	}
}

func TestScanOutlastsChanges(t *testing.T) {
	table := New()
	table.Join(1)
	for ino := inode.Ino(1); ino <= 7; ino++ {
		table.Add(ino, 1, r)
	}
	table.StartScan(1)
	got := table.Scan(1, 2)
	table.Keep(3, 1, 0) // the next one
	table.Add(4, 1, w)
	table.Add(5, 1, r)
	if got = append(got, table.Scan(1, 9)...); !slices.Equal(got, []inode.Ino{1, 2, 6, 7, 5}) {
		t.Errorf("it meets %v", got)
	}
}

func TestContended(t *testing.T) {
	c := NewContended()
	const ms = 1e6
	for _, step := range []struct {
		session uint64
		at      int64
		is      bool
		inRow   uint32
	}{
		{1, 0, false, 1},
		{1, 10 * ms, false, 2},
		{2, 1010 * ms, false, 1}, // a second after the other
		{1, 1020 * ms, true, 1},
		{1, 2019 * ms, true, 2},
		{1, 2020 * ms, false, 3},
	} {
		if got := c.Changed(7, step.session, step.at); got != step.is || c.Is(7, step.at) != step.is || c.InRow(7, step.session) != step.inRow {
			t.Errorf("at %d ms: %v, %d in a row", step.at/ms, got, c.InRow(7, step.session))
		}
	}
	if c.Is(8, 1020*ms) || c.InRow(7, 2) != 0 {
		t.Error("it knows more than it was told")
	}
}

// TestFewChangesInALargeDirectory do not cost the holders of D all its names.
func TestFewChangesInALargeDirectory(t *testing.T) {
	c := NewContended()
	for _, began := range []int64{0, 10 * inode.ContendedFor} {
		c.Changed(1, 1, began)
		for i := range uint64(20) {
			if !c.Changed(1, 2+i%2, began+1) || !c.Outweighs(1, 10) || c.Outweighs(1, 1000) != (i >= 15) {
				t.Errorf("change %d", i)
			}
		}
	}
}

func TestLookupsEndContention(t *testing.T) {
	const quietAfter = 32
	c := NewContended()
	c.Changed(7, 1, 1)
	for range 3 {
		c.Changed(7, 2, 2)
		for session := range uint64(10 * quietAfter) { // a crowd in which each looks once
			if !c.Looked(7, session, 3) {
				t.Fatal("the contention has ended")
			}
		}
	}
	c.Changed(7, 1, 4)
	for i := 1; i <= quietAfter; i++ {
		if c.Looked(7, 3, 5) != (i < quietAfter) {
			t.Fatalf("lookup %d is misjudged", i)
		}
	}
	if c.Is(7, 6) || !c.Changed(7, 2, 7) {
		t.Error("it is still contended, or not again")
	}
}
