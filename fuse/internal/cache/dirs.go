package cache

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
)

// How long things last around a directory that other mounts change.
const (
	// MaxTTL bounds every TTL given to the kernel, so that after this time
	// nothing that was answered before a directory became hot is in use.
	MaxTTL = 10 * time.Second
	// briefTTL bounds the TTLs of names where callers may have to wait for their end: see AwaitExpired.
	briefTTL = 250 * time.Millisecond
	// tickGrace covers the rounding of a TTL to the kernel's clock ticks, and replyGrace.
	tickGrace = 30 * time.Millisecond
	// replyGrace is how long the kernel may take to apply the reply of a LOOKUP.
	replyGrace = 5 * time.Millisecond
	// sweepAt is the least number of remembered directories in a shard at
	// which those that are neither busy nor hot are forgotten.
	sweepAt = 32
)

const dirShards = 32

// Dirs knows for each directory which requests of the kernel are in work,
// whether other mounts have changed it lately and which of its names the kernel
// has still to forget. A directory without any of these is not in it. Shared by
// the request handlers and the Invalidator.
type Dirs struct {
	shards [dirShards]dirShard

	// What this kernel may keep, since it can be made to forget it (fuse/kernel.go).
	Names  atomic.Bool
	Absent atomic.Bool // that there is no such name

	longUntil atomic.Pointer[time.Time] // the kernel may have names with more than briefTTL until then; nil: it gets such
}

type dirShard struct {
	mu    sync.Mutex
	m     map[inode.Ino]*dirState
	limit int // len(m) at which the next sweep is due
}

// dirState is guarded by its shard's mu.
type dirState struct {
	changing int       // requests for which the kernel holds the directory's lock exclusively
	looking  int       // LOOKUPs and READDIRPLUSes in work
	lastLook time.Time // when one of them ended whose entries may be cached

	hotUntil time.Time // entries are answered with TTL 0 until then, so that there is nothing to expire
	crossed  bool      // and, however long it takes, until the requests are over that were in work at the last change
	ttlUntil time.Time // entries answered before it became hot may be cached until then

	pending int            // expiries that the kernel has not taken yet
	byName  map[string]int // the same, by name
	counted time.Time      // the last of them
	queue   []string       // names of those that are due, oldest first
	sending string         // the name that was taken from queue last
	working bool           // a goroutine empties queue
	by      notify.Sender  // it does so through this
	moved   chan struct{}  // closed when changing or pending change; nil: nobody waits
}

func newDirs() *Dirs {
	d := &Dirs{}
	d.Names.Store(true)
	for i := range d.shards {
		d.shards[i].m = make(map[inode.Ino]*dirState)
		d.shards[i].limit = sweepAt
	}
	return d
}

func (d *Dirs) shard(ino inode.Ino) *dirShard { return &d.shards[uint64(ino)%dirShards] }

// get finds or makes the entry of ino. The shard's mu must be held.
func (s *dirShard) get(ino inode.Ino) *dirState {
	e := s.m[ino]
	if e == nil {
		if len(s.m) >= s.limit {
			s.sweep(time.Now())
		}
		e = &dirState{}
		s.m[ino] = e
	}
	return e
}

// drop forgets ino when nothing is known about it any more.
func (s *dirShard) drop(ino inode.Ino, e *dirState, now time.Time) {
	if e.idle() && now.After(e.hotUntil) && now.Sub(e.lastLook) > replyGrace {
		delete(s.m, ino)
	}
}

func (e *dirState) idle() bool {
	return e.changing == 0 && e.looking == 0 && e.pending == 0 && !e.working
}

func (s *dirShard) sweep(now time.Time) {
	for ino, e := range s.m {
		s.drop(ino, e, now)
	}
	s.limit = max(sweepAt, 2*len(s.m)) // so that sweeping stays cheap for each entry
}

// wake tells those who wait that something has changed.
func (e *dirState) wake() {
	if e.moved != nil {
		close(e.moved)
		e.moved = nil
	}
}

// BeginChange notes a request that changes ino's entries; EndChange ends it
// and says whether the entry in its reply may be cached.
func (d *Dirs) BeginChange(ino inode.Ino) {
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.get(ino)
	e.changing++
	e.wake()
}

func (d *Dirs) EndChange(ino inode.Ino) (cacheable bool) {
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[ino]
	e.changing--
	e.wake()
	if e.idle() && e.hotUntil.IsZero() && e.lastLook.IsZero() {
		delete(s.m, ino)
		return d.Names.Load()
	}
	now := time.Now()
	s.drop(ino, e, now)
	return e.ended(now) && d.Names.Load()
}

// ended is for a request that no longer counts as in work. It says whether what that has found is surely up to date.
func (e *dirState) ended(now time.Time) (fresh bool) {
	fresh = now.After(e.hotUntil) && !e.crossed
	e.crossed = e.crossed && e.changing+e.looking > 0
	return fresh
}

// BeginLook and EndLook are the same for a LOOKUP or a READDIRPLUS.
func (d *Dirs) BeginLook(ino inode.Ino) {
	s := d.shard(ino)
	s.mu.Lock()
	s.get(ino).looking++
	s.mu.Unlock()
}

func (d *Dirs) EndLook(ino inode.Ino) (cacheable bool) {
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	e := s.m[ino]
	e.looking--
	fresh := e.ended(now)
	if fresh {
		e.lastLook = now
	}
	return fresh && d.Names.Load()
}

