package placement

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
)

// come connects a server of ordinary size.
func come(p *Placement, now int64, id chunk.Server) error {
	return p.ServerUp(now, ServerInfo{ID: id, Total: 1 << 40, Free: 1 << 39})
}

// TestCrashLoop: a server that restarts faster than the sweep gets round, whatever
// it has told by then, takes nothing from others and is taken in again and again.
func TestCrashLoop(t *testing.T) {
	const chunks, restarts = 200, 5000
	for name, tells := range map[string]func(p *Placement, now int64, all []Copy){
		"nothing":  func(*Placement, int64, []Copy) {},
		"some":     func(p *Placement, now int64, all []Copy) { p.Report(now, 2, all[:10], false) },
		"all":      func(p *Placement, now int64, all []Copy) { p.Report(now, 2, all, true) },
		"all late": func(p *Placement, now int64, all []Copy) { p.Report(now, 2, nil, true); p.Report(now, 2, all, false) },
	} {
		t.Run(name, func(t *testing.T) {
			p := New(Config{Sweep: chunks / 20}, alike(chunks+1))
			p.Start(0, []chunk.Server{1, 2})
			var all []Copy
			for id := chunk.ID(1); id <= chunks; id++ {
				p.Load(id)
				all = append(all, Copy{Chunk: id, Version: 1})
			}
			for id := chunk.Server(1); id <= 2; id++ {
				if err := come(p, 0, id); err != nil {
					t.Fatal(err)
				}
				p.Report(0, id, all, true)
			}
			now, taken, row := second, 0, 0
			for range restarts {
				p.ServerDown(now, 2)
				now += second / 10
				p.Next(now)
				switch err := come(p, now, 2); status.CodeOf(err) {
				case status.OK:
					taken, row = taken+1, 0
					tells(p, now, all)
				case status.Again:
					if row++; row > 25 {
						t.Fatalf("refused %d times in a row: %v", row, err)
					}
				default:
					t.Fatal(err)
				}
			}
			if n := len(p.servers); n != 2 {
				t.Errorf("%d places are taken by 2 servers", n)
			}
			if taken < restarts/50 {
				t.Errorf("taken in %d times of %d", taken, restarts)
			}
			check(t, p)
			for come(p, now, 2) != nil {
				now += second / 10
				p.Next(now)
			}
			p.Report(now, 2, all[:chunks/2], true)
			for p.sweeping() {
				p.Next(now)
			}
			check(t, p)
			if m := p.Matrix(); m[2][2] != chunks/2 || m[2][1] != chunks/2 {
				t.Errorf("%d chunks have two copies and %d one, of %d", m[2][2], m[2][1], chunks)
			}
		})
	}
}

// TestFullTable: more servers than there are places are refused with words, until
// one is forgotten; servers that are away and have nothing make room by themselves.
func TestFullTable(t *testing.T) {
	p := New(Config{}, alike(2*MaxServers))
	var known []chunk.Server
	for id := chunk.Server(1); id <= MaxServers+500; id++ {
		known = append(known, id)
	}
	p.Start(0, known)
	for _, id := range known { // they come once, empty
		if err := come(p, 0, id); err != nil {
			t.Fatalf("server %d: %v", id, err)
		}
		p.ServerDown(0, id)
	}
	for range 2 { // all at once, and all again
		for id := chunk.Server(1); id <= MaxServers; id++ {
			if err := come(p, second, id); err != nil {
				t.Fatalf("server %d: %v", id, err)
			}
			p.Report(second, id, []Copy{{Chunk: chunk.ID(id), Version: 1}}, true)
		}
		for p.sweeping() {
			p.Next(second)
		}
		check(t, p)
	}
	if err := come(p, second, MaxServers+1); status.CodeOf(err) != status.Busy {
		t.Fatalf("one server too many: %v", err)
	}
	p.ServerDown(2*second, 7)
	if err := come(p, 2*second, MaxServers+1); status.CodeOf(err) != status.Busy {
		t.Fatalf("the place of a server with copies was given away: %v", err)
	}
	p.Forget(7)
	for p.sweeping() {
		p.Next(2 * second)
	}
	if err := come(p, 2*second, MaxServers+1); err != nil {
		t.Fatalf("after another was forgotten: %v", err)
	}
	check(t, p)
	if c := p.Copies(7); len(c) != 0 {
		t.Errorf("copies of a forgotten server: %+v", c)
	}
}

// TestMissingFrom: in parts of any length, chunks without copies are met once each.
func TestMissingFrom(t *testing.T) {
	p := New(Config{}, allWanted{})
	for id := chunk.ID(1); id <= 100; id++ {
		p.Load(id)
	}
	p.Load(7 | 1<<32) // its place is taken
	var seen []chunk.ID
	for at, parts := uint64(0), 0; at != 0 || parts == 0; parts++ {
		room := 4
		at = p.MissingFrom(at, 9, func(id chunk.ID) bool {
			seen = append(seen, id)
			room--
			return room > 0
		})
	}
	if len(seen) != 101 || !slices.IsSorted(seen[:100]) || seen[100] != 7|1<<32 {
		t.Errorf("missing: %v", seen)
	}
}

// allWanted has every chunk.
type allWanted struct{}

func (allWanted) Chunk(chunk.ID) (Want, bool) { return Want{Version: 1, Goal: 2}, true }
func (allWanted) Allocated(chunk.ID) bool     { return true }
