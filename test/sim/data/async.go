package data

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/sched/optim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Async metadata operations. Package meta orders them and package dircache shows them, as in the product; the rest follows
// client/early.go, make.go and rename.go.

type async struct {
	queue   *meta.Queue[*operation] // nil: the mount makes none
	open    []*operation            // that have no answer, with those whose callers wait
	numbers []inode.Ino             // reserved
	made    []*entry                // by this process
	leaving bool                    // the queue is about to be sent
}

type operation struct {
	meta.Op
	means   []inode.Ino           // for each of Names, unless its caller waits
	excused bool                  // the mount has lost W, so the master may refuse it
	install func(*request, error) // may be nil
}

// excuse lets the master refuse the operations that are open.
func (a *async) excuse() {
	for _, o := range a.open {
		o.excused = true
	}
}

// entry is an inode that a program was told it has made.
type entry struct {
	*file
	name   meta.Name // as the program knows it
	logged meta.Name // as the master has answered; zero: it has not
	moving int       // renames of it without an answer
	unsure bool      // one of them was lost
}

// intents is the memory of the intent log of each host. No process reads that of an earlier one.
var intents = map[int][]byte{}

func newAsync(w *world, host int) async {
	if intents[host] == nil {
		intents[host] = make([]byte, meta.IntentsSize)
	}
	log, err := meta.OpenIntents(intents[host])
	if err != nil {
		w.Failf("intent log: %v", err)
	}
	a := async{queue: meta.NewQueue[*operation]()}
	a.queue.Log = log
	a.begin(0)
	return a
}

func (a *async) begin(session uint64) {
	a.numbers = nil
	a.queue.Log.Begin(session, "")
}

// mostEntries bounds those of a run, and mostRounds those of a maker. Makers wake each other, so they get ever faster while
// a rule refuses them.
const (
	mostEntries = 250
	mostRounds  = 20_000
)

// maker is a program that makes directories and files and moves the files, mostly without waiting for the master.
func (m *mount) maker() {
	w := m.w
	m.busy++
	for n := 0; n < mostRounds && !w.Calm && len(w.access.entries) < mostEntries; n++ {
		if w.Now < w.access.hurry {
			w.Sleep(w.Between(0, 2*seed.Ms+w.plan.log/4))
		} else {
			w.After(w.Between(0, 400*seed.Ms), w.access.stirred.Broadcast)
			w.access.stirred.Wait(w.Run)
		}
		if len(w.files) == 0 {
			continue
		}
		for range 1 + w.Rng.IntN(4) {
			m.makeOrMove()
		}
	}
	m.busy--
}

// makeOrMove is one call of a maker. It mostly stays in directories of its own, where no other mount is in its way.
func (m *mount) makeOrMove() {
	w, a := m.w, &m.async
	dir := m.file(pick(w, w.access.dirs))
	recent := a.made[max(0, len(a.made)-6):]
	for _, e := range recent {
		if e.dir && !e.dead && !w.One(4) {
			dir = e.file
		}
	}
	if len(recent) > 0 && w.One(3) {
		if e := pick(w, recent); !e.dir && !e.dead {
			m.rename(e, dir)
			return
		}
	}
	m.create(dir)
}

// claim asks for W on a directory, and tells whether its names can be changed at once.
func (f *file) claim() bool {
	const all = inode.R | inode.W | inode.D
	f.dir = true
	if f.m.proto.Disabled.Has(optim.Async) {
		return false
	}
	if !f.changeable() && !f.making && !f.caps.Revoking(all) {
		var reply wire.AttrReply
		_ = f.m.do(&wire.Acquire{Ino: f.ino, Rights: all}, &reply, func(k *request, err error) { // or it waits
			if err == nil {
				f.dead = false
				f.proto.Grant(k.Num, reply.Rights, inode.W)
				f.proto.Learn(&reply.Attr)
			}
		})
	}
	return f.changeable()
}

func (f *file) changeable() bool {
	g := f.m.guest
	return f.proto.Can(inode.W|inode.D) && f.known && (g == nil || g.announced == nil) && f.m.async.queue.Ready() &&
		!mountHost{f.m}.Crowded()
}

