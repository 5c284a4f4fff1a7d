package main

func onMounts(pattern string) [][]string { return [][]string{{"./test/posix", "-run", pattern}} }

// beliefMutations make stored bytes and rights depend on what a kernel believes.
var beliefMutations = []aimed{
	{mutation{"belief-rollback", "the rollback of a failed write truncates", "fuse/rollback.go",
		"case known && !writes:", "case known:"}, onMounts("^TestFailedWriteCutsNothing$/visible")},
	{mutation{"belief-rollback-hidden", "it does so for callers that /proc does not show", "fuse/rollback.go",
		"return f.refuseOldSize(ctx, in, set)", "return nil"}, onMounts("^TestFailedWriteCutsNothing$/hidden")},
	{mutation{"belief-rollback-races", "their rollback cuts off an append of the same moment", "fuse/rollback.go",
		"set.Valid&^wire.SetSize | ", "set.Valid | "}, onMounts("^TestFailedWriteCutsNothing$/hidden")},
	{mutation{"belief-rename-mapped", "a rename overtakes stores into a mapping", "fuse/ops_names.go",
		"	f.writeStoresByName(ctx, from)\n", ""}, onMounts("^TestNameFollowsMappedStores$")},
	{mutation{"belief-rights", "the kernel's old mode and owner grant access", "fuse/internal/rights/recheck.go",
		"	if refusal == nil {", "	if true {"}, onMounts("^TestCurrentRights$")},
	{mutation{"belief-rights-inherited", "a successor trusts the mode that the kernel has from before", "fuse/internal/rights/copies.go",
		"(how.Open || how.Busy)", "how.Open"}, named("./fuse/internal/rights", "TestDoubtAboutABusyInode")},
	{mutation{"belief-append-torn", "another mount appends between the parts of an append", "internal/fileproto/recall.go",
		"if !f.splits(&msg.Items[i]) {", "if true {"}, onMounts("^TestAppendsStayWhole$")},
	{mutation{"belief-append-shuffled", "the parts of an asynchronous append race", "fuse/internal/transport/order.go",
		"	if at < 0 {", "	if true {"}, onMounts("^TestAppendsStayWhole$")},
	{mutation{"belief-append-flags", "RWF_APPEND writes at the kernel's size", "fuse/placement.go",
		"return !appends, 0", "return appends, 0"}, onMounts("^TestAppendsByFlag$")},
	{mutation{"belief-noappend-at-old-end", "RWF_NOAPPEND appends if the kernel's size is outdated", "fuse/placement.go",
		"return shared || off != size\n", "return shared || off > size\n"}, onMounts("^TestAppendsByFlag$")},
	{mutation{"belief-flag-of-neighbour", "a write takes RWF_APPEND from another one of its io_submit", "fuse/placement.go",
		"return w.Flags&opposite == 0 })", "return false })"}, onMounts("^TestAppendsByFlag$")},
	{mutation{"belief-size-under-lock", "a granted lock leaves the kernel its old size", "fuse/ops_lock.go",
		"		f.catchUp(ctx, h.Ino, &in.InHeader)\n", ""}, onMounts("^TestTwoMounts$/LockSetsTheSize")},
	{mutation{"belief-mode-beside-writer", "the kernel discards a new mode beside a writer", "fuse/internal/isize/isize.go",
		"return s.Unchecked || ", "return true || "}, onMounts("^TestTwoMounts$/ModeBesideWriter")},
	{mutation{"belief-async-read", "an asynchronous read raises the size over a cached append", "fuse/internal/cache/readers.go",
		"	q.forRead = true\n", ""}, onMounts("^TestCallsBesideStalledAppend$")},
	{mutation{"belief-stalled-append", "the size is raised over a cached append that takes long", "fuse/internal/cache/refresh.go",
		" && n.mayAwaitItself(c, a)", ""}, onMounts("^TestCallsBesideStalledAppend$")},
	{mutation{"belief-stalled-drop", "fstat returns while a revocation has yet to drop pages", "fuse/internal/cache/invalidator.go",
		"o.overdue.Load() > 0", "false"}, onMounts("^TestStatBehindStalledDrop$")},
}
