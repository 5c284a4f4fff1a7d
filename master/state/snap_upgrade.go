package state

import "github.com/varvefs/varve/codec"

// The codes of the ops for snapshots and clones that came with 0.5.0.
const (
	OpUpgradeSnaps OpCode = 330 + iota
	OpShowOldSnaps
	OpMergeStep
)

// UpgradeSnaps switches on the rules that 0.4.0 did not have, whose entries must replay as they were applied:
//
//   - Snapshots keep their class when a living file gets another (Snaps.keepClass).
//   - A new tenant does not see a former one's snapshots (snap_tenant.go).
//   - A restored directory gets its quota back (snap_quota.go).
type UpgradeSnaps struct{}

// Code is OpUpgradeSnaps.
func (*UpgradeSnaps) Code() OpCode { return OpUpgradeSnaps }

// Fields encodes and decodes.
func (*UpgradeSnaps) Fields(*codec.Codec) {}

func (*UpgradeSnaps) String() string { return "SNAPUPGRADE()" }

func (*UpgradeSnaps) apply(s *State, _ *Entry, _ *Result) { s.snaps.upgraded = true }

// Upgraded reports whether UpgradeSnaps has been applied.
func (t Snaps) Upgraded() bool { return t.s.snaps.upgraded }
