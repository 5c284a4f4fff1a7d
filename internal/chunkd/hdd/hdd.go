// Package hdd is the model of a hard disk: what a sequence of requests costs in seeks and in seconds of disk time.
//
// The disk turns at 7,200 rpm, transfers 200 MB/s, has a write cache of 64 MiB and reorders 32 requests. A seek,
// with the wait for the sector, takes 8 ms, and down to 5 ms when 16 requests are queued: the figures of a good disk
// of which a small part is used. The head passes over a short gap instead of seeking.
//
// engine/sim and test/suites/scale count with it, and package perf delays real requests by it. It holds no data and has no
// clock: the caller decides when the [Drive] serves the next request, and is told how long that takes. A Drive
// belongs to its caller, who locks it.
package hdd

// The figures of the disk.
const (
	BytesPerSecond = 200e6
	CacheBytes     = 64 << 20
	QueueDepth     = 32

	loneSeek   = 0.008 // seconds, with nothing else queued
	queuedSeek = 0.005 // seconds, with deepQueue requests or more queued
	deepQueue  = 16
)

// Request is a transfer. The caller sets Off, Len and Write.
type Request struct {
	Off, Len int64 // bytes
	Write    bool

	number    uint64 // counts the submitted requests from 1
	afterIdle bool
	served    bool
}

// Served reports whether the drive has served the request.
func (r *Request) Served() bool { return r.served }

// Work is what a drive has done.
type Work struct {
	Seeks        int64   `json:"seeks"`
	Flushes      int64   `json:"flushes"`
	BytesRead    int64   `json:"bytes_read"`
	BytesWritten int64   `json:"bytes_written"`
	Seconds      float64 `json:"seconds"` // for which the drive was busy
}

// Add returns the sum of both.
func (w Work) Add(o Work) Work {
	return Work{w.Seeks + o.Seeks, w.Flushes + o.Flushes, w.BytesRead + o.BytesRead, w.BytesWritten + o.BytesWritten, w.Seconds + o.Seconds}
}

// Since returns what was done after an earlier reading.
func (w Work) Since(o Work) Work {
	return Work{w.Seeks - o.Seeks, w.Flushes - o.Flushes, w.BytesRead - o.BytesRead, w.BytesWritten - o.BytesWritten, w.Seconds - o.Seconds}
}

// Drive is one hard disk. The zero Drive is idle, with its head at offset 0.
type Drive struct {
	queue     []*Request // in the order of submission
	current   *Request   // between Start and Finish
	head      int64
	cached    int64 // bytes of the writes that are not on the platter
	submitted uint64
	work      Work
}

// Work returns what the drive has done or begun so far.
func (d *Drive) Work() Work { return d.work }

// Idle reports whether the drive has nothing to do.
func (d *Drive) Idle() bool { return len(d.queue) == 0 && d.current == nil }

// HasRoom reports whether the cache takes a write of n bytes. An empty cache takes any write.
func (d *Drive) HasRoom(n int64) bool { return d.cached == 0 || d.cached+n <= CacheBytes }

// Submit queues a request. A write needs room in the cache, and its caller may go on at once.
func (d *Drive) Submit(r *Request) {
	if r.Write {
		if !d.HasRoom(r.Len) {
			panic("BUG: a write was submitted to a full cache")
		}
		d.cached += r.Len
	}
	d.submitted++
	r.number, r.afterIdle, r.served = d.submitted, d.Idle(), false
	d.queue = append(d.queue, r)
}

// Start begins the queued request that lies nearest in front of the head, and returns the seconds that it takes.
// The caller calls Finish when they have passed.
func (d *Drive) Start() (seconds float64) {
	if len(d.queue) == 0 || d.current != nil {
		panic("BUG: the drive has no request to start, or has one under way")
	}
	best := 0
	for i, r := range d.queue[:min(len(d.queue), QueueDepth)] {
		if uint64(r.Off-d.head) < uint64(d.queue[best].Off-d.head) { // what lies behind the head wraps around
			best = i
		}
	}
	r := d.queue[best]
	copy(d.queue[1:], d.queue[:best])
	d.queue[0] = nil
	d.queue = d.queue[1:]

	seconds = d.position(r) + float64(r.Len)/BytesPerSecond
	d.current, d.head = r, r.Off+r.Len
	d.work.Seconds += seconds
	if r.Write {
		d.work.BytesWritten += r.Len
	} else {
		d.work.BytesRead += r.Len
	}
	return seconds
}

// position returns the seconds until the first sector of r is under the head. An idle drive has read ahead, but
// a write that finds it idle has missed its sector, wherever that is.
func (d *Drive) position(r *Request) float64 {
	seek := loneSeek - (loneSeek-queuedSeek)*float64(min(len(d.queue), deepQueue))/deepQueue
	pass := float64(r.Off-d.head) / BytesPerSecond
	if missed := r.Write && r.afterIdle; !missed && pass >= 0 && pass < seek {
		return pass
	}
	d.work.Seeks++
	return seek
}

// Finish ends the request that Start began, and returns it.
func (d *Drive) Finish() *Request {
	r := d.current
	d.current, r.served = nil, true
	if r.Write {
		d.cached -= r.Len
	}
	return r
}

// Barrier stands for the writes that were submitted before a flush.
type Barrier uint64

// Flush begins a flush of the cache, which is complete when Flushed says so.
func (d *Drive) Flush() Barrier {
	d.work.Flushes++
	return Barrier(d.submitted)
}

// Flushed reports whether the writes before b are on the platter.
func (d *Drive) Flushed(b Barrier) bool {
	if r := d.current; r != nil && r.Write && r.number <= uint64(b) {
		return false
	}
	for _, r := range d.queue {
		if r.Write {
			return r.number > uint64(b)
		}
	}
	return true
}
