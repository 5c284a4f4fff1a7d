package main

// classStates are the tests of the state about classes.
var classStates = [][]string{quick("./master/state", "Class|Archive|StateTrash")}

// classMutations break what gives each chunk the copies of its class.
var classMutations = []aimed{
	{mutation{"class-shared-worst", "a shared chunk follows only one of its files", "master/state/class_states.go",
		"best.policy = joined", "best.policy = pair[0]"}, classStates},
	{mutation{"class-restore-untold", "a file that is moved to or from the trash keeps the copies that it had",
		"master/state/tally.go", "\t\tClassesOf(s).restate(slot)\n", ""}, classStates},
	{mutation{"class-written-archived", "a file that is written stays in the archive", "master/state/class_archive.go",
		"\t\tc.mark(slot, false, false)\n", ""}, classStates},
	{mutation{"class-removed-in-trash", "a class is removed that files in the trash have", "master/state/class_table.go",
		"tree(s.trashTop())", "0"}, classStates},
	{mutation{"class-notes", "one silent chunkserver cannot have the only note of a named class",
		"master/reconcile/steps.go", "raised || c.Rule != nil {", "raised {"},
		[][]string{quick("./master/reconcile", "NamedClass")}},
}
