package main

import "slices"

// data is the simulation of whole clusters with user data, with seeds that are always the same.
var data = [][]string{{"./test/sim/data", "-run", "^TestSeeds$/keys"}}

// choice are the tests of what becomes of a dead writer's copies: few of those clusters come to need it.
var choice = [][]string{{"./master/reconcile"}}

// recoveries are the tests of a master that carries that out.
var recoveries = [][]string{{"./master/internal/chunks", "-run", "Recovery"}}

// owners are the tests of the rule that each lease has W or a recovery.
var owners = [][]string{{"./master/internal/grants"}}

// rules are the tests of the chunkserver's rules by themselves.
var rules = [][]string{{"./internal/chunkd/replica"}}

// restarts are those of masters that begin to lead while files are being written.
var restarts = [][]string{{"./master", "-run", "Restart|Reconcil|Dead|Lapsed|Lost|BehindTheEnd"}}

// dataMutations break what keeps user data whole, and the same on all mounts.
var dataMutations = []aimed{
	{mutation{"data-durable-too-early", "what replicas have accepted counts as being on their disks", "client/writeback/file.go",
		"!w.reached(stamp, durable)", "!w.reached(stamp, accepted)"}, slices.Concat(lives, data)},
	{mutation{"data-not-sent-again", "after a replica has failed nothing is sent again", "client/writeback/recovery.go",
		"	w.relocate()\n	for _, e := range w.sent {\n", "	w.relocate()\n	for _, e := range w.sent[len(w.sent):] {\n"}, data},
	{mutation{"data-no-trim", "bytes behind a truncation come back with the next write there", "client/writeback/send.go",
		"if w.loc.Valid < chunk.Size && !w.trimming() {", "if w.loc.Valid = chunk.Size; false {"}, data},
	{mutation{"data-late-trim", "a trim that is sent again cuts what was written since", "client/writeback/recovery.go",
		"slices.Insert(w.sent, 0, w.trim(now))", "append(w.sent, w.trim(now))"}, slices.Concat(lives, data)},
	{mutation{"data-regained-blindly", "a mount that lost W writes over what others have written since", "client/writeback/capability.go",
		"case size != f.baseSize || mtime != f.baseTime || f.overwritten:", "case false:"}, data},
	{mutation{"data-readers-not-asked", "a writer gets W while others read from what they know", "master/change.go",
		"sessionID(c.s), ino, inode.R|inode.W)", "sessionID(c.s), ino, inode.W)"}, data},
	{mutation{"data-lease-without-w", "a lease stays whose mount has lost W while it was logged", "master/internal/grants/grants.go",
		"	m.host.Recovery().StartFile(id, ino, false)\n", ""}, slices.Concat(owners, data)},
	{mutation{"data-trash-takes-w", "the writer of a removed file loses W when another mount closes it", "master/internal/grants/revoke.go",
		"ino), written) {", "ino), written) && false {"}, slices.Concat(owners, data)},
	{mutation{"data-wrong-copy", "of a dead writer's copies the one that has seen least counts", "master/reconcile/reconcile.go",
		"compare(a, best) > 0", "compare(a, best) < 0"}, choice},
	{mutation{"data-older-copy-taken", "a dead writer's chunk is taken from an older copy while the written ones are away",
		"master/reconcile/steps.go", "Unsynced: r.unsynced(f),", "Unsynced: true,"}, named(chunksPackage, "TestSyncedWritesAreAwaited")},
	{mutation{"data-set-back-witness", "a member that was set back proves that nothing was synced",
		"master/internal/chunks/recovery.go", "return !slices.Contains(valid, s) ||", "return valid == nil && false ||"},
		named(chunksPackage, "TestSyncedWritesAreAwaited")},
	{mutation{"data-forgotten-unasked", "a chunkserver with the last synced writes is forgotten without --force",
		"master/internal/chunks/decommission.go", " || d.recovery.awaits(&c, id)", ""},
		named(chunksPackage, "TestSyncedWritesAreAwaited")},
	{mutation{"data-unequal-copies", "copies that differ are raised together", "master/reconcile/reconcile.go",
		"!x.Damaged && x.Length == y.Length && slices.Equal(x.Blocks, y.Blocks)", "true"}, choice},
	{mutation{"data-lost-tail", "what a dead writer has put behind the end becomes part of the file", "master/internal/chunks/recovery_waits.go",
		"if k.Lease != 0 && (k.Lease != c.Session() || r.Has(k.ID)) && r.patient(c) {", "if false {"}, slices.Concat(restarts, data)},
	{mutation{"data-failed-copy-stays", "a copy that has missed a write is raised with the others", "master/reconcile/raise.go",
		"r.Ask = without(set, failed)", "r.Ask = set"}, choice},
	{mutation{"data-freed-in-haste", "a chunk is taken for one without copies while a chunkserver tells what it has", "master/reconcile/steps.go",
		"return r.missing || f.Missing", "return f.Missing"}, choice},
	{mutation{"data-any-copy-read", "readers do not wait until a dead writer's copies are compared", "master/internal/chunks/recovery_waits.go",
		"lost != nil && (lost.Busy() || len(r.replicas.plan.Usable(k.ID)) > 0)", "lost != nil && lost.Busy()"},
		slices.Concat(restarts, data)},
	{mutation{"data-lookup-names-any-copy", "a lookup tells where a dead writer's copies are before they are compared", "master/handlers_mount_names.go",
		"if open || s.access()", "if open && false || s.access()"}, [][]string{{"./master", "-run", "LookupNamesNoCopies"}}},
	{mutation{"data-returned-w-comes-again", "an answer brings W again that is on its way back to the master", "client/idle.go",
		"n.caps.Revoke(inode.R | inode.D)", "n.caps.RevokeNames()"}, [][]string{{"./client", "-run", "QuestionBeforeRelease"}}},
	{mutation{"data-replaced-not-awaited", "a sync does not wait for what has taken the place of bytes before it", "client/writeback/extent.go",
		"if from.stamp != 0 && (e.stamp == 0 || from.stamp < e.stamp) {", "if false {"}, slices.Concat(lives, data)},
	{mutation{"data-commit-without-w", "a mount that has lost W may still tell size and time", "master/handlers_mount_data.go",
		"taken[i] = taken[i] && l.caps.Held(f.Ino, c.s.id)&inode.SharedW == under", "_ = under"},
		[][]string{{"./master", "-run", "CommitWithoutRightIsRefused"}}},
	{mutation{"data-cut-not-noted", "the master does not note what a truncation leaves of the last chunk", "master/state/apply_attr.go",
		"		if cut {\n", "		if cut && false {\n"}, data},
	{mutation{"data-reports-of-old", "a deposed master serves reports that were for a leader", "master/internal/chunks/manager.go",
		"	return m.successor(false)\n",
		"	next := m.successor(false)\n	next.Servers.byConn = m.Servers.byConn\n	return next\n"}, slices.Concat(restarts, data)},
	{mutation{"data-sync-does-not-wait", "a store answers a Sync before the frame is on the disk", "segment/change.go",
		"	for _, f := range frames {\n", "	for _, f := range frames[:0] {\n"},
		scenario("TestPowerCutRightAfterFsync")},
	{mutation{"data-digest-leaves-open", "a copy takes writes after the master has compared it", "internal/chunkd/replica/fence.go",
		"	f.closed[id] = max(f.closed[id], v)\n", "	_ = v\n"}, [][]string{{"./chunkd", "-run", "Note|Digest|Chain|Lease"}}},
	{mutation{"data-stale-replica-serves", "a replica that has missed a version takes reads and writes", "internal/chunkd/replica/access.go",
		"have < lo || have > hi", "have > hi"}, data},
	{mutation{"data-new-replica-unreported", "no master learns of a replica that a write creates", "internal/chunkd/replica/access.go",
		"		return Created, nil\n", "		return Unchanged, nil\n"}, slices.Concat(rules, data)},
	{mutation{"data-note-not-raised", "a synced size is lost when a replica is dropped", "internal/chunkd/replica/notes.go",
		"return d.SetVersion(NoteOf(m.Chunk), m.Version)", "return nil"}, slices.Concat(rules, data)},
	{mutation{"data-claims-what-is-gone", "a new master gives back what its predecessor may have given to others", "master/internal/grants/claims.go",
		"case claimed == 0, c.Late,", "case claimed == 0,"}, slices.Concat(restarts, data)},
	{mutation{"data-stale-after-revocation", "a mount keeps what it knew by R", "internal/mount/fileproto/recall.go",
		"step == revoke.Forget", "false"}, [][]string{{"./client", "-run", "TestAttributes|TestTwoClients"}}},
	{mutation{"data-same-version-again", "a master gives copies a version that those of its predecessor may have", "master/reconcile/reconcile.go",
		"return chunk.Version(1+epoch%strides) * stride", "return 0"}, choice},
	{mutation{"data-late-writes", "old writes may still come to a chunkserver that was silent", "client/writeback/recovery.go",
		"case len(failed) == 0 && (s.late() || r.raised):", "case false:"}, lives},
	{mutation{"data-older-copy-read", "a mount reads a copy that is older than what it has written", "internal/mount/layout/layout.go",
		"loc.Min = max(loc.Min, w.Floor)", "_ = w.Floor"}, lives},
	{mutation{"data-lease-without-copies", "a lease that an earlier master has granted counts as one without copies", "master/internal/chunks/leases.go",
		"case len(set) > 0 || placed == nil:", "case len(set) > 0 || placed == nil && false:"}, [][]string{{"./master", "-run", "LeaseSentAgain"}}},
	{mutation{"data-list-without-news", "what a chunkserver gets while it lists its copies is not waited for", "master/internal/chunks/registry.go",
		"listed them\n		r.catchUp(s, func() { r.reportComplete(s) })", "listed them\n		r.reportComplete(s)"},
		[][]string{{"./master", "-run", "CopiesMadeAfter"}}},
	{mutation{"data-raised-in-haste", "copies are raised while the writer's last Commit ends the lease", "master/reconcile/steps.go",
		"	if !r.settled {\n", "	if false {\n"}, choice},
	{mutation{"data-compared-while-raised", "a dead writer's copies are compared while they get a new version",
		"master/internal/chunks/recovery.go", " && !r.versions.raising[lost.ID] &&", " &&"}, recoveries},
	{mutation{"data-version-of-failed-raise", "recovery gives a version that a silent copy may have",
		"master/reconcile/steps.go", "max(r.tried, f.Tried)", "r.tried"}, recoveries},
	{mutation{"data-freed-chunk-not-missed", "a mount goes on although a chunk that it has written was freed",
		"client/writeback/chunk.go", "	w.leaveBehind()\n", ""}, lives},
	{mutation{"data-silent-copy-equal", "a copy whose raise was not confirmed has the version of those that go on", "master/reconcile/raise.go",
		"	case len(good) > 0 && len(unsure) > 0:\n", "	case false:\n"}, choice},
	{mutation{"data-acquired-first", "a mount that comes back asks for capabilities before it tells what it did under lost ones", "internal/mount/reconnect/calls.go",
		"if _, ok := k.Req.(*wire.Acquire); ok {", "if false {"}, [][]string{{"./client/session"}}},
}
