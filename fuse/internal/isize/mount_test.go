package isize

// The mount of the model: the handlers and the steps as package cache takes them, around the real State.

type mount struct {
	state    State
	revoking bool
	raises   uint8  // under way
	without  uint16 // a bit for each Step that it leaves out, and raiseForStat
	holder   guess
}

// guess is how a mount decides whether the sender of a GETATTR holds the inode's lock. The request does not say.
type guess uint8

const (
	byProc guess = iota
	always
	never
)

// raiseForStat stands for the Raise before an answer that is not for a read.
const raiseForStat = Drain + 1

// skip is a Step that is left out.
const skip = int(raiseForStat)

func (m *mount) lacks(step Step) bool { return m.without&(1<<step) != 0 }

// The mount's own calls.
var refresh, revalidate = &program{name: "  Refresh"}, &program{name: "  Revalidate"}

func init() {
	refresh.run = func(t *thread) {
		t.setattr(SetAttr, nil)
		t.step("returns", func(w *world, v *vars) { w.mount.state.Returned(uint32(v.id)); w.endCall(v) })
	}
	revalidate.run = func(t *thread) {
		t.getattr(Revalidation, true)
		t.await("measures", func(w *world, v *vars) bool {
			v.from, v.to = 0, pick[int8](w.mount.state.Clearing(), fileMax, 0)
			return w.measure()
		})
		t.drop()
		t.step("returns", func(w *world, v *vars) { w.mount.state.Revalidated(&v.request); w.endCall(v) })
	}
}

func (w *world) measure() bool {
	if w.mount.raises == 0 {
		w.mount.state.Measured(Attr{int64(w.kernel.size), Access{Mode: uint32(w.kernel.mode)}})
	}
	return w.mount.raises == 0
}

func (t *thread) startCall(p *program) {
	t.await("starts"+p.name, func(w *world, v *vars) bool {
		for _, free := range []*place{pick(p == refresh, p.start(), nil), nil} {
			for i := 3; i < len(w.threads); i++ {
				if w.threads[i].at == free {
					w.threads[i], v.call = vars{at: p.start(), id: uint8(i + 1)}, uint8(i+1)
					return true
				}
			}
		}
		return false
	})
}

func (w *world) endCall(call *vars) {
	w.each(func(v *vars) { v.call = pick(v.call == call.id, 0, v.call) })
}

// callBlocked says whether the call of v waits for the inode's lock.
func (w *world) callBlocked(v *vars) bool {
	return v.call != 0 && w.threads[v.call-1].at == refresh.start() && w.kernel.owner != 0
}

// load gets the attributes. They come from the writer, so that they may be outdated at once, without a revocation.
func (w *world) load(v *vars) { v.size, v.mode = w.file.size, w.file.mode }

func (t *thread) serveAttrs(kind Kind, forRead bool) {
	t.step("mount: loads", func(w *world, v *vars) { v.request = w.mount.state.Ask(kind, uint32(v.id)); w.load(v) })
	t.prepare(forRead)
}

// prepare is Invalidator.Prepare.
func (t *thread) prepare(forRead bool) {
	for {
		switch Step(t.do("mount: decides", func(w *world, v *vars) int { return w.decide(v, forRead) })) {
		case Answer:
			return
		case Raise:
			t.step("mount: Raise", func(w *world, v *vars) {
				if v.size > w.kernel.size {
					w.kernel.size = v.size
					w.bump()
				}
			})
			t.step("mount: has raised", func(w *world, v *vars) { w.mount.raises--; w.mount.state.Raised(&v.request, int64(v.size)) })
		case Refresh:
			t.startCall(refresh)
			t.await("mount: awaits it, unless the asker has the lock", func(w *world, v *vars) bool {
				if v.call == 0 {
					v.request.Ready()
				}
				return v.call == 0 || w.mount.holder == byProc && w.kernel.owner == v.id ||
					w.mount.holder == always && w.callBlocked(v)
			})
		case Revalidate:
			t.startCall(revalidate)
			t.await("mount: awaits it", func(_ *world, v *vars) bool { return v.call == 0 })
		case Wait:
			t.await("mount: Wait", func(w *world, _ *vars) bool { return !w.mount.state.Clearing() })
		case Drop:
			t.drop()
		case Drain:
			t.drain()
		default:
		}
	}
}

