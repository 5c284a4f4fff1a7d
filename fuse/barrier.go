package fuse

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/fuse/internal/notify"
)

// barriers tell when a system call that changes a file is over, which no request does. The kernel holds the inode's lock
// throughout such a call. It takes the same lock to invalidate a name in the inode, before it finds that this is no
// directory (fuse_reverse_inval_entry). So that notification has no effect, and returns between two calls.
type barriers struct {
	tell func([]byte) error

	probe sync.Once
	block atomic.Bool // this kernel takes the lock
}

// barrier is one such notification.
type barrier struct{ notify.Notice }

// barrierPatience is after what time of sleep a barrier is taken to wait for the lock.
const barrierPatience = 200 * time.Microsecond

// begin begins a barrier on the node of a file.
func (b *barriers) begin(node uint64) barrier {
	return barrier{notify.NewNotice(func(by *notify.Sender) { _ = by.Send(b.tell, notify.EncodeEntry(node, "-", 0)) })}
}

// passed reports whether the barrier has had the lock. That is exact in a request for which the kernel holds it.
func (b barrier) passed() bool { return b.Await(barrierPatience) }

// work reports whether barriers wait on this kernel. It must hold the node's lock for the caller's request.
func (b *barriers) work(node uint64) bool {
	b.probe.Do(func() { b.block.Store(!b.begin(node).passed()) })
	return b.block.Load()
}
