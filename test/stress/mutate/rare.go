package main

// named is the one test of a package that has this name.
func named(pkg, test string) [][]string { return [][]string{{pkg, "-run", "^" + test + "$"}} }

// scenario is a scripted run of the simulation.
func scenario(test string) [][]string { return named("./test/sim/data", test) }

const chunksPackage = "./master/internal/chunks"

// rareMutations are faults that few seeds reach. Each has a scenario.
var rareMutations = []aimed{
	{mutation{"rare-note-under-set-time", "a mount does not know its own note under a time that it has set since",
		"client/writeback/capability.go", " || max(n.Size, f.baseSize) == size && max(n.Mtime, f.baseTime) == mtime", ""},
		named("./client/writeback", "TestOwnNoteUnderLaterTime")},
	{mutation{"rare-stranded-size", "a former sharer takes its lower bound for the size", "internal/mount/fileproto/rights.go",
		"d.Stranded() && !f.caps.Shared() {\n\t\t\t\tattr", "false {\n\t\t\t\tattr"}, scenario("TestStrandedSharerShowsWholeSize")},
	{mutation{"rare-claim-outside", "nobody waits for the cache of a file that has left the root of a reconnecting mount",
		"master/internal/grants/claims.go", "held != 0 && !c.Late && !c.Successor {", "false {"},
		named("./master/internal/grants", "TestClaimOfAFileThatHasLeftTheRoot")},
	{mutation{"rare-r-beside-presumed-writer", "a false positive of a filter becomes R beside a missing writer",
		"master/internal/grants/grant.go", "held != 0 && held&inode.W == 0 &&", "false &&"},
		named("./master/internal/grants", "TestNoRBesideAPresumedWriter")},
	{mutation{"rare-renewed-behind-copies", "a lease is renewed at a version that a failed raise may have left behind",
		"master/internal/chunks/leases.go", "known && !repeats {", "known {"},
		named(chunksPackage, "TestRenewalAfterAFailedRaise")},
	{mutation{"rare-family-without-witness", "the second batch of a drained family is stored a second time",
		"internal/chunkd/replica/kin.go", "firstAnswer(h, m.Witnesses,", "firstAnswer(h, nil,"},
		named("./internal/chunkd/replica", "TestSecondBatchOfAFamilySharesWithTheFirst")},
	{mutation{"rare-grant-to-expired", "a parked request gets a capability for a session that has expired",
		"master/internal/grants/vetoes.go", " || s.Gone()", ""}, named("./master/internal/grants", "TestVetoes")},
	{mutation{"rare-family-of-other-source", "a member of a family goes alone since its source was slow to name the family",
		"master/placement/family.go", "case b.reason == ForBalance: //", "case true: //"},
		named("./master/placement", "TestFamilyThatAnotherSourceHasNamed")},
	{mutation{"rare-freed-copy-trusted", "a disk that was set back serves an early state of a freed chunk",
		"master/internal/chunks/audits.go", "case !exists && a.rollback.disposable(id):", "case false:"},
		named(chunksPackage, "TestDoubtedCopyOfAFreedChunkIsNotRead")},
	{mutation{"rare-origin-of-former-file", "after a restore a file gets what its clone has written to a converted chunk",
		"master/internal/chunks/converter.go", "is.Ino == was.Ino && is.Index == was.Index &&", ""},
		named(chunksPackage, "TestConversionOfAChunkThatPassesToAClone")},
	{mutation{"rare-asked-for-absent-w", "a mount's old async operations and another's change wait for each other",
		"master/internal/grants/revoke.go", "!m.writes(id, ino) && m.isDir(ino)", "false"},
		named("./master/internal/grants", "TestOnlyAWriterIsAskedForW")},
	{mutation{"rare-doubted-set", "the verdict on a writer's only copy waits for the writer",
		"master/internal/chunks/audits.go", "{ return !slices.Contains(set, s) }", "{ return false }"},
		named(chunksPackage, "TestDoubtedCopyIsAllTheSetOfItsLease")},
	{mutation{"rare-dead-enrolled", "a chunkserver is logged that has died while its registration waited",
		"master/internal/chunks/registry.go", "case q.conn.Err() != nil:", "case false:"},
		named(chunksPackage, "TestChunkserverDiesWhileItsRegistrationWaits")},
	{mutation{"rare-leased-in-backup", "the successor of a chunk that is leased in a backup is not searched for",
		"master/internal/chunks/recovery.go", "r.old.recovering(id)", ""}, named(chunksPackage, "TestRestoreOfABackupDuringAWrite")},
	{mutation{"rare-damaged-left-behind", "a write makes a damaged copy stale that has the only good bytes of a block",
		"master/internal/chunks/replicator.go", "r.host.Now(), r.unreplaced(id)", "r.host.Now(), false"},
		named(chunksPackage, "TestWriteWaitsForReplacementOfDamagedCopy")},
	{mutation{"rare-set-without-resend", "an unwritten copy becomes current though its writer no longer has the writes",
		"master/internal/chunks/versions.go", "; resends && !info.Fresh &&", "; !info.Fresh &&"},
		named(chunksPackage, "TestServerThatDiesWithTheLeader")},
	{mutation{"rare-set-of-strangers", "a copy outside the writer's set becomes current",
		"master/internal/chunks/versions.go", "{ return !slices.Contains(set.Servers, s) }", "{ return false }"},
		named(chunksPackage, "TestServerThatDiesWithTheLeader")},
	{mutation{"rare-chunk-past-end", "the holes of a chunk past the end are taken from the file's blocks",
		"master/state/filled.go", "ascend(&t, last+1,", "ascend(&t, ^uint64(0),"},
		named("./master/state", "TestSparseChunkPastTheEndCountsNothing")},
	{mutation{"rare-unknown-part", "without a leader each new server takes the whole limit", "internal/sched/fair/account.go",
		", aloneLeast)", ", 0)"}, named("./internal/sched/fair", "TestServerThatDoesNotKnowItsPart")},
	{mutation{"rare-paid-twice", "a large request pays again under a smaller window", "internal/sched/fair/account.go",
		"need = a.queue.Peek().bytes", "need = a.queue.Peek().bytes - window"},
		named("./internal/sched/fair", "TestWindowShrinksUnderALargeRequest")},
}
