package reader

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/wire"
)

const (
	// refillAt is how many blocks a hard disk may have left when it is given its next run: it does not idle while the
	// requests travel.
	refillAt = 3
	// spreadAt is that for a run of a Coded chunk, while no older run waits. Its blocks count for all its disks until
	// the slowest has read them, so the others have less left than it seems.
	spreadAt = 2 * runLong / blockSize
	// surveyPatience is how long chunkservers may take to say which disks have a chunk.
	surveyPatience = time.Second
	// avoidFor is how long a disk gets no run that another one can read, after it has been too slow for one.
	avoidFor = 10 * time.Second
	// paceBlocks is over how many blocks the pace of a disk is smoothed. Those of a run come in bursts.
	paceBlocks = 32
)

// scheduler gives the runs of all streams to hard disks, one to each at a time. A run waits for the disk on which
// all mounts agree (see turnOf). While that one is busy, any disk with a replica takes the run when it becomes free. So
// every disk reads long runs in order, one that is slow or busy with other mounts gets fewer, and runs that are not begun
// cost nothing when their program stops.
//
// A run of a Coded chunk goes to the disks of all parts that are read, as soon as one of them has little to do.
type scheduler struct {
	start func(*run)      // does not wait
	drop  func(*run) bool // false: it is wanted
	now   func() int64

	mu      sync.Mutex
	waiting []*run // the wanted ones first, and then the oldest
	disks   map[diskID]*diskQueue
}

// diskID names a disk of the cluster.
type diskID struct {
	at  wire.Replica
	id  uint64
	hdd bool
}

// diskQueue is a disk that has runs in flight, or has had some.
type diskQueue struct {
	diskID
	overtaken atomic.Int64 // monotonic time when another replica last had to stand in; 0: never

	// Guarded by scheduler.mu.
	blocks int     // in flight
	end    runEnd  // of its last run
	stream *Stream // of that run
	since  int64   // monotonic time from which the next block has been awaited
	pace   int64   // nanoseconds from one block to the next, smoothed
}

// take counts so many blocks of a run as in flight.
func (d *diskQueue) take(u *run, blocks int, now int64) {
	if d.blocks == 0 {
		d.since = now
	}
	d.blocks, d.stream = d.blocks+blocks, u.stream
}

// avoided reports whether the disk has lately been too slow for a run.
func (d *diskQueue) avoided(now int64) bool {
	at := d.overtaken.Load()
	return at != 0 && now-at < int64(avoidFor)
}

// runEnd is where a disk can go on without a seek.
type runEnd struct {
	chunk chunk.ID
	block uint64
}

// survey says which disks have a chunk of a file. All but index, width and equal is guarded by scheduler.mu.
type survey struct {
	index uint32
	width int  // parts that are read, of which disks has one each; 0: the chunk has copies. It is set before done.
	equal bool // see equallyNear. It is set before done.
	done  bool
	chunk chunk.ID
	disks []*diskQueue // none: any replica will do, at any time
	far   int          // the last so many of them do not stand in for the others, see standsIn
	turns []*diskQueue // the others by affinity, if all of them are equally near hard disks with copies
}

// add queues runs.
func (s *scheduler) add(runs []*run) {
	s.mu.Lock()
	s.waiting = append(s.waiting, runs...)
	s.dispatch()
}

// surveyed takes the result of a survey: the disks, the nearest first, and how many of them are far.
func (s *scheduler) surveyed(v *survey, id chunk.ID, disks []diskID, far int) {
	s.mu.Lock()
	v.done, v.chunk, v.far = true, id, far
	for _, name := range disks {
		if s.disks[name] == nil {
			s.disks[name] = &diskQueue{diskID: name}
		}
		v.disks = append(v.disks, s.disks[name])
	}
	near := v.disks[:len(v.disks)-far]
	if v.width == 0 && v.equal && !slices.ContainsFunc(near, func(d *diskQueue) bool { return !d.hdd }) {
		v.turns = slices.SortedFunc(slices.Values(near), func(a, b *diskQueue) int { return byAffinity(id, a.at, b.at) })
	}
	s.dispatch()
}

