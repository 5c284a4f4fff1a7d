// Package relay lets every master answer for the whole cluster.
//
// A master that does not lead has the tree, and knows little of chunkservers, copies and mounts. Asked for the status,
// it queries the leader as a tool does; when there is none, it shows the last status that it has, and its age.
// The master's loop owns the Relay.
package relay

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	queryTimeout = time.Second
	refreshEvery = 10 * time.Second // keeps the cache fresh for a time without a leader
	refreshShare = 500              // a refresh takes at most this part of the time between two, as its divisor
)

// Host is the master. All but Query is called in its loop.
type Host interface {
	Now() time.Time
	// Serving reports whether this master leads and serves.
	Serving() bool
	// Leader is the address of another master that leads; "" if none is known.
	Leader() string
	// Status is what this master knows by itself.
	Status() *wire.Status
	// Background runs work in another goroutine, and then done in the loop.
	Background(work, done func())
	// Query sends a tool's request to another master and waits for the reply.
	Query(addr string, timeout time.Duration, what string, args []byte) ([]byte, error)
}

// Relay queries the leader for the status, one query at a time, and caches the last reply.
type Relay struct {
	host Host
	log  *slog.Logger

	cached   *wire.Status // of the last leader, which may be this master; nil: none since the start
	cachedAt time.Time

	callers []func(*wire.Status) // share the query in flight, which outlasts changes of leadership
	asked   time.Time            // when the last query began
	took    time.Duration
}

// New returns a relay with an empty cache.
func New(host Host, log *slog.Logger) *Relay { return &Relay{host: host, log: log} }

// Status passes the status of the whole cluster to reply: at once, or when the leader has answered.
func (r *Relay) Status(reply func(*wire.Status)) {
	addr := r.host.Leader()
	if r.host.Serving() || addr == "" {
		reply(r.host.Status())
		return
	}
	if r.callers = append(r.callers, reply); len(r.callers) > 1 {
		return
	}
	r.asked = r.host.Now()
	var s *wire.Status
	var err error
	var took time.Duration
	r.host.Background(func() {
		begun := time.Now()
		s, err = query(r.host, addr)
		took = time.Since(begun)
	}, func() {
		r.took = took
		r.answered(s, err)
	})
}

// Refresh queries the leader if the last query was long ago.
func (r *Relay) Refresh() {
	due := r.host.Now().Sub(r.asked) >= max(refreshEvery, refreshShare*r.took)
	if due && !r.host.Serving() && r.host.Leader() != "" {
		r.Status(func(*wire.Status) {})
	}
}

// Store caches the status of a leader.
func (r *Relay) Store(s *wire.Status) { r.cached, r.cachedAt = s, r.host.Now() }

// Cached returns the last status of a leader, which the caller must not change, and its age; nil if there is none.
func (r *Relay) Cached() (*wire.Status, *wire.SourceStatus) {
	s := r.cached
	if s == nil {
		return nil, &wire.SourceStatus{}
	}
	return s, &wire.SourceStatus{Master: s.Masters[0].Name, Time: s.Time, Age: r.host.Now().Sub(r.cachedAt).Seconds()}
}

func (r *Relay) answered(s *wire.Status, err error) {
	if err == nil {
		r.Store(s)
	} else {
		r.log.Debug("the leader does not tell the cluster's status", "err", err)
	}
	callers := r.callers
	r.callers = nil
	for _, reply := range callers {
		if err != nil || r.host.Serving() {
			reply(r.host.Status())
			continue
		}
		relayed := *s
		_, relayed.Source = r.Cached()
		reply(&relayed)
	}
}

func query(host Host, addr string) (*wire.Status, error) {
	args, err := json.Marshal(wire.StatusArgs{Own: true, Packed: true})
	if err != nil {
		panic("BUG: " + err.Error())
	}
	text, err := host.Query(addr, queryTimeout, wire.AskStatus, args)
	if err != nil {
		return nil, err
	}
	if text, err = wire.UnpackJSON(text); err != nil {
		return nil, err
	}
	s := new(wire.Status)
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("the status that %s tells: %w", addr, err)
	}
	if len(s.Masters) == 0 || s.Masters[0].Role != "leader" { // the first is the one that was asked
		return nil, status.Errorf(status.NotLeader, "%s", addr)
	}
	return s, nil
}
