package segment

import (
	"cmp"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/segment/internal/iosched"
)

// An SSD gets every operation at once. On a hard disk a seek costs as much as a megabyte or two, so the store makes large
// jobs of what belongs together, and the scheduler gives them the disk one at a time:
//
//   - gather.go keeps the writes of a stream until they make a run in the log;
//   - batch.go writes many frames with one flush;
//   - readahead.go reads in large sorted pieces, and more than was asked for.

// Bounds of Config.Buffers.
const (
	buffersLeast = 16 << 20
	buffersMost  = 160 << 20
)

// runParts is how many entries of the largest size make a run: what is written and read with one seek, 8 MiB.
const runParts = 8

// job is a piece of work that has the disk to itself.
type job interface {
	// begin queues the job's operations; the job calls scheduler.done when they have ended. mu is held.
	begin(s *Store)
}

// scheduler shares the time of the disk. Guarded by Store.mu, but for the constant fields.
type scheduler struct {
	hdd    bool // constant, as are the next three
	model  iosched.Model
	epoch  time.Time
	manual bool // time passes by ticks alone, so that a run can be repeated

	queue   iosched.Queue[job]
	ticks   uint64        // of about a second
	pending iosched.Nanos // disk time of the frames that are closed and of the reads under way
	demand  iosched.Nanos // disk time that callers have asked for in this tick
	calm    int           // ticks in a row with little demand
	stale   bool          // something has changed since dispatch looked
	submit  []submission  // to be handed to the engine by unlock
}

// submission is an operation and its file.
type submission struct {
	file engine.File
	op   *engine.Op
}

// schedule sets up the scheduler and the parts that make its jobs.
func (s *Store) schedule(cfg *Config) {
	s.sched = scheduler{hdd: cfg.Medium == engine.HDD, model: iosched.SSD, epoch: time.Now(), manual: cfg.step != nil}
	s.frames.batches.frames = maxFlight
	if !s.sched.hdd {
		return
	}
	s.sched.model = iosched.HDD
	buffers := int(max(buffersLeast, min(cmp.Or(cfg.Buffers, buffersMost), buffersMost)))
	s.ahead.shared.buffers, s.ahead.near = buffers/10*4, nearMost/2
	s.gathered.budget = buffers / 10 * 3
	s.frames.batches.frames = max(maxFlight, buffers/10*3>>20)
}

func (d *scheduler) now() iosched.Nanos {
	if d.manual {
		return iosched.Nanos(d.ticks) * iosched.Nanos(time.Second)
	}
	return iosched.Nanos(time.Since(d.epoch))
}

// A disk is idle when its callers have used less than a tenth of its time for some ticks.
const (
	idleDemand = iosched.Nanos(100 * time.Millisecond)
	idleTicks  = 5
)

func (d *scheduler) tick() {
	if d.ticks, d.calm = d.ticks+1, d.calm+1; d.demand > idleDemand {
		d.calm = 0
	}
	d.demand = 0
}

// idle reports whether the disk has time for work that can wait.
func (d *scheduler) idle() bool { return d.calm >= idleTicks && d.demand <= idleDemand }

// done ends the job that has the disk.
func (d *scheduler) done() {
	d.queue.Done(d.now())
	d.stale = true
}

// dispatch starts what may start. mu is held.
func (s *Store) dispatch() {
	d := &s.sched
	for d.stale {
		d.stale = false
		s.wal.pump()
		for i := range s.frames.heads {
			s.frames.offerFrames(&s.frames.heads[i])
		}
		if j, ok := d.queue.Next(d.now()); ok {
			j.begin(s)
		}
	}
}

// age lets a tick pass: what has waited for company since the tick before goes to the disk. It reports whether
// logRested has work. mu is held.
func (s *Store) age() bool {
	s.sched.tick()
	if s.pacing.tick(); !s.sched.hdd {
		return false
	}
	s.frames.hurryOld()
	s.wal.tick()
	s.ahead.shared.tick(s.sched.ticks)
	return s.gathered.rested(s.sched.ticks) != nil
}

// repairRest is the longest that repair rests at a time. Its many callers get their turns in no order, and each has a
// time limit.
const repairRest = iosched.Nanos(2 * time.Second)

// rest waits until background work of a class may go on; false: the store closes. mu is not held.
func (s *Store) rest(c iosched.Class) bool {
	var rested iosched.Nanos
	for {
		s.mu.Lock()
		d := s.sched.queue.Rest(c, s.sched.now())
		s.mu.Unlock()
		if c == iosched.Repair {
			d = min(d, repairRest-rested)
			rested += d
		}
		if d < iosched.Nanos(time.Millisecond) || s.sched.manual {
			return true
		}
		if !s.pause(time.Duration(d)) {
			return false
		}
	}
}

// chargeRepair notes disk time that repair takes outside of a job of its own. mu is held.
func (d *scheduler) chargeRepair(took iosched.Nanos) {
	if d.hdd {
		d.queue.Charge(iosched.Repair, took, d.now())
	}
}

// turn is the job of a goroutine that waits to have the disk.
type turn chan struct{}

func (t turn) begin(*Store) { close(t) }

// inTurn calls read, which reads a segment from a byte on, when it has the disk. mu is not held.
func (s *Store) inTurn(c iosched.Class, g *segment, off uint32, read func()) {
	d := &s.sched
	if !d.hdd || d.manual {
		read()
		return
	}
	t := make(turn)
	s.mu.Lock()
	s.queueRead(t, c, g, off)
	s.unlock()
	<-t
	read()
	s.mu.Lock()
	d.done()
	s.unlock()
}

// queueRead lets a job that reads a segment from a byte on wait for its turn. mu is held.
func (s *Store) queueRead(j job, c iosched.Class, g *segment, off uint32) {
	s.sched.queue.AddRead(j, c, int64(g.n)*int64(s.segSize)+int64(off), s.sched.now())
	s.sched.stale = true
}

// Medium is the kind of disk for which the store schedules its work.
func (s *Store) Medium() engine.Medium {
	if s.sched.hdd {
		return engine.HDD
	}
	return engine.SSD
}

// Load estimates the disk time of the reads under way and of the writes that are accepted and not yet durable. It is
// cheap and never waits for the disk.
func (s *Store) Load() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Duration(s.sched.pending + s.sched.model.Transfer(s.gathered.bytes))
}
