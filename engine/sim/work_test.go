package sim_test

import (
	"testing"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
)

func TestWork(t *testing.T) {
	d := sim.New(sim.Config{Mode: sim.Manual})
	f := create(t, d, 1<<30)
	expect := func(what string, want sim.Work, do func()) {
		t.Helper()
		before := d.Work()
		do()
		d.Drain()
		got := d.Work().Since(before)
		if got.Seconds <= 0 {
			t.Errorf("%s took no time", what)
		}
		if got.Seconds = 0; got != want {
			t.Errorf("%s: %+v, want %+v", what, got, want)
		}
	}
	expect("writes that share a flush", sim.Work{Seeks: 1, Flushes: 1, BytesWritten: 10 * 4096}, func() {
		for i := range int64(10) {
			submit(f, engine.Write, 1, i*4096)
			d.Drain()
		}
		submit(f, engine.Sync, 0, 0)
	})
	expect("synced writes", sim.Work{Seeks: 10, Flushes: 10, BytesWritten: 10 * 4096}, func() {
		for i := range int64(10) {
			submit(f, engine.WriteSync, 1, i*4096)
			d.Drain()
		}
	})
	expect("reads backwards, together", sim.Work{Seeks: 1, BytesRead: 10 * 4096}, func() {
		for i := range int64(10) {
			submit(f, engine.Read, 0, (9-i)*4096)
		}
	})
	expect("reads backwards, one by one", sim.Work{Seeks: 10, BytesRead: 10 * 4096}, func() {
		for i := range int64(10) {
			must(t, f.ReadAt(aligned(0, 1), (9-i)*4096))
		}
	})
	expect("a discard", sim.Work{Seeks: 1, Flushes: 1, BytesWritten: 4096}, func() {
		must(t, f.(engine.Discarder).Discard(0, 1<<20))
	})
	d = d.Crash(sim.Newest)
	expect("two opens after a crash", sim.Work{Seeks: 1, BytesRead: 512}, func() {
		for range 2 {
			_, err := d.Open("f")
			must(t, err)
		}
	})
}
