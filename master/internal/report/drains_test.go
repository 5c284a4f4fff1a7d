package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// TestDrains: a drain is a note unless it is blocked, and what was drained is no problem when it is gone.
func TestDrains(t *testing.T) {
	const id = "0000000000000003"
	server, disk := wire.DrainStatus{Server: id}, wire.DrainStatus{Server: id, Disk: "d1", Path: "/d"}
	last, blocked := disk, disk
	last.Last, blocked.Blocked = true, true
	for _, k := range []struct {
		drain               wire.DrainStatus
		state, server, disk string
		kinds, command      string
		problems            int
	}{
		{server, wire.DrainRunning, "up", "ok", "drain", "varve server drain --wait " + id, 0},
		{server, wire.DrainRunning, "down", wire.DiskOffline, "server-down drain", "varve server drain --wait " + id, 1},
		{server, wire.DrainRemovable, "up", "failed", "drain-removable", "varve server forget " + id, 0},
		{server, wire.DrainRemoved, "down", wire.DiskOffline, "drain-removed", "varve server forget " + id, 0},
		{blocked, wire.DrainRunning, "up", "ok", "drain-blocked", "varve disk undrain d1", 1},
		{disk, wire.DrainRemoved, "up", wire.DiskMissing, "drain-removed", "varve disk forget d1", 0},
		{last, wire.DrainRemoved, "down", wire.DiskOffline, "drain-removed", "varve server forget " + id, 0},
	} {
		in := healthy()
		k.drain.State = k.state
		in.Leader.Drains = []wire.DrainStatus{k.drain}
		in.Leader.Servers = append(in.Leader.Servers, wire.ServerStatus{
			ID: id, Addr: "c:9422", State: k.server, Free: 9,
			Disks: []wire.DiskStatus{{ID: "d1", Path: "/d", State: k.disk, Free: 9}},
		})
		s := Status(in)
		var kinds []string
		for _, p := range s.Advice {
			kinds = append(kinds, p.Kind)
		}
		if !slices.Equal(kinds, strings.Fields(k.kinds)) || len(s.Problems) != k.problems ||
			s.Advice[len(kinds)-1].Command != k.command || s.Servers[2].Disks[0].Drain != k.state ||
			s.Servers[0].Disks[0].Drain != "" || s.Space.Free != 140 {
			t.Errorf("%+v: %+v\n%+v", k, s.Advice, s.Servers)
		}
	}
}
