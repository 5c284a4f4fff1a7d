package cache

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
)

// How long things last around a directory that other mounts change.
const (
	// MaxTTL bounds every TTL given to the kernel, so that after this time
	// nothing that was answered before a directory became hot is in use.
	MaxTTL = 10 * time.Second
	// briefTTL bounds the TTLs of names where callers may have to wait for their end: see AwaitExpired.
	briefTTL = 100 * time.Millisecond
	// tickGrace covers the rounding of a TTL to the kernel's clock ticks.
	tickGrace = 30 * time.Millisecond
	// sweepAt is the least number of remembered directories in a shard at
	// which those that are neither busy nor hot are forgotten.
	sweepAt = 32
	// changedMost bounds the names that are remembered for a directory.
	changedMost = 1024
)

const dirShards = 32

// Dirs knows for each directory which requests of the kernel are in work,
// whether other mounts have changed it lately and which of its names the kernel
// has still to forget. A directory without any of these may be missing. Shared by
// the request handlers and the Invalidator.
type Dirs struct {
	inodes  *Inodes // for their Host
	shards  [dirShards]dirShard
	answers answers

	// What this kernel can do (fuse/kernel.go).
	Timed  atomic.Bool // it cannot expire a name, which is therefore waited out
	Absent atomic.Bool // it may cache that there is no such name

	longUntil atomic.Pointer[time.Time] // the kernel may have names with more than briefTTL until then; nil: it gets such
}

type dirShard struct {
	mu    sync.Mutex
	m     map[inode.Ino]*dirState
	limit int // len(m) at which the next sweep is due
}

// dirState is guarded by its shard's mu.
type dirState struct {
	changing int // requests for which the kernel holds the directory's lock exclusively
	looking  int // LOOKUPs and READDIRPLUSes in work

	hotUntil time.Time // entries are answered with TTL 0 until then, so that there is nothing to expire
	crossed  bool      // and, however long it takes, until the requests are over that were in work at the last change
	ttlUntil time.Time // entries answered before it became hot may be cached until then
	movedAt  time.Time // of the last rename between it and another directory, which takes a dentry along

	changed map[string]bool // the names that other mounts have changed meanwhile; if there are changedMost, any may be

	settling int           // goroutines that wait for the kernel to apply earlier answers
	goneAt   time.Time     // when none does: the names in queue expire by themselves then
	queue    []string      // names that the kernel has yet to expire, oldest first
	sending  bool          // a goroutine empties queue
	moved    chan struct{} // closed when settling ends or queue gets empty; nil: nobody waits
}

func newDirs(inodes *Inodes) *Dirs {
	d := &Dirs{inodes: inodes}
	for i := range d.shards {
		d.shards[i].m = make(map[inode.Ino]*dirState)
	}
	return d
}

// lock finds or makes the entry of ino, and locks its shard.
func (d *Dirs) lock(ino inode.Ino) (*dirState, *sync.Mutex) {
	s := &d.shards[uint64(ino)%dirShards]
	s.mu.Lock()
	e := s.m[ino]
	if e == nil {
		if len(s.m) >= s.limit {
			s.sweep(d.now())
		}
		e = &dirState{}
		s.m[ino] = e
	}
	return e, &s.mu
}

// holds reports whether ino has an entry for which is is true.
func (d *Dirs) holds(ino inode.Ino, is func(*dirState) bool) bool {
	s := &d.shards[uint64(ino)%dirShards]
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.m[ino]
	return e != nil && is(e)
}

func (d *Dirs) now() time.Time { return d.inodes.Host.Now() }