// Changed notes that another mount has changed name in ino. pending says that
// the kernel may have the old entry; it counts as pending until the kernel has
// taken the expiry (see next). start tells the caller to run the goroutine that
// empties ino's queue; later, that a reply which is on its way may bring the old
// entry back, so that again must be called when that reply has been applied.
func (d *Dirs) Changed(ino inode.Ino, name string) (pending, start, later bool) {
	if !d.Names.Load() {
		return false, false, false
	}
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	e := s.get(ino)
	if now.After(e.hotUntil) {
		e.ttlUntil = now.Add(MaxTTL + replyGrace)
	}
	later = now.Sub(e.lastLook) < replyGrace
	e.hotUntil = now.Add(inode.ContendedFor)
	e.crossed = e.changing+e.looking > 0
	if now.After(e.ttlUntil) {
		return false, false, false
	}
	if later {
		e.count(name) // the expiry that again will put into the queue
	}
	e.count(name)
	return true, e.enqueue(name), later
}

// count counts an expiry as pending.
func (e *dirState) count(name string) {
	if e.byName == nil {
		e.byName = make(map[string]int)
	}
	e.pending++
	e.counted = time.Now()
	e.byName[name]++
}

// unbacked is changed for an entry that a rename of this mount is about to put there with a TTL to which it has no
// right. The directory does not become hot.
func (d *Dirs) unbacked(n state.EntryName) (start bool) {
	s := d.shard(n.Dir)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.get(n.Dir)
	e.count(n.Name)
	return e.enqueue(n.Name)
}

// expiring says whether an expiry of a name is pending.
func (d *Dirs) expiring(n state.EntryName) bool {
	s := d.shard(n.Dir)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[n.Dir]
	return e != nil && e.byName[n.Name] > 0
}

// again puts a name into the queue that changed has counted already.
func (d *Dirs) again(ino inode.Ino, name string) (start bool) {
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m[ino].enqueue(name)
}

func (e *dirState) enqueue(name string) (start bool) {
	e.queue = append(e.queue, name)
	start = !e.working
	e.working = true
	return start
}

// next takes the oldest name from ino's queue; ok false ends the goroutine's
// work. done is the number of expiries that the kernel has taken meanwhile.
func (d *Dirs) next(ino inode.Ino, done int) (name string, ok bool) {
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[ino]
	e.pending -= done
	if e.byName[e.sending] > done {
		e.byName[e.sending] -= done
	} else {
		delete(e.byName, e.sending)
	}
	if done > 0 && e.pending == 0 {
		e.byName = nil
		e.wake()
	}
	if len(e.queue) == 0 {
		e.queue, e.working = nil, false
		s.drop(ino, e, time.Now())
		return "", false
	}
	e.sending, e.queue = e.queue[0], e.queue[1:]
	return e.sending, true
}

// Expirer is what ino's queue is emptied through. Something must be pending.
func (d *Dirs) Expirer(ino inode.Ino) *notify.Sender {
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	return &s.m[ino].by
}

// Pending says whether the kernel has still to forget a name in ino. Until it
// has, ino's attributes must not be cached: see AwaitExpired.
func (d *Dirs) Pending(ino inode.Ino) bool {
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[ino]
	return e != nil && e.pending > 0
}

// Changing says whether a request that changes ino is in work.
func (d *Dirs) Changing(ino inode.Ino) bool {
	s := d.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[ino]
	return e != nil && e.changing > 0
}

// Shorten limits the TTLs of names to briefTTL from now on. given: the kernel may have names already.
func (d *Dirs) Shorten(given bool) {
	var until time.Time
	if given {
		until = time.Now().Add(MaxTTL)
	}
	d.longUntil.CompareAndSwap(nil, &until)
}

// TTL is the longest for which the kernel may keep a name.
func (d *Dirs) TTL() time.Duration {
	if d.longUntil.Load() != nil {
		return briefTTL
	}
	return MaxTTL
}

// goneBy returns when all names that the kernel had at some time have expired by themselves.
func (d *Dirs) goneBy(had time.Time) time.Time {
	gone := had.Add(d.TTL())
	if long := d.longUntil.Load(); long != nil && long.After(gone) {
		gone = *long
	}
	return gone.Add(tickGrace)
}

// AwaitExpired returns when the kernel has forgotten the names in ino that other mounts have changed. It precedes an
// answer with ino's attributes, without which the kernel follows no name in ino.
//
// The expiries need ino's lock. While a request that changes ino is in work, that request's thread has it. Otherwise an
// expiry that sleeps may wait for any program, such as a lister, or for the asker itself, which checks its permission
// under the lock. Nothing tells these apart. So leaves is asked, once, whether the asker can do without the wait. If
// not, the wait ends at the latest with the names' TTL, which ranOut reports.
func (d *Dirs) AwaitExpired(ctx context.Context, ino inode.Ino, leaves func() bool) (ranOut bool) {
	var over <-chan time.Time
	for stays := false; ; {
		s := d.shard(ino)
		s.mu.Lock()
		e := s.m[ino]
		if e == nil || e.pending == 0 {
			s.mu.Unlock()
			return false
		}
		if e.moved == nil {
			e.moved = make(chan struct{})
		}
		if over == nil { // later changes come after the asker's call has begun
			over = time.After(time.Until(d.goneBy(e.counted)))
		}
		moved, changing, most := e.moved, e.changing > 0, heldPatience
		if e.looking > 0 { // the lock may be held for as long as that answer takes
			most = nearPatience
		}
		s.mu.Unlock()
		caller.Waits(ctx)

		if !changing && !stays {
			if stays = !e.by.Await(moved, most); stays && leaves() {
				return false
			}
			continue
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return false
		case <-over:
			return true
		}
	}
}