// done notes that a block has come from a disk, or will not.
func (s *scheduler) done(d *diskQueue) {
	s.mu.Lock()
	now := s.now()
	d.pace, d.since = d.pace+(now-d.since-d.pace)/paceBlocks, now
	if d.blocks--; d.blocks != refillAt && d.blocks != spreadAt {
		s.mu.Unlock()
		return
	}
	s.dispatch()
}

// doneSpread is done for a block of a run that several disks share. Each has read one for every width of them.
func (s *scheduler) doneSpread(u *run) {
	if n := int(u.done.Add(1)); n%u.survey.width == 0 || n == len(u.blocks) {
		for _, d := range u.survey.disks {
			s.done(d)
		}
	}
}

// hurry lets the run that has a block for which a program waits pass those for which none does, if it is still queued.
// To start it at once would only move the queue to the chunkserver, where a long wait counts as a fault of the disk.
func (s *scheduler) hurry(b *block) {
	s.mu.Lock()
	i := slices.IndexFunc(s.waiting, func(u *run) bool { return u.f == b.file && slices.Contains(u.blocks, b) })
	if i < 0 {
		s.mu.Unlock()
		return
	}
	if u := s.waiting[i]; !u.wanted() {
		first := slices.IndexFunc(s.waiting, func(u *run) bool { return !u.wanted() })
		copy(s.waiting[first+1:i+1], s.waiting[first:i])
		s.waiting[first], u.latest = u, s.now()+int64(busyPatience)
	}
	s.dispatch()
}

// cancel drops the queued runs of a stream, but for those of which another program wants a block.
func (s *scheduler) cancel(of *Stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = slices.DeleteFunc(s.waiting, func(u *run) bool { return u.stream == of && s.drop(u) })
}

// dispatch starts the runs whose time has come. mu is held, and released.
func (s *scheduler) dispatch() {
	var due []*run
	now := s.now()
	var passed *run // the first
	s.waiting = slices.DeleteFunc(s.waiting, func(u *run) bool {
		if !u.survey.done {
			return false
		}
		d := cmp.Or(u.agreed(now), u.best(now))
		if d != nil && !u.mayStart(d, passed, now) {
			passed = cmp.Or(passed, u)
			return false
		}
		u.assign(d, now)
		due = append(due, u)
		return true
	})
	// A disk that is still free has no run of its own. At the end of a file none will come, so it helps the others.
	s.waiting = slices.DeleteFunc(s.waiting, func(u *run) bool {
		i := slices.IndexFunc(u.survey.turns, func(d *diskQueue) bool { return d.blocks <= refillAt && !d.avoided(now) })
		if !u.final || i < 0 {
			return false
		}
		u.assign(u.survey.turns[i], now)
		due = append(due, u)
		return true
	})
	s.mu.Unlock()
	for _, u := range due {
		s.start(u)
	}
}

// assign counts a run as in flight at a disk, which may be nil, or at all disks of its stripe. scheduler.mu is held.
func (u *run) assign(d *diskQueue, now int64) {
	if width := u.survey.width; width > 0 {
		u.spread = true
		for _, d := range u.survey.disks {
			d.take(u, (len(u.blocks)+width-1)/width, now)
		}
	} else if u.disk = d; d != nil {
		d.take(u, len(u.blocks), now)
		d.end = runEnd{u.survey.chunk, u.blocks[len(u.blocks)-1].index + 1}
	}
}

// mayStart reports whether the time of a run has come at its best disk. passed is the first run that stays queued, or nil.
func (u *run) mayStart(d *diskQueue, passed *run, now int64) bool {
	switch {
	case u.survey.width == 0:
		return d.blocks <= refillAt || u.wanted() && now >= u.latest
	case u.wanted():
		return true
	case passed == nil:
		return d.blocks <= spreadAt
	}
	return d.blocks <= refillAt && !passed.wanted() // it would also load the disks for which that one waits
}

