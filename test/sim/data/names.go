package data

import (
	"errors"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// A mount's calls on names. Package dircache decides what is cached and answered, as in the product; the requests around
// it follow client/names.go, dir.go and revalidate.go.

// nameState is what a mount has for names, beside the cache of each directory.
type nameState struct {
	inactive  *dircache.Inactive
	counted   int    // names in all directories
	connected uint64 // see dircache.Host
}

func (m mountHost) Connected() uint64 { return m.connected }
func (m mountHost) CountNames(n int)  { m.counted += n }
func (m mountHost) Crowded() bool     { return m.w.plan.names > 0 && m.counted >= m.w.plan.names }

// seen takes over the attributes of a reply.
func (m *mount) seen(k *request, rights inode.Rights, a *inode.Attr) *file {
	f := m.file(a.Ino)
	f.proto.Grant(k.Num, rights, 0)
	f.proto.Learn(a)
	return f
}

// lend lets the kernel cache a name, if the mount may.
func (f *file) lend(name string, ino inode.Ino) {
	if delete(f.lent, name); f.names.Lend(name, ino) {
		f.lent[name] = ino
	}
}

// dropNames forgets the names of a directory, and has the kernel forget them.
func (f *file) dropNames() {
	for _, name := range f.names.Names() {
		delete(f.lent, name)
	}
	f.names.Drop()
}

func (f fileOwner) Revoking(it *fileproto.Revocation) {
	for _, name := range it.Names {
		delete(f.lent, name)
		f.names.Revoke(name)
	}
	if it.Gone&inode.D != 0 {
		f.dropNames()
	}
}

// find is a lookup in the directory. It returns 0 after an error, too.
func (f *file) find(name string) inode.Ino {
	m := f.m
	ino, known := f.names.Lookup(name)
	if !known && f.revalidate() {
		ino, known = f.names.Lookup(name)
	}
	if known {
		m.w.countIf(ino != 0, nameHits)
		m.w.countIf(ino == 0, absenceHits)
		m.w.countIf(f.names.Queued(name), overlayHits)
		m.w.countIf(f.epoch != m.ses.Epoch.Load(), hitsAfterFailover)
		f.checkName(name, ino)
		f.lend(name, ino)
		return ino
	}
	if m.async.queue.Concerns(meta.Name{Dir: f.ino, Name: name}) {
		f.settle()
	}
	var reply wire.EntryReply
	_ = m.do(&wire.Lookup{Parent: f.ino, Name: name}, &reply, func(k *request, err error) {
		if err != nil {
			return
		}
		if reply.Found {
			if found := m.seen(k, reply.Rights, &reply.Attr); found.known {
				found.target = reply.Target
			}
		}
		f.proto.Grant(k.Num, reply.DirRights, inode.W)
		if f.install(k, dircache.Found(name, &reply)) {
			f.lend(name, reply.Attr.Ino)
			m.w.countIf(reply.Names != nil, nameFilters)
		}
	})
	return reply.Attr.Ino
}

// install passes a reply to the cache.
func (f *file) install(k *request, r dircache.Reply) bool {
	f.epoch = f.m.ses.Epoch.Load()
	return f.names.Install(k.Num, r)
}

// settle waits until the master has answered the async operations on the inode.
func (f *file) settle() { _ = f.proto.AwaitLogged(forever) } // it fails only with its context

// lstat also reads the target of a symbolic link.
func (f *file) lstat() {
	if !f.known {
		f.revalidate()
	}
	if f.known && f.proto.Can(inode.R) {
		if f.regained {
			f.regained = false
			f.m.inactive.Used()
		}
		f.checkAttr()
		return
	}
	f.settle()
	var reply wire.AttrReply
	_ = f.m.do(&wire.GetAttr{Ino: f.ino}, &reply, func(k *request, err error) { // it may be gone
		if err == nil && f.m.seen(k, reply.Rights, &reply.Attr).known {
			f.target = reply.Target
		}
	})
}

// readDir returns the cookie of the entry that follows one, or 0 at the end. If it has to ask, it asks for page entries.
func (f *file) readDir(cookie uint64, page uint32) uint64 {
	w := f.m.w
	f.revalidate()
	e, step := f.names.Next(cookie)
	if step == dircache.Await {
		f.settle()
		e, step = f.names.Next(cookie)
		w.countIf(step == dircache.Show, listedAfterAsync)
	}
	if step != dircache.Ask {
		if f.checkNext(cookie, e); step == dircache.Show {
			w.count(entryHits)
			f.lend(e.Name, e.Ino)
		}
		return e.Cookie
	}
	f.settle()
	w.countIf(cookie != 0, continuedAtMaster)
	if entries := f.fetchPage(&wire.ReadDir{Ino: f.ino, Cookie: cookie, Max: page}); len(entries) > 0 {
		return entries[0].Cookie
	}
	return 0
}

// fetchSeries prefetches the numbered names that follow one. It does not wait for async operations.
func (f *file) fetchSeries(after string) []wire.DirEntry {
	return f.fetchPage(&wire.ReadDir{Ino: f.ino, Max: 3, Ahead: true, After: after})
}

func (f *file) fetchPage(req *wire.ReadDir) []wire.DirEntry {
	var reply wire.ReadDirReply
	_ = f.m.do(req, &reply, func(k *request, err error) { // or there are none
		if err != nil {
			return
		}
		for i := range reply.Entries {
			e := &reply.Entries[i]
			f.m.seen(k, e.Rights&^inode.D, &e.Attr)
			f.m.w.countIf(f.names.Queued(e.Name), outdatedEntries)
		}
		f.proto.Grant(k.Num, reply.DirRights, 0)
		f.install(k, dircache.Page(req, &reply))
	})
	return reply.Entries
}

// returnIdle gives back R and D on the inodes that idle picks, and keeps what outlives them.
func (m *mount) returnIdle(idle func() bool) {
	var files []*fileproto.Inode
	var kept []dircache.Kept
	for _, f := range m.sorted() {
		files = append(files, &f.proto)
	}
	m.proto.Return(files, func(p *fileproto.Inode) fileproto.Verdict {
		f := fileOf(p)
		if f.caps.Held() == 0 || !idle() {
			return fileproto.Stay
		}
		k := dircache.Kept{Ino: f.ino, Order: uint64(f.ino), Contents: dircache.KeepTarget(f.proto.Version(), f.target)}
		if f.dir {
			k.Contents = f.names.Keep()
		}
		kept, f.restores = append(kept, k), m.w.stats.Names[restores]
		m.w.stats.Warm.Returned++
		return fileproto.GoNotified
	})
	if !m.host.lacks.Has(wire.Release6) {
		m.inactive.Add(kept, 60)
	}
}

// revalidate regains a batch of inodes, if this one is inactive.
func (f *file) revalidate() bool {
	m, w := f.m, f.m.w
	batch := m.inactive.Batch(f.ino, 1+w.Rng.IntN(20))
	if len(batch) == 0 {
		return false
	}
	req, reply := &wire.Revalidate{}, &wire.RevalidateReply{}
	for _, k := range batch {
		req.Inos = append(req.Inos, k.Ino)
	}
	return nil == m.do(req, reply, func(k *request, _ error) {
		for i := range reply.Inodes {
			m.file(batch[i].Ino).installKept(k, batch[i], &reply.Inodes[i])
		}
	})
}

func (f *file) installKept(k *request, kept dircache.Kept, r *wire.Revalidated) {
	m, w := f.m, f.m.w
	if r.Rights&inode.R == 0 || f.early > 0 {
		return
	}
	f.regained = !f.known
	if m.seen(k, r.Rights, &r.Attr); !f.caps.May(inode.R) || !f.caps.Fresh(k.Num) {
		return
	}
	if f.dir {
		failover := f.epoch != m.ses.Epoch.Load()
		valid := f.install(k, dircache.Revalidated(kept, r))
		w.countIf(valid, namesRegained)
		w.countIf(valid && failover, regainedAfterFailover)
		w.countIf(!valid && kept.Contents != nil, namesOutdated)
		w.countIf(kept.Contents != nil && f.restores != w.stats.Names[restores], judgedAfterRestore)
	} else if f.target == nil {
		f.target = kept.Target(&r.Attr)
		w.countIf(f.target != nil, targetsRegained)
	}
}

// lockName waits for the other call that changes a name, and returns the function that ends this one.
func (f *file) lockName(name string) (unlock func()) {
	for !f.names.TryLock(name) {
		f.m.w.count(nameWaits)
		f.cond.Wait(f.m.w.Run)
	}
	return func() {
		if !f.m.Dead() { // else the fiber is being unwound
			f.names.Unlock(name)
			f.cond.Broadcast()
		}
	}
}

// The calls that change names. With async they do not wait for the master if they can help it.

func (f *file) symlink(name string, async bool) {
	m := f.m
	defer f.lockName(name)()
	req := &wire.Make{Parent: f.ino, Name: name, What: inode.Symlink, Target: m.w.naming.target()}
	if req.Want = async; async {
		if m.reserve(); f.claim() && f.names.Means(name, 0) && len(m.async.numbers) > 0 {
			m.makeEarly(f, req)
			return
		}
	}
	m.changeAndWait(req, &wire.EntryReply{}, meta.Name{Dir: f.ino, Name: name})
}

func (f *file) link(name string, ino inode.Ino) {
	defer f.lockName(name)()
	f.m.file(ino).settle()
	f.m.changeAndWait(&wire.Link{Ino: ino, Parent: f.ino, Name: name}, &wire.EntryReply{}, meta.Name{Dir: f.ino, Name: name})
}

// sole returns the inode of a name, if the mount knows that it has no other.
func (f *file) sole(name string) *file {
	ino, _ := f.names.Lookup(name)
	if n := f.m.files[ino]; n != nil && n.known && n.proto.Can(inode.R) && n.attr.Nlink == 1 {
		return n
	}
	return nil
}

func (f *file) unlink(name string, async bool) {
	m, at := f.m, meta.Name{Dir: f.ino, Name: name}
	defer f.lockName(name)()
	req := &wire.Remove{Parent: f.ino, Name: name, Early: wire.Early{Want: async}}
	async = async && f.claim() && f.sole(name) != nil
	if req.Ino, _ = f.names.Lookup(name); !async {
		m.changeAndWait(req, &wire.RemoveReply{}, at)
		return
	}
	req.Time = m.w.wall().UnixNano()
	m.add(&operation{
		Op:    meta.Op{Req: req, Reply: &wire.RemoveReply{}, Slow: true, Names: []meta.Name{at}, Inodes: []inode.Ino{f.ino, req.Ino}},
		means: []inode.Ino{0},
	})
}

func (m *mount) move(old, name meta.Name, flags uint32, async bool) {
	first, second := old, name
	if old.Dir > name.Dir || old.Dir == name.Dir && old.Name > name.Name {
		first, second = name, old
	}
	defer m.file(first.Dir).lockName(first.Name)()
	defer m.file(second.Dir).lockName(second.Name)()
	from, to := m.file(old.Dir), m.file(name.Dir)
	req := &wire.Rename{Parent: old.Dir, Name: old.Name, NewParent: name.Dir, NewName: name.Name, Flags: flags}
	req.Want = async
	async = async && flags == 0 && from.claim() && to.claim() && from.changeable()
	req.Ino, _ = to.names.Lookup(name.Name)
	moved := from.sole(old.Name)
	if async && moved != nil && moved.ino != req.Ino && (to.names.Means(name.Name, 0) || to.sole(name.Name) != nil) {
		m.renameEarly(req, moved.ino, nil)
	} else {
		m.changeAndWait(req, &wire.RenameReply{}, name, old)
	}
}

func (f *file) chown(uid uint32) {
	f.settle()
	var reply wire.AttrReply
	f.owning++
	_ = f.m.do(&wire.SetAttr{Ino: f.ino, Valid: wire.SetUid, Uid: uid}, &reply, func(k *request, err error) { // it may be gone
		if f.owning--; err == nil {
			f.known = f.known && f.early == 0 // async operations keep Learn from it
			f.m.seen(k, reply.Rights, &reply.Attr)
		}
	})
}

// changeAndWait has the master change names. Any refusal is an answer for the program.
func (m *mount) changeAndWait(req, reply wire.Message, names ...meta.Name) {
	for _, n := range names {
		m.file(n.Dir).settle()
	}
	o := &operation{Op: meta.Op{Req: req, Reply: reply, Names: names, Waits: true}}
	m.async.open = append(m.async.open, o)
	err := m.do(req, reply, func(k *request, err error) { m.answered(o, k, err) })
	m.w.countIf(errors.Is(err, status.Exists), collisions)
}

// outcome is what the reply to a change says of one of its names.
type outcome struct {
	ino    inode.Ino
	cookie uint64
	dir    *inode.Attr
	rights inode.Rights
}

// outcomes follows the order of Names, in which the new name of a rename comes first.
func (o *operation) outcomes() []outcome {
	switch r := o.Reply.(type) {
	case *wire.EntryReply:
		return []outcome{{r.Attr.Ino, r.Cookie, &r.Parent, r.DirRights}}
	case *wire.RemoveReply:
		return []outcome{{0, 0, &r.Parent, r.DirRights}}
	}
	r, left := o.Reply.(*wire.RenameReply), inode.Ino(0)
	if o.Req.(*wire.Rename).Flags&wire.RenameExchange != 0 || r.Gone.Ino == r.Moved.Ino {
		left = r.Gone.Ino
	}
	return []outcome{{r.Moved.Ino, r.NewCookie, &r.NewParent, r.NewDirRights}, {left, r.Cookie, &r.Parent, r.DirRights}}
}

// changed takes what the reply to a change says of one name in the directory.
func (f *file) changed(k *request, name string, r outcome, async bool) {
	w := f.m.w
	f.proto.Grant(k.Num, r.rights, inode.W)
	f.proto.Learn(r.dir)
	w.countIf(f.m.host.lacks != 0, oldChanges)
	_, known := f.names.Lookup(name)
	w.countIf(async && !known && f.proto.Can(inode.D), doubtedReplies)
	w.countIf(k.Num < f.m.connected, resentChanges)
	w.countIf(!f.m.alive() && f.caps.May(inode.D), changesWithoutLease)
	f.install(k, dircache.Changed(dircache.Entry{Name: name, Ino: r.ino, Cookie: r.cookie}, r.dir, r.rights, async))
	if !async {
		f.lend(name, r.ino)
		_, step := f.names.Next(0)
		w.countIf(step == dircache.Show, listedAfterSync)
	}
}
