package segment

import (
	"cmp"
	"errors"
	"time"
)

// A store has a log whenever its wal.Device has an SSD that works. A goroutine of its own attaches and detaches it, so
// that nothing else waits for the SSD. A store that is stepped by hand does that in Open and in its keeper's turns.

// walRetry is the pause after the superblock could not be changed.
const walRetry = 10 * time.Second

// begin lets the store have logs from now on. Its superblock names none.
func (w *walWriter) begin() error {
	if w.wanted = true; w.s.step != nil {
		return w.follow()
	}
	w.s.workers.Go(w.run)
	return nil
}

// run follows the device until the store closes or fails.
func (w *walWriter) run() {
	for w.storeWorks() {
		var retry <-chan time.Time
		changed := w.device.Reconnected()
		if err := w.follow(); err != nil {
			w.s.log.Error("the hard disk cannot begin or end the use of its write-ahead log", "error", err)
			retry = time.After(walRetry)
		} else if w.log != nil {
			changed = w.log.Failed()
		}
		select {
		case <-w.s.stop:
			return
		case <-changed:
		case <-retry:
		}
	}
}

func (w *walWriter) storeWorks() bool {
	w.s.mu.Lock()
	defer w.s.mu.Unlock()
	return w.s.usable() == nil
}

// followByHand is a turn of run in a store that is stepped by hand. It reports whether the log has changed.
func (w *walWriter) followByHand() bool {
	if w.s.step == nil || !w.wanted {
		return false
	}
	before := w.log
	return w.follow() == nil && w.log != before
}

// follow detaches a log whose SSD has failed, and attaches one if the device works. Its errors are those of the hard
// disk. mu is not held.
func (w *walWriter) follow() error {
	if w.log != nil && w.log.Err() == nil {
		return nil
	}
	if err := w.detach(); err != nil {
		return err
	}
	return w.attach()
}

// attach makes a log, and notes that the hard disk depends on it. mu is not held.
func (w *walWriter) attach() error {
	s := w.s
	if w.device.Err() != nil {
		return nil
	}
	s.mu.Lock()
	first := s.nextLSN() // no frame names a record with a higher number
	s.unlock()
	log, err := w.device.Create(s.diskID, first, s.stop)
	if err != nil {
		return nil // the device has the error, or the store closes
	}
	w.named = true
	if err = s.changeSuper(func(p *super) { p.wal.id = log.ID() }); err != nil {
		log.Forget()
		return errors.Join(err, log.Close(true))
	}
	s.mu.Lock()
	w.log, w.copied = log, position{} // the first record gets all that the hard disk lacks
	s.unlock()
	return nil
}

// detach makes the hard disk whole by itself, and removes the log. If the hard disk fails, the log stays for the next
// Open. mu is not held.
func (w *walWriter) detach() error {
	if !w.named {
		return nil
	}
	s := w.s
	s.mu.Lock()
	log := w.log // nil if an earlier call could not write the superblock
	if w.log, w.op, s.sched.stale = nil, nil, true; log != nil {
		log.Forget()
	}
	err := cmp.Or(s.frames.settle(), s.failed)
	s.unlock()
	if err == nil {
		err = s.changeSuper(func(p *super) { p.wal.id = 0 })
	}
	if w.named = err != nil; log == nil {
		return err
	}
	if err := log.Close(w.named); err != nil {
		s.log.Warn("write-ahead log not removed", "error", err)
	}
	return err
}
