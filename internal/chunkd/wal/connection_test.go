package wal

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/raw"
	"github.com/varvefs/varve/engine/sim"
)

func mustCreate(t *testing.T, d *Device, disk uint64) *Log {
	t.Helper()
	l, err := d.Create(disk, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestSlowRecords(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		pattern []time.Duration // of the records, again and again for a minute
		slow    bool
	}{
		"two writes a second":    {[]time.Duration{500 * ms}, true},
		"just slow":              {[]time.Duration{SlowWrite}, true},
		"as fast as a hard disk": {[]time.Duration{30 * ms}, false},
		"pauses":                 {[]time.Duration{9 * time.Second, 200 * ms, ms}, false},
		"busy":                   {[]time.Duration{300 * ms, 300 * ms, 300 * ms, 300 * ms, 300 * ms, 300 * ms, 300 * ms, 300 * ms, 50 * ms}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := mustCreate(t, New(sim.New(sim.Config{}), MinSize), 1)
			began := time.Now()
			for i := 0; time.Since(began) < time.Minute && l.Err() == nil; i++ {
				op, _ := l.Begin(1, 0, func([]byte) {})
				time.Sleep(c.pattern[i%len(c.pattern)])
				if l.Release(1); l.End(op) != nil {
					t.Fatal(op.Err)
				}
			}
			if errors.Is(l.Err(), ErrSlow) != c.slow || c.slow && time.Since(began) != slowFor {
				t.Errorf("%s: after %v the log has the error %v", name, time.Since(began), l.Err())
			}
		})
	}
}

func TestDeletedLogIsNoticed(t *testing.T) {
	disk := sim.New(sim.Config{})
	d := New(disk, MinSize)
	closed, open := mustCreate(t, d, 1), mustCreate(t, d, 2)
	closed.Forget()
	if err := closed.Close(false); err != nil {
		t.Fatal(err)
	}
	if d.Check(); d.Err() != nil {
		t.Fatal(d.Err())
	}
	if err := disk.Remove(open.File().Name()); err != nil {
		t.Fatal(err)
	}
	if d.Check(); !errors.Is(open.Err(), ErrDeleted) {
		t.Errorf("the log has the error %v", open.Err())
	}
}

// TestLateCloseSparesTheNextLog: a disk is taken out while a record hangs, and is put back.
func TestLateCloseSparesTheNextLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := sim.New(sim.Config{})
		d := New(disk, MinSize)
		old := mustCreate(t, d, 1)
		rule := disk.Inject(sim.Fault{Effect: sim.Stall, Times: 1})
		op, _ := old.Begin(1, 0, func([]byte) {})
		op.Done = func(*engine.Op) {}
		old.File().Submit(op)
		if old.Forget(); old.Close(false) == nil {
			t.Fatal("the log is closed before its record has ended")
		}
		next := mustCreate(t, d, 1)
		rule.Lift()
		synctest.Wait()
		if _, err := disk.Open(next.File().Name()); err != nil {
			t.Error(err)
		}
	})
}

func TestCreateEndsWithItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, stop := sim.New(sim.Config{}), make(chan struct{})
		d, rule, began := New(disk, MinSize), disk.Inject(sim.Fault{Effect: sim.Stall}), time.Now()
		time.AfterFunc(time.Second, func() { close(stop) })
		if _, err := d.Create(1, 1, stop); err == nil || time.Since(began) != time.Second {
			t.Errorf("it returns %v after %v", err, time.Since(began))
		}
		rule.Lift()
		synctest.Wait()
		if names, _ := disk.List(); len(names) > 0 || d.Err() != nil || d.Stats().Logs != 0 {
			t.Errorf("the SSD has %v, and the device %+v, %v", names, d.Stats(), d.Err())
		}
	})
}

func TestLogOnADeviceIsMadeOverAnEarlierOne(t *testing.T) {
	medium := sim.New(sim.Config{})
	device, err := medium.Create("device", 64<<20)
	if err != nil {
		t.Fatal(err)
	}
	disk, err := raw.Open(raw.Config{Device: device})
	if err != nil {
		t.Fatal(err)
	}
	d := New(disk, MaxSize)
	var l *Log
	for _, payloads := range [][]string{{"old", "older", "oldest"}, {"new"}} {
		l = mustCreate(t, d, 1)
		for _, text := range payloads {
			op, _ := l.Begin(1, len(text), func(b []byte) { copy(b, text) })
			if op.Err = engine.Do(l.File(), op.Kind, op.Buf, op.Off); l.End(op) != nil {
				t.Fatal(op.Err)
			}
		}
		if l.Forget(); l.Close(true) != nil {
			t.Fatal("the log is not closed")
		}
	}
	got, err := d.Read(Wanted{Disk: 1, ID: l.ID(), From: 1})
	if err != nil || len(got) != 1 || string(got[0]) != "new" || medium.Stats().BytesWritten > 1<<20 {
		t.Errorf("it has %q, %v; the device has done %+v", got, err, medium.Stats())
	}
	file, records := medium.Peek("device", 2<<20, MaxSize), 0
	err = Dump(bytes.NewReader(file), MaxSize, func(Record) error { records++; return nil })
	if err != nil || records != 2 || !bytes.Contains(file, []byte("oldest")) {
		t.Errorf("%d records are dumped, or the old ones are gone; %v", records, err)
	}
}
