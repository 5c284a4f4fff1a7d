package client

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mount/fileproto"
)

// Syscall is the system call of which an append is a part: see WriteFlags.PartOf.
type Syscall = fileproto.Syscall

// beginPart precedes such a part, and reports whether another client waits for it. endPart must follow.
func (n *node) beginPart(call Syscall) (urgent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proto.BeginPart(call)
}

// pausePart is for a part that waits for the line, and reports whether another client waits for it by now.
func (n *node) pausePart(call Syscall) (urgent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proto.PausePart(call)
}

func (n *node) endPart() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proto.EndPart()
}

// EndAppend says that the system call of the last append to an inode is over. It is for a call that keeps Syscall.Watch
// from telling that, and may itself have to wait for another client.
func (c *Client) EndAppend(ino inode.Ino) {
	n := c.table.get(ino)
	defer n.unpin()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.proto.EndSplit()
}

// splitPatience is how long W is kept for the second part of a write, of which the caller cannot know that it exists.
const splitPatience = time.Second

// splitWrite keeps W from one part of a write to the next (WriteFlags.More), and while a write finds its quota. It is
// one use of W, which a revocation waits for. Flush does not end it: a child that closes its copy of the descriptor may
// come between the parts. Changed under node.mu.
type splitWrite struct {
	timer atomic.Pointer[time.Timer] // ends the use; nil: there is none
}

// begin begins the use. mu and W are held.
func (s *splitWrite) begin(n *node) {
	s.end(n)
	n.caps.Use(inode.W)
	var t *time.Timer
	t = time.AfterFunc(splitPatience, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if s.timer.Load() == t {
			s.end(n)
		}
	})
	s.timer.Store(t)
}

// end ends the use, and says whether there was one. mu is held.
func (s *splitWrite) end(n *node) bool {
	t := s.timer.Swap(nil)
	if t != nil {
		t.Stop()
		n.leave(inode.W)
	}
	return t != nil
}

// awaitW returns with mu held when f may be written until mu is released. The second part of a write goes on under
// the use of the first, though W may be revoked already. Unless alone is set W may be shared, and is then good for the
// chunk at off. After an error mu is not held.
func (f *File) awaitW(ctx context.Context, off int64, alone bool) error {
	n := f.n
	if f.split.timer.Load() != nil {
		n.mu.Lock()
		if f.split.end(n) && n.proto.MayFinish() && f.fence.err() == nil {
			return nil
		}
		n.mu.Unlock()
	}
	err := f.fence.err() // without taking the capability from the new holder of the lock
	if err != nil {
		return err
	}
	n.mu.Lock()
	if alone {
		err = n.proto.Enter(ctx, inode.W)
	} else {
		err = n.proto.EnterAt(ctx, uint64(off))
	}
	if err == nil {
		n.leave(inode.W)
		err = f.fence.err()
	}
	if err != nil {
		n.mu.Unlock()
	}
	return err
}
