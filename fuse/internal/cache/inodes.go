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
	NoRaise atomic.Bool  // see isize.State

	shards [inodeShards]inodeShard
}

type inodeShard struct {
	mu sync.Mutex
	m  map[inode.Ino]*Inode
}

// Inode is one inode with at least one handle, or whose pages are being dropped.
type Inode struct {
	ino  inode.Ino
	refs int // handles and drops; guarded by the shard's mu

	Locks state.LockOwners

	trashPages atomic.Bool  // see trash.go
	overdue    atomic.Int32 // see holdBack

	raising sync.RWMutex // read-locked during an isize.Raise

	mu      sync.Mutex
	handles handles
	readers readers
	grants  grants
	pages   pages
	size    isize.State
	calls   []*OwnCall // under way
	refresh *OwnCall   // that has not loaded its attributes yet
	late    late
	saved   savedInode

	running notify.Notice // an invalidation of the whole inode that is in work; done is nil: none is
	waiting notify.Notice // the next one, not begun; likewise
}

func newInodes() *Inodes {
	t := &Inodes{}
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
		o = &Inode{ino: ino, grants: anything(), Locks: state.LockOwners{Store: t.Store, Ino: ino}}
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

// once arranges that run is called after now, and says when it has returned. At most one
// run is in work for an inode: calls that come meanwhile share the next one.
func (o *Inode) once(run func(by *notify.Sender)) notify.Notice {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.waiting.Done != nil:
		return o.waiting
	case o.running.Done != nil:
		o.waiting = notify.Notice{By: o.running.By, Done: make(chan struct{})}
		return o.waiting
	}
	o.running = notify.Notice{By: new(notify.Sender), Done: make(chan struct{})}
	go o.runAll(run, o.running)
	return o.running
}

// runAll runs as long as somebody wants it.
func (o *Inode) runAll(run func(by *notify.Sender), n notify.Notice) {
	for n.Done != nil {
		run(n.By)
		close(n.Done)
		o.mu.Lock()
		n = o.waiting
		o.running, o.waiting = n, notify.Notice{}
		o.mu.Unlock()
	}
}
