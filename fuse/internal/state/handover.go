package state

import (
	"fmt"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/mount/memtable"
)

// Handover is what a process adds to the Store when it is suspended. After a crash the next one does without.
type Handover struct {
	Tools   map[uint64]ToolAnswer `json:"tools,omitempty"` // by handle
	Tickets map[uint64]Ticket     `json:"tickets,omitempty"`

	// Writes are the WRITEs that were read but not begun, with their data, by request.
	Writes map[uint64][]byte `json:"writes,omitempty"`

	// Sizes are the lower and upper bound of the kernel's size of each open file.
	Sizes map[inode.Ino][2]int64 `json:"sizes,omitempty"`

	// What the kernel has yet to forget.
	Names map[inode.Ino][]string `json:"names,omitempty"`
	Attrs []inode.Ino            `json:"attrs,omitempty"`

	Suspended bool `json:"-"` // there was one
}

// SetHandover stores h; nil removes it.
func (s *Store) SetHandover(h *Handover) (err error) {
	var text []byte
	if h != nil {
		text, err = json.Marshal(h)
	}
	s.setText(&s.Mount.handover, string(text))
	return err
}

// Handover returns what SetHandover has stored, or an empty one.
func (s *Store) Handover() (*Handover, error) {
	h := new(Handover)
	if text := s.text(s.Mount.handover); text != nil {
		h.Suspended = true
		if err := json.Unmarshal(text, h); err != nil {
			return nil, fmt.Errorf("%w: %w", memtable.ErrDamaged, err)
		}
	}
	return h, nil
}
