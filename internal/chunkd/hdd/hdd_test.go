package hdd

import (
	"math"
	"testing"
)

const mib = 1 << 20

func TestCosts(t *testing.T) {
	const transfer = mib / BytesPerSecond
	for _, c := range []struct {
		name    string
		do      func(m *Meter, f File)
		seeks   int64
		seconds float64
	}{
		{"a stream that is read", func(m *Meter, f File) {
			for i := range int64(100) {
				m.Await(m.Read(f, i*mib, mib))
			}
		}, 1, loneSeek + 100*transfer},
		{"a short gap is passed over", func(m *Meter, f File) {
			m.Await(m.Read(f, 0, mib))
			m.Await(m.Read(f, 2*mib, mib))
		}, 1, loneSeek + 3*transfer},
		{"a long gap and a step back are seeks", func(m *Meter, f File) {
			for _, at := range []int64{0, 3, 2} {
				m.Await(m.Read(f, at*mib, mib))
			}
		}, 3, 3 * (loneSeek + transfer)},
		{"queued reads are sorted", func(m *Meter, f File) {
			for i := range int64(QueueDepth) {
				m.Read(f, (QueueDepth-i)*mib, mib)
			}
		}, 1, queuedSeek + QueueDepth*transfer},
		{"a stream that is written, beyond the cache", func(m *Meter, f File) {
			for i := range int64(200) {
				m.Write(f, i*mib, mib)
			}
			m.Flush()
		}, 1, queuedSeek + 200*transfer},
		{"each flushed write misses its sector", func(m *Meter, f File) {
			for i := range int64(10) {
				m.Write(f, i*mib, mib)
				m.Flush()
			}
		}, 10, 10 * (loneSeek + transfer)},
	} {
		var m Meter
		f := m.Create(1 << 30)
		before := m.Work()
		c.do(&m, f)
		if w := m.Work().Since(before); w.Seeks != c.seeks || math.Abs(w.Seconds-c.seconds) > 1e-9 {
			t.Errorf("%s: %+v, want %d seeks and %g s", c.name, w, c.seeks, c.seconds)
		}
	}
}

func TestReorderingEndsAtQueueDepth(t *testing.T) {
	var d Drive
	for i := range int64(QueueDepth + 1) {
		d.Submit(&Request{Off: (QueueDepth - i) * mib, Len: mib})
	}
	d.Start()
	if r := d.Finish(); r.Off != mib {
		t.Errorf("served the request at %d first, want the nearest of the first %d", r.Off, QueueDepth)
	}
}

func TestFlushWaitsForEarlierWritesOnly(t *testing.T) {
	var d Drive
	d.Submit(&Request{Off: 0, Len: CacheBytes - mib, Write: true})
	b := d.Flush()
	d.Submit(&Request{Off: 1 << 30, Len: mib, Write: true})
	d.Start()
	if d.Flushed(b) || d.HasRoom(1) {
		t.Error("a write under way has left the cache")
	}
	d.Finish()
	if !d.Flushed(b) || !d.HasRoom(1) || d.Idle() {
		t.Error("the flush waits for a later write")
	}
}
