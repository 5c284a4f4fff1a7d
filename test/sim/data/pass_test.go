package data

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/timeslice"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// ranks are programs on several mounts that write the next page of one file each.
type ranks struct {
	w       *world
	files   []*open
	pages   uint64
	running int
}

// newRanks lets the first n mounts share W on a file. The last of them has its first chunk.
func newRanks(w *world, n int) *ranks {
	w.passUntil("the files are made", func() bool { return len(w.files) > 0 })
	w.Calm = true // no disk or kernel stalls
	r := &ranks{w: w}
	for _, m := range w.mounts[:n] {
		r.files = append(r.files, m.openFile(w.files[0]))
	}
	for i := range 3 * n {
		w.step(i%n, func() { r.write(i % n) })
	}
	w.require(!slices.ContainsFunc(r.files, func(f *open) bool { return !f.caps.Shared() }), "W is shared")
	return r
}

func (r *ranks) write(rank int) {
	r.pages++
	r.w.must("write", r.files[rank].write((r.pages-1)*pageSize, pageSize, false))
}

func (r *ranks) start(mount int, program func()) {
	r.running++
	r.w.mounts[mount].Go(func() { program(); r.running-- })
}

func (r *ranks) wait() { r.w.passUntil("the programs end", func() bool { return r.running == 0 }) }

// lockstep has each rank write a page, and wait for all the others.
func (r *ranks) lockstep(rounds int) {
	for range rounds {
		for rank := range r.files {
			r.start(rank, func() { r.write(rank) })
		}
		r.wait()
	}
}

// A hand-over between ranks in lockstep takes one write to the replicas and one to the changelog, and no pause.
func TestPassCosts(t *testing.T) {
	playCalm(t, func(w *world) { w.plan.mounts = 4 }, func(w *world) {
		r := newRanks(w, 4)
		r.lockstep(30) // in which the mounts learn that waiting does not pay
		was, tally, logged, began := w.stats.Shared, w.tally, w.truth.index, w.Now
		r.lockstep(40)
		yields, passed := w.stats.Shared.Yields-was.Yields, w.stats.Shared.Passed-was.Passed
		leases, syncs, logs := w.tally.leases-tally.leases, w.tally.syncs-tally.syncs, int(w.truth.index-logged)
		each := (w.Now - began) / seed.Nanos(yields)
		t.Logf("%d hand-overs of %v: %d with a lease; %d Lease, %d Sync, %d writes of the changelog",
			yields, time.Duration(each), passed, leases, syncs, logs)
		if few := yields / 20; yields < 120 || passed < yields-few || leases+syncs > few || logs > yields+few || each > 2*seed.Ms {
			t.Error("a hand-over costs too much")
		}

		yields = w.stats.Shared.Yields
		for rank := range r.files {
			r.start(rank, func() {
				for range 100 {
					r.write(rank)
					w.Sleep(seed.Nanos(timeslice.IdleLeast) / 10)
				}
			})
		}
		if r.wait(); w.stats.Shared.Yields-yields > 30 {
			t.Errorf("without the barrier, 400 writes take %d hand-overs", w.stats.Shared.Yields-yields)
		}
	})
}

// A mount of 0.6.0 drops its pages only after its Commit, and takes no lease with a chunk.
func TestPassBesideOldMount(t *testing.T) {
	s := playCalm(t, func(w *world) { w.plan.mounts = 2 }, func(w *world) {
		w.mounts[1].host.lacks = wire.Release7
		w.mounts[1].kill()
		w.mounts[1] = w.mounts[1].host.startMount(1)
		newRanks(w, 2).lockstep(5)
	})
	if s.Shared.Yields < 5 || s.Shared.Passed != 0 {
		t.Errorf("%+v", s.Shared)
	}
}

