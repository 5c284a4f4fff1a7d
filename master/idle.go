package master

import (
	"slices"
	"time"
)

// idleWork is long work that the loop does in steps between its other turns, and that gives way to those. A step is
// safe from that for half as long as it has waited, so the work also advances on a master that is never idle.
type idleWork struct {
	steps     []idleStep
	safeUntil time.Time // of the last step that has begun
}

type idleStep struct {
	run    func()
	posted time.Time
}

// always is a channel that is ready at any time.
var always = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

func (w *idleWork) post(run func(), now time.Time) { w.steps = append(w.steps, idleStep{run, now}) }

// due returns a channel that is ready if there is a step.
func (w *idleWork) due() <-chan struct{} {
	if len(w.steps) == 0 {
		return nil
	}
	return always
}

// stepIdle runs the oldest step.
func (l *loop) stepIdle() {
	w, s := &l.idle, l.idle.steps[0]
	w.steps, w.safeUntil = slices.Delete(w.steps, 0, 1), l.now.Add(l.now.Sub(s.posted)/2)
	s.run()
}

// preempts reports whether a step of idle work should end. Work that has changes in the pipeline does not give way to
// commits: most are its own, and its batches would shrink.
func (l *loop) preempts(changing bool) bool {
	return (len(l.in.wake) > 0 || !changing && len(l.log.Committed()) > 0) && !l.time().Before(l.idle.safeUntil)
}
