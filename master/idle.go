package master

import "slices"

// idleWork is long work that the loop does in steps between its other turns, and that gives way to those. So a request
// waits for no whole step, and its reply for none at all.
type idleWork struct {
	steps []func()
	// owed counts what the inbox has had since the last step. The next one does as many units of work before it gives
	// way, so it also advances on a master that is never idle.
	owed int
}

// always is a channel that is ready at any time.
var always = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

func (w *idleWork) post(step func()) { w.steps = append(w.steps, step) }

// due returns a channel that is ready if there is a step.
func (w *idleWork) due() <-chan struct{} {
	if len(w.steps) == 0 {
		return nil
	}
	return always
}

// step runs the oldest step.
func (w *idleWork) step() {
	f := w.steps[0]
	w.steps = slices.Delete(w.steps, 0, 1)
	f()
	w.owed = 0
}

// preempts reports whether a step of idle work should end after so many units. Work that has changes in the pipeline
// does not give way to commits: most are its own, and its batches would shrink.
func (l *loop) preempts(work int, changing bool) bool {
	return work >= l.idle.owed && (len(l.in.wake) > 0 || !changing && len(l.log.Committed()) > 0)
}