// agreed is the disk that all mounts ask for the run. It is nil if there is none, or if that disk is busy: a program
// waits while it reads for another stream or another replica is idle, or it is much slower than another replica.
// scheduler.mu is held.
func (u *run) agreed(now int64) *diskQueue {
	turns := u.survey.turns
	if len(turns) == 0 {
		return nil
	}
	d := turns[int(turnOf(u.start()))%len(turns)]
	muchFaster := func(o *diskQueue) bool { return 2*o.pace+int64(blockTime) < d.pace }
	idle := func(o *diskQueue) bool { return o.blocks == 0 }
	busy := u.wanted() && d.blocks > refillAt && (d.stream != u.stream || slices.ContainsFunc(turns, idle))
	if d.avoided(now) || busy || slices.ContainsFunc(turns, muchFaster) {
		return nil
	}
	return d
}

// What a disk counts for beside the blocks that it has to read.
const (
	costFar       = 1 << 16
	costOvertaken = 1 << 20
)

// best is the disk that would be through with the run first, of the near ones unless those have been too slow; nil: the
// survey has found none. scheduler.mu is held.
func (u *run) best(now int64) (best *diskQueue) {
	least := 0
	for i, d := range u.survey.disks {
		cost := d.blocks
		if d.avoided(now) {
			cost += costOvertaken
		} else if d.end == (runEnd{u.survey.chunk, u.blocks[0].index}) && d.blocks <= refillAt {
			cost = -1
		}
		if i >= len(u.survey.disks)-u.survey.far {
			cost += costFar
		}
		if best == nil || cost < least {
			best, least = d, cost
		}
	}
	return best
}

// startSurvey asks the chunkservers of a chunk for its disks, in the background.
func (r *Reader) startSurvey(f File, s *Stream, v *survey) {
	f.Pin()
	ok := r.cfg.Go(func() {
		defer f.Unpin()
		loc, ok, err := f.Locate(r.ctx, v.index)
		if err != nil || !ok {
			r.disks.surveyed(v, 0, nil, 0)
			return
		}
		var disks []diskID
		far, hdd := 0, false
		v.width, v.equal = widthOf(&loc), equallyNear(&loc)
		if s.width.Store(int64(v.width)); loc.Stripe != nil {
			disks, hdd = r.disksOfParts(&loc, s)
		} else {
			disks, far, hdd = r.disksOf(&loc, s)
		}
		if len(disks) > 0 {
			s.hdd.Store(hdd)
		}
		r.disks.surveyed(v, loc.Chunk, disks, far)
	})
	if !ok {
		r.disks.surveyed(v, 0, nil, 0)
		f.Unpin()
	}
}

// disksOf lists the disks of a chunk, as far as their chunkservers answer, as surveyed takes them, and says whether a
// hard disk is among them. The stream learns of a hard disk at once.
func (r *Reader) disksOf(loc *wire.ChunkLoc, s *Stream) (disks []diskID, far int, hdd bool) {
	ctx, cancel := context.WithTimeout(r.ctx, surveyPatience)
	defer cancel()
	replies := make([]*wire.DiskOfReply, len(loc.Replicas))
	var all sync.WaitGroup
	for i, at := range loc.Replicas {
		if v := r.cfg.Servers.Get(at); !v.Suspect() {
			all.Go(func() {
				var reply wire.DiskOfReply
				conn, err := v.Dial(r.ctx, servers.Read)
				if err == nil && conn.Call(ctx, &wire.DiskOf{Chunk: loc.Chunk, Min: loc.Min, Version: loc.Version, Token: loc.Token}, nil, &reply) == nil {
					replies[i] = &reply
					s.hdd.CompareAndSwap(false, reply.Rotational)
				}
			})
		}
	}
	all.Wait()
	nearest := math.MaxInt
	for d := nextDistance(loc, -1); d < math.MaxInt; d = nextDistance(loc, d) {
		for i, reply := range replies {
			if reply == nil || distance(loc, i) != d {
				continue
			}
			disks, hdd = append(disks, diskID{loc.Replicas[i], reply.Disk, reply.Rotational}), hdd || reply.Rotational
			if nearest = min(nearest, d); !standsIn(d, nearest) {
				far++
			}
		}
	}
	return disks, far, hdd
}
