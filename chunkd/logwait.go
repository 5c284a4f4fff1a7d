package chunkd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/chunkd/replica"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/wire"
)

// After a crash the store of a hard disk may depend on a log. If that cannot be read, the disk waits, with no limit in time,
// until it can or the master sends wire.DiscardLogs. Meanwhile nothing is written to the disk. A view of it is held in its
// place, which has recovered in memory without the log: it shows the master which chunks are whole, and keeps the epoch.

const (
	// lateBeats is for how many heartbeats a disk waits without a view. An SSD that is only a little late then costs neither
	// a second recovery nor the copies that were being written.
	lateBeats = 5

	viewCache   = 1 << 20          // bytes of the index cache of a view, which reads no chunk
	logPatience = 15 * time.Second // after which an SSD that does not answer is reported to the master
)

// findLog is the type of segment.Config.FindWAL.
type findLog = func(w wal.Wanted, use func(payloads [][]byte) error) error

// logWait is the wait of one disk.
type logWait struct {
	log   wire.AwaitedLog
	since time.Time
	end   context.CancelCauseFunc
	why   atomic.Pointer[error] // the last look has failed
}

// describe says what the disk waits for.
func (w *logWait) describe() string {
	return fmt.Sprintf("%.1000s", fmt.Sprint("it waits for its log: ", *w.why.Load()))
}

// logFinder returns what gets the log of a disk that is to take a place.
func (s *Server) logFinder(place, d *disk) findLog {
	return func(w wal.Wanted, use func([][]byte) error) error {
		ctx, end := context.WithCancelCause(s.ctx)
		defer end(nil)
		wait := &logWait{log: wire.AwaitedLog{ID: w.ID, Writer: d.label.Server}, since: time.Now(), end: end}
		finder := s.cfg.finder()
		path, err := finder.Find(ctx, w, use, func(why error) {
			if err := s.keepWaiting(place, d, wait, why); err != nil {
				end(err)
			}
		})
		if view := place.held.Swap(nil); view != nil {
			_ = view.close() // it has changed nothing
		}
		if err == nil && (s.cfg.SSD == "" || path != finder.Places[0]) {
			s.log.Warn("the disk's log was not at chunkd.ssd; name the SSD by a path that never changes", "dir", d.path, "found", path)
		}
		return err
	}
}

// finder looks for logs at the SSD of the settings, at those of earlier starts, and beside them.
func (c *Config) finder() wal.Finder {
	if c.logFinder != nil {
		return *c.logFinder
	}
	places := knownSSDs(c.State).paths()
	if path, err := filepath.Abs(c.SSD); c.SSD != "" && err == nil {
		places = slices.Insert(slices.DeleteFunc(places, func(p string) bool { return p == path }), 0, path)
	}
	return wal.Finder{Places: places, Beside: wal.Beside, Read: wal.ReadPath, Patience: logPatience}
}

// keepWaiting follows each look that has not found the log of a disk. Its error ends the wait, and leaves the disk unused.
func (s *Server) keepWaiting(place, d *disk, wait *logWait, why error) error {
	if old := wait.why.Swap(&why); old == nil || (*old).Error() != why.Error() {
		s.log.Error("disk waits for the log on its SSD, or for the leader to find that other copies have those writes",
			"dir", d.path, "err", why)
	}
	view := place.held.Load()
	if view == nil && time.Since(wait.since) < lateBeats*s.probeEvery() {
		return nil
	}
	if view == nil {
		view = &disk{path: d.path, log: d.log, owner: unowned{}, dir: d.dir, readOnly: true, awaits: wait}
		if err := view.openView(d); err != nil {
			return err
		}
		place.hold(view)
	}
	if view.probe(); !view.ok() {
		return errors.New(*view.failure.Load())
	}
	if s.shelf.at(place.path) != place {
		return errTakenOut
	}
	return nil
}

// openView opens the store of another disk in memory, without its log.
func (d *disk) openView(of *disk) (err error) {
	d.eng = segment.ReadOnlyView(of.eng)
	if d.store, err = segment.Open(segment.Config{Disk: d.eng, IndexCache: viewCache}); err != nil {
		return errors.Join(err, d.eng.Close())
	}
	d.id = d.store.Identity().Disk
	return nil
}

// unowned is the owner of a view, of whose copies no master has heard.
type unowned struct{}

func (unowned) lost(*disk)                             {}
func (unowned) damaged(*disk, damageKind, ...chunk.ID) {}

// Waiting implements replica.LogHost.
func (h *orderHost) Waiting() (list []replica.WaitingDisk) {
	for _, d := range h.s.shelf.held() {
		if d.awaits != nil {
			list = append(list, waitingDisk{orderDisk{h, d}})
		}
	}
	return list
}

// waitingDisk is a view as a replica.WaitingDisk.
type waitingDisk struct{ orderDisk }

func (d waitingDisk) Discard(log uint64) {
	if log == d.awaits.log.ID {
		d.awaits.end(wal.ErrDiscarded)
	}
}
