package main

var (
	passes     = [][]string{{"./test/sim/data", "-run", "^TestPass"}}
	passChecks = [][]string{{"./master/internal/chunks", "-run", "^TestMayPass$|^TestPassed"}}
)

// passMutations break the hand-over of a chunk by its owner's Commit.
var passMutations = []aimed{
	{mutation{"handover-with-pages", "a Commit passes a chunk on while the kernel has its pages", "internal/mount/fileproto/share.go",
		"		d.Chunk(index).PushLast()\n", "		k.dropped = true\nf.deliverChunk(index)\n"}, passes},
	{mutation{"handover-unasked", "the master takes any Commit for the answer to a revocation", "master/acquire_chunk.go",
		"slices.Contains(f.Yielded, end.Index) &&", "(slices.Contains(f.Yielded, end.Index) || true) &&"}, passes},
	{mutation{"handover-late-answer", "the former owner's answer takes the chunk from the next", "master/internal/grants/shared.go",
		"if k.recall != recall {", "if false {"}, passes},
	{mutation{"handover-to-revoked", "a lease is left to a mount that is giving W back", "master/acquire_chunk.go",
		"case !p.Wanted() || ", "case "}, passes},
	{mutation{"handover-to-dead", "a lease is left to a mount without a connection", "master/acquire_chunk.go",
		"|| !r.reachable() || !l.chunks", "|| !l.chunks"}, passes},
	{mutation{"handover-lost-reply", "a new leader recovers a lease whose reply was lost", "master/acquire_chunk.go",
		"case r.logged() && ", "case false && "}, passes},
	{mutation{"handover-untrimmed", "a lease is passed on a chunk with bytes that do not count", "master/internal/chunks/leases_pass.go",
		" && k.Valid == chunk.Size", ""}, passChecks},
	{mutation{"handover-before-repair", "leases follow each other while a copy waits to be replaced", "master/internal/chunks/leases_pass.go",
		"sound && !wanted", "(sound || !wanted)"}, passChecks},
	{mutation{"handover-too-few-copies", "a passed lease is granted with too few copies", "master/internal/chunks/leases_pass.go",
		" && len(l.replicas.Valid(id)) >= l.writeQuorum(k.Ino)", ""}, passChecks},
	{mutation{"handover-idle-lease", "a mount overlooks the lease that has come with a chunk", "client/writeback/yield.go",
		"	f.Use(now, loc.Index).Lease(*loc)\n", ""}, passes},
	{mutation{"handover-resent", "a mount sends a chunk's bytes again after it has passed it on", "internal/mount/fileproto/regain.go",
		" && !f.share.undelivered", ""}, passes},
	{mutation{"handover-cuts-streams", "writers that do not pause get no time slices after a job in lockstep", "internal/sched/timeslice/burst.go",
		"wrong && b.wrong {", "false {"}, passes},
}
