package client

import (
	"context"
	"sync/atomic"
	"syscall"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/reader"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// File is an open file. Its methods may be called from any goroutine. Until
// Close the inode lives on, even without a name. After the loss of a lock
// it fails with ErrLockLost (see Lock).
type File struct {
	c        *Client
	n        *node
	flags    uint32
	cursor   lossCursor
	keep     bool
	drops    bool // see MustDropPages; guarded by n.mu
	made     bool // by Create
	received bool // by OpenReceived
	late     bool // see WasRemoved
	used     bool // it was read or written through it, as far as is known here; guarded by n.mu
	closed   atomic.Bool
	memory   *fileMemory
	stream   reader.Stream
	found    atomic.Pointer[foundData] // by the last Seek for data
	fence    fence
	split    splitWrite
	saved    savedFile

	besideWriter bool // see BesideWriter
	unseen       bool // its open has brought the first attributes; a kernel may have any older ones
}

// OpenFile opens a file. Of the flags of open(2) O_TRUNC is carried out, and
// the access mode tells whether a write lease may be of use; permissions are
// for the caller to check.
func (c *Client) OpenFile(ctx context.Context, ino inode.Ino, flags uint32) (*File, error) {
	if flags&syscall.O_ACCMODE != syscall.O_RDONLY || flags&syscall.O_TRUNC != 0 {
		admitted, err := c.policy.admitOpen(ctx, ino, flags&syscall.O_TRUNC != 0)
		if err != nil {
			return nil, err
		}
		defer admitted.end()
	}
	n := c.table.get(ino)
	unseen := n.unseen()
	if flags&syscall.O_TRUNC == 0 {
		if f := n.openBesideWriter(ctx, flags); f != nil {
			f.unseen = unseen
			return f, nil
		}
	}
	if err := n.enterToOpen(ctx); err != nil {
		n.unpin()
		return nil, err
	}
	if err := n.mayOpen(flags); err != nil {
		n.mu.Unlock()
		n.unpin()
		return nil, err
	}
	f := n.open(flags)
	f.unseen = unseen
	if flags&(syscall.O_ACCMODE|syscall.O_TRUNC) == syscall.O_WRONLY {
		c.prefetch.use(ino, prefetch.Change)
	}
	n.mu.Unlock()
	if flags&syscall.O_TRUNC != 0 {
		if err := n.truncateTo(ctx, &wire.SetAttr{Ino: ino, Valid: wire.SetSize}, nil); err != nil {
			f.Close()
			return nil, err
		}
		c.spaceFreed()
	}
	return f, nil
}

// enterToOpen returns with mu held when the inode may be counted as open. After an error mu is not held.
func (n *node) enterToOpen(ctx context.Context) error {
	n.mu.Lock()
	err := n.proto.AwaitOpenable(ctx)
	if err != nil {
		n.mu.Unlock()
	}
	return err
}

// open makes a File, which takes over one pin of n. mu is held.
func (n *node) open(flags uint32) *File { return n.openAs(flags, n.life.Unheld()) }

// openAs is open for a caller that knows File.WasRemoved. mu is held.
func (n *node) openAs(flags uint32, late bool) *File {
	f := n.newFile(flags, late)
	f.saveOpen()
	f.noteOpen()
	return f
}

// newFile is open without a record for a successor. late is File.WasRemoved. mu is held.
func (n *node) newFile(flags uint32, late bool) *File {
	f := &File{c: n.c, n: n, flags: flags, late: late, cursor: lossCursor{seq: n.loss.seq}}
	f.keep = n.attr.Kind == inode.File && n.keepsPages()
	n.epoch.opening(n.life.Opens() == 0, n.known && !n.caps.Shared())
	n.life.Open(late)
	n.askedFor()
	n.files.add(f)
	if n.attr.Kind == inode.File {
		f.memory = &n.file().memory
	} else {
		f.memory = &fileMemory{budget: n.c.budget}
	}
	return f
}

// Ino is the number of the open inode.
func (f *File) Ino() inode.Ino { return f.n.ino }

// WasRemoved says whether f was opened after the file had lost its last name, and had been closed in this client.
func (f *File) WasRemoved() bool { return f.late }

// Mode is the file's mode as this client last knew it. It asks no master.
func (f *File) Mode() uint32 {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	return f.n.attr.Mode
}

// KnownSize is the file's size as this client last knew it. It asks no master. If the file is shared with other writers it
// may be longer.
func (f *File) KnownSize() (size int64, shared bool) {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	return int64(f.n.attr.Size), f.n.caps.Shared()
}

// KeepCache says whether pages that the kernel kept from an earlier open are
// still good.
func (f *File) KeepCache() bool { return f.keep }

// ReadUnseen is for a File that a program has done with. If nothing was read or written through it
// the program has most likely read from such pages, of which nobody hears. It says whether
// that moves the access time.
func (f *File) ReadUnseen() bool {
	f.n.mu.Lock()
	defer f.n.mu.Unlock()
	if f.opened(); !f.keep || f.flags&syscall.O_ACCMODE == syscall.O_WRONLY {
		return false
	}
	f.c.pagesLost.Store(f.used)
	return !f.used && f.wasRead()
}

// Close ends the use of the File. It does not wait for anything; call Flush
// first to learn of errors.
func (f *File) Close() error {
	if f.closed.Swap(true) {
		return nil
	}
	f.stream.Close()
	n := f.n
	n.mu.Lock()
	if f.made {
		f.c.newFiles.closed(f.c.now(), n.attr.Size)
	}
	if f.received {
		n.receiving--
	}
	if f.cursor.toRead {
		n.loss.state = min(n.loss.state, lossFailsSync)
	}
	n.proto.EndHold()
	n.files.remove(f)
	f.saveClose()
	f.split.end(n)
	n.dropOpen(f.late)
	n.mu.Unlock()
	n.unpin()
	return nil
}

// dropOpen ends one open of the inode. mu is held.
func (n *node) dropOpen(late bool) {
	if n.life.Orphaned() && n.life.Opens() == 1 {
		n.c.spaceFreed()
		n.c.proto.Removed.Add(n.attr.Size)
	}
	n.proto.Close(late)
}

// WriteAt writes p at off. When it returns the bytes are here, in this client,
// and every reader of every mount will see them; they are sent to the
// chunkservers within Config.MaxDirty, by Flush or by Sync. A failure of an
// earlier write may be reported here, once, and is left to Sync as well.
func (f *File) WriteAt(ctx context.Context, p []byte, off int64, flags WriteFlags) (int, error) {
	admitted, err := f.c.policy.admit(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer admitted.end()
	if off < 0 || !flags.Append && uint64(off)+uint64(len(p)) > inode.SizeMax {
		return 0, status.TooBig
	}
	urgent := false
	var hurry func() bool
	if call := flags.PartOf; call != nil {
		urgent, hurry = f.n.beginPart(call), func() bool { return f.n.pausePart(call) }
		defer f.n.endPart()
	}
	if f.outlived(flags) {
		return 0, ErrEpoch
	}
	if err := f.memory.wait(ctx); err != nil {
		return 0, err
	}
	if !urgent && f.split.timer.Load() == nil { // the second part of a write follows the first at once
		if err := f.memory.pace(ctx, int64(len(p)), hurry); err != nil {
			return 0, err
		}
		defer f.memory.paced(int64(len(p)))
	}
	for done := 0; ; flags.Where, flags.Epoch = nil, 0 {
		n, err := f.writePart(ctx, p[done:], off+int64(done), flags)
		if done += n; err != nil || done == len(p) {
			return done, err
		}
	}
}

// writePart writes all of p, or under a shared W what lies in its first chunk. Mapped bytes behind the end of the file
// count as written.
func (f *File) writePart(ctx context.Context, p []byte, off int64, flags WriteFlags) (int, error) {
	n := f.n
	off, size, room, err := f.enterToWrite(ctx, off, len(p), flags)
	if err != nil {
		return 0, err
	}
	done := size
	if flags.Mapped {
		done = len(p)
	}
	p = p[:size]
	killed := false
	defer func() {
		if t := f.c.notifier(); killed && t != nil {
			t.Attr(n.ino) // execve(2) goes by the mode that the kernel has
		}
	}()
	defer n.mu.Unlock()
	if flags.Mapped && n.files.fenced > 0 {
		room.end()
		return 0, ErrLockLost
	}
	if flags.Where != nil {
		*flags.Where = off
	}
	f.used = true
	f.opened()
	n.epoch.wrote()
	if flags.More && len(p) > 0 {
		f.split.begin(n)
	}
	failures := n.loss.seq
	urgent := !flags.Sync && n.file().AwaitsSync(len(p))
	n.write(off, p, flags.Buffer, urgent)
	f.noteWrite()
	room.end()
	if !flags.Mapped {
		killed = n.kill(flags.Kill)
	}
	if urgent {
		n.data.workHere(withOthers(ctx)) // a goroutine would begin only when the writer has asked for the sync
	}
	if flags.Sync {
		if err := f.syncWrite(ctx, failures); err != nil {
			return 0, err
		}
	}
	return done, nil
}

// write puts p among the unwritten data; urgent: and begins to make it durable.
// own is WriteFlags.Buffer. mu and W are held.
func (n *node) write(off int64, p []byte, own *[]byte, urgent bool) {
	if len(p) == 0 {
		return
	}
	n.c.unwritten.Store(0)
	d := n.file()
	end := uint64(off) + uint64(len(p))
	d.dropCached(uint64(off), end)
	if own != nil && len(p) == blockSize && cap(*own) == blockSize && off%blockSize == 0 {
		d.WriteBlock(n.c.now(), off, d.memory.wrap(*own), urgent)
		*own = nil
	} else {
		d.Write(n.c.now(), off, p, urgent)
	}
	for index := uint32(off / chunk.Size); uint64(index)*chunk.Size+chunk.Size/2 < end; index++ {
		d.leaseAhead(index + 1)
	}
	d.memory.setCoded(d.Codes())
	n.fill(uint64(off), end)
	n.touch(end)
	n.proto.Wrote(uint32(off/chunk.Size), len(p))
	if urgent {
		d.Note(n.proto.Is(), n.proto.NoteCopies())
	}
}

// touch notes that bytes before end have changed, to which the file reaches at
// least. mu and W are held.
func (n *node) touch(end uint64) {
	n.file()
	n.saved.writes++
	n.proto.Touch(end)
}

// kill clears what a change of content clears: file capabilities, and suid and sgid with
// ids, which root's leaves alone. It says whether the mode has changed. mu and W are held.
func (n *node) kill(ids bool) bool {
	old := n.attr
	if n.attr.Kill(ids); n.attr == old {
		return false
	}
	n.xattrs.clear()
	if ids || n.attr.Mode&(syscall.S_ISUID|syscall.S_ISGID) == 0 {
		n.file().KilledIDs(n.c.now())
	} else {
		n.file().Killed(n.c.now())
	}
	return n.attr.Mode != old.Mode
}

// leaseAhead asks for the lease of a chunk that a sequential writer will soon
// reach. n.mu is held.
func (d *fileData) leaseAhead(index uint32) {
	if d.ahead >= index || d.n.caps.Shared() || d.Chunk(index) != nil || uint64(index)*chunk.Size < d.n.attr.Size {
		return
	}
	d.ahead = index
	n := d.n.pin()
	if !n.c.spawn(func() {
		n.mu.Lock()
		_, _ = n.leaseFor(n.c.ctx, index) // whoever writes there learns what is wrong
		n.mu.Unlock()
		n.unpin()
	}) {
		n.unpin()
	}
}

// Flush sends all that was written to the file and returns when every replica
// has accepted it; the size may be told to the master later. For a few bytes it
// does not wait where all is well: they leave in a moment, any other mount that
// wants to see them waits until they have arrived, and only an fsync could tell
// that they survive a loss of power. It reports a failed write until a Sync of the File has.
func (f *File) Flush(ctx context.Context) error {
	n := f.n
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proto.EndHold()
	news := n.unflushed()
	if news {
		n.shut = n.data.Stamp()
	}
	if n.light() {
		if news {
			n.sendSoon()
		}
		return f.failure(ctx)
	}
	if d := n.data; d != nil {
		d.flushing++
		defer func() { d.flushing-- }()
	}
	if err := n.flush(ctx); err != nil {
		return err
	}
	return f.failure(ctx)
}

// FlushDurable is Flush that waits for the disks, as Sync does. Unlike Sync it does not use up a failed write.
func (f *File) FlushDurable(ctx context.Context) error {
	f.n.mu.Lock()
	err := f.n.fsync(ctx, false)
	f.n.mu.Unlock()
	if err != nil {
		return err
	}
	return f.Flush(ctx)
}

// unflushed says whether something was written since the last Flush. mu is held.
func (n *node) unflushed() bool { return n.data != nil && n.shut != n.data.Stamp() }

// light says whether close(2) need not wait for what was written: it is little,
// nothing has failed, and there is room in the file system. mu is held.
func (n *node) light() bool {
	return n.data != nil && !n.life.Freed() && n.c.async.wanted() && !n.c.space.scarce() && !n.c.budget.fuller(4) &&
		!n.c.budget.backedUp() && n.data.Light()
}

// Sync returns when all that was written to the file is on the disks of every
// replica, and its size on theirs or the master's. With datasync times may be
// missing. It reports a failed write once to each File.
func (f *File) Sync(ctx context.Context, datasync bool) error {
	n := f.n
	n.mu.Lock()
	defer n.mu.Unlock()
	f.split.end(n)
	if err := n.fsync(ctx, datasync); err != nil {
		return err
	}
	if err := f.syncOthers(ctx); err != nil {
		return err
	}
	return f.syncFailure(ctx)
}

// SetAttr is Client.SetAttr through an open file, as ftruncate(2).
func (f *File) SetAttr(ctx context.Context, set wire.SetAttr) (Node, error) {
	if err := f.fence.err(); err != nil {
		return Node{}, err
	}
	return f.c.SetAttr(f.fenced(ctx), f.n.ino, set)
}
