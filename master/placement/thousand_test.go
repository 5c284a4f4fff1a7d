package placement

import (
	"fmt"
	"testing"

	"github.com/varvefs/varve/chunk"
)

// thousand has 1,000 servers, four on each host, and 200,000 chunks.
func thousand(b *testing.B) *Placement {
	const servers, chunks = 1000, 200_000
	p := New(Config{}, alike(chunks+1))
	for s := range servers {
		id := chunk.Server(s + 1)
		if err := p.ServerUp(0, ServerInfo{ID: id, Total: 1 << 50, Free: 1 << 49}); err != nil {
			b.Fatal(err)
		}
		p.SetHost(id, fmt.Sprint(s/4))
		var list []Copy
		for c := s % (servers / 2); c < chunks; c += servers / 2 {
			list = append(list, Copy{Chunk: chunk.ID(c + 1), Version: 1})
		}
		p.Report(0, id, list, true)
	}
	for p.sweeping() || p.Stats().Queued > 0 {
		p.Next(1)
	}
	return p
}

func BenchmarkThousandPlace(b *testing.B) {
	p := thousand(b)
	for b.Loop() {
		p.Place(second, 2, nil)
	}
}

func BenchmarkThousandTarget(b *testing.B) {
	p := thousand(b)
	s := p.table.at(1)
	v := p.survey(second, s)
	q := search{p: p, now: second, slot: s, survey: &v, pol: p.layout.policyIn(s)}
	q.held = q.pol.held(s, new(sites))
	for b.Loop() {
		q.target()
	}
}

// BenchmarkThousandSweep looks at all chunks.
func BenchmarkThousandSweep(b *testing.B) {
	p := thousand(b)
	for b.Loop() {
		p.startSweep()
		p.sweep()
	}
}
