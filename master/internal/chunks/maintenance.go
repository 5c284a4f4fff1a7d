package chunks

import (
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// maxMaintenance bounds a maintenance that ends by itself.
const maxMaintenance = 10 * 365 * 24 * time.Hour

var errOldMaster = status.Errorf(status.Unsupported,
	"a master of an earlier version could not follow; install this version on all masters first")

// Maintenance keeps placement in step with the changelog's list of chunkservers that are expected back. What such a
// chunkserver has is not copied while it is away, as long as there is another copy.
type Maintenance struct {
	*term
	servers *Servers
	plan    *placement.Placement
	ending  map[chunk.Server]bool // the end of their maintenance is being logged
}

func newMaintenance(t *term, servers *Servers, replicas *Replicas) *Maintenance {
	return &Maintenance{term: t, servers: servers, plan: replicas.plan, ending: map[chunk.Server]bool{}}
}

// Set begins or ends the maintenance of a chunkserver.
func (m *Maintenance) Set(args *wire.MaintainArgs, done func(*wire.ForgetReply, error)) {
	s, err := m.servers.named(args.Server)
	switch {
	case err != nil:
	case !m.host.MastersHave(wire.Maintenance):
		err = errOldMaster
	case !(args.Seconds >= 0 && args.Seconds <= maxMaintenance.Seconds()): // true of NaN too
		err = status.Errorf(status.Invalid, "maintenance for %g s", args.Seconds)
	}
	if err != nil {
		done(nil, err)
		return
	}
	op := &state.Maintain{ID: s.ID, On: args.On}
	if args.On && args.Seconds > 0 {
		op.Until = m.host.Now().Add(time.Duration(args.Seconds * float64(time.Second))).UnixNano()
	}
	m.commit(op, func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		m.log.Info("maintenance of a chunkserver", "server", s.ID, "addr", s.Addr, "on", args.On, "seconds", args.Seconds)
		done(&wire.ForgetReply{ID: s.ID.String(), Addr: s.Addr}, nil)
	})
}

// commit logs a beginning or an end, and has placement follow.
func (m *Maintenance) commit(op *state.Maintain, done func(error)) {
	m.host.Log(op, func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err == nil {
			m.plan.Keep(op.ID, 0)
			m.apply()
		}
		done(err)
	})
}

// apply hands the changelog's list to placement.
func (m *Maintenance) apply() {
	for _, s := range m.host.State().Maintained() {
		until := placement.Forever
		if s.Until != 0 {
			until = m.nanos() + max(s.Until-m.host.DeadlineTime(), 1)
		}
		m.plan.Keep(s.ID, until)
	}
}

// expire ends each maintenance whose time is over.
func (m *Maintenance) expire() {
	for _, s := range m.host.State().Maintained() {
		if s.Until == 0 || s.Until > m.host.DeadlineTime() || m.ending[s.ID] {
			continue
		}
		m.ending[s.ID] = true
		m.commit(&state.Maintain{ID: s.ID}, func(err error) {
			delete(m.ending, s.ID)
			m.log.Info("the maintenance of a chunkserver is over", "server", s.ID, "err", err)
			if info, unknown := m.servers.named(s.ID.String()); err == nil && unknown == nil {
				m.host.Record(wire.Event{
					Kind: wire.EventMaintenanceEnded, Subject: info.Addr, ID: s.ID.String(), Text: "its time is over",
				})
			}
		})
	}
}
