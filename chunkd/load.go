package chunkd

import (
	"context"
	"time"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// loadEvery is with which beats the master is told what the disks do.
const loadEvery = 10

// load makes of each disk's sums what was done since the master was told last.
type load struct {
	s     *Server
	beats int
	none  bool // the master is of a version that does not want to know
	at    time.Time
	last  map[*segment.Store]segment.Work
}

func (s *Server) load() *load {
	l := &load{s: s}
	l.take()
	return l
}

// take gives what was done since the last call.
func (l *load) take() *wire.DiskLoad {
	now, before := time.Now(), l.at
	m := &wire.DiskLoad{Nanos: uint64(now.Sub(before))}
	last := map[*segment.Store]segment.Work{}
	for _, d := range l.s.shelf.all() {
		calls := wire.DiskCalls{ID: d.id, Erred: d.failedAt.Load()}
		if d.store != nil {
			w, old := d.store.Work(before), l.last[d.store]
			last[d.store] = w
			calls.Reads, calls.Writes, calls.Syncs = callsOf(&w.Reads, &old.Reads), callsOf(&w.Writes, &old.Writes), callsOf(&w.Syncs, &old.Syncs)
			if !w.Erred.IsZero() {
				calls.Erred = max(calls.Erred, w.Erred.UnixNano())
			}
		}
		m.Disks = append(m.Disks, calls)
	}
	l.at, l.last = now, last
	return m
}

func callsOf(now, before *segment.Calls) wire.Calls {
	return wire.Calls{
		Count: now.Count - before.Count, Bytes: now.Bytes - before.Bytes, Nanos: uint64(now.Time - before.Time), Longest: uint64(now.Longest),
	}
}

// tell tells the master with every tenth beat.
func (l *load) tell(ctx context.Context, a *agent, c *link.Conn) error {
	if l.beats++; l.none || l.beats%loadEvery != 0 {
		return nil
	}
	err := a.call(ctx, c, l.take())
	if status.CodeOf(err) == status.Unsupported {
		l.none, l.last, err = true, nil, nil // last would keep the stores of disks that leave
	}
	return err
}
