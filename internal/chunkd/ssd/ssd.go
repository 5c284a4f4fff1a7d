// Package ssd supervises the SSD that serves a chunkserver's hard disks. chunkd starts one [SSD], and gives its wal.Device
// and its ssdcache.Cache to all stores. A goroutine opens the SSD, divides its space (layout.go), connects both to it, and
// watches it (connection.go). After a fault it disconnects both, and tries again (health.go, probe.go).
//
// Each attempt to use the SSD has one context. The logs, the cache and the goroutine cancel it with any fault that they
// meet, and all stop when it is canceled. Its cause is the SSD's health. Starting a chunkserver never depends on the
// SSD through this package, and no caller waits for the SSD.
//
// SSD.mu guards what callers ask for and report. It is a leaf, and is not held for I/O.
package ssd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/daemon/checks"
)

// Location is where the SSD is to be found. Only the supervisor's goroutine calls it.
type Location interface {
	// Open opens the SSD, which must be none of the server's disks. Its error may be ErrAbsent or a Refusal.
	Open(dirs []string) (engine.Disk, error)
	// Check returns ErrAbsent if the location no longer leads to what Open has opened.
	Check() error
	// Refuse makes the error for an SSD that turns out to belong to something else.
	Refuse(why error) error
	// Known reports whether an SSD has served at this location before. Remember records that one does.
	Known() bool
	Remember()
}

// Config describes an SSD.
type Config struct {
	Location Location
	Dirs     []string // the server's disks
	Size     int64    // bytes to use; 0: four fifths of the room
	Daily    int64    // bytes that the cache may write in a day; 0: the size of the whole SSD
	Index    int64    // memory for the index of the cache, which limits its size; 0: as much as it needs
	Log      *slog.Logger
}

// SSD is the supervisor of one SSD. Its methods may be called from several goroutines.
type SSD struct {
	Logs  *wal.Device
	Cache *ssdcache.Cache

	cfg     Config
	stop    context.CancelCauseFunc
	stopped chan struct{}
	reload  chan struct{} // ends the pause between two attempts
	news    chan struct{} // signals that the medium of a disk has been set
	verdict chan error    // the first attempt's verdict on the settings: nil or a Refusal

	mu        sync.Mutex
	dirs      []string
	media     map[string]engine.Medium // by dir, as far as known
	try       context.Context          // of the current attempt to use the SSD, or the last
	health    Health                   // valid until try is canceled
	deletion  error                    // names the last file that was deleted while in use
	deletedAt time.Time                // when deletion was noticed
}

// Start begins to look for the SSD.
func Start(cfg Config) *SSD {
	ctx, stop := context.WithCancelCause(context.Background())
	s := &SSD{
		Logs: wal.NewDisconnected(), Cache: new(ssdcache.Cache), cfg: cfg, stop: stop, stopped: make(chan struct{}),
		reload: make(chan struct{}, 1), news: make(chan struct{}, 1), verdict: make(chan error, 1),
		dirs: cfg.Dirs, media: make(map[string]engine.Medium), try: ctx, health: Health{State: checks.SSDOpening},
	}
	go s.run(ctx)
	return s
}

// Refused waits up to wait for the first attempt to open the SSD, and returns its Refusal, if any. A later Refusal only
// makes the SSD fail.
func (s *SSD) Refused(wait time.Duration) error {
	select {
	case err := <-s.verdict:
		return err
	case <-time.After(wait):
		return nil
	}
}

// SetMedium reports the kind of one of the server's disks. The SSD takes space only while one is a hard disk.
func (s *SSD) SetMedium(dir string, m engine.Medium) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.media[dir] = m
	offer(s.news, struct{}{})
}

// Reload takes the new list of the server's disks, and has an SSD that is out of use tried again at once.
func (s *SSD) Reload(dirs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs, s.deletion = dirs, nil
	maps.DeleteFunc(s.media, func(dir string, _ engine.Medium) bool { return !slices.Contains(dirs, dir) })
	offer(s.reload, struct{}{})
}

// offer sends a value unless the channel is full.
func offer[T any](c chan<- T, v T) {
	select {
	case c <- v:
	default:
	}
}

// Close ends the use of the SSD; the stores must be closed already. It waits at most wait for an SSD that hangs.
func (s *SSD) Close(wait time.Duration) error {
	s.stop(engine.ErrClosed)
	select {
	case <-s.stopped:
		return nil
	case <-time.After(wait):
		return fmt.Errorf("it hangs for more than %v", wait)
	}
}

// run connects to the SSD, and again after each fault, until ctx ends.
func (s *SSD) run(ctx context.Context) {
	defer close(s.stopped)
	var pauses backoff
	var last Health
	for {
		began := time.Now()
		c := s.newConnection(ctx)
		c.fail(c.serve(last.State.Faulty() && last.State != checks.SSDAbsent))
		h := s.ended(c)
		if ctx.Err() == nil && (c.served || last.Cause == nil || h.Cause.Error() != last.Cause.Error()) {
			s.cfg.Log.Error("SSD is out of use; syncs wait for the hard disks", "state", h.State, "err", h.Cause)
		}
		c.close()
		last = h
		select {
		case <-ctx.Done():
			return
		case <-s.reload:
			pauses = backoff{}
		case <-pauses.after(h.State, time.Since(began)):
		}
	}
}

// newConnection begins an attempt to use the SSD. The health stays unchanged until the attempt has a result.
func (s *SSD) newConnection(ctx context.Context) *connection {
	c := &connection{SSD: s}
	c.ctx, c.fail = context.WithCancelCause(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.try = c.ctx
	return c
}

// ended records the fault that has ended a connection, and returns the resulting health.
func (s *SSD) ended(c *connection) Health {
	h := healthOf(context.Cause(c.ctx))
	if errors.As(h.Cause, new(Refusal)) {
		offer(s.verdict, h.Cause)
	} else {
		offer(s.verdict, nil)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.health = h; h.State == checks.SSDDeleted {
		s.deletion, s.deletedAt = h.Cause, time.Now()
	}
	return h
}

// setHealth records the state of an SSD that has no fault, and reports whether the state has changed.
func (s *SSD) setHealth(h Health) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.health.State
	s.health = h
	return was != h.State
}

// demand is what the server's disks need.
type demand struct {
	dirs  []string
	known bool // the medium of at least one disk is known
	hard  bool // at least one is a hard disk
}

func (s *SSD) demand() demand {
	s.mu.Lock()
	defer s.mu.Unlock()
	return demand{s.dirs, len(s.media) > 0, slices.Contains(slices.Collect(maps.Values(s.media)), engine.HDD)}
}
