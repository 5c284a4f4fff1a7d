package main

// firstNameMutations let a name overtake the Commit that it travels with, or the changes of a file without a name.
var firstNameMutations = []aimed{
	{mutation{"name-after-refused-commit", "a rename is logged although its Commit is refused", "master/aftercommit.go",
		"		c.op = func() (state.Op, error) { return nil, errNotCommitted }\n", ""}, scenario("TestRenameAfterARefusedCommit")},
	{mutation{"name-after-failing-commit", "a rename is logged behind a Commit that the state refuses", "master/aftercommit.go",
		" !l.applies(c.s, entry),", ""}, scenario("TestRenameAfterACommitThatFailsInTheLog")},
	{mutation{"nameless-link-overtakes", "the first link of a file does not wait for its attributes", "internal/mount/nameproto/publish.go",
		" || (n.nameless || n.Life().Orphaned()) && (n.Async.Any() || n.undelivered())", ""}, scenario("TestLinkAfterARefusedAttribute")},
	{mutation{"nameless-directory-removed", "a revocation of a directory overtakes the creation of a file without a name",
		"internal/mount/revoke/revoke.go", "return !v.Caps.Used(it.Gone) && !async", "return !v.Caps.Used(it.Gone&^inode.R) && !async"},
		scenario("TestNamelessFileOfARemovedDirectory")},
	{mutation{"nameless-crash-unnoticed", "a file is linked without the changes that a crash has lost", "client/save.go",
		"n.dirty() || n.volatile()", "n.dirty()"}, named("./client", "TestNamelessAfterACrash")},
	{mutation{"create-behind-rename-overtaken", "a change of a file overtakes its creation, which waits behind a rename",
		"client/meta/queue.go", " || q.behindCreation(o) ||", " ||"}, named("./client/meta", "TestCreationFollowsRename")},
}
