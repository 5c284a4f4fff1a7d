package main

// credentials are the simulated clusters whose mounts have credentials.
var credentials = [][]string{{"./test/sim/data", "-run", "^TestSeeds$/credentials"}}

// accessMutations break how the master takes things from mounts with credentials.
var accessMutations = []aimed{
	{mutation{"access-move-undrained", "a directory leaves a root before the mounts have written",
		"master/moveout.go", "len(sessions) == 0 {\n\t\treturn nil",
		"true || len(sessions) == 0 {\n\t\treturn nil"}, credentials},
	{mutation{"access-rule-undrained", "a rule is logged while mounts have W",
		"master/rulechange.go", "!a.drained {\n\t\t\tlate",
		"false && !a.drained {\n\t\t\tlate"}, credentials},
	{mutation{"access-rule-takeup", "a session is taken up under the old rule while the new one is logged",
		"master/sessions.go", "l.newRule != nil && q.credentialed()",
		"false && l.newRule != nil && q.credentialed()"}, credentials},
	{mutation{"access-next-root", "a mount gets W outside the root of an announced rule",
		"master/moveout.go", "root != 0 && !inTree(l.st, ino, root)",
		"false && root != 0 && !inTree(l.st, ino, root)"}, credentials},
	{mutation{"access-locks-stay", "a lock outlasts its rule",
		"master/sweep.go", "s.confined() && !s.mayHoldLock(",
		"false && s.confined() && !s.mayHoldLock("}, credentials},
	{mutation{"access-new-session", "a session that begins during a move-out or a change of its rule gets W",
		"master/moveout.go", "c != nil {\n\t\t(&barrier",
		"false && c != nil {\n\t\t(&barrier"}, [][]string{quick("./master", "DuringAMoveOut")}},
}
