package transport

// One loop does the work of one processor. A loop that leaves requests in the kernel, because its batch is full, starts
// a spare one, which ends as soon as it finds none. So a mount with few callers has one loop.
//
// With several loops, a request may be begun before one that the kernel has sent earlier. A handler to which that matters
// calls awaitBegun. For it, each loop holds its leader.inHand from before it reads a request until it has
// begun all that it has read. That is not held during a read that sleeps, so there is no such read while spares run.

const (
	coresPerLoop = 4
	loopsMost    = 16
)

// addSpares makes n spare loops, before any loop runs.
func (r *Conn) addSpares(n int) {
	r.spare = make(chan *loop, max(n, 0))
	for range n {
		l := r.addLoop(new(leader))
		r.calls.leader.spares = append(r.calls.leader.spares, l.leader)
		r.spare <- l
	}
}

func (r *loop) isSpare() bool   { return r != r.loops[0] }
func (r *Conn) sparesRun() bool { return len(r.spare) < cap(r.spare) }

// recruit starts a spare loop, if one is left and has something to do. Only a loop that is awake calls it.
func (r *Conn) recruit() {
	if len(r.spare) == 0 || !r.pending() {
		return
	}
	select {
	case l := <-r.spare:
		r.recruited.Inc()
		l.opened.Do(func() { // not earlier: all mounts of a host share fs.aio-max-nr
			if err := l.openAIO(); err != nil {
				r.log.Debug("a spare loop answers requests one by one", "err", err)
			}
		})
		l.admit()
	default:
	}
}

// tryRead reads a request if there is one.
func (r *loop) tryRead() (int, error) {
	r.hold()
	n, err := r.receive(r.awake, false)
	if err != nil && len(r.batch.todo) == 0 {
		r.release()
	}
	return n, err
}

// hold takes leader.inHand.
func (r *loop) hold() {
	if !r.holds && len(r.loops) > 1 {
		r.leader.inHand.RLock()
		r.holds = true
	}
}

func (r *loop) release() {
	if r.holds {
		r.holds = false
		r.leader.inHand.RUnlock()
	}
}

// awaitBegun returns when all requests that the kernel has sent before this one are answered, or have given on the right
// to read.
func (t *leader) awaitBegun(request uint64) {
	if len(t.spares) == 0 {
		return
	}
	t.yield(request)
	t.awaitBatch()
	for _, spare := range t.spares {
		spare.awaitBatch()
	}
}

// awaitBatch returns when the loop has begun what it has read.
func (t *leader) awaitBatch() {
	t.inHand.Lock()
	defer t.inHand.Unlock()
}
