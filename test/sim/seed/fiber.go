package seed

import (
	"fmt"
	"iter"
	"runtime/debug"
)

// Life is a process of a run: what it does waits in fibers, which end with it.
type Life struct {
	r       *Run
	dead    bool
	stopped Nanos // until then it does not run
	fibers  []*fiber
}

// NewLife begins a process.
func (r *Run) NewLife() *Life { return &Life{r: r} }

// Dead tells whether the process has ended.
func (l *Life) Dead() bool { return l.dead }

// Stopped tells until when the process does not run; a time in the past: it does.
func (l *Life) Stopped() Nanos { return l.stopped }

// Stop keeps the process from running for a while, as SIGSTOP does.
func (l *Life) Stop(d Nanos) { l.stopped = max(l.stopped, l.r.Now+d) }

// Resume ends a Stop.
func (l *Life) Resume() { l.stopped = l.r.Now }

// Kill ends the process where it is.
func (l *Life) Kill() {
	if l.dead {
		return
	}
	l.dead = true
	for _, f := range l.fibers {
		if f != l.r.current {
			f.abandon()
		}
	}
	l.fibers = nil
}

// After has the process do something later, if it lives and runs by then.
func (l *Life) After(d Nanos, do func()) { l.r.schedule(d, l, do) }

// fiber is a goroutine of a process, in a world where one thing happens after the other:
// it runs until it waits, and only then goes anything else on.
type fiber struct {
	life *Life
	wake func()   // run, bound once
	do   func()   // nil: it has ended
	on   *carrier // nil: it has not begun
}

// carrier is a coroutine that runs one fiber after the other, so that its stack has to grow only once.
type carrier struct {
	fiber *fiber
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool
}

// killed unwinds a fiber whose process has ended.
type killed struct{}

// Go begins a fiber. In it, and only there, Sleep, Cond.Wait and what calls them may be used.
func (l *Life) Go(do func()) {
	if l.dead {
		return
	}
	f := &fiber{life: l, do: do}
	f.wake = f.run
	l.fibers = append(l.fibers, f)
	l.After(0, f.wake)
}

// carry finds a carrier for a fiber.
func (r *Run) carry(f *fiber) {
	if n := len(r.spare); n > 0 {
		f.on, r.spare = r.spare[n-1], r.spare[:n-1]
		f.on.fiber = f
		return
	}
	c := &carrier{fiber: f}
	c.next, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		defer func() {
			switch p := recover().(type) {
			case nil, killed:
			case *Failure:
				panic(p)
			default:
				panic(fmt.Sprintf("%v\n%s", p, debug.Stack()))
			}
		}()
		for more := true; more; more = yield(struct{}{}) {
			c.fiber.do()
			c.fiber.do = nil
		}
	})
	f.on = c
}

// abandon unwinds a fiber that waits.
func (f *fiber) abandon() {
	if f.on != nil {
		f.on.stop()
	}
}

// run lets the fiber go on until it waits again.
func (f *fiber) run() {
	r := f.life.r
	if f.on == nil {
		r.carry(f)
	}
	before := r.current
	r.current = f
	f.on.next()
	r.current = before
	if f.do != nil {
		return
	}
	r.spare = append(r.spare, f.on)
	for i, o := range f.life.fibers {
		if o == f {
			f.life.fibers = append(f.life.fibers[:i], f.life.fibers[i+1:]...)
			return
		}
	}
}

// park gives control up until somebody runs the fiber again.
func (r *Run) park() {
	f := r.current
	if f == nil {
		panic("BUG: something waits that is no fiber")
	}
	if f.life.dead || !f.on.yield(struct{}{}) {
		panic(killed{})
	}
}

// Sleep lets the calling fiber rest.
func (r *Run) Sleep(d Nanos) {
	f := r.current
	f.life.After(d, f.wake)
	r.park()
}

// Cond is where fibers wait for something to change. The zero Cond is ready.
type Cond struct{ waiting []*fiber }

// Wait gives control up until the next Broadcast. The caller looks again at what it waits for.
func (c *Cond) Wait(r *Run) {
	c.waiting = append(c.waiting, r.current)
	r.park()
}

// Broadcast wakes all who wait.
func (c *Cond) Broadcast() {
	list := c.waiting
	c.waiting = nil
	for _, f := range list {
		f.life.After(0, f.wake)
	}
}
