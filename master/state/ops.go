package state

// ops has a row for each operation of the changelog. A code that is given twice does not compile.
var ops = [...]func() Op{
	OpNop:             emptyOp[Nop],
	OpMake:            emptyOp[Make],
	OpRemove:          emptyOp[Remove],
	OpRename:          emptyOp[Rename],
	OpLink:            emptyOp[Link],
	OpSetAttr:         emptyOp[SetAttr],
	OpSetMany:         emptyOp[SetMany],
	OpSetXattr:        emptyOp[SetXattr],
	OpRemoveXattr:     emptyOp[RemoveXattr],
	OpLease:           emptyOp[Lease],
	OpLeaseFail:       emptyOp[LeaseFail],
	OpCommit:          emptyOp[Commit],
	OpSharedCommit:    emptyOp[SharedCommit],
	OpLeaseDrop:       emptyOp[LeaseDrop],
	OpReassignLease:   emptyOp[ReassignLease],
	OpSessionOpen:     emptyOp[SessionOpen],
	OpSessionClose:    emptyOp[SessionClose],
	OpReleaseHold:     emptyOp[ReleaseHold],
	OpServerSeen:      emptyOp[ServerSeen],
	OpServerForget:    emptyOp[ServerForget],
	OpSetCluster:      emptyOp[SetCluster],
	OpReserve:         emptyOp[Reserve],
	OpLeap:            emptyOp[Leap],
	OpAdopt:           emptyOp[Adopt],
	OpUnshare:         emptyOp[Unshare],
	OpShare:           emptyOp[Share],
	OpSnapshot:        emptyOp[Snapshot],
	OpCheckedSnapshot: emptyOp[CheckedSnapshot],
	OpSparseLease:     emptyOp[SparseLease],
	OpSparseSetAttr:   emptyOp[SparseSetAttr],
	OpSnapshotStep:    emptyOp[SnapshotStep],
	OpSnapshotEnd:     emptyOp[SnapshotEnd],
	OpKeep:            emptyOp[Keep],
	OpDropCopied:      emptyOp[DropCopied],
	OpSetExtra:        emptyOp[SetExtra],
	OpPunch:           emptyOp[Punch],
	OpSubstitute:      emptyOp[Substitute],

	OpSetTopology:   emptyOp[SetTopology],
	OpSetDisk:       emptyOp[SetDisk],
	OpStampDisks:    emptyOp[StampDisks],
	OpSetDrain:      emptyOp[SetDrain],
	OpLogEvents:     emptyOp[LogEvents],
	OpRequireTLS:    emptyOp[RequireTLS],
	OpChangeKey:     emptyOp[ChangeKey],
	OpSetLimits:     emptyOp[SetLimits],
	OpMaintain:      emptyOp[Maintain],
	OpSessionExpiry: emptyOp[SessionExpiry],
	OpSessionOutage: emptyOp[SessionOutage],
	OpSessionRoot:   emptyOp[SessionRoot],
	OpSessionLoss:   emptyOp[SessionLoss],
	OpSummarize:     emptyOp[Summarize],

	OpReserveParts: emptyOp[ReserveParts],
	OpDropParts:    emptyOp[DropParts],
	OpSetStripe:    emptyOp[SetStripe],
	OpSealStripe:   emptyOp[SealStripe],
	OpReplaceParts: emptyOp[ReplaceParts],
	OpUnstripe:     emptyOp[Unstripe],
	OpHide:         emptyOp[Hide],
	OpDropOverlay:  emptyOp[DropOverlay],

	OpAddCredential:    emptyOp[AddCredential],
	OpSetRule:          emptyOp[SetRule],
	OpAddKey:           emptyOp[AddKey],
	OpRetireKey:        emptyOp[RetireKey],
	OpSetRates:         emptyOp[SetRates],
	OpRevokeCredential: emptyOp[RevokeCredential],
	OpConfinedOpen:     emptyOp[ConfinedOpen],

	OpDiscard: emptyOp[Discard],
	OpReplace: emptyOp[Replace],
	OpMirror:  emptyOp[Mirror],
	OpRestore: emptyOp[Restore],
	OpPurge:   emptyOp[Purge],
	OpExpire:  emptyOp[Expire],

	OpUpgradeTrash: emptyOp[UpgradeTrash],
	OpDiscardBy:    emptyOp[DiscardBy],
	OpReplaceBy:    emptyOp[ReplaceBy],
	OpWhiteout:     emptyOp[Whiteout],
	OpRecover:      emptyOp[Recover],
	OpPurgeEntries: emptyOp[PurgeEntries],
	OpFillLink:     emptyOp[FillLink],
	OpHold:         emptyOp[Hold],

	OpBeginTerm:      emptyOp[BeginTerm],
	OpBeginDigest:    emptyOp[BeginDigest],
	OpStepClock:      emptyOp[StepClock],
	OpForgetUnknown:  emptyOp[ForgetUnknown],
	OpAdoptSuccessor: emptyOp[AdoptSuccessor],
	OpAdoptPrefix:    emptyOp[AdoptPrefix],

	OpSetClass:    emptyOp[SetClass],
	OpRemoveClass: emptyOp[RemoveClass],
	OpArchive:     emptyOp[Archive],

	OpLoadExports:    emptyOp[LoadExports],
	OpEnrol:          emptyOp[Enrol],
	OpForgetEnrolled: emptyOp[ForgetEnrolled],

	OpSeparateTrash: emptyOp[SeparateTrash],
	OpRecoverFor:    emptyOp[RecoverFor],
	OpEvictOldest:   emptyOp[EvictOldest],

	OpCreateSnap:    emptyOp[CreateSnap],
	OpRemoveSnaps:   emptyOp[RemoveSnaps],
	OpReapSnaps:     emptyOp[ReapSnaps],
	OpHoldSnap:      emptyOp[HoldSnap],
	OpSetSnapPolicy: emptyOp[SetSnapPolicy],
	OpCloneNames:    emptyOp[CloneNames],
	OpUpgradeSnaps:  emptyOp[UpgradeSnaps],
	OpShowOldSnaps:  emptyOp[ShowOldSnaps],
	OpMergeStep:     emptyOp[MergeStep],

	OpSetMirror:      emptyOp[SetMirror],
	OpClaimMirror:    emptyOp[ClaimMirror],
	OpMirrorVerified: emptyOp[MirrorVerified],
	OpPromoteMirror:  emptyOp[PromoteMirror],
	OpBeginReceipt:   emptyOp[BeginReceipt],
	OpReceive:        emptyOp[Receive],
	OpSweepMirror:    emptyOp[SweepMirror],
	OpCommitReceipt:  emptyOp[CommitReceipt],
	OpHealChunk:      emptyOp[HealChunk],
	OpRepairSnap:     emptyOp[RepairSnap],
	OpSnapAbove:      emptyOp[SnapAbove],

	OpDescribeVoters: emptyOp[DescribeVoters],
	OpServerAbsent:   emptyOp[ServerAbsent],

	OpSetQuota:    emptyOp[SetQuota],
	OpQuotaPassed: emptyOp[QuotaPassed],
}

func emptyOp[T any, P interface {
	*T
	Op
}]() Op {
	return P(new(T))
}

// newOp gives an empty op to decode into, or nil when the code is unknown.
func newOp(code OpCode) Op {
	if int(code) >= len(ops) || ops[code] == nil {
		return nil
	}
	return ops[code]()
}
