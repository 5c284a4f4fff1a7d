package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
)

// OpSetLimits is on disk, as all op codes.
const OpSetLimits OpCode = 130

// Limits are what an operator has set for copying in the background. Zero stands for the default.
type Limits struct {
	RepairRate, MoveRate         uint64 // bytes in a second
	RepairDiskTime, MoveDiskTime uint8  // percent
	BalancePaused                bool
}

// Fields encodes and decodes.
func (l *Limits) Fields(c *codec.Codec) {
	c.U64(&l.RepairRate)
	c.U64(&l.MoveRate)
	c.U8(&l.RepairDiskTime)
	c.U8(&l.MoveDiskTime)
	c.Bool(&l.BalancePaused)
}

// LimitsOf returns the limits that a state has.
func LimitsOf(s *State) Limits { return s.limits }

// LimitSet names fields of Limits.
type LimitSet uint8

// The fields. They are on disk: append only.
const (
	LimitRepairRate LimitSet = 1 << iota
	LimitMoveRate
	LimitRepairDiskTime
	LimitMoveDiskTime
	LimitBalance

	AllLimits = LimitBalance<<1 - 1
)

// These have no field, and need the feature Release6.
const (
	LimitReserveOff LimitSet = LimitBalance << (1 + iota)
	LimitReserveOn
)

// RepairReserveOff reports whether repair may use all space even if it cannot fit.
func RepairReserveOff(s *State) bool { return s.reserveOff }

// SetLimits changes some of the limits, so that two operators do not undo each other's changes.
type SetLimits struct {
	Which LimitSet
	To    Limits
}

// Code is OpSetLimits.
func (*SetLimits) Code() OpCode { return OpSetLimits }

// Fields encodes and decodes.
func (o *SetLimits) Fields(c *codec.Codec) {
	c.U8((*uint8)(&o.Which))
	o.To.Fields(c)
}

func (o *SetLimits) String() string {
	return fmt.Sprintf("LIMITS(%#x,%d,%d,%d,%d,%s)", uint8(o.Which), o.To.RepairRate, o.To.MoveRate, o.To.RepairDiskTime,
		o.To.MoveDiskTime, flags("p", o.To.BalancePaused))
}

func (o *SetLimits) apply(s *State, _ *Entry, _ *Result) {
	l := &s.limits
	if o.Which&LimitRepairRate != 0 {
		l.RepairRate = o.To.RepairRate
	}
	if o.Which&LimitMoveRate != 0 {
		l.MoveRate = o.To.MoveRate
	}
	if o.Which&LimitRepairDiskTime != 0 {
		l.RepairDiskTime = o.To.RepairDiskTime
	}
	if o.Which&LimitMoveDiskTime != 0 {
		l.MoveDiskTime = o.To.MoveDiskTime
	}
	if o.Which&LimitBalance != 0 {
		l.BalancePaused = o.To.BalancePaused
	}
	if o.Which&(LimitReserveOff|LimitReserveOn) != 0 {
		s.reserveOff = o.Which&LimitReserveOff != 0
	}
}

// tableLimits is there only while a limit is set: else older versions of varve can read the image.
const tableLimits = "limits"
