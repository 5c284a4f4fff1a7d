package main

// memoryMutations let a master grow beyond its memory, or refuse what a mount has acknowledged.
var memoryMutations = []aimed{
	{mutation{"memory-own-limit-only", "the leader ignores the limit of a smaller standby", "master/memory.go",
		"m.lower(b.MemoryLimit, b.Name); b.Connected", "b.Connected"}, [][]string{quick("./master", "SmallestMaster")}},
	{mutation{"memory-async-create-refused", "a full master refuses a create that has returned to its program",
		"master/handlers_mount_names.go", "if m.Ino == 0 { // else its memory", "if true { // else its memory"},
		[][]string{quick("./master", "SurviveFullMemory")}},
	{mutation{"memory-free-records-ignored", "the free records of one table count as room in another",
		"master/state/memory.go", "d.Bytes+uint64(live)*t.bytes,", "d.Bytes+(2*uint64(live)-uint64(t.len()))*t.bytes,"},
		[][]string{quick("./master", "FreedRecords")}},
}
