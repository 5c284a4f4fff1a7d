package cache

import (
	"maps"
	"sync"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/proc"
	"github.com/varvefs/varve/inode"
)

// The kernel caches a name, and starts its TTL, when the caller's thread gets to the answer. That can be long after the
// mount has sent it, and it would undo an expiry. So an expiry waits until each such thread has slept or run.

const (
	// applyTime is processor time in which a thread surely applies an answer, also a listing.
	applyTime = 5 * time.Millisecond
	// applyLimit is the time after which even a thread of which /proc tells nothing has done so.
	applyLimit = 5 * time.Second
)

// answers has each thread's last answer with a name that the kernel may cache.
type answers [dirShards]answerShard

type answerShard struct {
	mu    sync.Mutex
	m     map[uint32]answer
	limit int // len(m) at which the next sweep is due
}

type answer struct {
	dir     inode.Ino // 0: any
	request uint64
	at      time.Time
	sent    bool
}

func (t *answers) lock(thread uint32) *answerShard {
	s := &t[thread%dirShards]
	s.mu.Lock()
	return s
}

func (t *answers) add(h *gofuse.InHeader, dir inode.Ino, now time.Time) {
	s := t.lock(h.Pid)
	defer s.mu.Unlock()
	if s.m == nil {
		s.m = map[uint32]answer{}
	}
	if len(s.m) >= s.limit {
		maps.DeleteFunc(s.m, func(_ uint32, a answer) bool { return now.Sub(a.at) > applyLimit })
		s.limit = max(sweepAt, 2*len(s.m))
	}
	s.m[h.Pid] = answer{dir: dir, request: h.Unique, at: now}
}

// sent notes that the kernel has the answer to a request, and has woken its thread.
func (t *answers) sent(thread uint32, request uint64) {
	s := t.lock(thread)
	defer s.mu.Unlock()
	if a, ok := s.m[thread]; ok && a.request == request {
		a.sent = true
		s.m[thread] = a
	}
}

// find returns a thread's answer to a request, unless the thread is known to have applied it.
func (t *answers) find(thread uint32, request uint64) (a answer, ok bool) {
	s := t.lock(thread)
	defer s.mu.Unlock()
	a, ok = s.m[thread]
	return a, ok && a.request == request
}

// applying is what was seen of a thread that may have yet to apply an answer.
type applying struct {
	request uint64
	ran     time.Duration // its processor time at the first look after the answer
}

// await returns when the answers so far with names in dir are applied, and those about any directory up to movedAt.
func (t *answers) await(host Host, dir inode.Ino, movedAt time.Time) {
	threads := map[uint32]*applying{}
	for i := range uint32(dirShards) {
		s := t.lock(i)
		for thread, a := range s.m {
			if a.dir == dir || a.dir == 0 || !a.at.After(movedAt) {
				threads[thread] = &applying{request: a.request}
			}
		}
		s.mu.Unlock()
	}
	for begin, pause := host.Now(), shortestPause; ; pause = min(2*pause, longestPause) {
		patient := host.Now().Sub(begin) < nearPatience
		maps.DeleteFunc(threads, func(thread uint32, p *applying) bool { return t.applied(host, thread, p, patient) })
		if len(threads) == 0 {
			return
		}
		host.Sleep(pause, nil)
	}
}

// applied looks at a thread. One that is blocked may wait for memory, but also for a lock
// whose holder waits for the expiry: it is waited for only while the caller is patient.
func (t *answers) applied(host Host, thread uint32, p *applying, patient bool) (done bool) {
	a, ok := t.find(thread, p.request)
	if !ok || host.Now().Sub(a.at) > applyLimit {
		return true
	}
	if !a.sent {
		return false
	}
	switch host.State(thread) {
	case proc.Unreadable:
	case proc.Blocked:
		done = !patient
	case proc.Runnable:
		ran, known := host.RunTime(thread)
		if p.ran == 0 {
			p.ran = ran
		}
		done = known && ran-p.ran >= applyTime
	default:
		done = true
	}
	if done {
		s := t.lock(thread)
		defer s.mu.Unlock()
		if s.m[thread].request == p.request {
			delete(s.m, thread)
		}
	}
	return done
}
