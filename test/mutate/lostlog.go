package main

// lostLogMutations show old bytes, or lose some, after a chunkserver has lost the log on its SSD.
var lostLogMutations = []aimed{
	{mutation{"lostlog-open-trusted", "the open copies of a disk without its log are compared as after any start",
		"internal/chunkd/replica/lostlog.go", "slices.Chunk(d.Doubted(), auditBatch)", "slices.Chunk(d.Doubted()[:0], auditBatch)"},
		named("./chunkd", "TestStartWithoutItsLog")},
	{mutation{"lostlog-leases-ignored", "a copy from before an open lease counts", "master/internal/chunks/audits.go",
		"		if !c.Part && !c.Reserved {", "		if false {"}, scenario("TestSSDOfTheOnlyCopyIsMissing")},
	{mutation{"lostlog-absent-is-unwritten", "a chunk that was only in the log counts as never written",
		"internal/chunkd/replica/lostlog.go", "return discarded, d.MakeEmpty(absent)", "return discarded, nil"},
		scenario("TestAllSSDsAreMissingAfterAFailover")},
	{mutation{"lostlog-silently-empty", "a file whose size was only in the log is empty", "master/reconcile/steps.go",
		"if r.lostNotes(f) {", "if false {"}, scenario("TestSSDOfTheOnlyCopyIsMissing")},
	{mutation{"lostlog-witness", "an outdated copy testifies that nothing was synced", "master/reconcile/steps.go",
		"case code == status.OK && a.Reply.Version == 0:", "case false:"}, scenario("TestSSDIsMissingAndTheOtherCopyAway")},
	{mutation{"lostlog-left-out", "a copy that was away at the grant stands in for the written one",
		"master/internal/chunks/leases.go", "if l.leavesOut(&k, set) {", "if false {"},
		scenario("TestSSDOfTheOnlyWrittenCopyIsMissing")},
	{mutation{"lostlog-not-compared", "a copy that lacks the last moment is trusted", "master/reconcile/doubted.go",
		"		outdated = append(outdated, a.Server)\n", ""}, named(chunksPackage, "TestDiskSetBackWithinTheLag")},
	{mutation{"lostlog-writer-gives-up", "a writer does not wait for the only good copy", "master/reconcile/raise.go",
		"case len(others) > 0 && len(r.spare) > 0:", "case false:"}, named("./master/reconcile", "TestRaiseOfAFailedCopy")},
	{mutation{"lostlog-serves-at-once", "a disk without its log serves before the leader has checked it", "chunkd/lostlog.go",
		".LogLost() || len(s.agents) == 0 {", ".LogLost() || true {"}, named("./chunkd", "TestStartWithoutItsLog")},
}
