package chunks

import (
	"time"

	"github.com/varvefs/varve/wire"
)

// What each disk did lately is kept in cells of some length, so that the sum over a time is that of its last cells. A
// disk takes 2 KiB.

// loadSpan is a time that is summed up.
type loadSpan struct {
	cell  time.Duration
	cells int // full ones, beside the one that is being filled
}

var loadSpans = [...]loadSpan{{10 * time.Second, 5}, {10 * time.Minute, 5}, {3 * time.Hour, 7}}

const loadCells = 5 + 5 + 7 + 3 // of all spans, and one for each that is being filled

// loadCell is what a disk did for some time.
type loadCell struct {
	nanos                uint64 // that were seen
	reads, writes, syncs wire.Calls
}

func addCalls(to, c *wire.Calls) {
	to.Count += c.Count
	to.Bytes += c.Bytes
	to.Nanos += c.Nanos
	to.Longest = max(to.Longest, c.Longest)
}

func (c *loadCell) add(o *loadCell) {
	c.nanos += o.nanos
	addCalls(&c.reads, &o.reads)
	addCalls(&c.writes, &o.writes)
	addCalls(&c.syncs, &o.syncs)
}

// diskLoad is what is known of one disk.
type diskLoad struct {
	erred int64
	cells [loadCells]loadCell    // span after span, each a ring
	now   [len(loadSpans)]uint64 // number of the cell that is being filled, by the clock
	sums  *wire.LoadStatus       // of all spans; never changed, as others may read it
	until time.Duration          // when the sums are too old, though nothing was added
}

// ring gives the cells of a span.
func (d *diskLoad) ring(span int) []loadCell {
	first := 0
	for i := range span {
		first += loadSpans[i].cells + 1
	}
	return d.cells[first:][:loadSpans[span].cells+1]
}

// turn empties the cells that have become too old; at is the time since any beginning.
func (d *diskLoad) turn(at time.Duration) {
	for i, s := range loadSpans {
		ring, now := d.ring(i), uint64(at/s.cell)
		for k := max(d.now[i]+1, now-min(now, uint64(s.cells))); k <= now; k++ {
			ring[k%uint64(len(ring))] = loadCell{}
		}
		d.now[i] = max(d.now[i], now)
	}
}

func (d *diskLoad) add(at time.Duration, c *loadCell) {
	d.turn(at)
	for i := range loadSpans {
		ring := d.ring(i)
		ring[d.now[i]%uint64(len(ring))].add(c)
	}
}

// sum gives what is in a span.
func (d *diskLoad) sum(span int) wire.DiskWork {
	var c loadCell
	ring := d.ring(span)
	for i := range ring {
		c.add(&ring[i])
	}
	seconds := func(nanos uint64) float64 { return float64(nanos) / 1e9 }
	return wire.DiskWork{
		Seconds: seconds(c.nanos), Reads: c.reads.Count, Writes: c.writes.Count, Syncs: c.syncs.Count,
		ReadBytes: c.reads.Bytes, WriteBytes: c.writes.Bytes,
		ReadSeconds: seconds(c.reads.Nanos), WriteSeconds: seconds(c.writes.Nanos), SyncSeconds: seconds(c.syncs.Nanos),
		ReadLongest: seconds(c.reads.Longest), WriteLongest: seconds(c.writes.Longest),
		SyncLongest: seconds(c.syncs.Longest),
	}
}

// summarize computes the sums in advance: a status of thousands of disks has no time to.
func (d *diskLoad) summarize(at time.Duration) {
	d.sums, d.until = &wire.LoadStatus{Minute: d.sum(0), Hour: d.sum(1), Day: d.sum(2)}, at+2*loadSpans[0].cell
}

// describe adds to a disk's status what it did lately. d may be nil.
func (d *diskLoad) describe(out *wire.DiskStatus, at time.Duration) {
	if d == nil {
		return
	}
	if at > d.until {
		d.turn(at)
		d.summarize(at)
	}
	out.LastError, out.Load = d.erred, d.sums
}

// AddLoad takes in a chunkserver's wire.DiskLoad. A standby keeps the sums too, since it may come to lead.
func (t *Servers) AddLoad(c Conn, m *wire.DiskLoad) error {
	s, err := t.sender(c)
	if err != nil {
		return err
	}
	at, old := time.Duration(t.nanos()), s.loads
	s.load, s.loadAt = m, t.host.Now()
	s.loads = make(map[uint64]*diskLoad, len(m.Disks)) // without disks that are gone
	for i := range m.Disks {
		k := &m.Disks[i]
		d := old[k.ID]
		if d == nil {
			d = new(diskLoad)
		}
		d.erred = max(d.erred, k.Erred)
		d.add(at, &loadCell{nanos: m.Nanos, reads: k.Reads, writes: k.Writes, syncs: k.Syncs})
		d.summarize(at)
		s.loads[k.ID] = d
	}
	return nil
}
