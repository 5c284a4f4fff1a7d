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

// AwaitExpired returns when the kernel has forgotten the names in ino that other
// mounts have changed. It is called before ino's attributes are answered: the
// kernel needs them before it follows any name in ino, so nobody follows a name
// that is out of date.
//
// While a request that changes ino is in work, the kernel's thread holds ino's
// lock and waits for us: then whoever asks for attributes is another one and can
// wait. Otherwise it may be a thread that has just got that lock and checks its
// permission, while the expiries wait for that very lock. So it is not held up any
// longer when those are asleep in the kernel, unless OnlyLooks says that it is not such a
// thread. (It needs no protection either: before it changes anything the kernel looks its
// names up.) While somebody looks names up in ino, the lock may be his, for as long as we
// take for the answer.
func (d *Dirs) AwaitExpired(ctx context.Context, ino inode.Ino, onlyLooks func() bool) {
	harmless := false
	for {
		s := d.shard(ino)
		s.mu.Lock()
		e := s.m[ino]
		if e == nil || e.pending == 0 {
			s.mu.Unlock()
			return
		}
		if e.moved == nil {
			e.moved = make(chan struct{})
		}
		moved, changing, most := e.moved, e.changing > 0, heldPatience
		if e.looking > 0 {
			most = nearPatience
		}
		s.mu.Unlock()
		caller.Waits(ctx)

		if !changing && !harmless {
			if !e.by.Await(moved, most) {
				if harmless = onlyLooks(); !harmless {
					return
				}
			}
			continue
		}
		over := time.NewTimer(MaxTTL + replyGrace)
		select {
		case <-moved:
			over.Stop()
		case <-ctx.Done():
			over.Stop()
			return
		case <-over.C:
			return // what the kernel had then has expired by itself
		}
	}
}
