package client

import (
	"cmp"
	"context"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client/writeback"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Where space is short, a write is answered only when the chunkservers have reserved space
// for it: before that nothing has changed, so that a write that fails leaves the file as it
// was. Then the bytes go their usual way.

// freedFor is how long space that was given back here may take to become free on the
// chunkservers, and known to the master.
const freedFor = 4 * time.Second

// spaceFreed notes that a file was removed or cut, perhaps.
func (c *Client) spaceFreed() { c.space.freeing.Store(c.now() + int64(freedFor)) }

// yielding is what one call has made of the trash, for want of space.
type yielding struct {
	class uint8 // of the file
	begun int64
	bytes uint64
}

// yieldsFor is how long a call waits for space that the trash has.
const yieldsFor = 30 * time.Second

// yields has the master give up removed files, more each time, since their space may be on other disks than is wanted. false:
// there are none left, or it takes too long.
func (y *yielding) yields(ctx context.Context, c *Client, need uint64) bool {
	now := c.now()
	if y.bytes == 0 {
		y.begun = now
	}
	if now-y.begun > int64(yieldsFor) {
		return false
	}
	y.bytes = max(2*y.bytes, need, 1)
	err := c.ses.Do(ctx, &wire.MakeRoom{Bytes: y.bytes, Class: y.class}, &wire.Empty{}, nil)
	if status.CodeOf(err) == status.NoSpace && y.bytes > need { // less may be there
		y.bytes = max(need, 1)
		err = c.ses.Do(ctx, &wire.MakeRoom{Bytes: y.bytes, Class: y.class}, &wire.Empty{}, nil)
	}
	if err != nil {
		return false // masters of earlier versions do not know the question
	}
	c.spaceFreed()
	return true
}

// busyFor is how long a write waits for a disk that keeps its last space for writes without a reservation. Those come
// within seconds, so the disk is full if it still keeps it then.
const busyFor = 30 * time.Second

// reservation is the space that one write has reserved and not yet used.
type reservation struct {
	first, last uint32         // chunks of the file
	parts       []reservedPart // one for each, unless W was lost meanwhile
}

type reservedPart struct {
	w     *writeback.Chunk
	bytes int64
}

// covers says whether the space for a write of size bytes at off is reserved.
func (r *reservation) covers(off int64, size int) bool {
	first, last := uint32(off/chunk.Size), uint32((off+int64(size)-1)/chunk.Size)
	return len(r.parts) == int(r.last-r.first)+1 && first >= r.first && last <= r.last
}

// end is called when the bytes are among the unwritten data, which counts itself. mu is held.
func (r *reservation) end() {
	for _, p := range r.parts {
		p.w.Reserve(-p.bytes)
	}
	*r = reservation{}
}

// keptMost is how often a write keeps W while it borrows: to load page maps, and to ask the master. W that comes anew has
// no account, so writers that take turns would else each lose it again before they have written.
const keptMost = 2

// enterToWrite returns with mu held when part of the size bytes may be written at off, or at the end of the file with
// Append: W is held, f knows of all failures unless it is Mapped, and the chunkservers have space. The part is less than
// all only under a shared W, or where Mapped pages reach behind the end. The caller ends r when it has written.
func (f *File) enterToWrite(
	ctx context.Context, off int64, size int, flags WriteFlags,
) (at int64, part int, r reservation, err error) {
	n, plenty, kept := f.n, f.c.space.take(size), 0
	for alone := flags.Append || flags.Mapped || size == 0; ; n.mu.Unlock() { // W may be gone, and the end of the file elsewhere
		if err := f.awaitW(ctx, off, alone); err != nil {
			return 0, 0, r, err
		}
		shared := n.caps.Shared()
		if shared {
			if alone = n.writesAlone(flags.Kill); alone {
				continue
			}
			size = min(size, int(chunk.Size-off%chunk.Size))
		}
		if flags.Append {
			off = int64(n.attr.Size)
		}
		switch {
		case flags.Mapped: // a truncation may have overtaken the pages
			size = int(min(max(int64(n.attr.Size)-off, 0), int64(size)))
		case f.outlived(flags):
			err = ErrEpoch
		default:
			err = f.writeFailure(ctx)
		}
		if err = cmp.Or(err, f.mayWrite(off)); err == nil && uint64(off)+uint64(size) > inode.SizeMax {
			err = status.TooBig
		}
		if err == nil {
			plenty = plenty && n.c.space.roomIn(n.attr.Class)
			switch roomy := size == 0 || r.covers(off, size) || plenty && !n.nearlyFull(off, size); {
			case roomy && n.pay(off, size):
				return off, size, r, nil
			case roomy:
				if kept < keptMost && n.file().bill.account == nil && n.proto.MayFinish() {
					f.split.begin(n)
					kept++
				}
				err = n.borrow(ctx, off, size)
				if shared && status.CodeOf(err) == status.QuotaExceeded { // each writer counts too much
					alone, err = true, nil
				}
			default:
				r.end()
				r, err = n.reserve(ctx, off, size)
			}
		}
		if err != nil {
			f.split.end(n)
			r.end()
			n.mu.Unlock()
			return 0, 0, r, err
		}
	}
}

// writesAlone reports whether a write would clear privileges, or flags make it depend on the size. mu is held.
func (n *node) writesAlone(ids bool) bool {
	a := n.attr
	a.Kill(ids)
	return a != n.attr || a.Extra&inode.Guards != 0
}

// nearlyFull says whether a write goes, or may go, to a chunkserver that is nearly full. The
// master places new chunks where there is space. mu is held.
func (n *node) nearlyFull(off int64, size int) (short bool) {
	space := &n.c.space
	if space.short.Load() == nil {
		return false
	}
	d := n.file()
	writeback.Pieces(off, int64(size), func(index uint32, _, _ uint32) {
		if loc, known, _ := d.layout.Lookup(index); known {
			short = short || space.isShort(loc.Replicas)
		} else {
			short = short || uint64(index)*chunk.Size < n.attr.Size
		}
	})
	return short
}

// reserve reserves space on the chunkservers for a write of size bytes at off. Space that
// was given back a moment ago is waited for. mu is held before and after.
func (n *node) reserve(ctx context.Context, off int64, size int) (r reservation, err error) {
	r.first, r.last = uint32(off/chunk.Size), uint32((off+int64(size)-1)/chunk.Size)
	trash, began := yielding{class: n.attr.Class}, n.c.now()
	writeback.Pieces(off, int64(size), func(index uint32, in, m uint32) {
		for wait := backoffMin; err == nil; wait = min(2*wait, backoffMax/4) {
			var p reservedPart
			p, err = n.reservePart(ctx, index, int64(wire.SpaceFor(in, m)))
			if err == nil {
				if p.w != nil {
					r.parts = append(r.parts, p)
				}
				return
			}
			code, need := status.CodeOf(err), classOf(&n.attr).Cost(wire.SpaceFor(in, m))
			if code == status.Busy && n.c.now()-began > int64(busyFor) {
				code, err = status.NoSpace, status.Errorf(status.NoSpace, "%v", err)
			}
			if code != status.Busy && code != status.NoSpace {
				return
			}
			n.mu.Unlock()
			if code == status.NoSpace && n.c.now() > n.c.space.freeing.Load() && !trash.yields(ctx, n.c, need) {
				n.mu.Lock()
				return
			}
			if n.c.sleep(ctx, wait) {
				err = nil
			}
			n.mu.Lock()
		}
	})
	return r, err
}

// reservePart reserves space for one chunk, with all that was accepted for it and is not
// with the chunkservers. mu is held before and after.
func (n *node) reservePart(ctx context.Context, index uint32, bytes int64) (p reservedPart, err error) {
	w, err := n.leaseFor(ctx, index)
	if err != nil || w == nil || !w.Holds() {
		return reservedPart{w: w}, err // without a lease: the usual way finds out why, and what to do
	}
	p = reservedPart{w, bytes}
	w.Reserve(bytes)
	quiet := w.Calm()
	err, all := n.askSpace(ctx, w)
	if err != nil && !quiet {
		// What is on its way may take less than was reserved for it, and some of it may still
		// be between two chunkservers and not count at the second.
		if err = n.flush(ctx); err == nil {
			err, all = n.askSpace(ctx, w)
		}
	}
	if status.CodeOf(err) == status.NoSpace && !all {
		err = nil // the one that is full is dropped when it refuses the write
	}
	if err != nil {
		w.Reserve(-bytes)
		_, _ = n.askSpace(ctx, w) // what one of them has granted is for others
		return reservedPart{}, err
	}
	return p, nil
}

// leaseFor returns a chunk that nobody works on and for which a lease is held, if one can be
// had now. Unlike getLease it gives nothing up when there is none. nil: W is not there any
// more. mu is held before and after.
func (n *node) leaseFor(ctx context.Context, index uint32) (*writeback.Chunk, error) {
	d := n.file()
	for {
		if n.life.Freed() || !n.proto.MayWrite(index) { // nothing may begin that whoever gives W back does not see
			return nil, nil
		}
		if !n.proto.Async.Making && d.Free(index) {
			break
		}
		if err := n.await(ctx); err != nil {
			return nil, err
		}
	}
	w := d.Use(n.c.now(), index)
	if w.Holds() || d.Stranded() {
		return w, nil
	}
	w.Occupy()
	losses, last := d.Losses(), w.WriteSet()
	n.mu.Unlock()
	var reply wire.LeaseReply
	err := n.c.ses.Do(ctx, &wire.Lease{Ino: n.ino, First: index, Count: 1, Last: last, Refusable: true}, &reply, nil)
	n.mu.Lock()
	if err == nil && !n.life.Freed() && losses == d.Losses() {
		w.Offered(reply.Chunks)
	}
	w.Leave()
	if code := status.CodeOf(err); code != status.NoSpace && code != status.Interrupted {
		err = nil
	}
	return w, err
}

// askSpace asks the replicas to reserve what the chunk will need. The error is Busy if one of
// them must be asked again, NoSpace if one (or all) of them is full. mu is held before and after.
func (n *node) askSpace(ctx context.Context, w *writeback.Chunk) (err error, all bool) {
	Waits(ctx)
	// What was sent is at the chunkservers before the question.
	loc, bytes := w.Loc(), w.Needs()
	n.mu.Unlock()
	defer n.mu.Lock()
	ask := &wire.ReserveSpace{Chunk: loc.Chunk, Token: loc.Token, Bytes: bytes, Disks: loc.Disks, Strict: loc.Strict}
	answers := make(chan error, len(loc.Replicas))
	for _, r := range loc.Replicas {
		conn, err := n.c.servers.Get(r).Writer(n.c.ctx, loc.Chunk)
		if err != nil {
			answers <- err
			continue
		}
		conn.Start(ask, nil, func(r *link.Reply) {
			err := r.Err
			r.Free()
			answers <- err
		})
	}
	full := 0
	for range loc.Replicas {
		switch e := <-answers; status.CodeOf(e) { // the end of a connection is an answer
		case status.Busy:
			err = e
		case status.NoSpace:
			full++
			if err == nil {
				err = e
			}
		}
	}
	return err, full == len(loc.Replicas)
}
