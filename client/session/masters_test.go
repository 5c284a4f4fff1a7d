package session

import (
	"context"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/wire"
)

func (m *fakeMaster) names(other string, standby bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.others, m.standby = []string{other}, standby
}

// A mount that was given only the leader goes on with a master that was added later.
func TestOnlyTheLeaderIsGiven(t *testing.T) {
	first, second := ports.Free(t), ports.Free(t)
	leader, next := startMaster(t, first, 7), startMaster(t, second, 7)
	s, _ := connect(t, first)
	leader.names(second, false)
	eventually(t, "the new master is asked", func() bool { return next.asks() > 0 })
	leader.stop()
	eventually(t, "it has the session", func() bool {
		conn := s.connected()
		return conn != nil && conn.Value().(*handler).addr == second
	})
}

// A standby leads the way to the leader, for a new session and for that of a killed process.
func TestOnlyAStandbyIsGiven(t *testing.T) {
	first, second := ports.Free(t), ports.Free(t)
	leader := startMaster(t, first, 7)
	startMaster(t, second, 7).names(first, true)
	connect(t, second)

	ctx, cancel := context.WithTimeout(t.Context(), latency.Bound(20*time.Second))
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- Finish(ctx, testConfig(second), Left{Session: 7}, nil) }()
	leader.next(t, &wire.SessionClose{}).Reply(&wire.Empty{}, nil, nil)
	if err := <-done; err != nil {
		t.Error(err)
	}
}
