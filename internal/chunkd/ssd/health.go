package ssd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"github.com/varvefs/varve/internal/chunkd/ssdcache"
	"github.com/varvefs/varve/internal/chunkd/wal"
	"github.com/varvefs/varve/internal/daemon/checks"
)

// ErrAbsent is in the errors of a Location at which there is no SSD.
var ErrAbsent = errors.New("it is not there")

var (
	errFull   = errors.New("it is full")
	errUnused = errors.New(`no disk counts as a hard disk; see chunkd.disk-kind`)
)

// Refusal is a mistake in the settings. It stops a start, which a fault of the SSD does not.
type Refusal struct{ Err error }

func (r Refusal) Error() string { return r.Err.Error() }
func (r Refusal) Unwrap() error { return r.Err }

// Health is the state of an SSD, which its logs and its cache share.
type Health struct {
	State checks.SSDState
	Cause error // nil while the SSD serves or is being opened
}

// healthOf names the state that a fault leads to.
func healthOf(cause error) Health {
	for _, kind := range []struct {
		state  checks.SSDState
		errors []error
	}{
		{checks.SSDAbsent, []error{ErrAbsent}},
		{checks.SSDUnused, []error{errUnused}},
		{checks.SSDDeleted, []error{wal.ErrDeleted}},
		{checks.SSDReadOnly, []error{syscall.EROFS, fs.ErrPermission}},
		{checks.SSDFull, []error{errFull, syscall.ENOSPC, syscall.EDQUOT}},
		{checks.SSDSlow, []error{wal.ErrSlow, ssdcache.ErrSlow}},
		{checks.SSDDamaged, []error{ssdcache.ErrDamaged}},
	} {
		for _, err := range kind.errors {
			if errors.Is(cause, err) {
				return Health{kind.state, cause}
			}
		}
	}
	return Health{checks.SSDFailed, cause}
}

// Health returns the present state. It shows a fault at once, also while the supervisor waits for the SSD.
func (s *SSD) Health() Health {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cause := context.Cause(s.try); cause != nil {
		return healthOf(cause)
	}
	return s.health
}

// deletionShown is for how long a deleted file is reported after it was replaced.
const deletionShown = time.Hour

// Failures lists the SSD's failing health checks, with name as their Disk.
func (s *SSD) Failures(name string) (list []checks.Failure) {
	add := func(kind checks.Kind, state checks.SSDState, cause error) {
		list = append(list, checks.Failure{Kind: kind, Disk: name, Cause: fmt.Sprintf("%.250s", cause), SSD: state})
	}
	if h := s.Health(); h.State.Faulty() {
		add(checks.SSD, h.State, h.Cause)
	} else if h.State == checks.SSDUnused {
		add(checks.UnusedSSD, "", h.Cause)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deletion != nil && time.Since(s.deletedAt) < deletionShown {
		add(checks.SSDDeletion, "", s.deletion)
	}
	return list
}

const (
	checkEvery   = time.Second // how often an SSD in use is checked, and an absent one is looked for
	longestPause = 5 * time.Minute
	recovered    = 10 * time.Minute // after a connection that has lasted this long, the pauses start short again
)

// backoff paces the attempts to use the SSD. The pauses also grow if the SSD passes its probe and then fails again.
type backoff struct{ pause time.Duration }

// after returns a channel that fires when the next attempt is due; nil: never. state and lasted describe the last
// attempt.
func (b *backoff) after(state checks.SSDState, lasted time.Duration) <-chan time.Time {
	switch {
	case state == checks.SSDDamaged:
		return nil
	case state == checks.SSDDeleted, state == checks.SSDUnused:
		return time.After(0)
	case state == checks.SSDAbsent, lasted >= recovered:
		b.pause = 0
	}
	b.pause = min(max(2*b.pause, checkEvery), longestPause)
	return time.After(b.pause)
}
