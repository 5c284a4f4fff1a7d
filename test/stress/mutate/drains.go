package main

var drained = [][]string{quick("./master/internal/chunks", "Drain")}

// drainMutations have the master say "can be removed" too early, or forget that it has said so.
var drainMutations = []aimed{
	{mutation{"drain-no-poll", "a drain ends without asking for copies that are not reported yet",
		"master/internal/chunks/drain_check.go", "case f.decisive:", "case true:"}, drained},
	{mutation{"drain-old-lease", "a lease of an earlier leader does not hold up a drain",
		"master/internal/chunks/drain_check.go", "LeaseSet(k.ID)) > 0 {", "LeaseSet(k.ID)) >= 0 {"}, drained},
	{mutation{"drain-failed-disk", "a chunkserver is removable though a disk of it is away",
		"master/internal/chunks/drain_check.go", "if c.drains.lacking(d) != nil {", "if false {"}, drained},
	{mutation{"drain-unconfirmed", "a disk is removable though its chunkserver may still put chunks there",
		"master/internal/chunks/drain_check.go", "k != nil && k.Draining &&", "k != nil &&"}, drained},
	{mutation{"drain-remnant", "a damaged last copy does not hold up a drain", "master/placement/holdings.go",
		"case !current && out.Others == 0:", "case false:"}, drained},
	{mutation{"drain-stays-ended", "a drained chunkserver that comes back with needed copies stays removable",
		"master/internal/chunks/drain_check.go", "c.drains.conclude(d, false)", "_ = d"}, drained},
	{mutation{"drain-unawaited", "the master does not wait for a chunkserver whose drain has not ended",
		"master/internal/chunks/servers.go", "return t.drained[s.ID] &&", "return t.draining[s.ID] &&"}, drained},
	{mutation{"drain-no-space", "a writer gets ENOSPC while only chunkservers that drain are connected",
		"master/internal/chunks/servers.go", ">= copies && t.away() == 0)", ">= copies)"}, drained},
}
