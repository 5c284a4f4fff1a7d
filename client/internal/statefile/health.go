package statefile

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/internal/daemon/bounded"
)

// Health says whether the disk of a file works.
type Health struct {
	// Changed is called with the first error, and with nil when the disk works again. It must not wait.
	Changed func(error)

	mu      sync.Mutex
	failing atomic.Bool
}

// Failing reports whether the last news was an error.
func (h *Health) Failing() bool { return h.failing.Load() }

// Set takes the news.
func (h *Health) Set(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failing.Swap(err != nil) != (err != nil) {
		h.Changed(err)
	}
}

// Watch calls f, which uses the disk, and sets bounded.ErrHangs if that takes long.
func (h *Health) Watch(f func()) {
	set := make(chan struct{})
	timer := time.AfterFunc(bounded.Patience, func() {
		defer close(set)
		h.Set(bounded.ErrHangs)
	})
	if f(); !timer.Stop() {
		<-set
	}
}
