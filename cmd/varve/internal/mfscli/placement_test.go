package mfscli

import (
	"context"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// movingCluster repairs, and has a drain that waits for that.
type movingCluster struct{ *sameCluster }

func (c movingCluster) Status(ctx context.Context) (*wire.Status, error) {
	st, err := c.sameCluster.Status(ctx)
	st.Servers = []wire.ServerStatus{{ID: "07", Addr: "192.0.2.7:9422", Name: "store7", Rack: "r1"}}
	st.Moves = []wire.MoveStatus{
		{Reason: wire.MoveRepair, RepairStatus: wire.RepairStatus{Chunks: 3, Bytes: 900, Rate: 10, Left: 90.5}},
		{Reason: wire.MoveDrain, RepairStatus: wire.RepairStatus{Chunks: 1, Bytes: 5, Left: -1, Waits: "for repair"}},
	}
	return st, err
}

func TestMovesAndRacks(t *testing.T) {
	for args, want := range map[string]string{
		"-SMV -s|": "moves:|repair|3|900|10|90|-\nmoves:|drain|1|5|0|-|for repair\n",
		"-SMV -j":  `"moves":[{"reason":"repair","chunks":3,`,
		"-SRK -s|": "racks:|192.0.2.7|9422|07|store7|r1\n",
		"-SRK -j":  `"hostname":"store7","ip":"192.0.2.7","port":9422,"rack":"r1"`,
	} {
		got, err := cliRun(t, movingCluster{newSameCluster()}, strings.Fields(args)...)
		if err != nil || !strings.Contains(got, want) {
			t.Errorf("%s: %s(%v), want %s", args, got, err, want)
		}
	}
}
