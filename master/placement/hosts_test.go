package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/seeds"
)

// farm is servers 1, 2, ... on hosts, which carry out every order at once.
type farm struct {
	t     testing.TB
	f     *files
	p     *Placement
	now   int64
	hosts []string // by server, from 1
	free  []uint64
	has   map[chunk.ID][]chunk.Server
	made  map[chunk.ID]int // copies, by orders
}

const ample = 50 << 30

func newFarm(t testing.TB, seed uint64, hosts ...string) *farm {
	m := &farm{
		t: t, f: &files{chunks: map[chunk.ID]Want{}, next: 1}, hosts: append([]string{""}, hosts...),
		free: slices.Repeat([]uint64{ample}, len(hosts)+1), has: map[chunk.ID][]chunk.Server{}, made: map[chunk.ID]int{},
	}
	m.p = New(Config{Seed: seed}, m.f)
	for i := range hosts {
		m.up(chunk.Server(i + 1))
	}
	return m
}

func (m *farm) info(id chunk.Server) ServerInfo {
	return ServerInfo{ID: id, Total: 100 << 30, Free: m.free[id], Stripes: true}
}

func (m *farm) up(id chunk.Server) {
	if err := m.p.ServerUp(m.now, m.info(id)); err != nil {
		m.t.Fatal(err)
	}
	m.p.SetHost(id, m.hosts[id])
	var list []Copy
	for c := chunk.ID(1); c < m.f.next; c++ {
		if slices.Contains(m.has[c], id) {
			list = append(list, Copy{Chunk: c, Version: 1})
		}
	}
	m.p.Report(m.now, id, list, true)
}

func (m *farm) store(goal int, on ...chunk.Server) chunk.ID {
	id := m.f.next
	m.f.next++
	m.f.chunks[id], m.has[id] = Want{Version: 1, Min: 1, Goal: uint8(goal)}, on
	m.p.Load(id)
	m.p.Settle(id, on)
	return id
}

// width counts the hosts of servers.
func (m *farm) width(servers []chunk.Server) int {
	seen := map[string]bool{}
	for _, id := range servers {
		seen[m.hosts[id]] = true
	}
	return len(seen)
}

// pass lets seconds go by. No deletion may cost a chunk a copy or a host that its goal asks for.
func (m *farm) pass(seconds int) {
	m.t.Helper()
	for range 10 * seconds {
		if m.now += second / 10; m.now%second == 0 {
			for id := 1; id < len(m.hosts); id++ {
				m.p.Beat(m.now, m.info(chunk.Server(id)))
			}
		}
		for _, o := range m.p.Next(m.now) {
			if o.Kind == Rebuild {
				m.rebuild(o)
				continue
			}
			m.execute(o)
			m.p.Done(m.now, o.ID, status.OK)
		}
	}
	check(m.t, m.p)
}

func (m *farm) execute(o Order) {
	if o.Kind == Replicate {
		m.has[o.Chunk] = append(m.has[o.Chunk], o.Server)
		m.made[o.Chunk]++
	}
	for _, d := range o.Deletes {
		before, goal := m.has[d.Chunk], int(m.f.chunks[d.Chunk].Goal)
		after := slices.DeleteFunc(slices.Clone(before), func(id chunk.Server) bool { return id == o.Server })
		if len(after) < goal || m.width(after) < min(goal, m.width(before)) {
			m.t.Fatalf("chunk %d with goal %d was on %v and is on %v; hosts %q", d.Chunk, goal, before, after, m.hosts)
		}
		m.has[d.Chunk] = after
	}
}

// TestHostsProperty: in any cluster new chunks, and those that are repaired or lie anywhere, end on as many hosts as
// can be had, and no more copies are made than that takes.
func TestHostsProperty(t *testing.T) {
	for seed := range seeds.Of(t, 201) {
		hostsProperty(t, seed-1)
	}
}

