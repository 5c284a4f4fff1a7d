package placement

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/data/class"
)

// withServers has servers 1, 2, ... with so many TiB free.
func withServers(t *testing.T, free ...uint64) (p *Placement, beat func()) {
	t.Helper()
	p = New(Config{Seed: 1}, nil)
	info := func(i int) ServerInfo {
		return ServerInfo{ID: chunk.Server(i + 1), Total: 20 << 40, Free: free[i] << 40}
	}
	for i := range free {
		if err := p.ServerUp(0, info(i)); err != nil {
			t.Fatal(err)
		}
	}
	return p, func() {
		for i := range free {
			p.Beat(0, info(i))
		}
	}
}

func TestStreamsGetDifferentServers(t *testing.T) {
	p, _ := withServers(t, 1, 1, 1)
	var got [4]int
	for range 9 {
		for _, id := range p.Place(0, 2, nil) {
			got[id]++
		}
	}
	if got != [4]int{0, 6, 6, 6} {
		t.Errorf("copies by server: %v", got[1:])
	}
}

func TestDataPartsTakeTurns(t *testing.T) {
	for _, servers := range []int{6, 9, 24} {
		p, _ := withServers(t, slices.Repeat([]uint64{1}, servers)...)
		data, all := make([]int, servers), make([]int, servers)
		for range 3 * servers {
			for _, to := range p.Stripes().Draw(0, class.MustParse("ec(4,2)"), nil) {
				data[to.Server-1] += count(to.Part < 4)
				all[to.Server-1]++
			}
		}
		if slices.Max(data) > 13 || slices.Min(data) < 11 || slices.Max(all) > 19 {
			t.Errorf("parts by server: %v, with data: %v", all, data)
		}
	}
}

func TestNextChunkGoesElsewhere(t *testing.T) {
	p, beat := withServers(t, 1, 1, 1, 1, 1, 1)
	var last []chunk.Server
	for i := range 200 {
		for range 50 { // the load is forgotten
			beat()
		}
		set := p.Draw(0, Request{Copies: 2, Beside: last})
		if slices.Contains(last, set[0]) || slices.Contains(last, set[1]) {
			t.Fatalf("chunk %d is on %v, the one before on %v", i, set, last)
		}
		last = set
	}
}

// TestDrawFollowsSpace: idle or busy, servers get chunks by their free space.
func TestDrawFollowsSpace(t *testing.T) {
	for _, beats := range []int{0, 50} {
		p, beat := withServers(t, 1, 2, 7)
		var got [4]int
		for range 2000 {
			got[p.Place(0, 1, nil)[0]]++
			for range beats {
				beat()
			}
		}
		for i, want := range []int{200, 400, 1400} {
			if n := got[i+1]; n < want-60 || n > want+60 {
				t.Errorf("%d beats between chunks: %v", beats, got[1:])
			}
		}
	}
}

func TestDrawAvoidsQueue(t *testing.T) {
	p, _ := withServers(t, 1, 1, 1)
	p.SetQueued(2, 5*queuedChunk)
	for range 4 {
		if set := p.Place(0, 2, nil); slices.Contains(set, 2) {
			t.Fatalf("got %v", set)
		}
	}
}

func TestRunOfSmallFiles(t *testing.T) {
	for name, end := range map[string]func(p *Placement, r *Request, first chunk.Server) (now int64){
		"pause":    func(*Placement, *Request, chunk.Server) int64 { return runPause + 1 },
		"length":   func(_ *Placement, r *Request, _ chunk.Server) int64 { r.Run.files = runFiles; return 0 },
		"excluded": func(_ *Placement, r *Request, id chunk.Server) int64 { r.Exclude = []chunk.Server{id}; return 0 },
		"down":     func(p *Placement, _ *Request, id chunk.Server) int64 { p.ServerDown(0, id); return 0 },
		"full": func(p *Placement, _ *Request, id chunk.Server) int64 {
			p.Beat(0, ServerInfo{ID: id, Free: 1 << 21})
			return 0
		},
		"sick": func(p *Placement, _ *Request, id chunk.Server) int64 {
			p.SetHealth(Health{Ailing: []chunk.Server{id}})
			return 0
		},
	} {
		p, _ := withServers(t, 1, 1, 1, 1, 1, 1)
		r := Request{Copies: 2, Run: new(Run)}
		first := p.Draw(0, r)
		for range 100 {
			if set := p.Draw(0, r); !slices.Equal(set, first) {
				t.Fatalf("the run began on %v and goes on on %v", first, set)
			}
		}
		now := end(p, &r, first[0])
		if set := p.Draw(now, r); len(set) != 2 || slices.Contains(set, first[0]) {
			t.Errorf("%s: the run began on %v and goes on on %v", name, first, set)
		}
	}
}