// create is mkdir(2), or creat(2) with a write.
func (m *mount) create(dir *file) {
	w := m.w
	req := &wire.Make{Parent: dir.ino, Name: w.access.name(), What: inode.Dir, Mode: 0o777, Early: wire.Early{Want: true}}
	if w.One(8) {
		req.Mode = 0o755
	} else if !w.One(3) {
		req.What, req.Mode, req.Open, req.Lease = inode.File, 0o644, true, !w.One(4)
	}
	m.reserve()
	if !m.admit(req) {
		return
	}
	var e *entry
	if dir.claim() && len(m.async.numbers) > 0 {
		e = m.makeEarly(dir, req)
	} else {
		e = m.makeAndWait(req)
	}
	if m.endChange(); e == nil {
		return
	}
	w.access.entries, m.async.made = append(w.access.entries, e), append(m.async.made, e)
	if e.dir {
		return
	}
	f := m.openFile(e.ino)
	defer f.close()
	if err := f.write(0, w.size(), false); err == nil && w.One(6) {
		_ = f.fsync(false) // the truth is told if it succeeds
	}
}

func (m *mount) reserve() {
	if a := &m.async; len(a.numbers) == 0 {
		var reply wire.ReserveReply
		_ = m.do(&wire.Reserve{Count: 64}, &reply, func(*request, error) { a.numbers = reply.Inos }) // or none
	}
}

func (m *mount) makeAndWait(req *wire.Make) *entry {
	m.drainAsync()
	req.Open, req.Lease, req.Want = false, false, false
	var reply wire.EntryReply
	if m.do(req, &reply, nil) != nil {
		return nil
	}
	name := meta.Name{Dir: req.Parent, Name: req.Name}
	e := &entry{file: m.file(reply.Attr.Ino), name: name, logged: name}
	e.dir, e.dead = req.What == inode.Dir, false
	return e
}

func (m *mount) makeEarly(dir *file, req *wire.Make) *entry {
	w, a := m.w, &m.async
	req.Ino, a.numbers, req.Time, req.Goal = a.numbers[0], a.numbers[1:], w.wall().UnixNano(), dir.attr.Goal
	delete(m.files, req.Ino)
	f := m.file(req.Ino)
	f.attr = inode.Attr{Ino: req.Ino, Kind: req.What, Mode: req.Mode, Uid: req.Uid, Gid: req.Gid}
	f.attr.Make(&dir.attr, nil, 0, req.Time)
	f.known, f.making, f.dir = true, true, req.What == inode.Dir
	if f.caps.Own(inode.R | inode.W); f.dir {
		f.caps.Own(inode.D)
	} else if req.What == inode.File {
		f.data = writeback.New(&m.cfg, f.ino, 0, req.Time)
		f.data.SetLayout(&f.layout)
		w.truth.made(f.ino, req.Time)
	}
	e, reply := &entry{file: f, name: meta.Name{Dir: dir.ino, Name: req.Name}}, &wire.EntryReply{}
	name := e.name
	m.add(&operation{
		Op:    meta.Op{Req: req, Reply: reply, Names: []meta.Name{name}, Inodes: []inode.Ino{dir.ino, f.ino}, Made: f.ino},
		means: []inode.Ino{f.ino},
		install: func(k *request, err error) {
			if f.made(k, reply, err); err == nil {
				e.logged = name
			}
		},
	})
	return e
}

// made takes the answer to the Make of the inode.
func (f *file) made(k *request, reply *wire.EntryReply, err error) {
	f.making = false
	defer f.cond.Broadcast()
	defer f.unlock()
	if err != nil {
		f.proto.Bury()
		return
	}
	lost := f.caps.Held() &^ reply.Rights
	f.proto.Grant(k.Num, reply.Rights, inode.W)
	f.proto.Learn(&reply.Attr)
	switch {
	case lost != 0:
		f.confirm(reply.Rights)
	case f.attr.Kind == inode.File && f.caps.Holds(inode.W):
		f.data.Base(reply.Attr.Size, reply.Attr.Mtime)
		if reply.Lease && len(reply.Chunks[0].Replicas) > 0 {
			f.data.Use(f.m.now(), 0).Lease(reply.Chunks[0])
		}
	}
}

