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
	{mutation{"readcache-scan", "a scan that reads a block in pieces makes it hot", "internal/blockcache/shard.go",
		"e.read&sectors != 0", "e.read != 0"}, named("./internal/blockcache", "TestHotSetBesideScan")},
}
