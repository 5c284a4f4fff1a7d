package chunks

import (
	"cmp"
	"fmt"

	"github.com/varvefs/varve/internal/units"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// The percent of disk time that repair and moves may take, unless an operator has set another.
const (
	repairDiskTime = 100
	moveDiskTime   = 50
)

// leastRate is the lowest limit of bytes in a second. One below it is most likely a number without its unit, and would
// keep chunks from their copies for days.
const leastRate = 1_000_000

// Limits keeps placement in step with the changelog's limits for copying in the background.
type Limits struct {
	*term
	plan *placement.Placement
}

// Current returns the limits that are in force.
func (l *Limits) Current() *wire.Limits {
	set := state.LimitsOf(l.host.State())
	return &wire.Limits{
		Repair:  wire.Limit{Rate: set.RepairRate, DiskTime: cmp.Or(set.RepairDiskTime, repairDiskTime)},
		Move:    wire.Limit{Rate: set.MoveRate, DiskTime: cmp.Or(set.MoveDiskTime, moveDiskTime)},
		Balance: !set.BalancePaused, NoRepairReserve: state.RepairReserveOff(l.host.State()),
	}
}

// Change logs what the arguments change, if anything, and answers with all limits.
func (l *Limits) Change(args *wire.LimitsArgs, by string, done func(*wire.Limits, error)) {
	op := limitsOp(args)
	switch err := cmp.Or(checkLimit(args.Repair), checkLimit(args.Move)); {
	case err != nil:
		done(nil, err)
	case op.Which == 0:
		done(l.Current(), nil)
	case !l.host.MastersHave(wire.CopyLimits), args.RepairReserve != nil && !l.host.MastersHave(wire.Release6):
		done(nil, errOldMaster)
	default:
		l.host.Log(op, func(res state.Result, err error) {
			if err = pipeline.Err(&res, err); err != nil {
				done(nil, err)
				return
			}
			l.apply()
			now := l.Current()
			l.host.Record(wire.Event{Kind: wire.EventLimitsChanged, Text: describeLimits(now), By: by})
			done(now, nil)
		})
	}
}

// describeLimits is the text of an event.
func describeLimits(l *wire.Limits) string {
	one := func(l wire.Limit) string {
		if l.Rate == 0 {
			return fmt.Sprintf("%d %% of disk time", l.DiskTime)
		}
		return fmt.Sprintf("%s/s and %d %% of disk time", units.Bytes(l.Rate), l.DiskTime)
	}
	balance := "on"
	if !l.Balance {
		balance = "paused"
	}
	text := fmt.Sprintf("repair %s; moves %s; rebalancing %s", one(l.Repair), one(l.Move), balance)
	if l.NoRepairReserve {
		text += "; no repair reserve"
	}
	return text
}

func checkLimit(a wire.LimitArgs) error {
	switch {
	case a.Rate != nil && *a.Rate > 0 && *a.Rate < leastRate:
		return status.Errorf(status.Invalid, "a rate of %d bytes a second is too low: the least is 1MB", *a.Rate)
	case a.DiskTime != nil && (*a.DiskTime < 1 || *a.DiskTime > 100):
		return status.Errorf(status.Invalid, "disk time is 1 to 100 percent, not %d", *a.DiskTime)
	}
	return nil
}

func limitsOp(args *wire.LimitsArgs) *state.SetLimits {
	op := &state.SetLimits{}
	if args.Reset {
		op.Which = state.AllLimits
	}
	setLimit(op, state.LimitRepairRate, &op.To.RepairRate, args.Repair.Rate)
	setLimit(op, state.LimitMoveRate, &op.To.MoveRate, args.Move.Rate)
	setLimit(op, state.LimitRepairDiskTime, &op.To.RepairDiskTime, args.Repair.DiskTime)
	setLimit(op, state.LimitMoveDiskTime, &op.To.MoveDiskTime, args.Move.DiskTime)
	if args.Balance != nil {
		op.Which, op.To.BalancePaused = op.Which|state.LimitBalance, !*args.Balance
	}
	switch on := args.RepairReserve; {
	case on != nil && !*on:
		op.Which |= state.LimitReserveOff
	case on != nil || args.Reset: // an older master ignores it, and beside one the reserve cannot be off
		op.Which |= state.LimitReserveOn
	}
	return op
}

// setLimit puts a value into a field of op, unless it is nil.
func setLimit[T uint8 | uint64](op *state.SetLimits, which state.LimitSet, field, value *T) {
	if value != nil {
		op.Which, *field = op.Which|which, *value
	}
}

// apply hands the limits to placement.
func (l *Limits) apply() {
	now := l.Current()
	l.plan.Background().SetLimits(placement.Limits{
		Repair: placement.Limit(now.Repair), Move: placement.Limit(now.Move), Balance: now.Balance,
	})
}
