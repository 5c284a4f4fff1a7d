package main

var (
	overtakenCalls = [][]string{{"./client", "-run", "^TestCallOvertaken"}}
	pipelined      = [][]string{{"./master", "-run", "^TestConditionSeesLoggedChanges$"}}
)

// conditionMutations let a call act on attributes that another mount has changed since the call has checked them.
var conditionMutations = []aimed{
	{mutation{"condition-fallocate-cuts", "fallocate lets go of W, and then sets the size", "client/allocate.go",
		"			n.resized(end)\n			n.touch(end)\n", `n.leave(inode.W)
n.mu.Unlock()
_, err = a.f.SetAttr(ctx, wire.SetAttr{Valid: wire.SetSize, Size: end})
n.mu.Lock()
n.caps.Use(inode.W)
`}, overtakenCalls},
	{mutation{"condition-copy-resized", "copy_file_range shares more or less than it reports", "client/share.go",
		"Bytes: uint64(size),", ""}, overtakenCalls},
	{mutation{"condition-old-mode", "clearing sgid undoes another mount's chmod", "client/attrs.go",
		"	set.Ino = ino\n", "set.Ino, set.ClearIDs = ino, false\n"}, overtakenCalls},
	{mutation{"condition-not-applied", "the master decides by a state that lacks a logged change", "master/change.go",
		"	l.conflicts.Log(&c.claim)\n", ""}, pipelined},
	{mutation{"condition-name-overtaken", "a removal frees the open file of a create that has overtaken it", "master/change.go",
		"Overtaken(&c.claim); overtaken {", "Overtaken(&c.claim); overtaken && false {"},
		[][]string{{"./master", "-run", "^TestRemovalFollowsTheCreateThatOvertookIt$"}}},
}
