package mirror

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/internal/mirror/verify"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

// pair is a directory and its mirror.
type pair struct {
	t        *testing.T
	rng      *rand.Rand
	from, to site
	base     *wire.SnapInfo      // at the source
	received map[string][]string // the path of a snapshot -> what its source had
}

// TestAtRandom mirrors random changes while processes of both sites are killed. Then the sites change roles.
func TestAtRandom(t *testing.T) {
	t.Parallel()
	a, b := newSite(t), newSite(t)
	for seed := range seeds.Of(t, seeds.Count(1, 20)) {
		name := fmt.Sprint(seed)
		p := pair{t, rand.New(rand.NewPCG(seed, 0)), a.mkdir(t, name), b.mkdir(t, name), nil, map[string][]string{}}
		if seed%2 == 1 {
			oneOf(p.rng, p.from, p.to).code(t)
		}
		check(t, receive.Set(t.Context(), p.to.Dir, wire.MirrorSettings{}))
		outside := a.mkdir(t, name+"-outside").path
		for round := range 3 {
			change(t, p.rng, 70, p.from.path, p.from.path, p.from.path, outside)
			p.mirror(fmt.Sprint("a", round))
		}
		removeAll(t, outside) // a mirror has no hard links to the outside
		p.failOver()
		for round := range 2 {
			change(t, p.rng, 40, p.from.path)
			p.mirror(fmt.Sprint("b", round))
		}
		for path, want := range p.received {
			equal(t, path, want)
		}
	}
}

// attempt starts a transfer, and kills the victim in the middle of it.
func (p *pair) attempt(snap *wire.SnapInfo, victim string) (killed bool) {
	x := transfer{Base: p.base, Snap: snap, Anew: p.rng.IntN(3) == 0, Item: 1 + p.rng.IntN(80)}
	c, server := oneOf(p.rng, p.from, p.to).cluster, p.rng.IntN(3)
	delay := time.Duration(p.rng.Int64N(int64(oneOf(p.rng, 1, 20*time.Millisecond, 200*time.Millisecond))))
	killed = x.spawn(p.t, p.from, p.to, func(process *os.Process) {
		switch time.Sleep(delay); victim {
		case "transfer":
			_ = process.Kill() // the process may have ended
		case "master":
			c.KillMaster()
			c.StartMaster()
		case "chunkserver":
			c.KillServer(server)
			c.StartServer(server)
		}
		c.AwaitServers(3)
	})
	p.t.Logf("%s: %s at item %d; cut off: %v", snap.Name, victim, x.Item, killed)
	return killed
}

// shown checks that the readers of the mirror see one of the source's snapshots.
func (p *pair) shown(snap *wire.SnapInfo, want []string) {
	newest := p.to.newest(p.t)
	if newest == nil {
		if names, err := os.ReadDir(p.to.path); len(names) > 0 || err != nil {
			p.t.Fatalf("before its first snapshot the mirror has %v, %v", names, err)
		}
		return
	}
	if newest.UUID == snap.UUID {
		p.base, p.received[p.to.pathIn(newest)] = snap, want
	}
	if want := p.received[p.to.pathIn(newest)]; want != nil {
		equal(p.t, p.to.path, want)
	}
}

func (p *pair) mirror(name string) {
	want, snap := describe(p.t, p.from.path), p.from.snap(p.t, name)
	change(p.t, p.rng, 5, p.from.path)
	for p.base != snap {
		killed := p.attempt(snap, oneOf(p.rng, "transfer", "transfer", "transfer", "master", "chunkserver"))
		if p.shown(snap, want); !killed && p.base != snap {
			p.t.Fatalf("%s has not arrived", name)
		}
	}
	_, err := verify.Compare(p.t.Context(), p.from.in(snap), p.to.in(p.to.newest(p.t)), verify.Options{Sample: 1},
		func(d verify.Difference) { p.t.Errorf("verify finds %+v", d) })
	check(p.t, err)
}

// failOver promotes the mirror in the middle of a transfer, and makes the source its mirror.
func (p *pair) failOver() {
	t, ctx := p.t, p.t.Context()
	change(t, p.rng, 40, p.from.path)
	want, snap := describe(t, p.from.path), p.from.snap(t, "last")
	p.attempt(snap, "transfer")
	p.shown(snap, want)
	p.base = p.to.newest(t)
	target, err := receive.Claim(ctx, p.to.Dir, true)
	check(t, err)
	check(t, target.Promote(ctx, 0))
	equal(t, p.to.path, p.received[p.to.pathIn(p.base)])

	change(t, p.rng, 20, p.from.path)
	p.from, p.to, want = p.to, p.from, describe(t, p.from.path)
	check(t, receive.Set(ctx, p.to.Dir, wire.MirrorSettings{}))
	p.received[p.to.pathIn(p.to.newest(t))] = want
}
