package fuse

// One loop does the work of one processor. A loop that leaves requests in the kernel, because its tray is full, starts
// a spare one, which ends as soon as it finds none. So a mount with few callers has one loop.
//
// With several loops, a request may be begun before one that the kernel has sent earlier. A handler to which that matters
// calls awaitBegun. For it, each loop holds a share of fileSystem.inHand from before it reads a request until it has
// begun all that it has read. No share is held during a read that sleeps, so there is no such read while spares run.

const (
	coresPerLoop = 4
	loopsMost    = 16
)

// addSpares makes n spare loops, before any loop runs.
func (r *requests) addSpares(n int) {
	r.spare = make(chan *loop, max(n, 0))
	for range n {
		l := r.addLoop(new(turns))
		if err := l.openAIO(); err != nil {
			r.log.Debug("a spare loop answers requests one by one", "err", err)
		}
		r.fs.turns.spares = append(r.fs.turns.spares, l.turns)
		r.spare <- l
	}
}

func (r *loop) isSpare() bool       { return r != r.loops[0] }
func (r *requests) sparesRun() bool { return len(r.spare) < cap(r.spare) }

// recruit starts a spare loop, if one is left. Only a loop that holds its share calls it.
func (r *requests) recruit() {
	select {
	case l := <-r.spare:
		r.recruited.Inc()
		l.admit()
	default:
	}
}

// tryRead reads a request if there is one.
func (r *loop) tryRead(b []byte) (int, error) {
	r.hold()
	n, err := tryRead(r.awake, b)
	if err != nil && len(r.tray.todo) == 0 {
		r.release()
	}
	return n, err
}

// hold takes the loop's share of fileSystem.inHand.
func (r *loop) hold() {
	if !r.holds && len(r.loops) > 1 {
		r.fs.inHand.RLock()
		r.holds = true
	}
}

func (r *loop) release() {
	if r.holds {
		r.holds = false
		r.fs.inHand.RUnlock()
	}
}

// awaitBegun returns when all requests that the kernel has sent before this one are answered, or have given on the right
// to read.
func (r *request) awaitBegun() {
	if f := r.f; len(f.turns.spares) > 0 {
		r.Waits()
		f.inHand.Lock()
		defer f.inHand.Unlock()
	}
}