// passSlowly has the second of two ranks pass a chunk to the first. It returns while the leader writes both entries.
func passSlowly(w *world, ask func(r *ranks)) (*ranks, *masterHost) {
	r := newRanks(w, 2)
	leader := w.masters[slices.IndexFunc(w.masters, func(h *masterHost) bool { return h.run.m.Ready() })]
	w.Pass(20*seed.Ms, nil)
	leader.run.slow = 100 * seed.Ms
	ask(r)
	w.passUntil("the Commit is being logged", func() bool { return r.files[1].data.Claimed() && leader.run.writing })
	w.After(10*seed.Ms, func() {})
	w.Pass(10*seed.Ms, nil)
	leader.run.slow = 0
	return r, leader
}

func firstWrites(r *ranks) { r.start(0, func() { r.write(0) }) }

// A lease of which its mount cannot be told is ended without a recovery, and all calls go on.
func TestPassThatFails(t *testing.T) {
	for name, meanwhile := range map[string]func(*world, *ranks, *masterHost){
		"read": func(w *world, r *ranks, _ *masterHost) { r.start(2, w.mounts[2].readAll) },
		"truncation": func(w *world, r *ranks, _ *masterHost) {
			r.start(2, func() {
				w.must("truncate", w.mounts[2].file(w.files[0]).set(wire.SetAttr{Valid: wire.SetSize, Size: 7}))
			})
		},
		"dead mount": func(w *world, r *ranks, _ *masterHost) {
			w.mounts[0].kill()
			w.Pass(sessionLease/2, nil) // it keeps W so long
			w.mounts[0], r.running = w.mounts[0].host.startMount(0), 0
		},
		"failover": func(w *world, r *ranks, leader *masterHost) {
			w.require(len(state.LeasesIn(w.truth.st, w.files[0])) == 1 && r.running == 1, "only the standbys have the lease")
			leader.end()
			w.After(seed.Ms, leader.start)
			r.start(1, func() { r.write(1) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			playCalm(t, func(w *world) {
				if w.plan.mounts = 3; name == "failover" {
					w.plan.masters = 3
				}
			}, func(w *world) {
				r, leader := passSlowly(w, firstWrites)
				meanwhile(w, r, leader)
				r.wait()
				w.step(2, w.mounts[2].readAll)
				if w.stats.Shared.Returned != 1 || w.tally.recoveries != 0 {
					w.Failf("%d leases were returned, and %d recovered", w.stats.Shared.Returned, w.tally.recoveries)
				}
			})
		})
	}
}

// A mount ends a lease that has come for a write that was not made after all.
func TestPassWithoutWrite(t *testing.T) {
	playCalm(t, func(w *world) { w.plan.mounts = 2 }, func(w *world) {
		r := newRanks(w, 2)
		f, passed := r.files[0], w.stats.Shared.Passed
		w.step(0, func() {
			w.must("enter", f.proto.EnterAt(forever, 0))
			f.proto.Leave(inode.W)
			f.unlock()
		})
		w.require(w.stats.Shared.Passed == passed+1, "the lease has come with the chunk")
		w.Pass(7000*seed.Ms, nil)
		if left := state.LeasesIn(w.truth.st, f.ino); len(left) > 0 || w.tally.recoveries != 0 {
			w.Failf("%d leases are left, and %d were recovered", len(left), w.tally.recoveries)
		}
	})
}

// The former owner is cut off before it hears that its chunk was passed on. It must not send the chunk's bytes again.
func TestPassByMountThatIsCutOff(t *testing.T) {
	playCalm(t, func(w *world) { w.plan.mounts = 2 }, func(w *world) {
		r, leader := passSlowly(w, func(r *ranks) {
			r.start(0, func() { w.must("write", r.files[0].write((r.pages-1)*pageSize, pageSize, false)) })
		})
		cutOff, other := r.files[1], r.files[0]
		cutOff.data.Changed(cutOff.m.now(), false) // as by a write to another chunk
		cutOff.unlock()
		w.isolate(cutOff.m.host, leader.host)
		r.wait()
		w.step(0, func() { _ = other.fsync(false); _ = other.look(0, pageSize) })
		w.mend()
		w.Pass(2*sessionLease, nil)
		w.require(w.stats.Shared.Lost == 1, "W is lost with unwritten data")
		if w.stats.Shared.Regained != 0 {
			w.Failf("its bytes have overwritten newer ones")
		}
	})
}
