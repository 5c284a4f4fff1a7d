// Package checks has the health checks of a daemon: background work that fails, and resources that run out.
//
// A daemon owns one Set, and a chunkserver one more for each disk. Each part reports the outcome of its attempts there,
// from any goroutine and under any lock. What fails travels with the heartbeats to the leader, which makes problems and
// events of it; the daemon's own metrics show it also while there is no leader.
package checks

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Failure is a check that fails.
type Failure struct {
	Kind  Kind
	Disk  string // the path of a chunkserver's disk; "": the failure concerns the whole daemon
	Cause string
	SSD   SSDState // of the check SSD, for the choice of a remedy
}

// maxCause bounds Failure.Cause, in characters.
const maxCause = 250

// Single attempts of some work fail in a healthy cluster, such as the copy of a chunk whose file was removed meanwhile.
// Such work counts as failing after more than tolerated attempts without a success, over at least toleratedFor, and
// until no attempt has been made for ceasedAfter.
const (
	tolerated    = 4
	toleratedFor = time.Minute
	ceasedAfter  = 10 * time.Minute
)

// streak is the failed attempts since the last success.
type streak struct {
	cause       string
	count       int
	first, last time.Time
}

func (s streak) persists(now time.Time) bool {
	return s.count > tolerated && s.last.Sub(s.first) >= toleratedFor && now.Sub(s.last) < ceasedAfter
}

// Set has the outcomes of checks. The zero value is ready; a nil one ignores reports.
type Set struct {
	mu      sync.Mutex
	streaks map[Kind]streak
}

// Report records the outcome of one attempt at the work that kind checks.
func (s *Set) Report(kind Kind, err error) {
	if s == nil {
		return
	}
	if err != nil && kind != Descriptors && strings.Contains(err.Error(), syscall.EMFILE.Error()) {
		return // all work fails without descriptors; the check Descriptors reports that
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.streaks, kind)
		return
	}
	if s.streaks == nil {
		s.streaks = map[Kind]streak{}
	}
	k, now := s.streaks[kind], time.Now()
	if now.Sub(k.last) >= ceasedAfter {
		k = streak{first: now}
	}
	s.streaks[kind] = streak{fmt.Sprintf("%.*s", maxCause, err), k.count + 1, k.first, now}
}

// Failures lists the checks that fail now.
func (s *Set) Failures() (list []Failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range all {
		if k, failed := s.streaks[c.kind]; failed && (!c.tolerant || k.persists(time.Now())) {
			list = append(list, Failure{Kind: c.kind, Cause: k.cause})
		}
	}
	return list
}

// Stalled reports whether the check Stall is among the failures.
func Stalled(list []Failure) bool {
	return slices.ContainsFunc(list, func(f Failure) bool { return f.Kind == Stall })
}

// Metrics returns the writer of a gauge for each kind of check.
func Metrics(failures func() []Failure) func(io.Writer) {
	return func(w io.Writer) {
		list := failures()
		for _, c := range all {
			value := 0
			if slices.ContainsFunc(list, func(f Failure) bool { return f.Kind == c.kind }) {
				value = 1
			}
			fmt.Fprintf(w, "varve_check_failing{check=%q} %d\n", c.kind, value)
		}
	}
}
