package fsys

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/access"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// File is an open file or directory, and must be closed. So that it fits the interfaces of package io, its methods use
// the context with which it was opened.
type File struct {
	root *Root
	ctx  context.Context
	name string
	flag int
	ino  inode.Ino
	file *client.File // nil for a directory
	dir  *client.Dir  // nil for a file

	lockOwner uint64
	locked    atomic.Bool     // it has asked for a lock
	closing   context.Context // ends with ctx, or when Close begins
	interrupt context.CancelFunc

	life   sync.RWMutex // shared by all calls but Close
	closed bool
	busy   sync.WaitGroup // uses of file that may outlast their call

	mu     sync.Mutex
	offset int64  // the position in a file
	cookie uint64 // and in a directory
}

// piece is the most that the client is given at once, as by the kernel. It bounds its memory only between calls.
const piece = 1 << 20

func (r *Root) newFile(ctx context.Context, name string, flag int) *File {
	f := &File{root: r, ctx: ctx, name: name, flag: flag, lockOwner: rand.Uint64()}
	f.closing, f.interrupt = context.WithCancel(ctx)
	return f
}

// Name returns the path by which the file was opened.
func (f *File) Name() string { return f.name }

// use runs do while the file is open.
func (f *File) use(op string, do func() error) error {
	f.life.RLock()
	defer f.life.RUnlock()
	err := f.ctx.Err()
	if f.closed {
		err = fs.ErrClosed
	} else if err == nil {
		err = do()
	}
	if errors.Is(err, status.Interrupted) && f.closing.Err() != nil {
		err = cmp.Or(f.ctx.Err(), fs.ErrClosed)
	}
	return pathError(f.ctx, op, f.name, err)
}

// move is use for a call that depends on the position.
func (f *File) move(op string, do func() error) error {
	return f.use(op, func() error {
		f.mu.Lock()
		defer f.mu.Unlock()
		return do()
	})
}

// on is use for a call that depends on the attributes.
func (f *File) on(op string, do func(*call, *access.Inode) error) error {
	return f.use(op, func() error { return f.withInode(do) })
}

func (f *File) withInode(do func(*call, *access.Inode) error) error {
	c := f.root.begin(f.ctx)
	n, err := c.inode(f.ino)
	if err != nil {
		return err
	}
	return do(c, n)
}

// finish is the function of that name for a use of the client's file, which stays open until do has ended.
func (f *File) finish(do func(context.Context) error) error {
	if err := f.ctx.Err(); err != nil {
		return err
	}
	f.busy.Add(1)
	return finish(f.ctx, func(ctx context.Context) error {
		defer f.busy.Done()
		return do(ctx)
	})
}

func (f *File) writable() bool { return f.flag&syscall.O_ACCMODE != os.O_RDONLY }

// Read implements [io.Reader].
func (f *File) Read(p []byte) (n int, err error) {
	err = f.move("read", func() (err error) {
		n, err = f.read(p, f.offset)
		if f.offset += int64(n); n > 0 && err == io.EOF {
			return nil
		}
		return err
	})
	return n, err
}

// ReadAt implements [io.ReaderAt].
func (f *File) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.use("read", func() (err error) {
		n, err = f.read(p, off)
		return err
	})
	return n, err
}

// Range is a part of a file for [File.ReadRanges]: Buf receives the bytes from Off on, and N is set to their number.
type Range = client.Range

// ReadRanges reads any number of ranges, in any order and of any length, into buffers that must not overlap. It has up
// to 256 reads under way, and sends those for one chunkserver together, which costs much less than a ReadAt for each.
// It does not read ahead, so a stream is better read by Read.
//
// If the file ends before a buffer is full, it reads all other ranges and returns [io.EOF]. After any other error every
// N is 0. A write or truncation during the call may show in some ranges and not in others.
func (f *File) ReadRanges(ranges []Range) error {
	for i := range ranges {
		ranges[i].N = 0
	}
	return f.use("read", func() error {
		if err := f.readable(); err != nil {
			return err
		}
		err := f.file.ReadRanges(f.closing, ranges)
		if err == nil && slices.ContainsFunc(ranges, func(g Range) bool { return g.N < len(g.Buf) }) {
			return io.EOF
		}
		return err
	})
}

func (f *File) readable() error {
	switch {
	case f.dir != nil:
		return syscall.EISDIR
	case f.flag&os.O_WRONLY != 0:
		return syscall.EBADF
	}
	return nil
}

func (f *File) read(p []byte, off int64) (done int, err error) {
	if err := f.readable(); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, syscall.EINVAL
	}
	for done < len(p) {
		next := p[done:min(done+piece, len(p))]
		n, err := f.file.ReadAt(f.closing, next, off+int64(done))
		if err != nil {
			return done, err
		}
		if done += n; n < len(next) {
			return done, io.EOF
		}
	}
	return done, nil
}

