package isize_test

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// This file runs the threads of a world one at a time, as coroutines, on a simulated clock. A seed decides the order, so
// a run can be repeated. A thread loses the processor only in park: between two steps of the kernel, and where package
// cache calls its Host.

// schedule has the threads and the clock.
type schedule struct {
	random  *rand.Rand
	threads []*thread
	self    *thread // that runs
	started uint32
	now     time.Duration
	moved   time.Duration // when a thread last did more than to poll
	trace   []event
}

type event struct {
	thread *thread
	step   string
	at     time.Duration
}

// thread is a program, a goroutine of the mount, or another mount.
type thread struct {
	name     string
	id       uint32
	resume   func() (struct{}, bool)
	yield    func(struct{}) bool
	priority uint32

	next     string      // the step before which it is parked
	can      func() bool // whether it can take that; nil: yes
	sleeps   bool        // in the mount's code, until wake or done
	wake     time.Duration
	done     <-chan struct{}
	requests int           // that it has sent, and that are being served
	awake    time.Duration // when it was last seen not to sleep in the kernel
	ran      time.Duration

	call
}

// stepTime is the processor time of a step.
const stepTime = 50 * time.Microsecond

func (s *schedule) start(name string, run func(t *thread)) *thread {
	s.started++
	t := &thread{name: name, id: s.started, priority: s.random.Uint32(), next: "begins", ran: stepTime}
	t.resume, _ = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		run(t)
	})
	s.threads = append(s.threads, t)
	return t
}

// step lets other threads run. What follows is atomic, up to the next park.
func (t *thread) step(name string) { t.await(name, nil) }

// await is step for one that needs a lock.
func (t *thread) await(name string, can func() bool) {
	t.next, t.can = name, can
	t.yield(struct{}{})
}

func (s *schedule) sleep(d time.Duration, done <-chan struct{}) bool {
	if t := s.self; !closed(done) {
		t.sleeps, t.wake, t.done = true, s.now+min(d, time.Hour), done
		t.step("wakes")
		t.sleeps = false
	}
	return closed(done)
}

func closed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

func (t *thread) blocked() bool { return t.can != nil && !t.can() }

func (t *thread) asleepInKernel() bool { return t.requests > 0 || t.blocked() }

func (s *schedule) ready(t *thread) bool {
	if t.sleeps {
		return t.wake <= s.now || closed(t.done)
	}
	return !t.blocked()
}

// take runs one step of a thread.
func (s *schedule) take(t *thread) {
	if !t.sleeps && t.next != looks {
		s.moved, s.trace = s.now, append(s.trace, event{t, t.next, s.now})
	}
	if t.requests == 0 {
		t.ran, t.awake = t.ran+stepTime, s.now
	}
	s.self = t
	if _, alive := t.resume(); !alive {
		s.threads = slices.DeleteFunc(s.threads, func(other *thread) bool { return other == t })
	}
}

// looks is the step of a question to /proc.
const looks = "looks into /proc"

func (s *schedule) pass(d time.Duration) {
	s.now += d
	for _, t := range s.threads {
		if !t.asleepInKernel() {
			t.awake = s.now
		}
	}
}

// nextWake is how long it takes until a thread's sleep ends.
func (s *schedule) nextWake() time.Duration {
	d := time.Hour
	for _, t := range s.threads {
		if t.sleeps {
			d = min(d, max(t.wake-s.now, 0))
		}
	}
	return d
}

// A run that exceeds one of these has a deadlock.
const (
	mostIdle  = time.Minute
	mostSteps = 20000
)

// stalls are how long all threads may lose the processor: longer than each time limit of package cache.
var stalls = []time.Duration{10 * time.Millisecond, 150 * time.Millisecond, 3 * time.Second}

// run returns whether all threads have ended. The ready thread of the highest priority runs, and now and then draws a new
// one. So a thread often stays parked while others take many steps, which most races need.
func (s *schedule) run(stall bool) bool {
	preempts := 2 << s.random.IntN(4)
	for range mostSteps {
		var first *thread
		for _, t := range s.threads {
			if (first == nil || t.priority > first.priority) && s.ready(t) {
				first = t
			}
		}
		switch idle := s.now - s.moved; {
		case len(s.threads) == 0:
			return true
		case first == nil && idle > mostIdle:
			return false
		case first == nil:
			s.pass(max(s.nextWake(), idle/2))
			continue
		}
		if s.take(first); s.random.IntN(preempts) == 0 {
			first.priority = s.random.Uint32()
		}
		switch chance := s.random.IntN(32); {
		case chance == 0 && stall:
			s.pass(stalls[s.random.IntN(len(stalls))])
			s.moved = s.now
		case chance < 8:
			s.pass(2 * stepTime)
		}
	}
	return false
}

func (s *schedule) String() string {
	var b strings.Builder
	for _, e := range s.trace {
		fmt.Fprintf(&b, "%12v %2d %-14s %s\n", e.at, e.thread.id, e.thread.name, e.step)
	}
	for _, t := range s.threads {
		fmt.Fprintf(&b, "%12s %2d %-14s %s\n", "never", t.id, t.name, t.next)
	}
	return b.String()
}

func pick[T any](cond bool, yes, no T) T {
	if cond {
		return yes
	}
	return no
}
