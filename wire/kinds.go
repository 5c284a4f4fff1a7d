package wire

// Handshake of every connection (package link).
const (
	KindHello Kind = iota + 1
	KindChallenge
	KindProof
	KindWelcome
	KindIntroduction
	KindTLSOnly // the leader to a chunkserver, about the handshake
	KindKeyNews // either side of a connection, about its cluster keys
)

// A mount or tool to the master.
const (
	KindSessionOpen Kind = iota + 0x0100
	KindSessionReply
	KindSessionClose
	KindPing
	KindLookup
	KindEntryReply
	KindGetAttr
	KindAttrReply
	KindSetAttr
	KindMake
	KindRemove
	KindRemoveReply
	KindRename
	KindRenameReply
	KindLink
	KindReadlink
	KindBytesReply
	KindReadDir
	KindReadDirReply
	KindGetXattr
	KindSetXattr
	KindRemoveXattr
	KindListXattr
	KindAcquire
	KindRelease
	KindReserve
	KindReserveReply
	KindLease
	KindLeaseReply
	KindLeaseFail
	KindCommit
	KindCommitReply
	KindLayout
	KindLayoutReply
	KindLock
	KindLockReply
	KindLockCancel
	KindStatFS
	KindStatFSReply
	KindAdmin
	KindAdminReply
	KindEmpty
	KindRecall      // master to mount
	KindRecallReply // mount to master
	KindWho
	KindWhoReply
	KindPingReply
	KindClock // a chunkserver sends it, too, and voters to each other
	KindWasRead
	KindKnowsNotes // a mount sends it to chunkservers, too, and voters to each other
	KindKnows      // anybody may send it
	KindBorrow
	KindBorrowReply
	KindStatDir
	KindStatDirReply
	KindActivity
	KindActivityReply
	KindMakeRoom
	_          // not used
	KindFaults // a chunkserver sends it, too
	KindFaultsReply
	KindNextChunk
	KindNextChunkReply
	_ // not used
	_ // not used
	_ // not used
	KindHasRoom
	KindSmallFiles
	KindRuleChange // master to mount
	KindEnrol
	KindNewParts
	KindPartsReply
	KindSealStripe
	KindHide
	KindVerifyStripe
	KindLocateChunks
	KindLocated
	KindListDelta
	KindDeltaPage
	KindReceive
	KindReceived
	KindGlimpse // master to mount
	KindGlimpseReply
	KindReadTail // the master sends it to a mount, too
	KindTailReply
	KindHold
	KindAcquireChunk
	KindChunkReply
	KindRecallChunk // master to mount
	KindThrottle    // master to mount
	KindListCached  // master to mount
	KindCachedPage
	KindShed      // master to mount
	KindAddresses // a chunkserver sends it, too
	KindAddressesReply
	KindFirstChunks
	KindRevalidate
	KindRevalidateReply
)

// A chunkserver to the master and back.
const (
	KindRegister Kind = iota + 0x0200
	KindRegisterReply
	KindReport
	KindBeat
	KindTrouble
	KindDelete // from here on: orders of the master
	KindSetVersion
	KindReplicate
	KindDigest
	KindDigestReply
	KindLead
	KindReadNote
	KindNoteReply
	KindOldNotes // of the chunkserver
	KindOldNotesReply
	KindClone
	KindDiskLoad // of the chunkserver
	KindReplicateMany
	KindReplicateManyReply
	KindMoveCopies
	KindDrainDisks
	KindRevocations
	KindVoidTokens
	KindTrim
	KindRecode
	KindRecodeReply
	KindMeasure
	KindMeasureReply
	KindBeatReply
	KindAudit // of the chunkserver
	KindAuditReply
	KindTrimMany
	KindAskOrigins // a chunkserver sends it to another one, too
	KindOriginsReply
	KindFindKin
	KindKinReply
	KindPeekNote
	KindCharge // of the chunkserver
	KindChargeReply
	KindExempt
	KindFindWhole
	KindWholeReply
	KindDiscardLogs
)

// A mount or chunkserver to a chunkserver.
const (
	KindWrite Kind = iota + 0x0300
	KindWriteReply
	KindSync
	KindRead
	KindReadReply
	KindMap
	KindMapReply
	KindPlaces
	KindPlacesReply
	KindLend
	KindLendReply
	KindReserveSpace
	KindNotedWrite
	KindProbe
	KindProbeReply
	KindSlowDisk
	KindDiskOf
	KindDiskOfReply
	KindSignedSync
	KindCommon
	KindCommonReply
	KindReadChanges
	KindChanges

	EndOfDataKinds // no kind: for the test that each of these has a row at the chunkserver
)

// A voter of the changelog to another one.
const (
	KindRaft Kind = iota + 0x0400
	KindVoterBeat
	KindImageAsk
	KindImageOffer
	KindImageRead
	KindVoterTrouble
)

// A tool to the mount that has its path, by an ioctl.
const (
	KindTool Kind = iota + 0x0500
	KindToolMore
	KindToolReply
)