func (s *dirShard) sweep(now time.Time) {
	for ino, e := range s.m {
		if e.changing+e.looking+e.settling+len(e.queue) == 0 && now.After(e.ttlUntil) && now.After(e.hotUntil) && now.Sub(e.movedAt) > applyLimit {
			delete(s.m, ino)
		}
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

// BeginChange notes a request that changes ino's entries.
func (d *Dirs) BeginChange(ino inode.Ino) {
	e, mu := d.lock(ino)
	defer mu.Unlock()
	e.changing++
}

// EndChange ends it, and says whether the entry in the answer to h may be cached. For that the mount must be able
// to watch the thread apply it.
func (d *Dirs) EndChange(ino inode.Ino, h *gofuse.InHeader) (cacheable bool) {
	return d.endChange(ino, h) && d.inodes.Host.Shows(h.Pid)
}

func (d *Dirs) endChange(ino inode.Ino, h *gofuse.InHeader) (fresh bool) {
	e, mu := d.lock(ino)
	defer mu.Unlock()
	e.changing--
	return d.ended(ino, e, h)
}

// BeginLook is BeginChange for a LOOKUP or a READDIRPLUS.
func (d *Dirs) BeginLook(ino inode.Ino) {
	e, mu := d.lock(ino)
	defer mu.Unlock()
	e.looking++
}

// EndLook ends it like EndChange.
func (d *Dirs) EndLook(ino inode.Ino, h *gofuse.InHeader) (cacheable bool) {
	e, mu := d.lock(ino)
	defer mu.Unlock()
	e.looking--
	return d.ended(ino, e, h) && d.inodes.Host.Shows(h.Pid)
}

// moved notes a rename between two directories. An answer about the old name would give the moved dentry its TTL.
func (d *Dirs) moved(from, to inode.Ino) {
	for _, ino := range [...]inode.Ino{from, to} {
		e, mu := d.lock(ino)
		e.crossed, e.movedAt = e.crossed || e.looking > 0, d.now()
		mu.Unlock()
	}
}

// ended is for a request that no longer counts as in work. It says whether what that has found is surely up to date.
func (d *Dirs) ended(ino inode.Ino, e *dirState, h *gofuse.InHeader) (fresh bool) {
	now := d.now()
	fresh = now.After(e.hotUntil) && !e.crossed
	e.crossed = e.crossed && e.changing+e.looking > 0
	if fresh {
		d.answered(h, ino, now)
	}
	return fresh
}

func (d *Dirs) answered(h *gofuse.InHeader, dir inode.Ino, now time.Time) {
	if d.inodes.Host.Shows(h.Pid) {
		d.answers.add(h, dir, now)
	}
}

// Sent notes that the kernel has the answer to a request.
func (d *Dirs) Sent(thread uint32, request uint64) { d.answers.sent(thread, request) }

// changed notes that another mount has changed names in ino. pending says that the kernel may have the old entries.
// Then expire must follow, with settles.
func (d *Dirs) changed(ino inode.Ino, names []string) (pending, settles bool) {
	e, mu := d.lock(ino)
	defer mu.Unlock()
	now := d.now()
	if settles = now.After(e.hotUntil); settles {
		if now.After(e.ttlUntil) {
			e.changed = map[string]bool{}
		}
		e.ttlUntil = d.goneBy(now.Add(applyLimit))
	}
	e.hotUntil = now.Add(inode.ContendedFor)
	e.crossed = e.changing+e.looking > 0
	for _, name := range names {
		if len(e.changed) < changedMost {
			e.changed[name] = true
		}
	}
	if settles {
		e.settling++
	}
	if pending = e.settling > 0 || now.Before(e.ttlUntil) && !d.Timed.Load(); pending {
		e.queue = append(e.queue, names...)
	}
	return pending, settles
}

// unbacked is changed for an entry that a rename of this mount is about to put there with a TTL to which it has no
// right. The directory does not become hot, and expire settles.
func (d *Dirs) unbacked(n state.EntryName) {
	e, mu := d.lock(n.Dir)
	defer mu.Unlock()
	e.settling++
	e.queue = append(e.queue, n.Name)
}

// expire empties ino's queue by send, unless another goroutine is going to. settles: it first waits for the answers that
// have let the kernel cache names there.
func (d *Dirs) expire(ino inode.Ino, settles bool, send func(name string)) {
	var gone time.Time
	host, timed := d.inodes.Host, d.Timed.Load()
	if settles {
		e, mu := d.lock(ino)
		movedAt := e.movedAt
		mu.Unlock()
		d.answers.await(host, ino, movedAt)
		if gone = d.goneBy(d.now()); timed {
			host.Sleep(gone.Sub(d.now()), nil)
		}
	}
	e, mu := d.lock(ino)
	defer mu.Unlock()
	if settles {
		if e.settling--; gone.After(e.goneAt) {
			e.goneAt = gone
		}
		e.wake()
	}
	for !e.sending && e.settling == 0 && len(e.queue) > 0 {
		if name := e.queue[0]; !timed {
			e.sending = true
			mu.Unlock()
			send(name)
			mu.Lock()
			e.sending = false
		}
		if e.queue = e.queue[1:]; len(e.queue) == 0 {
			e.queue = nil
			e.wake()
		}
	}
}

// outdated says whether a call may hold an outdated dentry of a name. The end of the expiry does not rule that out: newer
// kernels do not wait for the directory's lock if another call has dropped the dentry, and a rename brings it back.
func (d *Dirs) outdated(n state.EntryName) bool {
	return d.holds(n.Dir, func(e *dirState) bool {
		return len(e.queue) > 0 || d.now().Before(e.ttlUntil) && (e.changed[n.Name] || len(e.changed) == changedMost)
	})
}

// Pending says whether the kernel has still to forget a name in ino. Until it
// has, ino's attributes must not be cached: see AwaitExpired.
func (d *Dirs) Pending(ino inode.Ino) bool {
	return d.holds(ino, func(e *dirState) bool { return len(e.queue) > 0 })
}

// Changing says whether a request that changes ino is in work.
func (d *Dirs) Changing(ino inode.Ino) bool {
	return d.holds(ino, func(e *dirState) bool { return e.changing > 0 })
}

// Shorten limits the TTLs of names to briefTTL from now on. given: the kernel may have names already.
func (d *Dirs) Shorten(given bool) (first bool) {
	var until time.Time
	if given {
		until = d.now().Add(MaxTTL)
	}
	return d.longUntil.CompareAndSwap(nil, &until)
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
// The expiries need ino's lock, and the asker may hold it: it checks its permission once more under the lock. Then it has
// asked before, and need not wait again. Where /proc does not tell that, the wait ends with the names' TTL, which ranOut
// reports.
func (d *Dirs) AwaitExpired(ctx context.Context, ino inode.Ino, asker uint32) (ranOut bool) {
	var over time.Time
	host, walk := d.inodes.Host, proc.Walking
	for looked := false; ctx.Err() == nil; {
		var moved chan struct{}
		if !d.holds(ino, func(e *dirState) bool {
			if len(e.queue) > 0 && e.moved == nil {
				e.moved = make(chan struct{})
			}
			if moved = e.moved; over.IsZero() && e.settling == 0 { // later changes come after the asker's call has begun
				over = e.goneAt
			}
			return len(e.queue) > 0
		}) {
			break
		}
		if !over.IsZero() && d.now().After(over) {
			return walk == proc.Unknown
		}
		caller.Waits(ctx)
		if looked {
			host.Sleep(tickGrace, moved)
		} else if looked = !host.Sleep(heldPatience, moved); looked {
			if walk = host.Walk(asker); walk == proc.Walked {
				break
			}
		}
	}
	return false
}
