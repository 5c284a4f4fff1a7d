package model

import (
	"bytes"
	"slices"
)

// History knows what a file holds, and what it may hold when the process of a mount has been killed:
// each byte what it was at the last sync or at any time since, and a size between those of that time.
type History struct {
	now      Image
	past     []Image // since all was durable, without now
	unsynced []bool  // by mount: whether it has changes that may go with its process
	stored   []bool  // and whether only its kernel may have some of them
}

// NewHistory is that of an empty file that is durable.
func NewHistory(mounts int) *History {
	return &History{unsynced: make([]bool, mounts), stored: make([]bool, mounts)}
}

// Now is what the file must hold.
func (h *History) Now() Image { return h.now }

// Do follows a step that has succeeded.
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

// Cut follows a step that the death of its mount's process has cut off: it may have been done, in part or not at all.
func (h *History) Cut(s Step) {
	if s.Changes() {
		h.past = append(h.past, h.now)
		h.now = s.Apply(h.now)
		h.unsynced[s.On] = true
		h.stored[s.On] = h.stored[s.On] || s.Op == Store && !s.Msync
	}
}

// MayLose says whether the death of a mount's process may change the file.
func (h *History) MayLose(on int) bool { return h.unsynced[on] }

// Stored says whether a mount has unsynced stores into a mapping.
func (h *History) Stored(on int) bool { return h.stored[on] }

// Loose is the mount with stores that another one need not see yet, or -1.
func (h *History) Loose() int { return slices.Index(h.stored, true) }

// Sizes are the least and the greatest that the file may have after the death of a mount's process.
func (h *History) Sizes() (least, most int64) {
	least, most = h.now.size, h.now.size
	for _, m := range h.past {
		least, most = min(least, m.size), max(most, m.size)
	}
	return least, most
}

// Unexplained counts the bytes at off that the death of a mount's process does not explain, and gives the first.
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

// Adopt takes over what the file holds after the death of a mount's process. From now on that must stay.
func (h *History) Adopt(on int, found Image) {
	h.past = append(h.past, h.now)
	h.now = found
	h.synced(on)
}

// synced forgets the past when no mount has anything left that may go with its process.
func (h *History) synced(on int) {
	h.unsynced[on], h.stored[on] = false, false
	if !slices.Contains(h.unsynced, true) {
		h.past = nil
	}
}
