package client

import (
	"context"
	"errors"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Allocate is fallocate(2). More than there is space for is refused. What there is space
// for is not set aside, since a log has no place for a block before it is written: others
// may use it, and then the write that lacks it fails. What remains is the new size, holes and zeros.
func (f *File) Allocate(ctx context.Context, mode uint32, off, size int64) error {
	admitted, err := f.c.policy.admit(ctx, nil)
	if err != nil {
		return err
	}
	defer admitted.end()
	switch {
	case off < 0 || size <= 0:
		return status.Invalid
	case uint64(off)+uint64(size) > inode.SizeMax:
		return status.TooBig
	case f.fence.lost.Load():
		return f.fence.err()
	}
	a := allocation{
		f: f, off: off, end: off + size, zeroes: mode&^AllocKeepSize != 0, extends: mode&AllocKeepSize == 0,
		fixedLength: f.c.policy.enabled(auth.Setlength),
	}
	switch mode {
	case 0, AllocKeepSize, AllocZeroRange, AllocZeroRange | AllocKeepSize:
		err = f.findSpace(ctx, uint64(off), uint64(size))
	case AllocPunchHole | AllocKeepSize:
	default:
		return status.Unsupported
	}
	for done := mode == AllocKeepSize; !done && err == nil; {
		done, err = a.try(ctx)
	}
	return err
}

// allocation is what one Allocate does to the bytes off..end. Like a write it changes the file here, under W, and
// reaches the master with a Commit. A SetAttr of the size would cut off what another mount has written meanwhile.
type allocation struct {
	f               *File
	off, end        int64
	zeroes, extends bool
	fixedLength     error // why the rule of the credential lets no file be extended
}

// try waits for a quota without a use of W, which would hold up revocations. If it is not done, nothing has changed.
func (a *allocation) try(ctx context.Context) (done bool, err error) {
	if err := a.f.enter(ctx, inode.W); err != nil {
		return false, err
	}
	n := a.f.n
	defer n.mu.Unlock()
	done, err = a.apply(ctx)
	if n.leave(inode.W); errors.Is(err, errMustBorrow) {
		err = n.borrow(ctx, a.end, 0)
	}
	return done, err
}

var errMustBorrow = errors.New("the account has no room")

// apply checks and acts under one use of W. It is not done if W was lost. mu is held before and after.
func (a *allocation) apply(ctx context.Context) (done bool, err error) {
	n := a.f.n
	if !n.attr.Extra.MayAllocate(!a.zeroes) {
		return false, status.Perm
	}
	losses, end, inside := n.file().Losses(), uint64(a.end), min(a.end, int64(n.attr.Size))
	zeroes := a.zeroes && a.off < inside
	var chunks []uint32
	if zeroes {
		chunks, err = n.chunksIn(ctx, a.off, inside)
	}
	for first := true; err == nil; first = false {
		if err := a.f.fence.err(); err != nil || !n.proto.MayFinish() || n.file().Losses() != losses {
			return false, err
		}
		grows := a.extends && end > n.attr.Size
		if grows && a.fixedLength != nil {
			return false, a.fixedLength
		}
		if grows && !n.charge(end, end) {
			if err = errMustBorrow; first {
				err = a.prepareBill(ctx)
			}
			continue
		}
		if zeroes {
			n.zero(chunks, a.off, inside)
		}
		if grows {
			n.resized(end)
			n.touch(end)
		}
		return true, nil
	}
	return false, err
}

// prepareBill fetches what charge needs and a revocation of W would drop. mu is held before and after.
func (a *allocation) prepareBill(ctx context.Context) error {
	n, end := a.f.n, uint64(a.end)
	if _, err := n.billedAccount(ctx); err != nil {
		return err
	}
	return n.loadPages(ctx, end, end)
}

// findSpace says whether there is space for the holes in off..off+size, and what lies behind
// the end. Space that was given back a moment ago is waited for.
func (f *File) findSpace(ctx context.Context, off, size uint64) error {
	c := f.c
	file, err := c.GetAttr(ctx, f.n.ino)
	if err != nil {
		return err
	}
	if !file.Attr.Extra.MayAllocate(true) {
		return status.Perm
	}
	full := blocksFor(max(file.Attr.Size, off+size))
	need := min(size, unit*(full-min(full, file.Attr.Blocks)))
	for wait := backoffMin; need > 0; wait = min(2*wait, backoffMax/4) {
		top := inode.Root // whose number of copies StatFS goes by
		if rule := c.Rule(); rule != nil {
			top = rule.Root
		}
		root, err := c.GetAttr(ctx, top)
		if err != nil {
			return err
		}
		fs, err := c.StatFS(ctx)
		if err != nil {
			return err
		}
		shown, own := classOf(&root.Attr), classOf(&file.Attr)
		free, all := own.Fit(shown.Cost(fs.Free)), own.Fit(shown.Cost(fs.Total))
		switch {
		case need <= free, fs.Total == 0: // without chunkservers a write waits for them
			return nil
		case f.fitsClass(ctx, &file.Attr, need):
			return nil
		case need <= all && c.ses.Do(ctx, &wire.HasRoom{Bytes: own.Cost(need - free)}, nil, nil) == nil:
			return nil // nothing is set aside, so the trash yields only when the bytes are written
		case need > all, c.now() > c.space.freeing.Load():
			return status.Errorf(status.NoSpace, "inode %d: %d bytes are to be allocated, %d are free", f.n.ino, need, free)
		case !c.sleep(ctx, wait):
			return caller.Error(ctx)
		}
	}
	return nil
}

// fitsClass reports whether the master finds room for need bytes under the named class of a file. Only it knows of an
// erasure code, under which more fits than the goal says.
func (f *File) fitsClass(ctx context.Context, a *inode.Attr, need uint64) bool {
	if a.Class == 0 || !f.c.ses.Features().Has(wire.Stripes) {
		return false
	}
	var space wire.StatDirReply
	return f.n.ask(ctx, &wire.StatDir{Ino: f.n.ino}, &space, nil) == nil && need <= space.Avail && space.Avail != wire.UnknownRoom
}

// zero makes off..end, which lies within the file and has these chunks, read as zeros. mu and W are held.
func (n *node) zero(chunks []uint32, off, end int64) {
	d, wasDense := n.file(), dense(&n.attr)
	d.dropCached(uint64(off), uint64(end))
	d.bill.punched(uint64(off), uint64(end))
	for _, index := range chunks {
		from, to := max(off, int64(index)*chunk.Size), min(end, int64(index+1)*chunk.Size)
		d.Zero(n.c.now(), from, to-from, func(uint32) bool { return true })
	}
	if from, to := (uint64(off)+holePage-1)/holePage, uint64(end)/holePage; wasDense && from < to {
		n.attr.Blocks -= min(n.attr.Blocks, (to-from)*(holePage/unit))
	}
	n.touch(uint64(end))
}

// chunksIn lists the chunks of the bytes off..end that exist or are being written. mu is held before and after.
func (n *node) chunksIn(ctx context.Context, off, end int64) (list []uint32, err error) {
	d := n.file()
	n.mu.Unlock()
	defer n.mu.Lock()
	err = n.eachChunk(ctx, off, end, func(index uint32) (_ bool, err error) {
		n.mu.Lock()
		exists := d.Chunk(index) != nil
		n.mu.Unlock()
		if !exists {
			_, exists, err = readFile{n}.Locate(ctx, index)
		}
		if exists {
			list = append(list, index)
		}
		return true, err
	})
	return list, err
}
