package data

import (
	"context"
	"slices"
	"time"

	"github.com/varvefs/varve/client/meta"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
	"github.com/varvefs/varve/internal/mount/nameproto"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The methods of mountHost and fileOwner that package nameproto needs beyond those of fileproto and of the queue.

func (m mountHost) Pin(ino inode.Ino) *nameproto.Inode {
	f := m.file(ino)
	f.pins++
	return &f.proto
}

func (m mountHost) Find(_ context.Context, dir inode.Ino, name string) (inode.Ino, error) {
	if ino := m.directory(dir).find(name); ino != 0 {
		return ino, nil
	}
	return 0, status.NotFound
}

func (m mountHost) CallAfter(ctx context.Context, commit *fileproto.Commit, after *uint64, req, reply wire.Message,
	install func(fileproto.Call, error),
) error {
	m.start(&commit.Req, &commit.Reply, func(k *request, err error) { commit.Install(answered{k}, err) })
	*after = commit.Req.Seq
	err := m.Call(ctx, req, reply, install)
	m.w.stats.Lives.countIf(err == nil, namesWithCommit)
	return err
}

func (m mountHost) Features() wire.Features     { return wire.Supported &^ m.host.lacks }
func (m mountHost) Root() inode.Ino             { return inode.Root }
func (m mountHost) Confined() bool              { return m.guest != nil }
func (m mountHost) Congested() bool             { return m.w.plan.pressed && m.w.One(3) }
func (m mountHost) InvalidateName(at meta.Name) { delete(m.file(at.Dir).lent, at.Name) }

func (mountHost) SameQuotas(context.Context, *nameproto.Inode, *nameproto.Inode) bool { return true }

func (m mountHost) Kernel() nameproto.Kernel {
	if !m.w.plan.references {
		return nil
	}
	return m
}

// Uses implements nameproto.Kernel.
func (m mountHost) Uses(ino inode.Ino) (uses, sure bool) {
	uses = m.file(ino).references > 0
	m.w.stats.Lives.countIf(uses, keptForKernel)
	return uses, true
}

func (m mountHost) Writing() (files []*nameproto.Inode) {
	for _, f := range m.sorted() {
		if f.data.Pending() {
			files = append(files, m.Pin(f.ino))
		}
	}
	return files
}

func (m mountHost) MayBeUnsafe(bool) bool {
	return slices.ContainsFunc(m.sorted(), func(f *file) bool { return f.data.Pending() })
}

func (mountHost) Send(files []*fileproto.Inode) {
	for _, p := range files {
		if f := fileOf(p); f.life.KeepsWrites() {
			f.data.Push()
			f.unlock()
		}
	}
}

func (m mountHost) SyncWrites(ctx context.Context, writes []nameproto.Unsynced) error {
	err := m.proto.CommitWrites(ctx, writes)
	for _, w := range writes {
		if f := m.file(w.Ino); err == nil && f.proto.NeedsSync() {
			err = f.sync(false)
		}
	}
	return err
}

func (f fileOwner) Pin() { f.pins++ }

func (f fileOwner) Unpin() {
	if f.pins--; f.pins < 0 && !f.m.Dead() {
		f.m.w.Failf("%s unpins inode %d twice", f.m.host, f.ino)
	}
}

func (f fileOwner) Seen(a *inode.Attr) nameproto.Entry {
	f.dir = f.dir || a.Kind == inode.Dir
	f.life.Found(a)
	f.proto.Learn(a)
	return nameproto.Entry{Attr: *a}
}

func (f fileOwner) Dir() *nameproto.Dir {
	f.dir = true
	return &f.names
}

func (f fileOwner) Lend(name string, ino inode.Ino) time.Duration {
	f.lend(name, ino)
	return 0
}

func (f fileOwner) Dirty() bool {
	if d := &f.data; f.life.Freed() || !d.Undelivered() && !d.Stranded() && d.Durable(d.Stamp()) && d.Counted() {
		f.synced = f.written
	}
	return f.synced != f.written
}

func (f fileOwner) Fsync(context.Context) error { return f.sync(false) }
func (f fileOwner) Confirm(kept inode.Rights)   { f.confirm(kept) }
func (f fileOwner) DropNames()                  { f.dropNames() }
func (f fileOwner) File() *writeback.File       { return &f.data }
func (f fileOwner) Unflushed() bool             { return f.flushed != f.data.Stamp() }

func (f fileOwner) Refused(wire.Message, error) {
	if f.m.w.truth.files[f.ino] != nil {
		f.m.w.truth.forfeited(f.m, f.ino)
	}
}

func (f fileOwner) LostWrites(_ context.Context, link bool) error {
	if err, _ := f.data.Failure(); link && f.attr.Nlink == 0 {
		return err
	}
	return nil
}

// No mount here returns an idle W, prefetches, knows "..", or keeps the loss of writes for a rename.

func (fileOwner) Relied()                {}
func (fileOwner) Watch()                 {}
func (fileOwner) AttrTTL() time.Duration { return 0 }
func (fileOwner) Made()                  {}
func (fileOwner) Moved(inode.Ino, bool)  {}
func (fileOwner) UnlinksOne()            {}
