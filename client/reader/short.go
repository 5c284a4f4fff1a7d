package reader

import (
	"context"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/client/caller"
	"github.com/varvefs/varve/client/servers"
	"github.com/varvefs/varve/handover"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Short-circuit reads: a chunkserver on this host tells where the bytes of a chunk lie on its
// disks and hands over descriptors of the files, for reading only; bytes are then read without
// it. Why what is read so is right:
//
//   - Where bytes lie (placeMap, for a window of a file) is kept in Reader.maps by the same
//     rules by which their data is kept in Reader.cache, and dropped by the same calls: it is
//     asked for and used under capability R only, and a revocation waits for the reads that use
//     it; none is made where a write of this client is not durable on every replica, and a
//     write, a truncation or a hole drops those that it touches before it is sent. So a map never
//     names the bytes of before an overwrite, ours or another mount's, and never those of a chunk
//     that was cut off and made anew. It is asked for with version and token as the data would
//     be: a replica that fell behind refuses.
//   - Until then the chunkserver may only move the bytes (its cleaner) or lose its copy (moved
//     to another server, or replaced because it is damaged), and write something else to the
//     place. Nothing tells us, and nothing is pinned: each piece that is read is held against
//     the checksum that the writer made of it and that came with the map. What does not match
//     drops the map, and the read goes to that chunkserver, which knows where the bytes are now,
//     or finds and reports the damage. A piece that matches is right however it got there; that
//     another one has the same CRC32C is the chance that every checked read takes, here only
//     for maps that have outlived their segment.
//
// The owner may carry such a read out himself, together with others (disk.go).
//
// A descriptor belongs to one connection to one chunkserver process, and is closed with it.

const (
	lendAgain = 30 * time.Second // after a chunkserver did not hand over descriptors
	meetAgain = 5 * time.Second
	lentIdle  = time.Minute // unused descriptors are closed: they keep a disk from being taken away
	hangs     = 300 * time.Millisecond
)

// lenders are the chunkservers that were looked at.
type lenders struct {
	files atomic.Int64 // descriptors that are open
	most  atomic.Int64

	mu sync.Mutex
	m  map[wire.Replica]*lender
}

// lender is a chunkserver that may lend its files.
type lender struct {
	*servers.Server
	r     *Reader
	met   atomic.Pointer[meeting]
	again atomic.Int64 // monotonic: it has refused, not to be asked before
	tried atomic.Int64 // monotonic: a connection was made to see whether it is near, not to be made before

	// Reads of its disks under way, and when the last one ended, or when they began.
	reading atomic.Int64
	pulse   atomic.Int64

	mu    sync.Mutex
	conn  *link.Conn
	files map[uint32]*lentFile
}

// meeting is what a connection has shown.
type meeting struct {
	conn *link.Conn
	near bool // it may lead to a process of this host
}

// lentFile is a descriptor of a file of a chunkserver.
type lentFile struct {
	f    *os.File
	fd   int
	v    *lender
	used atomic.Int64 // monotonic
	uses atomic.Int32 // one is the lender's; closed when there are none
}

// lent takes over a descriptor.
func (v *lender) lent(fd int) *lentFile {
	f := &lentFile{f: os.NewFile(uintptr(fd), "lent by "+v.Addr()), fd: fd, v: v}
	f.used.Store(v.r.now())
	f.uses.Store(1)
	return f
}

// hold keeps the descriptor open until release; false: it is closed.
func (f *lentFile) hold() bool {
	for n := f.uses.Load(); n > 0; n = f.uses.Load() {
		if f.uses.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// release ends a use.
func (f *lentFile) release() {
	if f.uses.Add(-1) == 0 {
		_ = f.f.Close() // it was only read
	}
}

// sameHost tells whether the other end may be a process of this host: both ends of the
// connection have the same address. Whether it is one shows when it hands something over.
func sameHost(conn *link.Conn) bool {
	_, addr := conn.Peer()
	there, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	here, _, err := net.SplitHostPort(conn.LocalAddr().String())
	return err == nil && (here == there || net.ParseIP(here).IsLoopback())
}

// lender returns the side of a chunkserver that lends.
func (r *Reader) lender(at wire.Replica) *lender {
	l := &r.lenders
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.m[at]
	if v == nil {
		v = &lender{Server: r.cfg.Servers.Get(at), r: r}
		l.m[at] = v
	}
	return v
}

// lends returns the connection on which the server can be asked where bytes lie, or nil. If there
// is no connection one is made in the background: what is near is worth knowing before a read has
// to go there.
func (v *lender) lends() *link.Conn {
	conn := v.Alive(servers.Read)
	if conn == nil {
		if next := v.tried.Load(); next <= v.r.now() && v.tried.CompareAndSwap(next, v.r.now()+int64(meetAgain)) {
			v.r.cfg.Go(func() { _, _ = v.Dial(v.r.ctx, servers.Read) }) // if it fails, a read will tell
		}
		return nil
	}
	m := v.met.Load()
	if m == nil || m.conn != conn {
		m = &meeting{conn, sameHost(conn)}
		v.again.Store(0)
		v.met.Store(m)
	}
	if !m.near || v.again.Load() > v.r.now() {
		return nil
	}
	return conn
}

// late notes that the server did not answer in time: for a while reads go to whoever is quickest.
func (v *lender) late() { v.again.Store(v.r.now() + int64(brokenAgain)) }

// refused notes that the server does not lend, and why, once in a while.
func (v *lender) refused(err error) {
	v.again.Store(v.r.now() + int64(lendAgain))
	v.r.cfg.Log.Info("reading over the network from a chunkserver of the same address: it does not hand over its files",
		"addr", v.Addr(), "err", err)
}

// borrow returns descriptors of the files with the given numbers, which the server has told
// on conn.
func (v *lender) borrow(ctx context.Context, conn *link.Conn, numbers []uint32) (map[uint32]*lentFile, error) {
	got := make(map[uint32]*lentFile, len(numbers))
	var missing []uint32
	v.mu.Lock()
	if v.conn != conn {
		v.returnAll()
		v.conn, v.files = conn, make(map[uint32]*lentFile)
		if !v.r.cfg.Go(func() { v.tend(conn) }) {
			v.mu.Unlock()
			return nil, caller.Closed()
		}
	}
	for _, k := range numbers {
		if f := v.files[k]; f != nil {
			f.used.Store(v.r.now())
			got[k] = f
		} else {
			missing = append(missing, k)
		}
	}
	v.mu.Unlock()
	for len(missing) > 0 {
		k := min(len(missing), handover.MaxFiles)
		fds, err := v.take(ctx, conn, missing[:k])
		if err != nil {
			return nil, err
		}
		v.mu.Lock()
		for i, number := range missing[:k] {
			f := v.lent(fds[i])
			switch old := v.files[number]; {
			case v.conn != conn:
				f.release() // and so all the others
				err = status.Errorf(status.Closed, "connection to %s", v.Addr())
			case old != nil:
				f.release()
				got[number] = old
			default:
				v.r.lenders.files.Add(1)
				v.files[number], got[number] = f, f
			}
		}
		v.mu.Unlock()
		if err != nil {
			return nil, err
		}
		missing = missing[k:]
	}
	return got, nil
}

// take asks for a handover and goes there.
func (v *lender) take(ctx context.Context, conn *link.Conn, numbers []uint32) ([]int, error) {
	if v.r.lenders.files.Load()+int64(len(numbers)) > v.r.lenders.most.Load() {
		return nil, errTooManyFiles
	}
	var reply wire.LendReply
	if err := conn.Call(ctx, &wire.Lend{Files: numbers}, nil, &reply); err != nil {
		return nil, err
	}
	return handover.Take(ctx, handover.Promise{Socket: reply.Socket, Ticket: reply.Ticket, Proof: reply.Proof}, len(numbers))
}

var errTooManyFiles = status.Errorf(status.Again, "too many files are borrowed")

// returnAll closes all descriptors. mu is held. Reads under way end first.
func (v *lender) returnAll() {
	for k, f := range v.files {
		f.release()
		v.r.lenders.files.Add(-1)
		delete(v.files, k)
	}
	v.conn = nil
}

// tend closes descriptors when they are not used and when their connection ends.
func (v *lender) tend(conn *link.Conn) {
	t := time.NewTicker(lentIdle / 2)
	defer t.Stop()
	for {
		over := false
		select {
		case <-conn.Done():
			over = true
		case <-v.r.ctx.Done():
			over = true
		case <-t.C:
		}
		v.mu.Lock()
		if v.conn != conn {
			v.mu.Unlock()
			return
		}
		if over {
			v.returnAll()
			v.mu.Unlock()
			return
		}
		for k, f := range v.files {
			if v.r.now()-f.used.Load() > int64(lentIdle) {
				v.r.lenders.files.Add(-1)
				f.release()
				delete(v.files, k)
			}
		}
		v.mu.Unlock()
	}
}

// readAt fills an aligned buffer. It blocks for as long as the disk does; when that hangs,
// others do not follow.
func (f *lentFile) readAt(buf []byte, off int64) error {
	if !f.begin() {
		return errHangs
	}
	defer f.end()
	_, err := f.f.ReadAt(buf, off)
	return err
}

// begin notes that a read of the disk begins; false: it hangs.
func (f *lentFile) begin() bool {
	v, now := f.v, f.v.r.now()
	if v.reading.Add(1) == 1 {
		v.pulse.Store(now)
	} else if now-v.pulse.Load() > int64(hangs) {
		v.reading.Add(-1)
		return false
	}
	f.used.Store(now)
	return true
}

// end notes that it has ended.
func (f *lentFile) end() {
	f.v.pulse.Store(f.v.r.now())
	f.v.reading.Add(-1)
}

var errHangs = status.Errorf(status.Timeout, "the disk does not answer")
