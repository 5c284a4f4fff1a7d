package admin

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const (
	// repairPatience is longer than a disk may refuse to read a block before that counts as lost.
	repairPatience   = 10 * time.Minute
	firstRepairPause = 20 * time.Millisecond
	maxRepairPause   = 5 * time.Second
)

// Repair makes a file readable that has lost chunks: see wire.RepairArgs. It first has the chunks read of which there is
// only one copy. While the master works on a chunk itself, it waits, for up to ten minutes at a time.
func (t *Target) Repair(ctx context.Context) (*wire.RepairReply, error) {
	if t.readOnly {
		return nil, status.ReadOnly
	}
	var sum wire.RepairReply
	var chunks uint64
	for args := (wire.RepairArgs{Ino: uint64(t.ino), Scrub: true, Partial: true}); ; {
		r, err := t.awaitRepair(ctx, args)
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

// awaitRepair asks until the answer is not status.Again. The tool waits, and not the master, so that nothing is given up
// after the user has interrupted it.
func (t *Target) awaitRepair(ctx context.Context, args wire.RepairArgs) (*wire.RepairReply, error) {
	end := time.Now().Add(repairPatience)
	for pause := firstRepairPause; ; pause = min(2*pause, maxRepairPause) {
		r, err := ask[wire.RepairReply](ctx, t.put, wire.AskRepair, args)
		if status.CodeOf(err) != status.Again || time.Now().After(end) {
			return r, err
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w while waiting: %v", ctx.Err(), err)
		case <-time.After(pause):
		}
	}
}
