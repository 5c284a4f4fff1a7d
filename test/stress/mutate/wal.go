package main

var walCrashes = named("./segment", "TestCrashWithWAL")

// walMutations break the write-ahead log on a chunkserver's SSD.
var walMutations = []aimed{
	{mutation{
		"wal-not-synced", "a record is acknowledged from the SSD's cache",
		"internal/chunkd/wal/log.go", "Kind: engine.WriteSync, Buf: buf", "Kind: engine.Write, Buf: buf",
	}, walCrashes},
	{mutation{
		"wal-overwrites", "a record is overwritten that the hard disk still needs",
		"internal/chunkd/wal/log.go", "return 0, size <= oldest.off", "return 0, true",
	}, named("./internal/chunkd/wal", "TestRing")},
	{mutation{
		"wal-replays-old", "entries that the hard disk has are replayed over later ones",
		"segment/walreplay.go", "return e.seq < w.from", "return false",
	}, named("./segment", "TestReplayLeavesLaterWritesAlone")},
	{mutation{
		"wal-end-forgotten", "a second recovery takes the frames of the first for those that the crash has cost",
		"segment/walreplay.go", "cmp.Or(next.from, r.lastFrame(headSmall)+1)", "cmp.Or(r.lastFrame(headSmall)+1)",
	}, walCrashes},
	{mutation{
		"wal-commit", "the commit of an import goes to the log",
		"segment/import.go", "append(f.then, imp.switched), true", "append(f.then, imp.switched), f.direct",
	}, named("./segment", "TestWhatPassesTheWALBy")},
	{mutation{
		"wal-detached-early", "the hard disk gives the log up before it has its entries",
		"segment/walattach.go", "cmp.Or(s.frames.settle(), s.failed)", "cmp.Or(s.failed)",
	}, named("./segment", "TestDetachWaitsForTheHardDisk")},
	{mutation{
		"wal-over-gap", "the log is replayed to an earlier copy of the hard disk",
		"segment/walreplay.go", "if seq > r.lastFrame(head) {", "if seq > r.lastFrame(head)+100 {",
	}, named("./segment", "TestWALIsNotReplayedOverAGap")},
	{mutation{
		"wal-cleaner-starves", "the cleaner waits for a pause of a writer that has none",
		"segment/move.go", "defer s.holdStill(id)()", "s.holdStill(id)()",
	}, named("./segment", "TestCleanerHoldsABusyWriter")},
	{mutation{
		"wal-outdated", "an earlier copy of the log passes for the current one",
		"internal/chunkd/wal/read.go", "later == nil && r.number < w.Durable:", "false:",
	}, named("./segment", "TestLostWALIsNoticed")},
}
