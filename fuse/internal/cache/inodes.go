package cache

import (
	"sync"
	"sync/atomic"

	"github.com/varvefs/varve/fuse/internal/isize"
	"github.com/varvefs/varve/fuse/internal/notify"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/inode"
)

const inodeShards = 32

// Inodes holds what must be known of each inode that is open in this mount.
// Shared by the request handlers and the Invalidator.
type Inodes struct {
	Store   *state.Store // set before the first one is opened
	Host    Host         // likewise, if it is not this one
	NoRaise atomic.Bool  // see isize.State

	shards [inodeShards]inodeShard
}

type inodeShard struct {
	mu sync.Mutex
	m  map[inode.Ino]*Inode
}

// Inode is one inode with at least one handle, or whose pages are being dropped.
type Inode struct {
	host Host
	ino  inode.Ino
	refs int // handles and drops; guarded by the shard's mu

	Locks state.LockOwners

	trashPages atomic.Bool  // see trash.go
	overdue    atomic.Int32 // see holdBack

	mu      sync.Mutex
	handles handles
	readers readers
	grants  grants
	pages   pages
	size    isize.State
	raising chan struct{} // closed at the end of the isize.Raise that is under way; nil: none is
	calls   []*OwnCall    // under way
	refresh *OwnCall      // that has not loaded its attributes yet
	late    late
	saved   savedInode

	running notify.Notice // the last invalidation of the whole inode that has begun; Done is nil: none has
	waiting notify.Notice // the next one, not begun; likewise
	sender  notify.Sender // of both
}

func newInodes() *Inodes {
	t := &Inodes{}
	t.Host = linux{t}
	for i := range t.shards {
		t.shards[i].m = make(map[inode.Ino]*Inode)
	}
	return t
}

func (t *Inodes) shard(ino inode.Ino) *inodeShard { return &t.shards[uint64(ino)%inodeShards] }

// Open keeps ino in the table until Close.
func (t *Inodes) Open(ino inode.Ino) *Inode {
	s := t.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.m[ino]
	if o == nil {
		o = &Inode{host: t.Host, ino: ino, grants: anything(), Locks: state.LockOwners{Store: t.Store, Ino: ino}}
		o.pages.readable, o.size = []fill{{Span: WholeInode}}, isize.Unknown()
		if t.Store != nil {
			o.size.NoRaise, o.size.Unchecked = t.NoRaise.Load(), t.Store.Mount.MapsAll
		}
		s.m[ino] = o
	}
	o.refs++
	return o
}

// Uncached notes that the kernel is about to drop the pages of an inode, at an open.
func (t *Inodes) Uncached(o *Inode) {
	s := t.shard(o.ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.refs == 1 { // nobody can read them meanwhile
		o.mu.Lock()
		defer o.mu.Unlock()
		o.pages.readable = nil
	}
}

// hold keeps an inode that is there until close.
func (t *Inodes) hold(o *Inode) {
	s := t.shard(o.ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	o.refs++
}

// Close undoes Open.
func (t *Inodes) Close(o *Inode) {
	s := t.shard(o.ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.refs--; o.refs == 0 && s.m[o.ino] == o { // a stat can outlast the last handle, and hold o again
		delete(s.m, o.ino)
		t.release(o)
	}
}

// Get finds ino, nil when it is not open.
func (t *Inodes) Get(ino inode.Ino) *Inode {
	s := t.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m[ino]
}

// once arranges that run is called after now. Calls that come while it runs share the next run.
func (o *Inode) once(run func(by *notify.Sender)) notify.Notice {
	o.mu.Lock()
	defer o.mu.Unlock()
	if before := o.running; o.waiting.Done == nil {
		o.waiting = o.host.Go(func(*notify.Sender) {
			if before.Done != nil {
				o.host.Sleep(forever, before.Done)
			}
			o.mu.Lock()
			o.running, o.waiting = o.waiting, notify.Notice{}
			o.mu.Unlock()
			run(&o.sender)
		})
		o.waiting.By = &o.sender
	}
	return o.waiting
}
