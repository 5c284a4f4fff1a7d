package fuse

import (
	"sync"

	"github.com/varvefs/varve/inode"
)

const inodeShards = 32

// inodes holds what must be known of each inode that is open in this mount.
// Shared by the request handlers and the Notifier.
type inodes struct {
	shards [inodeShards]inodeShard
}

type inodeShard struct {
	mu sync.Mutex
	m  map[inode.Ino]*openInode
}

// openInode is one inode with at least one handle, or whose pages are being dropped.
type openInode struct {
	ino  inode.Ino
	refs int // handles and drops; guarded by the shard's mu

	mu       sync.Mutex
	loans    loans
	pages    pages
	late     late
	mappable int // handles through which pages can be changed in memory

	owners    map[owner]uint64        // lock owners and the handle they locked through last
	freeing   int                     // RELEASEs that free locks
	freeings  uint64                  // those that have done so
	releasing map[owner]chan struct{} // closed when a RELEASE has freed their locks
	freed     chan struct{}           // closed by the next one; nil: nobody waits

	running notice // an invalidation of the whole inode that is in work; done is nil: none is
	waiting notice // the next one, not begun; likewise
}

// owner is a lock owner as the kernel names it. The flock of an open file and
// its OFD locks have the same number.
type owner struct {
	id    uint64
	flock bool
}

func newInodes() *inodes {
	t := &inodes{}
	for i := range t.shards {
		t.shards[i].m = make(map[inode.Ino]*openInode)
	}
	return t
}

func (t *inodes) shard(ino inode.Ino) *inodeShard { return &t.shards[uint64(ino)%inodeShards] }

// open adds a handle to ino.
func (t *inodes) open(ino inode.Ino, cached bool) *openInode {
	s := t.shard(ino)
	s.mu.Lock()
	o := s.m[ino]
	if o == nil {
		o = &openInode{ino: ino, loans: anything()}
		s.m[ino] = o
	}
	o.refs++
	s.mu.Unlock()
	if cached {
		o.mu.Lock()
		o.pages.cached++
		o.mu.Unlock()
	}
	return o
}

// hold keeps an inode that is there until close.
func (t *inodes) hold(o *openInode) {
	s := t.shard(o.ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	o.refs++
}

// close takes a handle away.
func (t *inodes) close(o *openInode, cached bool) {
	if cached {
		o.mu.Lock()
		o.pages.cached--
		o.mu.Unlock()
	}
	s := t.shard(o.ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.refs--; o.refs == 0 {
		delete(s.m, o.ino)
	}
}

// get finds ino, nil when it is not open.
func (t *inodes) get(ino inode.Ino) *openInode {
	s := t.shard(ino)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m[ino]
}

// once arranges that run is called after now, and says when it has returned. At most one
// run is in work for an inode: calls that come meanwhile share the next one.
func (o *openInode) once(run func(by *carrier)) notice {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.waiting.done != nil:
		return o.waiting
	case o.running.done != nil:
		o.waiting = notice{o.running.by, make(chan struct{})}
		return o.waiting
	}
	o.running = notice{new(carrier), make(chan struct{})}
	go o.runAll(run, o.running)
	return o.running
}

// runAll runs as long as somebody wants it.
func (o *openInode) runAll(run func(by *carrier), n notice) {
	for n.done != nil {
		run(n.by)
		close(n.done)
		o.mu.Lock()
		n = o.waiting
		o.running, o.waiting = n, notice{}
		o.mu.Unlock()
	}
}
