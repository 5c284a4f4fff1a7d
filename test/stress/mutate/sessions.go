package main

const (
	revocation   = "internal/mount/revoke/revoke.go"
	reconnection = "internal/mount/reconnect/reconnect.go"
	resending    = "internal/mount/reconnect/calls.go"
)

// sessionMutations break how a mount reconnects, gives capabilities back, and keeps the kernel's pages true.
var sessionMutations = []aimed{
	{mutation{"pages-outlive-r", "the kernel keeps its pages when R is revoked", revocation,
		"return it.Gone&inode.R != 0, ", "return false, "}, data},
	{mutation{"pages-outlive-answer", "a revocation is answered before the kernel has dropped its pages", revocation,
		"step := m.next\n", "step := cmp.Or(map[Step]Step{Invalidate: Answer, Answer: Invalidate}[m.next], m.next)\n"}, data},
	{mutation{"pages-outlive-session", "the kernel keeps its pages when R goes with a connection", revocation,
		"Invalidate: true", "Invalidate: false"}, data},
	{mutation{"pages-of-lost-write", "the kernel shows what a failed write has left", "client/writeback/file.go",
		"	f.say(Invalidate)\n", ""}, onMounts("^TestLostWriteLeavesThePageCache$")},
	{mutation{"revoke-undrained", "a revocation does not wait for reads and writes", revocation,
		"!v.Caps.Used(it.Gone) && !async", "!async"}, [][]string{{"./internal/mount/revoke"}}},
	{mutation{"revoke-unflushed", "W goes back before the master has what was written", revocation,
		"it.dirty = it.Wrote && it.Gone&inode.W != 0", "it.dirty = false"}, data},
	{mutation{"revoke-unforgotten", "attributes and locations outlive R", revocation,
		"m.next = Forget", "m.next = Invalidate"}, data},
	{mutation{"reconnect-lease-too-long", "a mount trusts its capabilities for longer than the master waits", "internal/mount/reconnect/times.go",
		"int64(sent + lease)", "int64(sent + 4*lease)"}, data},
	{mutation{"reconnect-w-unclaimed", "a mount does not claim what it writes to", reconnection,
		"slices.Concat(c.first, c.rest)", "c.rest"}, credentials},
	{mutation{"reconnect-locks-kept", "a mount believes in locks that the master has refused", reconnection,
		"LostLocks: reply.Unlocked, Reopen: reply.LocksLost", "Reopen: false"},
		scenario("TestMountLearnsOfALostLock")},
	{mutation{"reconnect-done-early", "the master may forget the outcome of a change that will be sent again", resending,
		"c.OnceOf().Done = m.doneSeq", "c.OnceOf().Done = m.lastSeq - 1"}, credentials},
	{mutation{"overtaken-by-itself", "a mount's own change of a file has its queued operations refused", outages,
		"return o.own[0]", "continue"}, named("./master", "TestNotOvertaken")},
	{mutation{"overtaken-hidden", "a mount's own change of a file hides another mount's", outages,
		"if overtaken(own[:i+1], version) {", "if false {"}, named("./master/state", "TestOvertakenModel")},
	{mutation{"overtaken-outage-before", "an old removal deletes what was written in the outage before the last", outages,
		"return overtaken(own[:i+1], version)", "return overtaken(own, version)"}, named("./master", "TestOvertakenInTwoOutages")},
	{mutation{"overtaken-not-applied", "an old chmod undoes one that is on its way to the changelog", "master/overtaken.go",
		"if l.conflicts.LoggedByOthers(ino, c.s.id) {", "if false {"}, named("./master", "TestOvertakenAtTheSameMoment")},
	{mutation{"overtaken-after-refusal", "an old rename replaces the file that a refused one was to move away", "master/overtaken.go",
		"if !meant || ", "if !meant && false || "}, named("./master", "TestOperationsBehindARefusedOne")},
	{mutation{"overtaken-commit", "an old chmod that waits for a Commit undoes another mount's", "internal/mount/fileproto/regain.go",
		"reply.Overtaken && ", "false && "}, named("./client", "TestOldModeAfterAnOutage")},
	{mutation{"overtaken-ended-session", "an old chmod of an ended session undoes another mount's", "internal/mount/fileproto/host.go",
		"if at <= s.at {", "if false {"}, named("./client", "TestOldModeAfterAnOutage")},
	{mutation{"overtaken-outage-forgotten", "a mount whose session has ended loses a chmod that nobody has overtaken", outages,
		"expired && len(own) > 0 {", "false {"}, named("./client", "TestOldModeAfterAnOutage")},
	{mutation{"overtaken-by-next-session", "a mount's lease after its return counts as another mount's write", "internal/mount/fileproto/regain.go",
		"d.Reaffirm(f.m.Host.Now())", ""}, named("./client", "TestSecondOutageAfterASessionHasEnded")},
	{mutation{"overtaken-write", "an old write undoes another mount's that has kept the mtime", "internal/mount/fileproto/regain.go",
		"} else if reply.Written {", "} else if false {"}, named("./client", "TestOldWriteAfterAnOutage")},
	{mutation{"overtaken-wrong-source", "an old rename moves the file that a refused one was to move away", "internal/mount/nameproto/rename.go",
		"r.m.Host.Wall(), n.Ino()", "r.m.Host.Wall(), 0"}, named("./client", "TestOldRenamesAfterAnOutage")},
}

const outages = "master/state/outages.go"
