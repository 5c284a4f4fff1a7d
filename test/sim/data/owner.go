package data

import (
	"context"
	"slices"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// Package fileproto runs the protocol of files, as in the product. Here it gets fibers in place of goroutines, and the
// truth is told what it does.

// forever is the context of all calls: a fiber ends with its process.
var forever = context.Background()

// mountHost is a mount as package fileproto sees it.
type mountHost struct{ *mount }

// answered is a request as package fileproto sees it.
type answered struct{ k *request }

func (a answered) Num() uint64   { return a.k.Num }
func (answered) Abandoned() bool { return false }

func (m mountHost) Call(_ context.Context, req, reply wire.Message, install func(fileproto.Call, error)) error {
	w := m.w
	var timed *file
	m.checkRequest(req)
	switch req := req.(type) {
	case *wire.SetAttr:
		timed = m.file(req.Ino)
		timed.timing++
	case *wire.LeaseFail:
		if w.stats.Recoveries++; req.Refill {
			w.stats.Refills++
		}
		w.crisis()
		w.Notef("%s: LeaseFail %+v", m.host, req)
	}
	return m.do(req, reply, func(k *request, err error) {
		if err != nil {
			w.Notef("%s: %T %+v: %v", m.host, req, req, err)
		}
		if timed != nil {
			timed.timing--
		}
		if r, ok := reply.(*wire.ChunkReply); ok && err == nil && r.Lease != nil {
			w.stats.Shared.Passed++
		}
		if install != nil {
			install(answered{k}, err)
		}
	})
}

func (m mountHost) Mark() uint64                { return m.ses.Mark() }
func (m mountHost) Alive() bool                 { return m.alive() }
func (m mountHost) SendAsync()                  {} // the queue leaves by itself, after a time drawn from the seed
func (m mountHost) AwaitsAsync(context.Context) {}
func (m mountHost) Now() int64                  { return m.now() }
func (m mountHost) Wall() int64                 { return m.w.wall().UnixNano() }

func (m mountHost) Renew(context.Context) error {
	sent := time.Duration(m.w.Now)
	return m.do(&wire.Ping{}, &wire.PingReply{}, func(_ *request, err error) {
		if err == nil && m.ses.Left(time.Duration(m.w.Now)) <= 0 {
			m.renewing()
			m.ses.Renew(sent, time.Duration(sessionLease))
		}
	})
}

func (m mountHost) Go(do func()) bool {
	m.mount.Go(do)
	return true
}

func (m mountHost) Sleep(_ context.Context, d time.Duration) { m.w.Sleep(seed.Nanos(d)) }

func (m mountHost) Sync(files []*fileproto.Inode) {
	for _, f := range files {
		fileOf(f).harden()
	}
}

// Survey takes all chunks for full, since no program here looks at the blocks of a file.
func (m mountHost) Survey(files []*fileproto.Inode, how writeback.How) {
	for _, f := range files {
		d := &fileOf(f).data
		list := d.Survey(m.now(), how, f.Closed())
		d.Surveyed(m.now(), list, slices.Repeat([]uint32{chunk.Size / pageSize}, len(list)))
	}
}

func (m mountHost) Invalidate(items []*fileproto.Revocation) {
	for _, it := range items {
		if contents, _ := it.Stale(); contents && !it.KeepsPages {
			fileOf(it.Node).invalidate()
		} else if c := &fileOf(it.Node).cache; contents && !c.dormant {
			m.w.stats.Kept[m.w.after].Open += len(c.pages)
		}
	}
}

func (mountHost) InvalidateChunk(f *fileproto.Inode, index uint32) { fileOf(f).invalidateChunk(index) }

// fileOwner is a file as package fileproto sees it. Fibers need no lock.
type fileOwner struct{ *file }

func fileOf(f *fileproto.Inode) *file { return f.Owner().(fileOwner).file }

// unlock stands wherever the product releases the lock of a file that it may have changed.
func (f *file) unlock() {
	if !f.m.Dead() { // else the fiber is being unwound
		f.doubt()
		f.proto.Dispatch()
	}
}

// doubt tells the truth when data has become stranded.
func (f *file) doubt() {
	if was := f.weak; was != f.data.Stranded() {
		if f.weak = !was; f.weak {
			f.checkLoss()
			f.m.w.truth.doubted(f.m, f.ino)
			if f.shared {
				f.m.w.stats.Shared.Lost++
			}
		}
	}
}

func (f fileOwner) Lock()   {}
func (f fileOwner) Unlock() { f.unlock() }

func (f fileOwner) Wait(_ <-chan struct{}, limit time.Duration) {
	if limit > 0 {
		f.m.After(seed.Nanos(limit), f.cond.Broadcast)
	}
	f.cond.Wait(f.m.w.Run)
}

func (f fileOwner) Wake() {
	f.doubt()
	f.cond.Broadcast()
}

func (f fileOwner) Presence() fileproto.Presence {
	return fileproto.Presence{Dir: f.dir, Closed: f.life.Opens() == 0}
}

func (f fileOwner) Observe(e fileproto.Event, err error) {
	switch m, w := f.m, f.m.w; e {
	case fileproto.Regaining:
		w.crisis()
	case fileproto.Deciding:
		f.undelivered = f.data.Undelivered()
	case fileproto.Regained:
		w.Notef("%s: file %d: unwritten data is written after all", m.host, f.ino)
		if w.stats.Regained++; f.shared {
			w.stats.Shared.Regained++
		}
		w.truth.regained(m, &f.attr)
	case fileproto.CommitRefused:
		if !fileproto.Forbidden(err) || m.guest == nil {
			w.Failf("%s: the master refuses a commit of file %d: %v", m.host, f.ino, err)
		}
		m.loses(f.writes(), err)
		w.truth.forfeited(m, f.ino)
	}
}

func (f fileOwner) Start(e *writeback.Effect) {
	f.doubt()
	f.effect(e)
}

func (f fileOwner) Work(_ context.Context, c *writeback.Chunk) { f.carryOut(c) }

func (f fileOwner) Notes() int {
	if !f.m.w.plan.notes {
		return 0
	}
	return min(wire.NoteReplicas, int(f.attr.Goal))
}

// Mirrors, quotas and the caches of extended attributes and bytes are not simulated.

func (fileOwner) Attempt(bool) uint64                        { return 0 }
func (fileOwner) Owes() bool                                 { return false }
func (fileOwner) Composing()                                 {}
func (fileOwner) Composed(m wire.CommitFile) wire.CommitFile { return m }
func (fileOwner) Committed()                                 {}
func (fileOwner) Granted(_, _ inode.Rights)                  {}
func (fileOwner) Recounted()                                 {}
func (fileOwner) Cutting(uint64)                             {}

func (f fileOwner) Forget() {
	f.layout.Clear()
	f.target = nil
	f.setAside()
}

func (f fileOwner) Resizing(uint64) { f.cache.empty() }
func (f fileOwner) AfterFree()      { f.cache.empty() } // programs get no further than ESTALE

// BeforeFree is for a removed file, or one that has left the directory of the mount's credential.
func (f fileOwner) BeforeFree() {
	m, d := f.m, &f.data
	if f.checkLoss(); m.guest == nil && !m.w.plan.ruinous && !m.w.plan.lives {
		m.w.Failf("%s: file %d is taken for gone", m.host, f.ino)
	}
	if d.Undelivered() && (!d.Claimed() || d.Stranded()) {
		m.loses(f.writes(), status.Stale)
		m.w.stats.Lost++
	}
	if d.Undelivered() || d.Stranded() {
		m.w.truth.forfeited(m, f.ino)
		d.Fail(status.Stale)
	}
}

func (f fileOwner) WasSet(set *wire.SetAttr) {
	m := f.m
	// What was written here meanwhile was written before: the call has not returned. When the lease is over, other
	// mounts may have come since. So they may while the data is stranded.
	if set.Valid&wire.SetSize == 0 && f.caps.Holds(inode.W) && !f.data.Stranded() && (m.alive() || m.w.truth.files[f.ino].last == m) {
		m.w.truth.wrote(m, f.ino, 0, nil, f.attr.Mtime)
	}
	m.w.moment()
}

// CutFailed notes that what was to be cut off is gone here, and perhaps not at the master.
func (f fileOwner) CutFailed(err error, _ bool) {
	f.half = true
	f.m.w.truth.cutFailed(f.m, f.ino)
	f.data.Fail(err)
}
