package model

import (
	"bytes"
	"slices"
)

// History tracks what a file must hold now, and what it may hold after a mount's process is killed. Each byte may then
// have any value that it has had since the last sync, and the size may lie between the sizes since then.
type History struct {
	now      Image
	past     []Image // the earlier contents since everything was last durable
	unsynced []bool  // by mount: whether it has changes that are lost if its process dies
	stored   []bool  // by mount: whether it has stores into a mapping that only its kernel may know
}

// NewHistory returns the history of an empty, durable file.
func NewHistory(mounts int) *History {
	return &History{unsynced: make([]bool, mounts), stored: make([]bool, mounts)}
}

// Now is what the file must hold.
func (h *History) Now() Image { return h.now }

// Do applies a step that has succeeded to the history.
func (h *History) Do(s Step) {
	h.Cut(s)
	if s.SyncsAll() {
		h.synced(s.On)
	} else if off, n := s.SyncsRange(); n > 0 {
		data := h.now.Read(off, n)
		for i := range h.past {
			h.past[i] = h.past[i].Write(off, data)
		}
	}
}

// Cut applies a step whose mount was killed during the call: the step may have taken effect fully, in part or not at
// all.
func (h *History) Cut(s Step) {
	if s.Changes() {
		h.past = append(h.past, h.now)
		h.now = s.Apply(h.now)
		h.unsynced[s.On] = true
		h.stored[s.On] = h.stored[s.On] || s.Op == Store && !s.Msync
	}
}

// MayLose reports whether mount on has unsynced changes, which the death of its process may undo.
func (h *History) MayLose(on int) bool { return h.unsynced[on] }

// Stored reports whether mount on has unsynced stores into a mapping.
func (h *History) Stored(on int) bool { return h.stored[on] }

// Loose returns the mount with unsynced stores into a mapping, which other mounts need not see yet, or -1.
func (h *History) Loose() int { return slices.Index(h.stored, true) }

// Sizes returns the least and the greatest size that the file may have after the death of a mount's process.
func (h *History) Sizes() (least, most int64) {
	least, most = h.now.size, h.now.size
	for _, m := range h.past {
		least, most = min(least, m.size), max(most, m.size)
	}
	return least, most
}

// Unexplained counts the bytes of got, read at off, that match neither the current contents nor any since the last
// sync. It also returns the offset of the first one.
func (h *History) Unexplained(off int64, got []byte) (count int, first int64) {
	open := make([]bool, len(got))
	for i := range open {
		open[i] = true
	}
	left := len(got)
	for i := len(h.past); i >= 0 && left > 0; i-- {
		m := h.now
		if i < len(h.past) {
			m = h.past[i]
		}
		was := make([]byte, len(got))
		copy(was, m.Read(off, int64(len(got))))
		if bytes.Equal(was, got) {
			return 0, 0
		}
		for j, b := range was {
			if open[j] && b == got[j] {
				open[j] = false
				left--
			}
		}
	}
	for j, yes := range open {
		if yes {
			return left, off + int64(j)
		}
	}
	return 0, 0
}

// Adopt makes found the file's expected contents after the process of mount on has died, and marks that mount as
// synced.
func (h *History) Adopt(on int, found Image) {
	h.past = append(h.past, h.now)
	h.now = found
	h.synced(on)
}

// synced marks a mount's changes as durable. Once no mount has unsynced changes, it forgets the earlier contents.
func (h *History) synced(on int) {
	h.unsynced[on], h.stored[on] = false, false
	if !slices.Contains(h.unsynced, true) {
		h.past = nil
	}
}
