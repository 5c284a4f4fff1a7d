package chunkd

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// New chunks go to the disks in turn, by smooth weighted round robin: with each draw every disk gains its share as
// credit, and the one that is drawn pays for the whole. So the chunks of one stream, and those of streams that run side
// by side, go to different disks. What is waiting for a disk counts against its credit.
//
// A disk's share grows with the root of its free space: beside disks that are half full an empty one gets 1.4 times as
// much as each, beside those that are 90 % full 3 times as much. So it catches up without becoming the bottleneck.
//
// Small files that are written one after the other are mostly read so, too. They go to one disk for a whole run, where
// they lie side by side in the log and share their flushes.

const (
	chunkTime = 250 * time.Millisecond // waiting disk time that counts as much as one chunk
	maxCredit = 4                      // chunks that a disk can be owed, or ahead

	smallChunk = 256 << 10       // bytes; a chunk that begins with a shorter write is taken for a small file
	runBytes   = 32 << 20        // that a disk takes, of whatever kind, before a run of small files ends
	runChunks  = 4096            // in one run
	runPause   = 2 * time.Second // without a small file, after which a run has ended
	runLoad    = time.Second     // waiting disk time at which a run moves on

	// growRoom is what a disk must have free beyond being nearly full. Mounts accept bytes by the space of the roomiest
	// disk, so the chunks that were drawn for another must have room to grow.
	growRoom = 2 * chunk.Size

	slowShare = 1 << 20 // how many times as much room a slow disk must have to be the roomiest

	maxParts = 64 // sets of disks whose turns are kept
)

// placer draws disks for new chunks. Its lock is taken before those of the stores.
type placer struct {
	last atomic.Pointer[disk] // that has got a new chunk

	mu    sync.Mutex
	turns                   // among all disks
	parts map[uint64]*turns // among some of them, by the sum of their identities
}

// reset lets go of all disks, and begins the turns anew. Those among a set that is never named again would keep a disk
// that has left, with its index, in memory.
func (p *placer) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.turns, p.parts = turns{}, nil
	p.last.Store(nil)
}

// turns is where the next chunks go among one set of disks.
type turns struct {
	turn roundRobin[*disk]
	run  run
}

// choice is what a disk is wanted for.
type choice struct {
	among  []uint64 // the identities of the disks that the master has named, maybe with those of other servers
	strict bool     // no other disk will do; else any does if none of them is here with room
	small  bool     // the chunk looks like a small file
}

// named returns those of some disks that the master has named.
func (c choice) named(disks []*disk) []*disk {
	return slices.DeleteFunc(slices.Clone(disks), func(d *disk) bool { return !slices.Contains(c.among, d.id) })
}

// allows reports whether a disk will do at worst.
func (c choice) allows(d *disk) bool { return !c.strict || slices.Contains(c.among, d.id) }

// run is small files that go to one disk.
type run struct {
	disk   *disk
	used   uint64 // bytes of the disk at the beginning
	chunks int
	last   time.Time
}

// candidate is a disk that can be drawn.
type candidate[D comparable] struct {
	disk        D
	total, free uint64
	load        time.Duration
}

func (c *candidate[D]) weight() float64 { return math.Sqrt(float64(c.total) * float64(c.free)) }

// roundRobin has the credit of each disk, in chunks.
type roundRobin[D comparable] struct {
	credit map[D]float64
	last   D
}

// draw picks one of some candidates, which have free space.
func (r *roundRobin[D]) draw(list []candidate[D]) D {
	var sum float64
	for i := range list {
		sum += list[i].weight()
	}
	credit := make(map[D]float64, len(list)) // disks that are no candidates lose theirs
	best, most := list[0].disk, math.Inf(-1)
	for _, c := range list {
		credit[c.disk] = min(r.credit[c.disk]+c.weight()/sum, maxCredit)
		score := credit[c.disk] - float64(c.load)/float64(chunkTime)
		if c.disk == r.last { // its chunk does not show in its load yet
			score--
		}
		if score > most {
			best, most = c.disk, score
		}
	}
	credit[best] = max(credit[best]-1, -maxCredit)
	r.credit, r.last = credit, best
	return best
}

