// Package activity measures load: that of the master's loop (Meter), and that of the programs on the mounts, from the
// samples that the mounts report (Sample, Operations, Rank).
//
// The loop owns the Meter. A Sample is immutable, so long lists are computed from samples outside the loop.
package activity

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/varvefs/varve/wire"
)

const (
	// staleAfter is the age from which a sample counts as idleness: a busy mount reports every few seconds.
	staleAfter = 15 * time.Second
	// topLimit is the length of each list of a wire.Top.
	topLimit = 50
)

// Sample is the last report of a mount. A nil Sample is that of a mount that has not reported yet.
type Sample struct {
	at time.Time
	wire.Activity
}

// NewSample records a report that has arrived now.
func NewSample(now time.Time, report *wire.Activity) *Sample { return &Sample{now, *report} }

// Rates returns operations and bytes per second.
func (s *Sample) Rates(now time.Time) (ops, read, written uint64) {
	if s.stale(now) {
		return 0, 0, 0
	}
	return perSecond(s.Did.Ops, s.Nanos), perSecond(s.Did.Read, s.Nanos), perSecond(s.Did.Written, s.Nanos)
}

func (s *Sample) stale(now time.Time) bool { return s == nil || now.Sub(s.at) > staleAfter }

// pending reports whether the mount has yet to send its users and files: it is in use, and was not watching.
func (s *Sample) pending(now time.Time) bool {
	return s == nil || s.Watched == 0 && s.Did != wire.Usage{} && !s.stale(now)
}

func perSecond(n, nanos uint64) uint64 {
	if nanos == 0 {
		return 0
	}
	return uint64(float64(n)*1e9/float64(nanos) + 0.5)
}

// Mount is a session with its last sample.
type Mount struct {
	Session uint64
	Name    string // host:mountpoint; Operations does not need it
	Sample  *Sample
}

// Operations lists the calls that each mount has served in this hour and in the last.
func Operations(mounts []Mount, now time.Time) *wire.OperationList {
	list := &wire.OperationList{Names: wire.CallNames[:], Mounts: []wire.MountOperations{}}
	for _, m := range mounts {
		out := wire.MountOperations{
			Session: strconv.FormatUint(m.Session, 10),
			This:    make([]uint64, wire.CallKinds), Last: make([]uint64, wire.CallKinds),
		}
		if s := m.Sample; s != nil {
			switch now.Unix()/3600 - s.at.Unix()/3600 { // an idle mount does not report
			case 0:
				copy(out.This, s.This)
				copy(out.Last, s.Last)
			case 1:
				copy(out.Last, s.This)
			}
		}
		list.Mounts = append(list.Mounts, out)
	}
	return list
}

// Rank lists the busiest mounts, users, chunkservers and files. Users and files have numbers only: the caller adds
// their names.
func Rank(mounts []Mount, servers []wire.TopEntry, now time.Time) *wire.Top {
	top := &wire.Top{Servers: servers}
	users, pending := map[uint64]*wire.TopEntry{}, false
	for _, m := range mounts {
		s, entry := m.Sample, wire.TopEntry{Name: m.Name, Session: strconv.FormatUint(m.Session, 10)}
		entry.Ops, entry.Read, entry.Written = s.Rates(now)
		top.Mounts = append(top.Mounts, entry)
		pending = pending || s.pending(now)
		if s.stale(now) || s.Watched == 0 {
			continue
		}
		top.Seconds = max(top.Seconds, float64(s.Watched)/1e9)
		for _, u := range s.Users {
			if users[u.ID] == nil {
				users[u.ID] = &wire.TopEntry{Name: strconv.FormatUint(u.ID, 10)}
			}
			addRates(users[u.ID], u, s.Watched)
		}
		for _, f := range s.Files {
			file := wire.TopEntry{Session: entry.Session, Ino: f.ID}
			addRates(&file, f, s.Watched)
			top.Files = append(top.Files, file)
		}
	}
	if top.Seconds == 0 && !pending {
		top.Seconds = 1 // all mounts are idle
	}
	for _, e := range users {
		top.Users = append(top.Users, *e)
	}
	for _, list := range []*[]wire.TopEntry{&top.Mounts, &top.Users, &top.Servers, &top.Files} {
		*list = busiest(*list)
	}
	return top
}

func addRates(e *wire.TopEntry, u wire.Usage, nanos uint64) {
	e.Ops += perSecond(u.Ops, nanos)
	e.Read += perSecond(u.Read, nanos)
	e.Written += perSecond(u.Written, nanos)
}

// busiest sorts a list and cuts it.
func busiest(list []wire.TopEntry) []wire.TopEntry {
	weight := func(e *wire.TopEntry) uint64 {
		return (&wire.Usage{Ops: e.Ops, Read: e.Read, Written: e.Written}).Weight()
	}
	slices.SortFunc(list, func(a, b wire.TopEntry) int {
		return cmp.Or(cmp.Compare(weight(&b), weight(&a)),
			cmp.Compare(a.Name, b.Name), cmp.Compare(a.Ino, b.Ino), cmp.Compare(a.Session, b.Session))
	})
	return append([]wire.TopEntry{}, list[:min(len(list), topLimit)]...) // never null in JSON
}
