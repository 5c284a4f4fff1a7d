package data

import (
	"cmp"
	"testing"
	"time"

	"github.com/varvefs/varve/test/sim/seed"
)

// TestPauses bounds how long a fault holds a program up. The clock is the simulation's, so the bounds are tight, and
// hold on a busy machine.
func TestPauses(t *testing.T) {
	const slack = sessionLease / 2
	cutOff := func(w *world) { w.isolate(w.mounts[1].host, w.masters[0].host) }
	restart := func(w *world) { w.masters[0].end(); w.masters[0].start() }
	killServer := func(i int) func(*world) { return func(w *world) { w.kill(w.servers[i], func() {}) } }
	for name, c := range map[string]struct {
		least, most seed.Nanos
		faults      []func(*world)
	}{
		"silent reader":           {slack, sessionLease + slack, []func(*world){cutOff}},
		"restart":                 {0, slack, []func(*world){restart}},
		"restart without a mount": {sessionLease, sessionLease + slack, []func(*world){cutOff, restart}},
		"killed chunkserver 1":    {0, slack, []func(*world){killServer(0)}},
		"killed chunkserver 2":    {0, slack, []func(*world){killServer(1)}},
	} {
		t.Run(name, func(t *testing.T) {
			for n := range uint64(3) {
				pause, err := pauseAfter(n, c.faults)
				if t.Log(time.Duration(pause)); err != nil || pause < c.least || pause > c.most {
					t.Errorf("want %v to %v; error: %v", time.Duration(c.least), time.Duration(c.most), err)
				}
			}
		})
	}
}

// pauseAfter is the time that a mount needs after some faults to sync a file that it was writing, and one that another
// mount has read. It is negative if that never ends.
func pauseAfter(n uint64, faults []func(*world)) (pause seed.Nanos, err error) {
	w := &world{}
	pause = -1
	_, err = seed.Play(n, nil, func(r *seed.Run) {
		w.Run = r
		defer w.end()
		const never = 1 << 30
		w.plan = plan{
			age: 5000 * seed.Ms, masters: 1, servers: 3, files: 2, goal: 2, notes: true,
			hiccup: never, moment: never, crisis: never, pairs: never, copy: never, wrong: never,
		}
		w.startServers()
		writer, reader := w.newHost("writer").startMount(0), w.newHost("reader").startMount(1)
		w.mounts = []*mount{writer, reader}
		writer.Go(w.makeFiles)
		w.Pass(1500*seed.Ms, nil)
		change := func() {
			for _, ino := range w.files {
				f := writer.openFile(ino)
				if err := cmp.Or(f.write(0, 100, false), f.fsync(false)); err != nil {
					w.Failf("%v", err)
				}
			}
		}
		writer.Go(change)
		w.Pass(200*seed.Ms, nil)
		reader.Go(func() { _ = reader.openFile(w.files[1]).look(0, 100) })
		w.Pass(200*seed.Ms, nil)
		for _, fault := range faults {
			fault(w)
		}
		began := w.Now
		writer.Go(func() { change(); pause = w.Now - began })
		w.Pass(3*sessionLease, nil)
	})
	return pause, err
}