func (w *world) decide(v *vars, forRead bool) int {
	m, kind := &w.mount, v.request.kind
	step := m.state.Attrs(&v.request, v.attr())
	if step == Raise && !forRead && m.lacks(raiseForStat) {
		step = Answer
	}
	if step == Answer && (kind == SetAttr || kind == Truncate) {
		if m.raises > 0 {
			return blocked
		}
		step = m.state.Commit(&v.request, v.attr())
	}
	switch {
	case m.lacks(step):
		return skip
	case step == Answer && kind == Stat:
		v.request = Request{}
	case step == Answer:
		v.answered = true
	case step == Reload:
		w.load(v)
	case step == Raise:
		m.raises++
	case step == Drop:
		v.from, v.to = int8(m.state.low), fileMax
	}
	return int(step)
}

func (t *thread) serveSetAttr(kind Kind, change func(w *world)) {
	t.await("mount: carries it out", func(w *world, v *vars) bool {
		if v.request = w.mount.state.Ask(kind, uint32(v.id)); change != nil {
			change(w)
		}
		w.load(v)
		return change == nil || !w.mount.revoking
	})
	t.prepare(true)
}

// serveRead is Invalidator.PrepareRead.
func (t *thread) serveRead() bool {
	t.step("mount: gets READ", func(w *world, v *vars) { v.request = w.mount.state.Ask(Read, uint32(v.id)) })
	t.fetch()
	for {
		switch Step(t.do("mount: decides", (*world).decideRead)) {
		case Answer:
			return true
		case Reload:
			t.fetch()
		case Refresh:
			t.startCall(refresh)
			t.await("mount: awaits it, unless it is blocked", func(w *world, v *vars) bool {
				return v.call == 0 || w.threads[v.call-1].answered || w.callBlocked(v) || w.mount.state.Clearing()
			})
		case Refuse:
			return false
		case Wait:
			t.await("mount: Wait", func(w *world, _ *vars) bool { return !w.mount.state.Clearing() || w.callsStuck() })
		case Lower:
			if !t.lower() {
				return false
			}
		default:
		}
	}
}

func (t *thread) fetch() {
	t.await("mount: fetches", func(w *world, v *vars) bool {
		first := v.pos / pageSize * pageSize
		w.mount.state.Reloading(&v.request)
		v.bytes, v.size, v.refetch = [pageSize]uint8(w.file.bytes[first:]), min(max(w.file.size, first), first+pageSize), false
		if owner := w.kernel.owner; owner != 0 {
			w.threads[owner-1].reread = true
		}
		return !w.mount.revoking
	})
}

func (w *world) decideRead(v *vars) int {
	if v.refetch {
		return int(Reload)
	}
	step := w.mount.state.Pages(&v.request, int64(v.size), v.size < (v.pos/pageSize+1)*pageSize)
	if step == Answer {
		w.page(v.pos).inWork, v.request, v.call = false, Request{}, 0
	}
	if w.mount.lacks(step) {
		v.request.Ready()
		return skip
	}
	return int(step)
}

// lower is Invalidator.lower. Its patience ends only if the holder of the inode's lock waits for a page.
func (t *thread) lower() bool {
	const lowered, again, failed = 0, 1, 2
	t.startCall(refresh)
	for {
		switch t.do("mount: measures", func(w *world, v *vars) int {
			switch {
			case !w.measure():
			case v.refetch || w.mount.state.Lowered(&v.request, int64(v.size)):
				return lowered
			case !w.callsStuck() || w.kernel.owner != 0 && !w.ownerStuck():
			case w.kernel.size <= v.size:
				v.request.Ready()
				return lowered
			case w.kernel.unstable || w.threads[len(w.threads)-2].at != nil:
				return failed
			default:
				return again
			}
			return blocked
		}) {
		case lowered:
			return true
		case failed:
			return false
		}
		t.startCall(revalidate)
	}
}

