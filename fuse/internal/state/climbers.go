package state

import (
	"sync"

	"github.com/varvefs/varve/inode"
)

// Climbers are the threads that have looked up ".." of a .snapshot, with the answer. The kernel does so to find the
// path of a handle, and next searches that directory for the name: that one listing has it. The zero value is empty.
type Climbers struct {
	mu   sync.Mutex
	dirs map[uint32]inode.Ino
}

func (c *Climbers) Add(thread uint32, dir inode.Ino) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dirs == nil {
		c.dirs = map[uint32]inode.Ino{}
	}
	c.dirs[thread] = dir
}

// Take reports whether a thread that opens a directory searches it for its .snapshot.
func (c *Climbers) Take(thread uint32, dir inode.Ino) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	searches := c.dirs[thread] == dir
	delete(c.dirs, thread)
	return searches
}
