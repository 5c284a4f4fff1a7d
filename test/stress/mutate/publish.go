package main

var (
	publishTests = [][]string{quick("./client", "TestNameFollowsBytes|TestDeferredRenames|TestReplacementIsDurableOnReturn")}
	syncTests    = [][]string{quick("./test/suites/posix", "TestSyncWithoutFsyncOfTheFile")}
)

// publishMutations let a name, or the answer to a sync of a mount, overtake written bytes.
var publishMutations = []aimed{
	{mutation{"publish-replace-early", "a rename replaces a file before the new bytes are durable", "internal/mount/nameproto/publish.go",
		"	return n.owner.Fsync(ctx)\n", "	return nil\n"}, publishTests},
	{mutation{"publish-not-deferred", "an async rename or link overtakes the file's size", "internal/mount/nameproto/publish.go",
		"c.Unsynced = writes, len(writes) > 0", "c.Unsynced = writes, false"}, publishTests},
	{mutation{"publish-root-alone", "fsync of a mount's root syncs only its names", "fuse/sync.go",
		"f.syncAll(ctx, &f.syncing.root)", "nil"}, syncTests},
	{mutation{"publish-close-unsynced", "fsync_on_close has no effect", "fuse/sync.go",
		"h.file.FlushDurable(ctx)", "h.file.Flush(ctx)"}, syncTests},
}