func (w *world) ownerStuck() bool {
	if w.kernel.owner == 0 || w.mount.state.Changing() || w.mount.revoking || w.mount.raises > 0 {
		return false
	}
	return w.stuck(int(w.kernel.owner - 1))
}

func (w *world) callsStuck() bool {
	for i := 3; i < len(w.threads); i++ {
		if w.threads[i].at != nil && !w.stuck(i) {
			return false
		}
	}
	return true
}

func (w *world) stuck(thread int) bool {
	trial := *w
	v := &trial.threads[thread]
	return v.draining == 0 && v.at.act(&trial, v) == blocked
}

func (t *thread) serveWrite(appends, bypass bool) {
	t.step("mount: gets WRITE", func(w *world, _ *vars) { w.mount.state.Begin(bypass) })
	t.await("mount: writes", func(w *world, v *vars) bool {
		v.placed = pick(appends, w.file.size, v.pos)
		w.put(v.placed, v.id+1)
		v.size = w.file.size
		return !w.mount.revoking
	})
	if t.is("mount: notes the change", func(w *world, v *vars) bool {
		from, to, grows := w.mount.state.Changed(Change{
			Thread: uint32(v.id), Off: int64(v.pos), End: int64(v.pos) + 1, At: int64(v.placed), Size: int64(v.size),
			Bypass: bypass || v.reread && w.mount.state.disturbed,
		})
		v.from, v.to = int8(min(from, fileMax)), int8(min(to, fileMax))
		return grows
	}) {
		t.drop()
		t.drain()
	} else {
		t.drop()
	}
	t.step("mount: answers", func(w *world, _ *vars) { w.mount.state.End() })
}

func (t *thread) serveWriteBack() {
	t.step("mount: answers", func(w *world, v *vars) {
		if v.size < pageSize && w.mount.state.WroteBack(int64(v.size), int64(w.file.size)) {
			w.page(0).doomed = true
			w.notify()
		}
		w.unlockPage(0)
	})
}

func (w *world) notify() {
	w.bump()
	w.mount.state.Disturb()
	w.each(func(v *vars) { v.refetch = v.request.kind == Read })
}

func (w *world) dropPage(at int8) {
	if w.page(at).uptodate && int64(at/pageSize+1)*pageSize > w.mount.state.low {
		w.mount.state.DroppedLast()
	}
	w.invalidate(at)
}

// drop is Invalidator.Pages. A page that is locked for a request in work goes after the answer. Only a
// revocation does not wait for one that is being written back.
func (t *thread) drop() {
	if !t.is("mount: notifies", func(w *world, v *vars) bool {
		if v.from < v.to {
			w.notify()
		}
		return v.from < v.to
	}) {
		return
	}
	t.await("mount: has dropped", func(w *world, v *vars) bool {
		for at := v.from / pageSize * pageSize; at < v.to; at += pageSize {
			switch p := w.page(at); {
			case p.inWork && (!p.uptodate || v.revokes):
				p.doomed = true
			case p.locked:
				return false
			default:
				w.dropPage(at)
			}
		}
		v.from, v.to = 0, 0
		return true
	})
}

// drain is Inode.drain.
func (t *thread) drain() {
	if !t.is("mount: looks for readers", func(w *world, v *vars) bool {
		if v.dropped = uint8(w.mount.state.Undrained()); v.dropped == 0 || w.mount.lacks(Drain) {
			return false
		}
		w.each(func(reader *vars) { v.draining |= pick[uint8](reader.holds == droppedPage, 1<<reader.id, 0) })
		return true
	}) {
		return
	}
	t.await("mount: has drained", func(w *world, v *vars) bool {
		w.mount.state.Drained(uint32(v.dropped))
		v.dropped = 0
		return v.draining == 0
	})
}

// elsewhere is a change by another mount.
func (t *thread) elsewhere(change func(w *world, v *vars)) {
	t.await("revokes", func(w *world, v *vars) bool {
		free := !w.mount.revoking
		w.mount.revoking, v.revokes, v.from, v.to = true, true, 0, fileMax
		return free
	})
	t.drop()
	t.step("changes the file", func(w *world, v *vars) { change(w, v); w.file.done, w.mount.revoking = w.file.size, false })
}