// offer describes a disk, unless it has failed, is slow, nearly full or to be emptied.
func (d *disk) offer() (c candidate[*disk], used uint64, ok bool) {
	if r := d.admission.get(); !d.ok() || r.draining() || r.empty {
		return c, 0, false
	}
	space := d.store.Space()
	if _, slow := d.slow(); slow || space.Free <= space.Total/wire.NearlyFull+growRoom {
		return c, 0, false
	}
	return candidate[*disk]{d, space.Total, space.Free, d.store.Load()}, space.Used, true
}

// admit returns the disk for a new chunk: reserved, unless that is nil, not allowed or drains. The caller calls its
// admission.leave when the chunk is in the news, or will not be made.
func (s *shelf) admit(c choice, reserved *disk) (d *disk, err error) {
	for d = reserved; d == nil || !c.allows(d) || !d.admission.enter(); {
		if d, err = s.draw(c); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// draw picks the disk for a new chunk.
func (s *shelf) draw(c choice) (d *disk, err error) {
	p := &s.placer
	p.mu.Lock()
	defer p.mu.Unlock()
	disks, t := s.lookup.Load().disks, &p.turns
	if len(c.among) > 0 || c.strict {
		named := c.named(disks)
		best, _ := roomiest(named)
		switch {
		case best != nil && (c.strict || !nearlyFull(best.store.Space())):
			disks, t = named, p.part(named)
		case c.strict:
			return nil, status.Errorf(status.DiskFailed, "the disks that the master has named have failed or drain")
		}
	}
	if c.small {
		d, err = t.drawSmall(disks)
	} else {
		d, err = t.draw(disks)
	}
	p.last.Store(d)
	return d, err
}

func nearlyFull(s segment.Space) bool { return s.Free <= s.Total/wire.NearlyFull }

// part returns the turns among some disks.
func (p *placer) part(disks []*disk) *turns {
	var key uint64
	for _, d := range disks {
		key += d.id
	}
	if p.parts[key] == nil {
		if p.parts == nil || len(p.parts) >= maxParts {
			p.parts = map[uint64]*turns{}
		}
		p.parts[key] = new(turns)
	}
	return p.parts[key]
}

func (t *turns) draw(disks []*disk) (*disk, error) {
	list := make([]candidate[*disk], 0, len(disks))
	for _, d := range disks {
		if c, _, ok := d.offer(); ok {
			list = append(list, c)
		}
	}
	if len(list) == 0 {
		return roomiest(disks)
	}
	return t.turn.draw(list), nil
}

// drawSmall is draw for a chunk that looks like a small file.
func (t *turns) drawSmall(disks []*disk) (*disk, error) {
	now := time.Now()
	if !t.run.goesOn(now) || !slices.Contains(disks, t.run.disk) {
		d, err := t.draw(disks)
		if err != nil {
			return nil, err
		}
		t.run = run{disk: d, used: d.store.Space().Used}
	}
	t.run.chunks++
	t.run.last = now
	return t.run.disk, nil
}

// goesOn tells whether the next small file belongs to the run.
func (r *run) goesOn(now time.Time) bool {
	if r.disk == nil || r.chunks >= runChunks || now.Sub(r.last) > runPause {
		return false
	}
	c, used, ok := r.disk.offer()
	return ok && used < r.used+min(runBytes, c.free/16) && c.load < runLoad
}

func (s *shelf) roomiest() (*disk, error) { return roomiest(s.all()) }

// lastResort is the roomiest of the disks that a choice allows.
func (s *shelf) lastResort(c choice) (*disk, error) {
	if c.strict {
		return roomiest(c.named(s.all()))
	}
	return s.roomiest()
}

// roomiest is the disk with the most free space among those that take new chunks. It is one that is slow, or to be
// emptied, only if there is no other with room. Of full ones it is that which has most left of its chunk.ReclaimRoom.
func roomiest(disks []*disk) (*disk, error) {
	var best *disk
	var most int64
	for _, d := range disks {
		r := d.admission.get()
		if !d.ok() || r.draining() {
			continue
		}
		space := d.store.Space()
		free := int64(space.Free)
		if _, slow := d.slow(); free == 0 {
			free = min(int64(space.Total)-int64(space.Used), 0) - 1
		} else if slow || r.empty {
			free /= slowShare
		}
		if best == nil || free > most {
			best, most = d, free
		}
	}
	if best == nil {
		return nil, status.Errorf(status.DiskFailed, "all disks of this server have failed or drain")
	}
	return best, nil
}
