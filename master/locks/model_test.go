package locks

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

const modelBytes, modelOwners = 24, 6

// model has one cell for each owner and byte, and one queue that it searches from the start.
type model struct {
	cells   [modelOwners][modelBytes]Type
	waiting []Request
}

func (m *model) blockers(r *Request) (owners []uint64) {
	for o := range uint64(modelOwners) {
		cells := m.cells[o][r.Start : r.End+1]
		if o != r.Owner.Session && (slices.Contains(cells, Write) || r.Type == Write && slices.Contains(cells, Read)) {
			owners = append(owners, o)
		}
	}
	return owners
}

func (m *model) waitsFor(r *Request, asker uint64, seen map[uint64]bool) bool {
	return slices.ContainsFunc(m.blockers(r), func(o uint64) bool {
		first := !seen[o]
		seen[o] = true
		return o == asker || first && slices.ContainsFunc(m.waiting, func(w Request) bool {
			return w.Owner.Session == o && m.waitsFor(&w, asker, seen)
		})
	})
}

func (m *model) set(r Request) (_ status.Code, woken []Woken) {
	if r.Type != Free && m.blockers(&r) != nil {
		if m.waitsFor(&r, r.Owner.Session, map[uint64]bool{}) {
			return status.Deadlock, nil
		}
		m.waiting = append(m.waiting, r)
		return status.Again, nil
	}
	for {
		for b := r.Start; b <= r.End; b++ {
			m.cells[r.Owner.Session][b] = r.Type
		}
		i := slices.IndexFunc(m.waiting, func(w Request) bool { return m.blockers(&w) == nil })
		if i < 0 {
			return status.OK, woken
		}
		r = m.waiting[i]
		m.waiting, woken = slices.Delete(m.waiting, i, i+1), append(woken, Woken{r.Tag, status.OK})
	}
}

func (m *model) closeSession(o uint64) (woken []Woken) {
	m.waiting = slices.DeleteFunc(m.waiting, func(w Request) bool {
		if w.Owner.Session == o {
			woken = append(woken, Woken{w.Tag, status.Interrupted})
		}
		return w.Owner.Session == o
	})
	_, granted := m.set(posix(o, Free, 0, modelBytes-1))
	return append(woken, granted...)
}

func TestWaitersAgainstModel(t *testing.T) {
	for seed := range seeds.Of(t, 100) {
		rnd, tab, m := rand.New(rand.NewPCG(seed, 0)), New(), model{}
		for o := range uint64(modelOwners) {
			m.closeSession(o)
		}
		size := 1 + seed%modelBytes
		for step := range uint64(400) {
			o, start := rnd.Uint64N(modelOwners), rnd.Uint64N(size)
			if rnd.IntN(12) == 0 {
				if got, want := tab.CloseSession(o), m.closeSession(o); !slices.Equal(got, want) {
					t.Fatalf("seed %d, step %d: the end of a session wakes %v, want %v", seed, step, got, want)
				}
			}
			r := waiting(posix(o, Type(rnd.IntN(3)), start, start+rnd.Uint64N(size-start)), step)
			r.Tenant = "all"
			code, woken := tab.Set(r)
			if want, wanted := m.set(r); code != want || !slices.Equal(woken, wanted) {
				t.Fatalf("seed %d, step %d: %v and %v, want %v and %v", seed, step, code, woken, want, wanted)
			}
			if counted := tab.tenants["all"].count; counted != tab.held+len(m.waiting) {
				t.Fatalf("seed %d, step %d: the tenant counts %d", seed, step, counted)
			}
		}
		for o := range uint64(modelOwners) {
			tab.CloseSession(o)
		}
		if tab.held+tab.waiting+tab.Files()+len(tab.waits)+len(tab.sessions)+len(tab.tenants) != 0 {
			t.Fatalf("seed %d: left over: %+v", seed, tab)
		}
	}
}
