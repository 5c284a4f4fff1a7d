package main

// shutdownMutations lose closed files when a host goes down, or keep silent about them.
var shutdownMutations = []aimed{
	{mutation{"shutdown-defers", "a mount that was asked to end returns from close before the disks have the file", "fuse/sync.go",
		"!f.client.Defers() || ", ""}, named("./test/suites/restarts", "TestNoDeferringAfterSignal")},
	{mutation{"shutdown-forgets-marks", "a reboot makes the marks of unsynced files void", "client/internal/saved/marks.go",
		", strings.HasPrefix(name, m.kept(m.point)):", ":"}, named("./client", "TestLossesOfAShutdownAreNamed")},
	{mutation{"shutdown-names-others", "a credential has files of others named as lost", "master/losses.go",
		"!q.s.access().Reaches(ino)", "false"}, named("./master", "TestLostWritesOfOthers")},
}
