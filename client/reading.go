package client

import (
	"context"
	"syscall"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/internal/prefetch"
	"github.com/varvefs/varve/client/reader"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/wire"
)

// ReadAt reads up to len(p) bytes at off; fewer, or none, at the end of the
// file. It sees everything that was written before, on any mount.
func (f *File) ReadAt(ctx context.Context, p []byte, off int64) (int, error) {
	r, err := f.BeginRead(ctx, p, off)
	if err != nil {
		return 0, err
	}
	return r.End(ctx)
}

// Reading is a ReadAt that has begun. End must be called.
type Reading struct {
	n     *node
	bytes int
	read  reader.Read
	disk  *DiskRead
	there bool // the bytes are

	f    *File
	p    []byte // all that was asked for
	off  int64
	ends bool // the file still ended behind the bytes when they were there
}

// DiskRead is a read of a disk of this host: Buf is to be filled from Off on of the file FD.
type DiskRead = reader.Disk

// BeginRead begins a ReadAt.
func (f *File) BeginRead(ctx context.Context, p []byte, off int64) (Reading, error) {
	n := f.n
	if err := f.c.policy.enabled(auth.Read); err != nil {
		return Reading{}, err
	}
	if err := f.enter(ctx, inode.R); err != nil {
		return Reading{}, err
	}
	f.wasRead()
	size := int64(n.attr.Size)
	if off < 0 || off >= size || len(p) == 0 {
		n.leave(inode.R)
		n.mu.Unlock()
		return Reading{}, nil
	}
	n.file() // forgetCached looks for it
	r := Reading{n: n, f: f, p: p, off: off}
	r.plan()
	if off < prefetch.MaxFile {
		f.c.prefetch.read(n.ino, r.bytes)
	}
	return r, nil
}

// rest is the part of p that the file has by now, and that is not planned yet. n.mu is held.
func (r *Reading) rest() []byte {
	return r.p[r.bytes:max(min(int64(len(r.p)), int64(r.n.attr.Size)-r.off), int64(r.bytes))]
}

// plan begins to read the rest. n.mu is held before, and not after.
func (r *Reading) plan() {
	var facts reader.Facts
	rest, off := r.rest(), r.off+int64(r.bytes)
	facts.Gather(readFile{r.n}, off, len(rest))
	r.n.mu.Unlock()
	r.read = r.f.c.reader.PlanBy(&facts, readFile{r.n}, &r.f.stream, rest, off)
	r.bytes += len(rest)
}

// Whole says, when the bytes are there, whether End need not wait. Writes of this mount may have overtaken a read that
// reaches behind the end. It may have their bytes, and so must go on to their size.
func (r *Reading) Whole() bool {
	if r.n == nil || r.bytes == len(r.p) || r.ends {
		return true
	}
	r.n.mu.Lock()
	defer r.n.mu.Unlock()
	r.ends = len(r.rest()) == 0
	return r.ends
}

// Len is what End returns, if Whole has said true.
func (r *Reading) Len() int { return r.bytes }

// Disk returns the read of a disk of this host which is all that is left to be done, or nil. Whoever asks
// carries it out, and calls Took before End.
func (r *Reading) Disk() *DiskRead {
	if r.n != nil {
		r.disk = r.read.Disk()
	}
	return r.disk
}

// Took says how many bytes the read of the disk has brought, and returns whether they are those that were to be
// read. If not, End gets them in another way.
func (r *Reading) Took(n int) bool {
	r.there = r.read.Take(r.disk, n)
	return r.there
}

// RemoteRead is a request to a chunkserver for which no goroutine has to wait.
type RemoteRead = reader.Remote

// Remote returns the request to a chunkserver which is all that is left to be done, or nil. If the caller starts it, End must wait
// for its callback, and Arrived comes before End if that says that the bytes are there.
func (r *Reading) Remote() *RemoteRead {
	if r.n == nil {
		return nil
	}
	return r.read.Remote()
}

// Arrived says that the RemoteRead has brought the bytes.
func (r *Reading) Arrived() { r.there = true }

// End waits for the bytes and returns their number.
func (r *Reading) End(ctx context.Context) (int, error) {
	if r.n == nil {
		return r.bytes, nil
	}
	var err error
	if !r.there {
		err = r.read.Do(ctx)
	}
	return r.end(ctx, err)
}

