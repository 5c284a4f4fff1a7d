package main

// absenceMutations discard data because time has passed or a path is absent.
var absenceMutations = []aimed{
	{mutation{"absent-copy-given-up", "the only written copy is given up after two minutes", "master/internal/chunks/recovery.go",
		"	step := next(f)\n", "	if f.Now > 120e9 {\n		f.Missing, f.Away = false, 0\n	}\n	step := next(f)\n"},
		scenario("TestOnlyWrittenCopyIsLate")},
	{mutation{"absent-voter-dir", "a master begins an empty changelog below its mount point", "cmd/varve/master.go",
		"cmp.Or(datadir.Check(dir), points.Require(dir))", "datadir.Check(dir)"}, named("./cmd/varve", "TestVoterAwaitsItsDirectory")},
	{mutation{"absent-notes-dir", "nothing counts as unmounted while the notes are", "internal/daemon/datadir/mountpoints.go",
		"return wanted[at] &&", "return wanted[at] && false &&"}, named("./internal/daemon/datadir", "TestFstabCountsWithoutNotes")},
	{mutation{"absent-disk-forgotten", "a paused writer continues a copy whose disk has left", "chunkd/departed.go",
		"	resend()\n", ""}, named("./chunkd", "TestNoCopyWithAHole")},
	{mutation{"absent-space-purges", "writes purge the trash while the free disks are away", "master/internal/trashkeeper/reclaim.go",
		"if r.host.SpaceAway() {", "if false {"}, named("./master/internal/trashkeeper", "TestAbsentSpaceDisplacesNoTrash")},
	{mutation{"absent-history-drops-notes", "a master that is behind has notes removed", "master/internal/chunks/leases.go",
		"	if l.rollback.Behind() {\n		return reply, nil\n	}\n", ""}, named(chunksPackage, "TestMasterThatIsBehindKeepsNotes")},
}
