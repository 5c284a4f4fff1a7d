package data

import (
	"fmt"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caps"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/dircache"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/layout"
	"github.com/varvefs/varve/internal/mount/lifecycle"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/sim/seed"
	"github.com/varvefs/varve/wire"
)

// file is what a mount knows of an inode, and by what capabilities.
type file struct {
	m     *mount
	ino   inode.Ino
	cond  seed.Cond // anything here has changed
	proto nameproto.Inode
	life  lifecycle.Inode
	pins  int
	caps  caps.State
	attr  inode.Attr
	known bool

	data    writeback.File // what was written, and what becomes of it
	layout  layout.Cache
	cache   pageCache
	timing  int  // so many programs set the time of writing beside others that use the file
	half    bool // a truncation was begun that nobody has answered
	forfeit error
	shared  bool // its last write was under a shared W
	weak    bool // what is not secured may be lost with W

	// See names.go.
	names    nameproto.Dir
	lent     map[string]inode.Ino // the names that the kernel has
	target   []byte
	regained bool   // by a revalidation, and not used since
	owning   int    // calls that change its owner
	epoch    uint64 // of the leader that has last spoken of its names
	restores int    // of backups, when its capabilities last went back

	overflowed bool // the master has lost a difference of the directory

	// With async operations.
	dir             bool
	undelivered     bool   // the master lacked something when W was last asked for again
	unsure          bool   // the master has refused an async operation on it, or the mount's lease has run out
	references      int    // by programs that do not have it open
	written, synced int    // counts of writes: all, and those known to be durable
	flushed         uint64 // data.Stamp at the last close(2)

	xattrs []string // the names of those that were set while it had no name
}

// writes names its unwritten data in a failure.
func (f *file) writes() string { return fmt.Sprint("what was written to file ", f.ino) }

func (m *mount) file(ino inode.Ino) *file {
	f := m.files[ino]
	if f == nil {
		f = &file{m: m, ino: ino, data: writeback.New(&m.cfg, ino, 0, 0)}
		f.data.SetLayout(&f.layout)
		f.proto.Init(&m.proto, fileOwner{f}, ino, fileproto.State{Caps: &f.caps, Attr: &f.attr, Known: &f.known, Life: &f.life})
		f.proto.Attach(&f.data)
		f.names.Dir, f.lent = dircache.New(mountHost{m}, &f.caps), map[string]inode.Ino{}
		m.files[ino] = f
	}
	return f
}

// shown is what programs see. While one of them sets the time of writing, others may see the old one
// until its call returns, and the new one as soon as they ask the master.
func (f *file) shown() inode.Attr {
	a := f.attr
	if f.timing > 0 {
		a.Mtime = f.m.w.truth.files[f.ino].mtime
	}
	return a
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
		f.proto.Grant(k.Num, reply.Rights, 0)
		f.proto.Learn(&reply.Attr)
		if f.proto.Can(inode.R) && f.caps.Fresh(k.Num) {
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
	f.written++
	f.proto.Touch(end)
	f.proto.Wrote(uint32(off/chunk.Size), len(p))
	if urgent {
		f.data.Note(f.proto.Is(), f.proto.NoteCopies())
	}
	f.unlock()
}

// set is ftruncate(2) or utimensat(2).
func (f *file) set(m wire.SetAttr) error {
	if m.Ino = f.ino; f.life.Freed() || !f.m.admit(&m) {
		return status.Access
	}
	defer f.m.endChange()
	defer f.unlock()
	return f.proto.Set(forever, &m, func(_ fileproto.Call, a *inode.Attr) { f.proto.Learn(a) })
}

// sync is fsync(2), or fdatasync(2).
func (f *file) sync(datasync bool) error {
	defer f.unlock()
	written := f.written
	err := f.proto.Fsync(forever, datasync)
	if err == nil {
		f.synced = max(f.synced, written)
	}
	return err
}

func (f *file) enter(r inode.Rights) error {
	defer f.unlock()
	return f.proto.Enter(forever, r)
}
