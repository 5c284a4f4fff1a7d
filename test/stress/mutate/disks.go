package main

var (
	moveCrashes = [][]string{{"./chunkd", "-run", "MoveSurvives|LeftoverOfMove"}}
	moveRaces   = [][]string{{"./chunkd", "-run", "MoveIsCancelled|WriteWaitsForMove|ReadFollowsMove"}}
)

// diskMutations break the moves between the disks of a chunkserver.
var diskMutations = []aimed{
	{mutation{"move-delete-early", "the old copy is deleted before the new one is durable", "internal/chunkd/replica/move.go",
		"	m.batch(slices.Clone(m.left), t.Commit)\n	m.all(m.leave)\n",
		"	m.all(m.leave)\n	m.batch(slices.Clone(m.left), t.Commit)\n"}, moveCrashes},
	{mutation{"move-note-stays", "a chunk moves without its note", "internal/chunkd/replica/move.go",
		"noted := notesOn(from, m.left)", "noted := notesOn(to, m.left)"}, moveCrashes},
	{mutation{"move-leftover-wins", "what a crash has left of a move replaces a copy that was written since",
		"internal/chunkd/replica/move.go", "second.Writes > served.Writes", "false"}, moveCrashes},
	{mutation{"move-forgets-writes", "a copy that has moved has taken no writes", "segment/import.go",
		"e.writes = imp.writes", "e.writes = 0"}, moveCrashes},
	{mutation{"move-write-lost", "a move goes on although the chunk was written", "internal/chunkd/replica/fence.go",
		"	f.disturb(id)\n	return nil\n}\n\n// pin", "	return nil\n}\n\n// pin"}, moveRaces},
	{mutation{"move-target-gone", "the old copy is deleted although the new one's disk has failed",
		"internal/chunkd/replica/move.go", "if !m.h.Serves(m.to) {", "if false {"}, moveRaces},
	{mutation{"move-under-lease", "a chunk moves at a version under which it is written",
		"internal/chunkd/replica/move.go", "if info.Version != v {", "if info.Version != v && false {"},
		[][]string{{"./chunkd", "-run", "NoMoveAt"}}},
	{mutation{"move-read-fails", "a read does not follow its chunk", "chunkd/move.go",
		"err == nil && now != d", "err == nil && now == d"}, moveRaces},
}
