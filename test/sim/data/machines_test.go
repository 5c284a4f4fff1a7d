package data

import (
	"testing"

	"github.com/varvefs/varve/test/sim/seed"
)

// TestMachines: without faults copies never share a machine. While one of two is off they do, and then they are moved.
func TestMachines(t *testing.T) {
	for n := range uint64(3) {
		w := &world{}
		_, err := seed.Play(n, nil, func(r *seed.Run) {
			w.Run = r
			defer w.end()
			const never = 1 << 30
			w.plan = plan{
				think: 20 * seed.Ms, age: 300 * seed.Ms, masters: 1, servers: 4, machines: 2, mounts: 2, files: 3,
				goal: 2, far: true, notes: true, copy: 40,
				hiccup: never, moment: never, crisis: never, pairs: never, wrong: never,
			}
			w.start()
			for range 30 {
				if w.Pass(100*seed.Ms, nil); w.crowded() != "" {
					w.Failf("%s", w.crowded())
				}
			}
			w.servers[0].cutPower()
			w.servers[2].cutPower()
			w.Pass(8000*seed.Ms, nil)
			if w.crowded() == "" {
				w.Failf("no chunk has got a second copy on the machine that is left")
			}
			w.servers[0].powerOn()
			w.servers[2].powerOn()
			w.finish()
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
