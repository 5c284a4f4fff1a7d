package operator

import (
	"fmt"
	"io"
	"time"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/wire"
)

// printMoves shows what is being copied and why, a line for each reason.
func printMoves(out io.Writer, st *wire.Status) {
	moves := st.Moves
	if len(moves) == 0 && st.Repair != nil { // from a master of an earlier version
		moves = []wire.MoveStatus{{Reason: wire.MoveRepair, RepairStatus: *st.Repair}}
	}
	for _, m := range moves {
		left := "nobody can tell for how long"
		switch {
		case m.Waits != "":
			left = "it waits: " + m.Waits
		case m.Left >= 0:
			left = "about " + time.Duration(m.Left*float64(time.Second)).Round(time.Second).String()
		}
		rate := units.Bytes(m.Rate) + "/s"
		if m.ChunkRate >= 1 {
			rate += fmt.Sprintf(", %.0f chunks/s", m.ChunkRate)
		}
		fmt.Fprintf(out, "%s: %d chunks, about %s, %s, %s\n",
			output.Escape(string(m.Reason)), m.Chunks, units.Bytes(m.Bytes), rate, output.Escape(left))
	}
}
