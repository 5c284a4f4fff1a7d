package data

import (
	"fmt"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/optim"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Async metadata operations of mounts with a credential. Package meta orders them, as in the product; the rest follows
// client/early.go, make.go and rename.go. All names are new, so that a mount needs no table of them.

type async struct {
	queue   *meta.Queue[*operation]
	numbers []inode.Ino // reserved
	made    []*entry    // by this process
	leaving bool        // the queue is about to be sent
}

type operation struct {
	meta.Op
	install func(*request, error)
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
	w, a := m.w, &m.guest.async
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
	return f.proto.Can(inode.W|inode.D) && f.known && g.announced == nil && g.async.queue.Ready()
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
	if dir.claim() && len(m.guest.async.numbers) > 0 {
		e = m.makeEarly(dir, req)
	} else {
		e = m.makeAndWait(req)
	}
	if m.endChange(); e == nil {
		return
	}
	w.access.entries, m.guest.async.made = append(w.access.entries, e), append(m.guest.async.made, e)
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
	if a := &m.guest.async; len(a.numbers) == 0 {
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
	w, a := m.w, &m.guest.async
	req.Ino, a.numbers, req.Time, req.Goal = a.numbers[0], a.numbers[1:], w.wall().UnixNano(), dir.attr.Goal
	delete(m.files, req.Ino)
	f := m.file(req.Ino)
	f.attr = inode.Attr{Ino: req.Ino, Kind: req.What, Mode: req.Mode, Uid: req.Uid, Gid: req.Gid}
	f.attr.Make(&dir.attr, nil, 0, req.Time)
	f.known, f.making, f.early, f.dir = true, true, 1, req.What == inode.Dir
	if f.caps.Own(inode.R | inode.W); f.dir {
		f.caps.Own(inode.D)
	} else {
		f.data = writeback.New(&m.cfg, f.ino, 0, req.Time)
		f.data.SetLayout(&f.layout)
		w.truth.made(f.ino, req.Time)
	}
	e, reply := &entry{file: f, name: meta.Name{Dir: dir.ino, Name: req.Name}}, &wire.EntryReply{}
	name := e.name
	dir.early++
	m.add(&operation{
		Op: meta.Op{Req: req, Reply: reply, Names: []meta.Name{name}, Inodes: []inode.Ino{dir.ino, f.ino}, Made: f.ino},
		install: func(k *request, err error) {
			if f.made(k, reply, err); err == nil {
				e.logged = name
			}
			dir.changed(k, reply.DirRights, &reply.Parent, err)
		},
	})
	return e
}

// made takes the answer to the Make of the inode.
func (f *file) made(k *request, reply *wire.EntryReply, err error) {
	f.making = false
	f.early--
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
	case !f.dir && f.caps.Holds(inode.W):
		f.data.Base(reply.Attr.Size, reply.Attr.Mtime)
		if reply.Lease && len(reply.Chunks[0].Replicas) > 0 {
			f.data.Use(f.m.now(), 0).Lease(reply.Chunks[0])
		}
	}
}

// changed takes the answer to an async operation in the directory.
func (f *file) changed(k *request, rights inode.Rights, a *inode.Attr, err error) {
	if f.early--; err == nil {
		f.proto.Grant(k.Num, rights, inode.W)
		f.proto.Learn(a)
	} else {
		f.known = false
		f.caps.Drop(inode.R | inode.W | inode.D)
	}
	f.cond.Broadcast()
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
	reply := &wire.RenameReply{}
	req.Time = m.w.wall().UnixNano()
	from.early++
	to.early++
	e.early++
	e.moving++
	m.add(&operation{
		Op: meta.Op{
			Req: req, Reply: reply, Slow: true,
			Names: []meta.Name{e.name, name}, Inodes: []inode.Ino{from.ino, to.ino, e.ino},
		},
		install: func(k *request, err error) {
			e.early--
			e.moving--
			if e.unsure = e.unsure || err != nil; err == nil {
				e.logged = name
			}
			e.cond.Broadcast()
			from.changed(k, reply.DirRights, &reply.Parent, err)
			to.changed(k, reply.NewDirRights, &reply.NewParent, err)
		},
	})
	e.name = name
}

// add queues an operation that its program is told has succeeded.
func (m *mount) add(o *operation) {
	m.w.stats.Async++
	m.w.Notef("%s: answers %T %+v", m.host, o.Req, o.Req)
	m.guest.async.queue.Add(o)
	m.sendAsync(m.w.Between(0, 5*seed.Ms))
}

// sendAsync has the queue sent after a while.
func (m *mount) sendAsync(after seed.Nanos) {
	a := &m.guest.async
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
		m.w.stats.Lost++
	}
	q := m.guest.async.queue
	q.Answer(&o.Op)
	o.install(k, err)
	if q.End(&o.Op); q.Held() {
		m.sendAsync(0)
	}
}

// dropAsync fails what was not sent when the session ended.
func (m *mount) dropAsync() {
	a := &m.guest.async
	a.numbers = nil
	for _, o := range a.queue.Drop() {
		m.finishAsync(o, &request{}, status.Errorf(status.Stale, "%T: its session was ended", o.Req))
	}
}

func (m *mount) drainAsync() {
	for m.guest.async.queue.Open() > 0 {
		m.w.Sleep(1 * seed.Ms)
	}
}
