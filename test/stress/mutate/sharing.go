package main

var (
	sharing = [][]string{{"./test/sim/data", "-run", "^TestSeeds$/sharing"}}
	holds   = [][]string{{"./test/sim/data", "-run", "^TestHold"}}

	parallel = [][]string{{"./test/sim/data", "-run", "^TestSeeds$/parallel"}}
	scripted = [][]string{{"./test/sim/data", "-run", "^TestWritersRunInParallel$|^TestSharerRegainsW$|^TestSilentSharer|^TestHandOver"}}
)

// sharingMutations break what lets the calls of contending mounts end, and end soon.
var sharingMutations = []aimed{
	{mutation{"share-reader-starves", "a reader gets R only when no writer waits", "master/acquire.go",
		"		l.acquireR(q, m)\n", "		if l.settled(q, m.Ino) {\nl.reply(q, l.attrReply(q.s, m.Ino))\n}\n"}, sharing},
	{mutation{"share-listing-starves", "a listing starts again until no file has a writer", "master/handlers_mount.go",
		"	if q.arrived == 0 {\n", "	if true {\n"}, sharing},
	{mutation{"share-no-hold", "a file is handed over for each call", "internal/mount/fileproto/recall.go",
		"	if held == nil {\n", "	if true {\n"}, holds},
	{mutation{"share-idle-hold", "a mount keeps a file that its programs do not use", "internal/mount/fileproto/hold.go",
		"h.End() - now", "h.Limit() - now"}, holds},

	{mutation{"shared-commit-cuts", "a writer's Commit takes back what others have added", "master/state/shared_commit.go",
		"max(f.Size, n.size), max(f.Mtime, n.mtime)", "f.Size, max(f.Mtime, n.mtime)"}, parallel},
	{mutation{"shared-chunk-not-revoked", "a chunk is granted while another mount has it", "master/internal/grants/shared.go",
		"k.owner == nil || k.owner.id == next.session:", "true:"}, parallel},
	{mutation{"shared-chunk-not-delivered", "a mount hands a chunk over with unwritten data", "internal/mount/fileproto/share.go",
		"	f.deliverChunk(index)\n", ""}, parallel},
	{mutation{"shared-pages-stay", "the kernel keeps the pages of a chunk that is handed over", "internal/mount/fileproto/share.go",
		"	f.m.Host.InvalidateChunk(f, index)\n", ""}, parallel},
	{mutation{"shared-locks-forgotten", "a new leader grants chunks that mounts still have", "master/internal/grants/claims.go",
		"m.shared[h.Ino] = nil", "m.shared[h.Ino] = &chunkLocks{at: map[uint32]*chunkLock{}}"}, parallel},
	{mutation{"shared-stat-of-one", "stat shows the size of whichever writer is last", "master/internal/glimpse/glimpse.go",
		"a.Size, a.Blocks = max(a.Size, min(g.Size, inode.SizeMax)),", "a.Size, a.Blocks = min(g.Size, inode.SizeMax),"}, parallel},
	{mutation{"shared-regain-cuts", "a mount that regains W commits the size that it has written to", "internal/mount/fileproto/regain.go",
		"		*f.attr = merged(*f.attr, a)\n", ""}, scripted},
	{mutation{"shared-regain-blind", "a mount that was cut off overwrites what others have written since", "master/internal/grants/shared.go",
		"seized && left == (wire.Note{Size: a.Size, Mtime: a.Mtime})", "seized && left.Size == a.Size"}, scripted},
	{mutation{"shared-size-of-unsent", "a hand-over commits a size above bytes that were not sent", "client/writeback/commit.go",
		" || how == CommitYielded {", " {"}, scripted},
	{mutation{"shared-no-pipeline", "interleaved writers get only short time slices in one chunk", "internal/mount/fileproto/share.go",
		"min(earned, patience)", "0*earned"}, scripted},
}