func hostsProperty(t *testing.T, seed uint64) {
	rnd := rand.New(rand.NewPCG(seed, 11))
	hosts, kinds := make([]string, []int{2, 4, 6, 9, 100}[rnd.IntN(5)]), 1+rnd.IntN(5)
	var all []chunk.Server
	for i := range hosts {
		hosts[i], all = fmt.Sprint(min(rnd.IntN(kinds), rnd.IntN(kinds))), append(all, chunk.Server(i+1))
	}
	m := newFarm(t, seed, hosts...)
	needs := map[chunk.ID]int{}
	for range 30 {
		goal := 1 + rnd.IntN(min(5, len(all)))
		width := min(goal, m.width(all))
		set := m.p.Place(m.now, 1+rnd.IntN(goal), nil)
		set = append(set, m.p.Draw(m.now, Request{Copies: goal - len(set), With: set})...)
		if len(slices.Compact(slices.Sorted(slices.Values(set)))) != goal || m.width(set) != width {
			t.Fatalf("goal %d is placed on %v; hosts %q", goal, set, m.hosts)
		}
		m.store(goal, set...)

		rnd.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
		set = slices.Clone(all[:1+rnd.IntN(min(6, len(all)))])
		needs[m.store(goal, set...)] = max(0, goal-len(set), width-m.width(set))
	}
	m.pass(20)
	for id, on := range m.has {
		goal := int(m.f.chunks[id].Goal)
		if len(on) != goal || m.width(on) != min(goal, m.width(all)) || m.made[id] != needs[id] {
			t.Errorf("chunk %d with goal %d is on %v after %d copies, of %d needed; hosts %q", id, goal, on, m.made[id],
				needs[id], m.hosts)
		}
	}
	if st := m.p.Stats(); st.Queued > 0 || m.width(all) > 1 && m.p.OnOneHost() > 0 {
		t.Errorf("not at rest: %+v, %d on one host", st, m.p.OnOneHost())
	}
}

// TestBusyHostIsWaitedFor: more repairs than the other host takes at once, or has room for until its next beat.
func TestBusyHostIsWaitedFor(t *testing.T) {
	m := newFarm(t, 1, "a", "a", "b")
	m.free[3] = m.p.cfg.Reserve + 10*promise
	m.p.Beat(0, m.info(3))
	for range 50 {
		m.store(2, 1)
	}
	m.pass(10)
	for id, on := range m.has {
		if !slices.Equal(on, []chunk.Server{1, 3}) || m.made[id] != 1 {
			t.Fatalf("chunk %d is on %v after %d copies", id, on, m.made[id])
		}
	}
	for range 50 {
		if set := m.p.Place(m.now, 2, nil); m.width(set) != 2 {
			t.Fatalf("a new chunk is placed on %v", set)
		}
	}
}

func TestMoveWaitsForSickHost(t *testing.T) {
	m := newFarm(t, 1, "a", "a", "b")
	m.p.SetHealth(Health{Avoid: []chunk.Server{3}})
	id := m.store(2, 1, 2)
	if m.pass(30); m.made[id] != 0 || !m.p.Exposed(id) {
		t.Fatalf("the chunk is on %v", m.has[id])
	}
	m.p.SetHealth(Health{})
	if m.pass(2); m.width(m.has[id]) != 2 || m.p.Exposed(id) {
		t.Fatalf("the chunk is on %v", m.has[id])
	}
}

// TestDeleteKeepsHost: between the choice of an excess copy and the order, it has become the only one on another host.
func TestDeleteKeepsHost(t *testing.T) {
	m := newFarm(t, 1, "a", "a", "b", "c")
	m.free[4] = ample / 2
	m.p.Beat(0, m.info(4))
	m.p.servers[3].restDel = second
	id := m.store(2, 1, 3, 4)
	m.p.Next(0)
	m.has[id] = []chunk.Server{1, 2, 4}
	m.p.Lost(3, []chunk.ID{id})
	m.p.putCopy(m.p.table.at(uint32(id)), 1, Valid, false)
	m.p.Keep(3, 0) // for a sweep
	m.p.ServerDown(0, 3)
	if m.pass(3); m.width(m.has[id]) != 2 || m.made[id] != 0 {
		t.Errorf("the chunk is on %v after %d copies", m.has[id], m.made[id])
	}
}

func TestRunEndsWithNewHost(t *testing.T) {
	m := newFarm(t, 1, "a", "a", "b")
	m.p.ServerDown(0, 3)
	r := Request{Copies: 2, Run: new(Run)}
	first := m.p.Draw(0, r)
	if set := m.p.Draw(0, r); len(set) != 2 || !slices.Equal(set, first) {
		t.Fatalf("the run began on %v and goes on on %v", first, set)
	}
	m.up(3)
	if set := m.p.Draw(0, r); m.width(set) != 2 {
		t.Errorf("the run goes on on %v", set)
	}
}
