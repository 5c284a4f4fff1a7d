package data

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/layout"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// file is what a mount knows of an inode, and by what capabilities.
type file struct {
	m     *mount
	ino   inode.Ino
	cond  seed.Cond // anything here has changed
	caps  caps.State
	attr  inode.Attr
	known bool

	data    writeback.File // what was written, and what becomes of it
	layout  layout.Cache
	cache   pageCache
	opens   int  // by programs
	timing  int  // so many programs set the time of writing beside others that use the file
	half    bool // a truncation was begun that nobody has answered
	forfeit error
	weak    bool // what is not secured may be lost with W

	// With a credential.
	dir         bool
	undelivered bool // the master lacked something when W was last asked for again
	dead        bool // the master has called it stale
	making      bool // the master does not know it yet
	early       int  // async operations about it that have no answer
}

// writes names its unwritten data in a failure.
func (f *file) writes() string { return fmt.Sprint("what was written to file ", f.ino) }

func (m *mount) file(ino inode.Ino) *file {
	f := m.files[ino]
	if f == nil {
		f = &file{m: m, ino: ino, data: writeback.New(&m.cfg, ino, 0, 0)}
		f.data.SetLayout(&f.layout)
		m.files[ino] = f
	}
	return f
}

// can tells whether a capability may be used now.
func (f *file) can(r inode.Rights) bool { return f.caps.May(r) && f.m.alive() }

// shown is what programs see. While one of them sets the time of writing, others may see the old one
// until its call returns, and the new one as soon as they ask the master.
func (f *file) shown() inode.Attr {
	a := f.attr
	if f.timing > 0 {
		a.Mtime = f.m.w.truth.files[f.ino].mtime
	}
	return a
}

// learn takes over the master's attributes, but for what is changed here.
func (f *file) learn(a *inode.Attr) {
	if !f.can(inode.R) || f.known && (a.Gen < f.attr.Gen || f.early > 0) {
		return
	}
	local, shown := f.attr, f.known
	f.known, f.attr = true, *a
	if !f.data.Learn(a.Size, a.Mtime, shown) {
		f.attr.Size, f.attr.Mtime, f.attr.Ctime = local.Size, local.Mtime, max(local.Ctime, a.Ctime)
	}
}

// phase tells what somebody who wants to use a capability has to do. What is written among
// data that is stranded would not be told when W is revoked.
func (f *file) phase(r inode.Rights) caps.Phase {
	if r == inode.W && (f.data.Sealed() || f.data.Stranded()) {
		return caps.Revoked
	}
	return f.caps.Phase(r, f.known && f.m.alive())
}

// enter waits until a capability is held and counts one use of it, for which a revocation waits.
func (f *file) enter(r inode.Rights) error {
	for {
		if f.dead {
			return status.Errorf(status.Stale, "file %d", f.ino)
		}
		switch f.phase(r) {
		case caps.Lent:
			f.caps.Use(r)
			return nil
		case caps.Absent:
			if got, err := f.acquire(r); got || err != nil {
				return err
			}
		default:
			f.wait()
		}
	}
}

func (f *file) leave(r inode.Rights) {
	f.caps.Unuse(r)
	f.cond.Broadcast()
}

// acquire asks the master. What is granted is in use before a revocation can take it away.
func (f *file) acquire(r inode.Rights) (got bool, err error) {
	f.caps.Ask(r)
	f.awaitMade()
	var reply wire.AttrReply
	err = f.m.do(&wire.Acquire{Ino: f.ino, Rights: r}, &reply, func(k *request, err error) {
		if err != nil {
			return
		}
		f.caps.Grant(k.Num, reply.Rights, r)
		f.learn(&reply.Attr)
		if !f.dead && f.phase(r) == caps.Lent {
			f.caps.Use(r)
			got = true
		}
	})
	if err == nil && !got {
		f.m.w.Sleep(2 * seed.Ms)
	}
	if f.caps.Told(r); gone(err) && f.m.guest != nil {
		f.bury(err)
		f.begin()
	}
	f.cond.Broadcast()
	return got, err
}

// lookUp finds the file by its name, if it is one of the first ones. The answer brings R and the place of the first chunk.
func (f *file) lookUp() {
	i := slices.Index(f.m.w.files, f.ino)
	if i < 0 || i >= f.m.w.plan.files || f.m.w.access != nil {
		return
	}
	var reply wire.EntryReply
	_ = f.m.do(&wire.Lookup{Parent: inode.Root, Name: fmt.Sprint(i)}, &reply, func(k *request, err error) { // else enter asks
		if err != nil {
			return
		}
		f.caps.Grant(k.Num, reply.Rights, 0)
		f.learn(&reply.Attr)
		if f.can(inode.R) && f.caps.Fresh(k.Num) {
			for _, loc := range reply.Chunks {
				f.layout.Learn(loc)
			}
		}
	})
}

// put takes a write, or zeros, under W.
func (f *file) put(off uint64, n uint64, p []byte) {
	now, end, urgent := f.m.now(), off+n, false
	if p != nil {
		urgent = f.data.AwaitsSync(len(p))
		f.data.Write(now, int64(off), p, urgent)
	} else {
		f.data.Zero(now, int64(off), int64(n), func(uint32) bool { return true })
	}
	f.data.Changed(now, end > f.attr.Size)
	f.attr.Size = max(f.attr.Size, end)
	f.attr.Mtime = f.moment()
	f.attr.Ctime = max(f.attr.Ctime, f.attr.Mtime)
	if urgent {
		f.data.Note(f.is(), f.noteCopies())
	}
	f.begin()
}