// answered takes the answer to a change of names.
func (m *mount) answered(o *operation, k *request, err error) {
	m.async.open = slices.DeleteFunc(m.async.open, func(other *operation) bool { return other == o })
	for _, ino := range o.Inodes {
		m.file(ino).early--
		defer m.file(ino).cond.Broadcast()
	}
	if o.install != nil {
		o.install(k, err)
	} else if r, ok := o.Reply.(*wire.EntryReply); ok && err == nil {
		m.seen(k, r.Rights, &r.Attr)
	}
	for i, r := range o.outcomes() {
		switch dir, name := m.file(o.Names[i].Dir), o.Names[i].Name; {
		case err == nil:
			dir.changed(k, name, r, !o.Waits)
		case o.Waits:
			if dir.names.Failed(k.Num, name) {
				delete(dir.lent, name)
			}
		default:
			dir.dropNames()
			dir.names.Refused(name)
			dir.known = false
			dir.caps.Drop(inode.R | inode.W | inode.D)
		}
	}
}

// rename moves a file, if that can be done at once.
func (m *mount) rename(e *entry, to *file) {
	from, name := m.file(e.name.Dir), meta.Name{Dir: to.ino, Name: m.w.access.name()}
	req := &wire.Rename{
		Parent: from.ino, Name: e.name.Name, NewParent: to.ino, NewName: name.Name, Early: wire.Early{Want: true},
	}
	if !m.admit(req) {
		return
	}
	defer m.endChange()
	if !from.claim() || !to.claim() || !from.changeable() || !e.proto.Can(inode.R) || !e.known || e.unsure {
		return
	}
	e.moving++
	m.renameEarly(req, e.ino, func(_ *request, err error) {
		e.moving--
		if e.unsure = e.unsure || err != nil; err == nil {
			e.logged = name
		}
	})
	e.name = name
}

func (m *mount) renameEarly(req *wire.Rename, moved inode.Ino, install func(*request, error)) {
	req.Time = m.w.wall().UnixNano()
	m.add(&operation{
		Op: meta.Op{
			Req: req, Reply: &wire.RenameReply{}, Slow: true, Inodes: []inode.Ino{req.Parent, req.NewParent, moved},
			Names: []meta.Name{{Dir: req.NewParent, Name: req.NewName}, {Dir: req.Parent, Name: req.Name}},
		},
		means: []inode.Ino{moved, 0}, install: install,
	})
}

// add queues an operation that its program is told has succeeded.
func (m *mount) add(o *operation) {
	m.w.stats.Async++
	m.w.Notef("%s: answers %T %+v", m.host, o.Req, o.Req)
	for _, ino := range o.Inodes {
		m.file(ino).early++
	}
	for i, n := range o.Names {
		dir := m.file(n.Dir)
		dir.names.Queue(n.Name, o.means[i])
		dir.lend(n.Name, o.means[i])
	}
	m.async.open = append(m.async.open, o)
	m.async.queue.Add(o)
	m.sendAsync(m.w.Between(0, 5*seed.Ms))
}

// sendAsync has the queue sent after a while.
func (m *mount) sendAsync(after seed.Nanos) {
	a := &m.async
	if a.leaving {
		return
	}
	a.leaving = true
	m.After(after, func() {
		a.leaving = false
		for o, ok := a.queue.Next(); ok; o, ok = a.queue.Next() {
			m.start(o.Req, o.Reply, func(k *request, err error) { m.finishAsync(o, k, err) }).Queued = true
		}
	})
}

func (m *mount) finishAsync(o *operation, k *request, err error) {
	if err != nil {
		m.loses(fmt.Sprintf("%T %+v", o.Req, o.Req), err)
		if m.w.stats.Lost++; m.w.naming != nil && !o.excused {
			m.w.Failf("%s has had W all the time, and the master refuses %T %+v: %v", m.host, o.Req, o.Req, err)
		}
		m.async.excuse()
	}
	q := m.async.queue
	q.Answer(&o.Op)
	m.answered(o, k, err)
	if q.End(&o.Op); q.Held() {
		m.sendAsync(0)
	}
}

// dropAsync fails what was not sent when the session ended.
func (m *mount) dropAsync() {
	a := &m.async
	a.numbers = nil
	a.excuse()
	for _, o := range a.queue.Drop() {
		m.finishAsync(o, &request{}, status.Errorf(status.Stale, "%T: its session was ended", o.Req))
	}
}

func (m *mount) drainAsync() {
	for m.async.queue.Open() > 0 {
		m.w.Sleep(1 * seed.Ms)
	}
}
