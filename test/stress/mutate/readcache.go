package main

// cacheMutations are faults of the chunkserver's read cache.
var cacheMutations = []aimed{
	{mutation{"readcache-tail", "the cache takes the place of a frame that is in flight", "segment/readahead.go",
		"p.g.durableEnd()", "p.g.segSize"}, named("./segment", "TestCachedTail")},
	{mutation{"readcache-incarnation", "a segment finds the blocks of its earlier incarnation", "segment/readshared.go",
		", Incarnation: g.incarnation", ""}, named("./segment", "TestCacheKeys")},
	{mutation{"readcache-keeps-wrong", "a block that fails its checksum stays cached", "segment/read.go",
		"p.reread = true", "p.reread = false"}, named("./segment", "TestFlippedBitInTheCache")},
	{mutation{"readcache-hides-damage", "a check of the medium reads the cache", "segment/readshared.go",
		"if r.medium {", "if false {"}, named("./segment", "TestCacheHidesNoDamage")},
	{mutation{"readcache-widens", "a small read meets its neighbour's bad sector each time", "segment/readshared.go",
		"s.sched.ticks + narrowTicks", "0"}, named("./segment", "TestBadSectorCostsItsNeighbourOnce")},
	{mutation{"readcache-scan", "a scan that reads a block in pieces makes it hot", "internal/chunkd/blockcache/shard.go",
		"e.read&sectors != 0", "e.read != 0"}, named("./internal/chunkd/blockcache", "TestHotSetBesideScan")},
	{mutation{"ssdcache-scan", "the SSD takes a block at its first read", "internal/chunkd/ssdcache/cache.go",
		"why == offered && !c.policy.seen(k)", "false"}, named("./internal/chunkd/ssdcache", "TestScanWritesNothing")},
	{mutation{"ssdcache-hides-damage", "a check of the medium reads the SSD", "segment/readssd.go",
		"!r.medium && ", ""}, named("./segment", "TestSSDHidesNoDamage")},
	{mutation{"ssdcache-hides-map", "the scrubber reads a map from the SSD", "segment/scrub.go",
		"s.loadThrough(nil, id)", "s.load(id)"}, named("./segment", "TestMapsComeFromTheSSD")},
}
