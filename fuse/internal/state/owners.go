package state

import (
	"context"
	"sync"
	"time"

	"github.com/varvefs/varve/fuse/internal/timeout"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/memtable"
)

// Owner is a lock owner as the kernel names it. The flock of an open file and
// its OFD locks have the same number.
type Owner struct {
	ID    uint64
	Flock bool
}

// LockOwners are those who may hold locks on one open inode.
type LockOwners struct {
	Store *Store
	Ino   inode.Ino

	mu        sync.Mutex
	owners    map[Owner]uint64        // lock owners and the handle they locked through last
	saved     map[Owner]memtable.Key  // those, and the ones whose locks are being freed
	exclusive map[Owner][]Range       // what they may hold write locks on
	freeing   int                     // RELEASEs that free locks
	freeings  uint64                  // those that have done so
	releasing map[Owner]chan struct{} // closed when a RELEASE has freed their locks
	freed     chan struct{}           // closed by the next one; nil: nobody waits
}

// Own notes that who locks through handle fh; false: ctx has ended first. The kernel names the owner of an open file by
// its address, which the next open file often gets. So own waits until the locks of such a forerunner are free.
func (o *LockOwners) Own(ctx context.Context, who Owner, fh uint64) bool {
	o.mu.Lock()
	for released := o.releasing[who]; released != nil; released = o.releasing[who] {
		o.mu.Unlock()
		select {
		case <-released:
		case <-ctx.Done():
			return false
		}
		o.mu.Lock()
	}
	defer o.mu.Unlock()
	key := o.saved[who]
	if r := o.Store.owners.Get(key); r != nil {
		r.handle = fh
	} else {
		key, _ = o.Store.owners.Add(ownerRecord{o.Ino, fh, who})
	}
	o.set(who, fh, key)
	return true
}

func (o *LockOwners) set(who Owner, fh uint64, key memtable.Key) {
	if o.owners == nil {
		o.owners, o.saved = make(map[Owner]uint64), make(map[Owner]memtable.Key)
	}
	o.owners[who], o.saved[who] = fh, key
}

// Unlocked says that the locks of an owner are free whom Disown or Leftovers has named. Until then the next process
// would free them.
func (o *LockOwners) Unlocked(who Owner) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, again := o.owners[who]; !again {
		o.Store.owners.Remove(o.saved[who])
		delete(o.saved, who)
		delete(o.exclusive, who)
	}
}

type ownerRecord struct {
	ino    inode.Ino
	handle uint64
	who    Owner
}

// LoadOwners puts the saved owners into the tables of their inodes. of returns nil for an inode that is not open.
func (s *Store) LoadOwners(of func(inode.Ino) *LockOwners) {
	for key, r := range s.owners.All() {
		if o := of(r.ino); o != nil {
			o.set(r.who, r.handle, key)
			o.setExclusive(r.who, []Range{EveryByte})
		} else {
			s.owners.Remove(key)
		}
	}
}

// Frees is the number of times that locks of closed files were freed.
func (o *LockOwners) Frees() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.freeings
}

// AwaitFree returns when locks of a closed file have been freed more than since
// times, or false when that does not seem to happen. It is for somebody who was
// refused a lock: the holder may have closed its file already, but the kernel
// tells us so behind close(2).
func (o *LockOwners) AwaitFree(ctx context.Context, who Owner, since uint64) bool {
	o.mu.Lock()
	if o.freeings != since {
		o.mu.Unlock()
		return true
	}
	others := len(o.owners)
	if _, ok := o.owners[who]; ok {
		others--
	}
	if others == 0 && o.freeing == 0 {
		o.mu.Unlock()
		return false // the holder is not in this mount
	}
	if o.freed == nil {
		o.freed = make(chan struct{})
	}
	freed, busy := o.freed, o.freeing > 0
	o.mu.Unlock()
	if !busy {
		return timeout.Within(releaseGrace, freed)
	}
	select {
	case <-freed:
	case <-ctx.Done():
	}
	return true
}

// releaseGrace is how long a RELEASE may take from the kernel to its handler.
const releaseGrace = time.Millisecond

// Owns says whether who may hold locks.
func (o *LockOwners) Owns(who Owner) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, ok := o.owners[who]
	return ok
}

// Disown forgets who, and says whether it may hold locks. As POSIX wants it,
// all record locks of a process on a file go with the first descriptor of that
// file which it closes, whichever they were taken through.
func (o *LockOwners) Disown(who Owner) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, ok := o.owners[who]
	delete(o.owners, who)
	return ok
}

// Leftovers forgets the owners whose last lock was taken through fh, and lists
// them: flock owners and OFD owners, whose locks end with their open file. The
// caller frees their locks and then calls freed.
func (o *LockOwners) Leftovers(fh uint64) (left []Owner, freed func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for who, through := range o.owners {
		if through == fh {
			left = append(left, who)
			delete(o.owners, who)
		}
	}
	if len(left) == 0 {
		return nil, func() {}
	}
	if o.freeing++; o.releasing == nil {
		o.releasing = make(map[Owner]chan struct{})
	}
	released := make(chan struct{})
	for _, who := range left {
		o.releasing[who] = released
	}
	return left, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		for _, who := range left {
			delete(o.releasing, who)
		}
		close(released)
		o.freeing--
		o.freeings++
		if o.freed != nil {
			close(o.freed)
			o.freed = nil
		}
	}
}
