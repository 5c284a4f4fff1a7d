package state

import (
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// ToolAnswer is what an open file or directory keeps for the next ioctl of a tool.
type ToolAnswer struct {
	ID   uint64          `json:"id"` // of the tool's frames
	JSON []byte          `json:"json"`
	Rest []wire.DirPlace `json:"rest,omitempty"` // where a walk over a tree goes on
}

// ToolState is the place for it in a handle.
type ToolState struct {
	mu   sync.Mutex
	last ToolAnswer
}

// Of returns the last answer if it was given to the tool with this id.
func (d *ToolState) Of(id uint64) ToolAnswer {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.last.ID != id {
		return ToolAnswer{}
	}
	return d.last
}

// Last returns the last answer, to whichever tool.
func (d *ToolState) Last() ToolAnswer {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last
}

// Keep replaces it.
func (d *ToolState) Keep(a ToolAnswer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last = a
}

// ticketLife is how long a ticket is good.
const ticketLife = time.Minute

// Ticket stands for an inode that a user can reach.
type Ticket struct {
	Ino inode.Ino `json:"ino"`
	Uid uint32    `json:"uid"`
	At  time.Time `json:"at"`
}

// Tickets are those that are good.
type Tickets struct {
	mu   sync.Mutex
	list map[uint64]Ticket
}

// Add makes a ticket.
func (t *Tickets) Add(ino inode.Ino, uid uint32) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.list == nil {
		t.list = make(map[uint64]Ticket)
	}
	for id, old := range t.list {
		if time.Since(old.At) > ticketLife {
			delete(t.list, id)
		}
	}
	id := rand.Uint64()>>11 + 1 // exact in every reader of JSON
	t.list[id] = Ticket{ino, uid, time.Now()}
	return id
}

// Use gives the inode of a user's ticket.
func (t *Tickets) Use(id uint64, uid uint32) (inode.Ino, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k, ok := t.list[id]
	if !ok || k.Uid != uid || time.Since(k.At) > ticketLife {
		return 0, status.Errorf(status.Stale, "the mount knows nothing of the other file: try again")
	}
	return k.Ino, nil
}

// All returns the tickets, for Load in the next process.
func (t *Tickets) All() map[uint64]Ticket {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.list)
}

// Load must precede all other calls.
func (t *Tickets) Load(all map[uint64]Ticket) { t.list = all }