// Write implements [io.Writer]. Every client sees the bytes at once, but they are buffered: a later Write, Sync or Close
// reports if they could not be stored. With O_APPEND, no other writer comes between the bytes of a Write up to 1 MiB.
func (f *File) Write(p []byte) (n int, err error) {
	err = f.move("write", func() (err error) {
		n, err = f.write(p, &f.offset)
		return err
	})
	return n, err
}

// WriteAt implements [io.WriterAt]. With O_APPEND it fails.
func (f *File) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.use("write", func() (err error) {
		if off < 0 || f.flag&os.O_APPEND != 0 {
			return syscall.EINVAL
		}
		n, err = f.write(p, &off)
		return err
	})
	return n, err
}

// write moves off behind what it has written.
func (f *File) write(p []byte, off *int64) (done int, err error) {
	if !f.writable() {
		return 0, syscall.EBADF
	}
	how := client.WriteFlags{
		Append: f.flag&os.O_APPEND != 0, Kill: !f.root.begin(f.ctx).who.Capable(access.CapFsetid), Where: off,
	}
	for done < len(p) {
		n, err := f.file.WriteAt(f.closing, p[done:min(done+piece, len(p))], *off, how)
		if err != nil {
			return done, err
		}
		done, *off = done+n, *off+int64(n)
	}
	if done > 0 && f.file.Mode()&syscall.S_ISGID != 0 {
		err = f.withInode((*call).killSgid)
	}
	if err == nil && f.flag&os.O_SYNC != 0 {
		err = f.finish(f.sync)
	}
	return done, err
}

// Seek implements [io.Seeker]. A directory can only be set back to its start.
func (f *File) Seek(offset int64, whence int) (int64, error) {
	err := f.move("seek", func() error {
		switch {
		case f.dir != nil && (offset != 0 || whence != io.SeekStart), whence < io.SeekStart, whence > io.SeekEnd:
			return syscall.EINVAL
		case whence == io.SeekCurrent:
			offset += f.offset
		case whence == io.SeekEnd:
			n, err := f.root.client.GetAttr(f.ctx, f.ino)
			if err != nil {
				return err
			}
			offset += int64(n.Attr.Size)
		}
		if offset < 0 {
			return syscall.EINVAL
		}
		f.offset, f.cookie = offset, 0
		return nil
	})
	if err != nil {
		return 0, err
	}
	return offset, nil
}

// Truncate sets the size of the file, and leaves the position.
func (f *File) Truncate(size int64) error {
	return f.on("truncate", func(c *call, n *access.Inode) error {
		if size < 0 || !f.writable() {
			return syscall.EINVAL
		}
		return f.truncate(c, n, size)
	})
}

func (f *File) truncate(c *call, n *access.Inode, size int64) error {
	s := wire.SetAttr{Valid: inode.SetSize, Size: uint64(size)}
	if !c.who.Capable(access.CapFsetid) {
		s.Valid |= inode.SetKill
	}
	err := f.finish(func(ctx context.Context) error {
		now, err := f.file.SetAttr(ctx, s)
		if err == nil && now.Attr.Flags&inode.HasCaps != 0 { // the superuser keeps suid and sgid, but not these
			err = c.client.RemoveXattr(ctx, f.ino, inode.XattrCaps)
		}
		if errors.Is(err, status.NoAttr) { // another writer has removed them meanwhile
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.killSgid(n)
}

// Sync returns when the content of the file, or the names in the directory, would survive a loss of power.
func (f *File) Sync() error {
	return f.use("sync", func() error {
		if f.dir != nil {
			return f.dir.Sync(f.ctx)
		}
		return f.finish(f.sync)
	})
}

func (f *File) sync(ctx context.Context) error { return f.file.Sync(ctx, false) }

// Close sends what was written to the chunkservers, reports a write that has failed, and frees the lock. Only Sync makes
// data durable; a client with [client.Config.Intents] does not wait here for a few bytes. If the context has ended,
// Close does its work in the background, and fails if the File was writable or locked.
func (f *File) Close() error {
	f.interrupt()
	f.life.Lock()
	defer f.life.Unlock()
	var err error
	switch {
	case f.closed:
		err = fs.ErrClosed
	case f.dir != nil:
		err = f.dir.Close()
	case !f.writable() && !f.locked.Load():
		_ = finish(f.ctx, f.release) // nothing can be lost
	default:
		err = cmp.Or(f.ctx.Err(), finish(f.ctx, f.release))
	}
	f.closed = true
	return pathError(f.ctx, "close", f.name, err)
}

func (f *File) release(ctx context.Context) (err error) {
	ctx = context.WithoutCancel(ctx)
	f.busy.Wait()
	if f.writable() {
		err = f.file.Flush(ctx)
	}
	if f.locked.Load() {
		err = cmp.Or(err, f.lock(ctx, wire.LockFree, false))
	}
	return cmp.Or(err, f.file.Close())
}
