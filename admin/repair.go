package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// repairPatience is longer than a disk may refuse to read a block before that counts as lost.
const repairPatience = 10 * time.Minute

// Repair makes a file readable that has lost chunks: see wire.RepairArgs. It first has the chunks read of which there is
// only one copy. While the master works on a chunk itself, it waits, for up to ten minutes at a time.
func (t *Target) Repair(ctx context.Context) (*wire.RepairReply, error) {
	if t.readOnly {
		return nil, status.ReadOnly
	}
	var sum wire.RepairReply
	var chunks uint64
	for args := (wire.RepairArgs{Ino: uint64(t.ino), Scrub: true, Partial: true}); ; {
		r, err := await[wire.RepairReply](ctx, t.put, wire.AskRepair, args, repairPatience)
		switch {
		case err != nil && chunks > 0:
			return nil, fmt.Errorf("after %d chunks were erased and %d repaired: %w", sum.Erased, sum.Repaired, err)
		case err != nil:
			return nil, err
		case r.Scrubbed:
			args.Scrub, args.From = r.Next != 0, r.Next
			continue
		}
		chunks = cmp.Or(chunks, r.Unchanged+r.Erased+r.Repaired)
		sum.Erased, sum.Repaired, sum.ZeroedBytes = sum.Erased+r.Erased, sum.Repaired+r.Repaired, sum.ZeroedBytes+r.ZeroedBytes
		if r.Waits == "" {
			sum.Unchanged = chunks - min(chunks, sum.Erased+sum.Repaired)
			return &sum, nil
		}
	}
}
