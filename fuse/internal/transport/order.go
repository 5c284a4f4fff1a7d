package transport

import (
	"slices"
	"sync"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/abi"
)

// writeOrder knows the direct WRITEs that were read and are not answered. The kernel sends the parts of an asynchronous
// write together, and their handlers run in any order.
type writeOrder struct {
	mu     sync.Mutex
	writes []directWrite
}

type directWrite struct {
	unique, fh uint64
	crowded    bool          // another loop may have read an earlier one that is not known yet
	answered   chan struct{} // nil: no request waits for it
}

// read notes a WRITE, before its loop reads the next request. It reports whether answered must follow.
func (o *writeOrder) read(request []byte, crowded bool) bool {
	in := abi.As[gofuse.WriteIn](request)
	if in.WriteFlags&gofuse.WRITE_LOCKOWNER == 0 {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.writes = append(o.writes, directWrite{unique: in.Unique, fh: in.Fh, crowded: crowded})
	return true
}

// index finds a request. mu is held.
func (o *writeOrder) index(unique uint64) int {
	return slices.IndexFunc(o.writes, func(w directWrite) bool { return w.unique == unique })
}

func (o *writeOrder) answered(unique uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := o.index(unique)
	if c := o.writes[i].answered; c != nil {
		close(c)
	}
	o.writes = slices.Delete(o.writes, i, i+1)
}

// before returns what is closed when an earlier WRITE of the same handle is answered; nil: there is none.
func (o *writeOrder) before(unique uint64) (answered <-chan struct{}, crowded bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := o.index(unique)
	if at < 0 {
		return nil, false
	}
	own := &o.writes[at]
	crowded, own.crowded = own.crowded, false
	for i := range slices.Backward(o.writes) {
		if w := &o.writes[i]; w.fh == own.fh && w.unique < unique {
			if w.answered == nil {
				w.answered = make(chan struct{})
			}
			return w.answered, crowded
		}
	}
	return nil, crowded
}

// AwaitEarlierWrites returns when the direct WRITEs that the kernel has sent before r, for the same handle, are answered.
func (w *Calls) AwaitEarlierWrites(r *Request) {
	for {
		switch answered, crowded := w.order.before(r.Unique); {
		case crowded:
			w.AwaitBegun(r.Unique)
		case answered == nil:
			return
		default:
			r.Waits()
			select {
			case <-answered:
			case <-r.Over():
				return
			}
		}
	}
}
