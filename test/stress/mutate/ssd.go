package main

// ssdMutations break the supervision of a chunkserver's SSD, and the attachment of logs.
var ssdMutations = []aimed{
	{mutation{
		"ssd-cache-zeroed", "the cache is zeroed under the lock that logs need",
		"internal/chunkd/ssd/connection.go", "return whole.CreateUncleared(name, size)", "return whole.(engine.Disk).Create(name, size)",
	}, named("./chunkd", "TestLargeServerStartsInSeconds")},
	{mutation{
		"ssd-logs-outlast-cache", "the logs go on when the cache has failed",
		"internal/chunkd/ssd/connection.go", "c.Cache.Connect(c.ctx, c.fail, cfg)", "own, fail := context.WithCancelCause(c.ctx)\n\tc.Cache.Connect(own, fail, cfg)",
	}, named("./internal/chunkd/ssd", "TestWrongBytesEndTheLogsUntilAReload")},
	{mutation{
		"ssd-damaged-returns", "an SSD that has returned wrong bytes is tried again by itself",
		"internal/chunkd/ssd/health.go", "case state == checks.SSDDamaged:", "case false:",
	}, named("./internal/chunkd/ssd", "TestWrongBytesEndTheLogsUntilAReload")},
	{mutation{
		"ssd-no-probe", "an SSD serves again without a probe",
		"internal/chunkd/ssd/connection.go", "if suspect {", "if suspect && false {",
	}, named("./internal/chunkd/ssd", "TestFaultsAndRecovery")},
	{mutation{
		"ssd-never-slow", "a slow SSD stays in use",
		"internal/chunkd/wal/log.go", "if took < SlowWrite {", "if true {",
	}, named("./internal/chunkd/ssd", "TestFaultsAndRecovery")},
	{mutation{
		"ssd-deleted-log", "a log without a name stays in use",
		"internal/chunkd/ssd/connection.go", "if c.Logs.Check(); !", "if !",
	}, named("./internal/chunkd/ssd", "TestDeletedFiles")},
	{mutation{
		"ssd-counts-lengths", "the room counts the lengths of files, not their blocks",
		"internal/chunkd/ssd/layout.go", "taken, err = a.Allocated()", "_, err = a.Allocated()",
	}, named("./chunkd", "TestSparseCacheKeepsItsSize")},
	{mutation{
		"ssd-cache-keeps-room", "the cache keeps the room that more logs need",
		"internal/chunkd/ssd/connection.go", "if l.logsIn(r.ranges...) < l.disks {", "if false {",
	}, named("./internal/chunkd/ssd", "TestLogsDoNotWaitForRoom")},
	{mutation{
		"ssd-cache-takes-room", "a new cache leaves no room for the logs",
		"internal/chunkd/ssd/connection.go", "l.largestBeside(missing, ranges)", "l.largestBeside(min(missing, 0), ranges)",
	}, named("./internal/chunkd/ssd", "TestCacheLeavesRoomBesideForeignLogs")},
	{mutation{
		"ssd-clears-logs", "a start removes the logs that it finds",
		"internal/chunkd/ssd/layout.go", "size, taken, err := sizes(disk, name)", "_ = disk.Remove(name)\n\t\tsize, taken, err := sizes(disk, name)",
	}, named("./chunkd", "TestPowerCuts")},
	{mutation{
		"ssd-reads-unbounded", "the cache has any number of reads in flight",
		"internal/chunkd/ssdcache/cache.go", "make(chan struct{}, mostReads)", "make(chan struct{}, 1<<20)",
	}, named("./internal/chunkd/ssdcache", "TestReadsLeaveTheQueueToTheLogs")},
	{mutation{
		"ssd-hiccup-is-damage", "blocks that a reset has cost count against the SSD",
		"internal/chunkd/ssdcache/cache.go", "c.index.addedSince(b.slot, conn.inherited) && ", "",
	}, named("./internal/chunkd/ssdcache", "TestIndexOutlastsAHiccup")},
	{mutation{
		"wal-old-record-answers", "the record of a detached log answers the callers of the next",
		"segment/walwrite.go", "op == w.op {", "true {",
	}, named("./segment", "TestRecordOfAnOldLogAnswersNoCallerOfTheNext")},
	{mutation{
		"wal-new-log-skips", "a new log lacks the entries from before it",
		"segment/walattach.go", "log, position{}", "log, position{s.frames.heads[headSmall].seq + 1, fixedSize + entrySize + 4}",
	}, named("./segment", "TestLogIsAttachedBetweenWrites")},
	{mutation{
		"wal-named-is-replaced", "a log that the superblock may name is made anew",
		"segment/walattach.go", "\t\tlog.Forget()\n\t\treturn errors", "\t\tw.named = false\n\t\tlog.Forget()\n\t\treturn errors",
	}, named("./segment", "TestLogThatMayBeNamedStays")},
	{mutation{
		"wal-late-close", "a log that closes late removes the next one",
		"internal/chunkd/wal/connection.go", "if c.files[name] != l {", "if false {",
	}, named("./internal/chunkd/wal", "TestLateCloseSparesTheNextLog")},
	{mutation{
		"wal-format-stays", "two copies of the superblock keep format 3",
		"segment/store.go", "p.format() < s.superFormat {", "false {",
	}, named("./segment", "TestNoCopyOfTheSuperblockKeepsTheFormatOfTheLog")},
}
