package data

import (
	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/wire"
)

// A mount's calls that read names. Package dircache decides what is cached and answered, as in the product; the requests around
// it follow client/names.go, dir.go and revalidate.go.

// nameState is what a mount has for names, beside the cache of each directory.
type nameState struct {
	inactive  *dircache.Inactive
	counted   int    // names in all directories
	listed    int    // names in the listings of shared directories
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
func (f *file) dropNames() { f.voidNames((*dircache.Dir).Drop) }

func (f *file) voidNames(forget func(*dircache.Dir)) {
	for _, name := range f.names.Names() {
		delete(f.lent, name)
	}
	forget(&f.names.Dir)
}

func (f fileOwner) Revoking(it *fileproto.Revocation) {
	for _, name := range it.Names {
		delete(f.lent, name)
		f.names.Revoke(name)
	}
	if it.Gone&inode.D != 0 {
		f.voidNames((*dircache.Dir).Suspend)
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
	req := &wire.Lookup{Parent: f.ino, Name: name}
	f.since()
	f.names.BeginLookup(req)
	defer f.names.EndLookup(req)
	_ = m.do(req, &reply, func(k *request, err error) {
		if err != nil {
			return
		}
		if reply.Found {
			if found := m.seen(k, reply.Rights, &reply.Attr); found.known {
				found.target = reply.Target
			}
		}
		f.proto.Grant(k.Num, reply.DirRights, inode.W)
		if f.installListed(k, dircache.Found(req, &reply), req.Since, reply.Difference, reply.Page) {
			f.lend(name, reply.Attr.Ino)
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
	if entries := f.fetchPage(&wire.ReadDir{Ino: f.ino, Cookie: cookie, Max: page, Since: f.since()}); len(entries) > 0 {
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
		f.installListed(k, dircache.Page(req, &reply), req.Since, reply.Difference, nil)
	})
	return reply.Entries
}

// returnIdle gives back R and D on the inodes that idle picks, and keeps what outlives them.
func (m *mount) returnIdle(idle func() bool) {
	var files []*fileproto.Inode
	var kept []dircache.Kept
	for _, f := range m.sorted() {
		files = append(files, &f.proto.Inode)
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
	if r.Rights&inode.R == 0 || f.proto.Async.Any() {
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
