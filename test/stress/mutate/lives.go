package main

// rareLifeMutations are faults of the same kind that few seeds reach.
var rareLifeMutations = []aimed{
	{mutation{"life-release-beside-removal", "a release overtakes the writes of a file whose removal is in flight",
		"internal/mount/lifecycle/lifecycle.go", " || l.state == Linked && l.hold != notHeld", ""},
		scenario("TestReleaseDuringARemovalToTheTrash")},
	{mutation{"life-last-two-names", "a dirty file goes to the trash without a hold when two removals are in flight",
		"internal/mount/nameproto/open.go", ".Trash > 0 && n.unsent()", ".Trash > 0 && n.Attr().Nlink <= 1 && n.unsent()"},
		scenario("TestLastTwoNamesGoTogether")},
	{mutation{"life-hold-after-release", "a removal holds an orphan for a mount that has released it", "master/handlers_mount_attr.go",
		"|| l.conflicts.Logged(h.Ino) &&", "|| false &&"}, scenario("TestReleaseDuringAnotherMountsRemoval")},
	{mutation{"life-removed-not-published", "a deferred rename overtakes the writes of a file that is removed next",
		"internal/mount/nameproto/syncmany.go", "return n.undelivered() && !", "return n.NeedsSync() && !"},
		scenario("TestNamesFollowTheirBytes")},
}

// lifeMutations break the life of an inode in a mount. The seeds of the simulation must catch each, and so must a scenario.
func lifeMutations() (list []aimed) {
	const states, publish = "internal/mount/lifecycle/lifecycle.go", "internal/mount/nameproto/publish.go"
	for _, m := range []struct {
		mutation
		scenario string
	}{
		{mutation{"life-release-before-commit", "the release of a trashed file overtakes its Commit", states,
			" := l.state == Trashed || ", " := "}, "TestReleaseOfATrashedFile"},
		{mutation{"life-orphan-buried", "the writes to an orphan are dropped when the kernel drops it", states,
			", l.state == Orphan && unsent:", ":"}, "TestOrphanDroppedByTheKernel"},
		{mutation{"life-create-overtakes", "a removal frees the open file of a create that has overtaken it", "master/change.go",
			"Overtaken(&c.claim); overtaken {", "Overtaken(&c.claim); overtaken && false {"}, "TestOpenFileOfACreateThatOvertakes"},
		{mutation{"life-orphan-loses-w", "a reconnection costs a mount W on an orphan that it has closed",
			"master/internal/grants/claims.go", " && (!delivers || a.Flags&inode.Trashed != 0)", ""}, "TestReconnectWithAReleasedOrphan"},
		{mutation{"life-rename-not-deferred", "an async rename or link overtakes the file's writes", publish,
			"c.Unsynced = writes, len(writes) > 0", "c.Unsynced = writes, false"}, "TestNamesFollowTheirBytes"},
		{mutation{"life-replace-not-synced", "a rename replaces a file before the new bytes are durable", publish,
			"	return n.owner.Fsync(ctx)\n", "	return nil\n"}, "TestNamesFollowTheirBytes"},
	} {
		bySeeds := m.mutation
		bySeeds.name += "-seeds"
		list = append(list, aimed{m.mutation, scenario(m.scenario)}, aimed{bySeeds, scenario("TestSeeds$/^lives")})
	}
	return list
}
