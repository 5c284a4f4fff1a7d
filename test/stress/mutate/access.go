package main

// credentials are the simulated clusters whose mounts have credentials.
var credentials = [][]string{{"./test/sim/data", "-run", "^TestSeeds$/credentials"}}

// accessMutations break how the master takes things from mounts with credentials.
var accessMutations = []aimed{
	{mutation{"access-move-undrained", "a directory leaves a root before the mounts have written",
		"master/internal/confine/moveout.go", "len(sessions) == 0 {\n\t\treturn nil",
		"true || len(sessions) == 0 {\n\t\treturn nil"}, credentials},
	{mutation{"access-rule-undrained", "a rule is logged while mounts have W",
		"master/internal/confine/rulechange.go", "!a.drained {\n\t\t\tlate",
		"false && !a.drained {\n\t\t\tlate"}, credentials},
	{mutation{"access-rule-takeup", "a session is taken up under the old rule while the new one is logged",
		"master/sessions.go", "l.confine.RulePending() && q.credentialed()",
		"false && l.confine.RulePending() && q.credentialed()"},
		scenario("TestReconnectWhileARuleIsLogged")},
	{mutation{"access-next-root", "a mount gets W outside the root of an announced rule",
		"master/internal/confine/moveout.go", "root != 0 && !InTree(s.m.st, ino, root)",
		"false && root != 0 && !InTree(s.m.st, ino, root)"},
		named("./master/internal/confine", "TestNarrowedRoot")},
	{mutation{"access-locks-stay", "a lock outlasts its rule",
		"master/internal/confine/sweep.go", "s.Confined() && !s.MayHoldLock(",
		"false && s.Confined() && !s.MayHoldLock("}, credentials},
	{mutation{"access-new-session", "a session that begins during a move-out or a change of its rule gets W",
		"master/internal/confine/moveout.go", "c != nil {\n\t\ts.m.raise(",
		"false && c != nil {\n\t\ts.m.raise("}, [][]string{{"./master/internal/confine"}}},
	{mutation{"access-listed-xattrs", "a list of attributes has values that the mapping of a credential hides",
		"master/handlers_mount_attr.go", " && q.s.access().MayGetXattr(m.Ino, name)", ""},
		named("./master", "TestMappingAtTheMaster")},
	{mutation{"access-listed-acl", "a list of attributes brings back the ACL from before a chmod",
		"client/xattrs.go", "n.xattrs.chmod(n.attr.Mode)", ""}, named("./client", "TestListedACLFollowsChmod")},
}
