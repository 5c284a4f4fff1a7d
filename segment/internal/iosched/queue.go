package iosched

import "slices"

// Class says whom disk time is spent for.
type Class uint8

// The classes. Those from Repair on are background work.
const (
	Read Class = iota
	Write
	Repair
	Clean
	Scrub
	classes
)

// restFactor is how many times as long as it took background work rests while clients use the disk. Repair
// leaves them two thirds, since they have lost disks, too.
var restFactor = [classes]Nanos{Repair: 2, Clean: 4, Scrub: 3}

const (
	deadline   = 200 * millisecond  // after which a read is no longer passed by those nearer to the head
	creditMost = 500 * millisecond  // of disk time that reads or writes can save up while the others have the disk
	quietAfter = 100 * millisecond  // without a request of a client the disk counts as idle
	smallOnce  = 1000 * millisecond // for which one small request makes the disk interactive
	smallSpan  = 5000 * millisecond // two within it do so for as long
	restMost   = 1000 * millisecond
)

// Queue gives large jobs the disk one at a time, so that none cuts another into pieces that cost a seek each. Reads and
// writes get equal time, and reads go in the order of their places. Small requests do not queue here: the disk sorts
// them itself, and they wait for one large job at most. The zero Queue is empty.
type Queue[Job comparable] struct {
	reads, writes []entry[Job] // in the order of arrival
	running       bool
	class         Class // of the job that runs...
	began         Nanos // ...and since when
	head          int64 // place of the last job if it was a read, else -1
	lead          Nanos // disk time that reads had more than writes

	quietFrom   Nanos // the disk is idle from then on, unless another request comes
	smallUntil  Nanos // a small request before then is the second one
	interactive Nanos // until then
	due         [classes]Nanos
}

type entry[Job comparable] struct {
	job   Job
	class Class
	place int64
	since Nanos
}

// AddRead queues a job that reads at a place of the disk.
func (q *Queue[Job]) AddRead(j Job, c Class, place int64, now Nanos) {
	q.reads = append(q.reads, entry[Job]{j, c, place, now})
}

// AddWrite queues a job that writes.
func (q *Queue[Job]) AddWrite(j Job, c Class) {
	q.writes = append(q.writes, entry[Job]{job: j, class: c})
}

// Next picks the job to start, if none runs and one waits. The caller reports its end by Done.
func (q *Queue[Job]) Next(now Nanos) (j Job, ok bool) {
	if q.running || len(q.reads)+len(q.writes) == 0 {
		return j, false
	}
	var e entry[Job]
	if len(q.reads) == 0 || len(q.writes) > 0 && q.lead > 0 {
		e = q.writes[0]
		q.writes, q.head = slices.Delete(q.writes, 0, 1), -1
	} else {
		i := q.nearest(now)
		e = q.reads[i]
		q.reads, q.head = slices.Delete(q.reads, i, i+1), e.place
	}
	q.running, q.class, q.began = true, e.class, now
	return e.job, true
}

// nearest is the read that comes first in front of the head. If the oldest has waited too long it is that one, or the
// first of those just before it on the disk, which it may continue.
func (q *Queue[Job]) nearest(now Nanos) (best int) {
	from := q.head
	if oldest := q.reads[0]; now-oldest.since > deadline {
		from = oldest.place - nearby
	}
	for i, e := range q.reads {
		if uint64(e.place-from) < uint64(q.reads[best].place-from) {
			best = i
		}
	}
	return best
}

// nearby is the distance, in bytes, from the start of a read within which the next one may continue it.
const nearby = 10 << 20

// Done ends the job that runs.
func (q *Queue[Job]) Done(now Nanos) {
	took := max(now-q.began, 1)
	q.running = false
	q.Charge(q.class, took, now)
	if q.head < 0 {
		took = -took
	}
	q.lead = max(-creditMost, min(q.lead+took, creditMost))
}

// Running is for how long the job has run that has the disk; 0: none has.
func (q *Queue[Job]) Running(now Nanos) Nanos {
	if !q.running {
		return 0
	}
	return now - q.began
}

// Request notes a request of a client. small: its caller waits for it, and it takes little more than a seek.
func (q *Queue[Job]) Request(now Nanos, small bool) {
	q.quietFrom = now + quietAfter
	if small {
		if q.interactive = now + smallOnce; now < q.smallUntil {
			q.interactive = now + smallSpan
		}
		q.smallUntil = now + smallSpan
	}
}

// Interactive reports whether small requests keep coming, for whose sake large jobs should be short.
func (q *Queue[Job]) Interactive(now Nanos) bool { return now < q.interactive }

// Charge notes disk time that a class has used.
func (q *Queue[Job]) Charge(c Class, took, now Nanos) {
	q.due[c] = min(max(q.due[c], now)+restFactor[c]*took, now+restMost)
}

// Rest is how long background work should wait before it asks again whether it may go on; 0: it may. It has all of an idle
// disk, and its share of a busy one.
func (q *Queue[Job]) Rest(c Class, now Nanos) Nanos {
	until := q.quietFrom
	if q.running && q.class == Read || slices.ContainsFunc(q.reads, func(e entry[Job]) bool { return e.class == Read }) {
		until = now + quietAfter
	}
	return max(0, min(until, q.due[c])-now)
}
