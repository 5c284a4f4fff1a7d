package fuse

import (
	"context"
	"math"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/cache"
	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/self"
	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/inode"
)

// prepare gives the kernel the size and mode of an open file, ahead of the answer to q (see package isize). It returns n,
// which was loaded for q, or later attributes.
func (f *fileSystem) prepare(ctx context.Context, q *cache.Question, n client.Node) (_ client.Node, err error) {
	for err == nil {
		if fresh, err := f.notify.Prepare(ctx, q, f.shown(q.Asker, &n.Attr)); fresh || err != nil {
			return n, err
		}
		n, err = f.client.GetAttr(ctx, n.Attr.Ino)
	}
	return n, err
}

// updateSize is prepare with the current attributes.
func (f *fileSystem) updateSize(ctx context.Context, ino inode.Ino, q *cache.Question) (client.Node, error) {
	n, err := f.client.GetAttr(ctx, ino)
	if err != nil {
		return n, err
	}
	return f.prepare(ctx, q, n)
}

// catchUp is updateSize after an open or a granted lock. Mappings, splice(2), asynchronous reads and the position after
// an append go by the kernel's size, and do not ask. After an error the program's next call meets it, too.
func (f *fileSystem) catchUp(ctx context.Context, ino inode.Ino, h *gofuse.InHeader) {
	_, _ = f.updateSize(ctx, ino, new(f.inodes.Question(ino, isize.Unlocked, h)))
}

// raiseLocked precedes a truncation or fallocate, for which newer kernels clear what their pages have past their size.
func (f *fileSystem) raiseLocked(ctx context.Context, ino inode.Ino, h *gofuse.InHeader) {
	if f.inodes.Get(ino).MayHoldMore() {
		_, _ = f.updateSize(ctx, ino, new(f.inodes.Question(ino, isize.Locked, h))) // the request meets the error, too
	}
}

// answerOwn answers the GETATTR or SETATTR of a call that the mount has made itself.
func (f *fileSystem) answerOwn(cancel <-chan struct{}, c *cache.OwnCall, h *gofuse.InHeader, out *gofuse.AttrOut) gofuse.Status {
	ino, asker := f.nodes.Ino(h.NodeId), c.Asker
	if h.NodeId == gofuse.FUSE_ROOT_ID { // on its way to the file. It follows no name, so it need not wait for any to expire
		n, err := f.client.GetAttr(f.request(cancel, h), ino)
		if err == nil {
			abi.FillAttr(&out.Attr, f.shown(&asker, &n.Attr), f.numbering)
		}
		return abi.StatusOfInode(err)
	}
	asker.Pid = h.Pid
	f.endAppend(h)
	q := c.Question(&asker)
	n, err := f.updateSize(f.request(cancel, h), ino, &q)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	if c.Answered(&q); removedFile(&n.Attr) {
		n.Attr.Nlink = 0
	}
	abi.FillAttr(&out.Attr, f.shown(&asker, &n.Attr), f.numbering)
	return gofuse.OK
}

// lookupOwn answers the LOOKUPs of such a call: self.DirNode for good, and then its file. Of that the kernel keeps
// neither the name nor the attributes.
func (f *fileSystem) lookupOwn(cancel <-chan struct{}, c *cache.OwnCall, h *gofuse.InHeader, out *gofuse.EntryOut) gofuse.Status {
	if h.NodeId != self.DirNode {
		*out = gofuse.EntryOut{
			NodeId: self.DirNode, Generation: abi.Generation, EntryValid: math.MaxInt32, AttrValid: math.MaxInt32,
			Attr: gofuse.Attr{Mode: unix.S_IFDIR | unix.S_IXUSR, Nlink: 2, Owner: *gofuse.CurrentOwner()},
		}
		return gofuse.OK
	}
	n, err := f.client.GetAttr(f.request(cancel, h), c.Ino)
	if err != nil {
		return abi.StatusOfInode(err)
	}
	f.notify.Overtake(c.Ino)
	out.NodeId, out.Generation = f.nodes.Node(c.Ino), abi.Generation
	abi.FillAttr(&out.Attr, f.shown(&c.Asker, &n.Attr), f.numbering)
	return gofuse.OK
}

// How often followSizes looks at a file, and how long it pauses after each request to a master.
const (
	followEvery = time.Second
	followPause = 10 * time.Millisecond
)

// followSizes keeps the kernel's size of the files up to date that are read around the page cache: for those an
// asynchronous read ends at that size, without any request. It leaves out files that several mounts write at once, since
// each of them would ask all others.
func (f *fileSystem) followSizes() {
	for !timeout.Within(followEvery, f.ctx.Done()) {
		seen := map[inode.Ino]bool{}
		for _, h := range f.open.all() {
			if !h.Direct || h.file == nil || h.Flags&unix.O_ACCMODE == unix.O_WRONLY || seen[h.Ino] {
				continue
			}
			seen[h.Ino] = true
			if _, shared := h.file.KnownSize(); !shared && h.open.Unasked() {
				f.followSize(h)
			}
		}
	}
}

func (f *fileSystem) followSize(h *handle) {
	a, grew, _ := client.KnownAttr(h.file, 0)
	if grew || h.open.MayEndBefore(int64(a.Size)) {
		ctx, cancel := context.WithTimeout(f.ctx, cache.Patience)
		defer cancel()
		f.catchUp(ctx, h.Ino, &gofuse.InHeader{})
		time.Sleep(followPause)
	}
}
