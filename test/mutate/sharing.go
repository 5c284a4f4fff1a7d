package main

var (
	sharing = [][]string{{"./test/sim/data", "-run", "^TestSeeds$/sharing"}}
	holds   = [][]string{{"./test/sim/data", "-run", "^TestHold"}}
)

// sharingMutations break what lets the calls of contending mounts end, and end soon.
var sharingMutations = []aimed{
	{mutation{"share-reader-starves", "a reader gets R only when no writer waits", "master/acquire.go",
		"		l.acquireR(q, m)\n", "		if l.settled(q, m.Ino) {\nl.reply(q, l.attrReply(q.s, m.Ino))\n}\n"}, sharing},
	{mutation{"share-listing-starves", "a listing starts again until no file has a writer", "master/handlers_mount.go",
		"	if q.arrived == 0 {\n", "	if true {\n"}, sharing},
	{mutation{"share-no-hold", "a file is handed over for each call", "internal/fileproto/recall.go",
		"	if held == nil {\n", "	if true {\n"}, holds},
	{mutation{"share-idle-hold", "a mount keeps a file that its programs do not use", "internal/fileproto/hold.go",
		"min(h.until, used+", "max(h.until, used+"}, holds},
}
