package chunks

import (
	"testing"
	"time"

	"github.com/varvefs/varve/wire"
)

// TestDiskSums: sums forget what is older than their time, also when nothing is told for long.
func TestDiskSums(t *testing.T) {
	var d diskLoad
	const every = 10 * time.Second
	at := 3*time.Hour + 7*time.Minute
	tell := func(span time.Duration) {
		for end := at + span; at < end; at += every {
			d.add(at, &loadCell{nanos: uint64(every), reads: wire.Calls{Count: 1, Bytes: 10, Nanos: 1e9, Longest: uint64(at)}})
		}
		d.turn(at - every)
	}
	within := func(what string, have float64, low, high time.Duration) {
		t.Helper()
		if have < low.Seconds() || have > high.Seconds() {
			t.Errorf("%s has %.0f s, not %v to %v", what, have, low, high)
		}
	}
	tell(50 * time.Hour)
	for i, want := range []time.Duration{time.Minute, time.Hour, 24 * time.Hour} {
		w := d.sum(i)
		within(want.String(), w.Seconds, want-loadSpans[i].cell, want)
		if w.Reads != uint64(w.Seconds/10) || w.ReadBytes != 10*w.Reads || w.ReadSeconds != float64(w.Reads) ||
			w.ReadLongest != (at-every).Seconds() || w.Writes != 0 {
			t.Errorf("%v: %+v", want, w)
		}
	}
	at += 2 * time.Hour
	d.turn(at)
	if m, h := d.sum(0), d.sum(1); m.Seconds != 0 || h.Reads != 0 {
		t.Errorf("after two hours of silence: %+v, %+v", m, h)
	}
	within("the day", d.sum(2).Seconds, 18*time.Hour, 23*time.Hour)
}
