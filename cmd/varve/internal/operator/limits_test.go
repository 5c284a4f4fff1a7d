package operator

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestLimitsAsTyped(t *testing.T) {
	for text, want := range map[string]uint64{
		"100MiB": 100 << 20, " 100 mib/s ": 100 << 20, "1GB/S": 1e9, "0.5G": 1 << 29, "None": 0, "unlimited\r": 0,
	} {
		var got *uint64
		if err := into(&got, parseRate)(text); err != nil || *got != want {
			t.Errorf("%q: %d, %v", text, *got, err)
		}
	}
	for _, text := range []string{"25", "25%", " 25 % "} {
		var got *uint8
		if err := into(&got, parsePercent)(text); err != nil || *got != 25 {
			t.Errorf("%q: %d, %v", text, *got, err)
		}
	}
	for flag, texts := range map[string][]string{
		"move-rate": {"", "0", "-1M", "fast", "1Gbit"}, "repair-disk-time": {"0", "101", "0.5", "300"},
		"balance": {"no!"},
	} {
		for _, text := range texts {
			if err := LimitsCommand().Flags().Set(flag, text); err == nil || !strings.Contains(err.Error(), "write ") {
				t.Errorf("--%s %q: %v", flag, text, err)
			}
		}
	}
}

func TestPrintMoves(t *testing.T) {
	repair := wire.RepairStatus{Chunks: 10, Bytes: 1 << 20, Rate: 1 << 10, ChunkRate: 2, Left: 65}
	const line = "repair: 10 chunks, about 1.0 MiB, 1.0 KiB/s, 2 chunks/s, about 1m5s\n"
	for want, st := range map[string]*wire.Status{
		line: {Repair: &repair},
		line + "balance: 3 chunks, about 0 B, 0 B/s, it waits: so\n": {Repair: &repair, Moves: []wire.MoveStatus{
			{Reason: wire.MoveRepair, RepairStatus: repair},
			{Reason: wire.MoveBalance, RepairStatus: wire.RepairStatus{Chunks: 3, Waits: "so"}},
		}},
	} {
		var b strings.Builder
		if printMoves(&b, st); b.String() != want {
			t.Errorf("%q, want %q", b.String(), want)
		}
	}
}
