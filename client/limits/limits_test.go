package limits

import (
	"math/rand/v2"
	"testing"

	"github.com/varvefs/varve/test/rig/seeds"
)

// TestMachines has the limits of some machines. Memory is what the process may use: half of what
// the host or its cgroup has.
func TestMachines(t *testing.T) {
	small := Limits{
		WriteBuffer: 64 * mib, Cache: 64 * mib, ReadAhead: 16 * mib, ReadAheadHDD: 48 * mib, Inodes: 32 * kib, Maps: 8 * mib, LentFiles: 256,
		ReadConns: 1, WriteConns: 1, Flying: 256, FlyingBytes: 16 * mib, Commits: 4, Surveys: 16,
	}
	usual := Limits{
		WriteBuffer: 512 * mib, Cache: 256 * mib, ReadAhead: 16 * mib, ReadAheadHDD: 192 * mib, Inodes: 256 * kib, Maps: 64 * mib, LentFiles: 4096,
		ReadConns: 1, WriteConns: 1, Flying: 256, FlyingBytes: 16 * mib, Commits: 4, Surveys: 16,
	}
	large := Limits{
		WriteBuffer: 8 * gib, Cache: 4 * gib, ReadAhead: 64 * mib, ReadAheadHDD: 1 * gib, Inodes: 4 * mib, Maps: 1 * gib, LentFiles: 32 * kib,
		ReadConns: 8, WriteConns: 4, Flying: 1024, FlyingBytes: 64 * mib, Commits: 16, Surveys: 64,
	}
	// All the cores of a large host, but a cgroup with little memory.
	narrow := small
	narrow.LentFiles, narrow.Flying, narrow.Commits, narrow.Surveys = 32*kib, 1024, 16, 64
	unknown := usual
	unknown.LentFiles = 256
	chosen := usual
	chosen.WriteBuffer, chosen.Cache, chosen.ReadAhead, chosen.Inodes = 3*gib, 32*mib, 8*mib, 10
	chosen.ReadAheadHDD = 24 * mib
	for _, c := range []struct {
		name  string
		m     Machine
		given Limits
		want  Limits
	}{
		{"1 core, 512 MiB", Machine{1, 256 * mib, 1024}, Limits{}, small},
		{"2 cores, 24 GiB", Machine{2, 12 * gib, 20000}, Limits{}, usual},
		{"64 cores, 512 GiB", Machine{64, 256 * gib, 512 * kib}, Limits{}, large},
		{"64 cores, 512 MiB", Machine{64, 256 * mib, 512 * kib}, Limits{}, narrow},
		{"an unknown machine", Machine{}, Limits{}, unknown},
		{"what somebody has chosen counts, as far as there is memory", Machine{2, 12 * gib, 20000},
			Limits{WriteBuffer: 16 * gib, Cache: 32 * mib, ReadAhead: 1 * gib, Inodes: 10}, chosen},
	} {
		if got := For(c.m, c.given); got != c.want {
			t.Errorf("%s:\n got %+v\nwant %+v", c.name, got, c.want)
		}
	}
}

// TestWithin: whatever the machine, and whatever somebody has chosen, the purposes together leave memory for
// requests in work, and descriptors for connections. With more of anything no limit is lower.
func TestWithin(t *testing.T) { seeds.Run(t, testWithin) }

func testWithin(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	for range 10000 {
		m := Machine{Cores: 1 + r.IntN(512), Memory: 64*mib + r.Int64N(1<<(27+r.IntN(16))), Files: 256 + r.Int64N(1<<(10+r.IntN(12)))}
		var given Limits
		if r.IntN(2) == 0 {
			given = Limits{WriteBuffer: r.Int64N(1 << 50), Cache: r.Int64N(1 << 50), ReadAhead: r.Int64N(1 << 50), Inodes: r.Int64N(1 << 50)}
		}
		l := For(m, given)
		if l.WriteBuffer+l.Cache+l.Maps+l.Inodes*kib > m.Memory*3/4 || l.LentFiles > m.Files/4 {
			t.Fatalf("%+v with %+v given: %+v", m, given, l)
		}
		more := For(Machine{m.Cores + r.IntN(64), m.Memory + r.Int64N(1<<40), m.Files + r.Int64N(1<<20)}, given)
		for _, rule := range rules {
			if a, b := *rule.limit(&l), *rule.limit(&more); a <= 0 || b < a {
				t.Fatalf("%+v with %+v given: %+v, and with more %+v", m, given, l, more)
			}
		}
	}
}