// View is bytes of a file in the client's cache. It must be released.
type View = reader.View

// EndInView is End that leaves the bytes in the cache, if they are all there. Else the View is empty.
func (r *Reading) EndInView(ctx context.Context) (int, View, error) {
	if r.n == nil || r.there {
		n, err := r.End(ctx)
		return n, View{}, err
	}
	v, err := r.read.View(ctx)
	if err == nil && !r.Whole() {
		p := r.p
		for _, part := range v.Parts {
			p = p[copy(p, part):]
		}
		v.Release()
	}
	n, err := r.end(ctx, err)
	return n, v, err
}

// end reads what this mount has appended meanwhile, and gives the use of R back.
func (r *Reading) end(ctx context.Context, err error) (int, error) {
	r.n.mu.Lock()
	for err == nil && !r.ends && len(r.rest()) > 0 {
		r.plan()
		err = r.read.Do(ctx)
		r.n.mu.Lock()
	}
	r.n.leave(inode.R)
	r.n.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return r.bytes, nil
}

// wasRead notes a read through f, and says whether that moves the access time. n.mu is held.
func (f *File) wasRead() bool {
	f.used = true
	f.opened()
	return f.flags&syscall.O_NOATIME == 0 && f.n.wasRead()
}

// CutOff calls each with the bytes that the chunkservers have where the file reads as zeros
// since a truncation, in ascending order and in pieces. p is only good during the call.
//
// They are what was there before the truncation, or what was written behind it without the
// master's knowledge. As soon as anybody writes behind the truncation they are gone.
func (f *File) CutOff(ctx context.Context, each func(off int64, p []byte) error) error {
	n := f.n
	if err := n.enter(ctx, inode.R); err != nil {
		return err
	}
	size := int64(n.attr.Size)
	n.mu.Unlock()
	defer func() {
		n.mu.Lock()
		n.leave(inode.R)
		n.mu.Unlock()
	}()
	return n.eachChunk(ctx, 0, size, func(index uint32) (bool, error) {
		begin := int64(index) * chunk.Size
		return true, f.c.reader.CutOff(ctx, readFile{n}, index, uint32(min(size-begin, chunk.Size)),
			func(off uint32, p []byte) error { return each(begin+int64(off), p) })
	})
}

// readFile is a file as package reader sees it: see reader.File.
type readFile struct{ n *node }

func (f readFile) Ino() inode.Ino { return f.n.ino }
func (f readFile) Pin()           { f.n.pin() }
func (f readFile) Unpin()         { f.n.unpin() }
func (f readFile) Lock()          { f.n.mu.Lock() }
func (f readFile) Unlock()        { f.n.mu.Unlock() }
func (f readFile) Size() uint64   { return f.n.attr.Size }

func (f readFile) Unwritten(index, off uint32, p []byte) []wire.Range {
	if f.n.data == nil {
		return []wire.Range{{Off: off, Len: uint32(len(p))}}
	}
	gaps := f.n.data.Overlay(index, off, p)
	left := make([]wire.Range, len(gaps))
	for i, g := range gaps {
		left[i] = wire.Range{Off: g.Off, Len: g.End - g.Off}
	}
	return left
}

func (f readFile) Unsettled(index, off, end uint32) bool {
	return f.n.data != nil && f.n.data.Covers(index, off, end)
}

func (f readFile) Strays(index uint32) bool { return f.n.data != nil && f.n.data.Strays(index) }

func (f readFile) Placed(index uint32) (loc wire.ChunkLoc, ok bool) {
	n := f.n
	if n.data == nil || n.caps.Barred() || !n.can(inode.R) {
		return loc, false
	}
	loc, known, exists := n.data.layout.Lookup(index)
	return loc, known && exists
}

// dropCached forgets the cached bytes off..end of a file, and where they lie. n.mu is held.
func (d *fileData) dropCached(off, end uint64) { d.n.c.reader.Drop(readFile{d.n}, off, end) }

// forgetCached forgets all cached bytes of a node, and where they lie. mu is held, or
// nobody else can have the node.
func (n *node) forgetCached() {
	if n.hadData {
		n.c.reader.Forget(readFile{n})
	}
}

// hasCached reports whether the reader has bytes of a node. mu is held, or nobody else can have the node.
func (n *node) hasCached() bool { return n.hadData && n.c.reader.Has(readFile{n}) }
