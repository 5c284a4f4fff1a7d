package main

var indexTests = [][]string{
	quick("./segment", "TestMap|TestStart|TestSpare|TestChanged|TestMigration|TestCheckpoint|TestSmallCache"),
	{"./segment/internal/blobs"},
	quick("./segment", "TestCrash|TestStorm"),
}

// indexMutations break the cache of the store's index, its checkpoints, and what a start believes.
var indexMutations = []aimed{
	{mutation{"index-evict-dirty", "a map that has changed is evicted", "segment/cache.go",
		"c.dirty.add(n) && c.clean.remove(n) {", "c.dirty.add(n) && false {"}, indexTests},
	{mutation{"index-evict-pinned", "a map is evicted under a write that waits", "segment/cache.go",
		"r.flags&recUsed != 0 || c.pins[r.id] > 0 {", "r.flags&recUsed != 0 {"}, indexTests},
	{mutation{"index-map-crc", "the checksum of a map is not looked at", "segment/internal/blobs/blobs.go",
		"== f.sum(p, key, b[sumSize:]) {", "== f.sum(p, key, b[sumSize:]) || true {"}, indexTests},
	{mutation{"index-map-unsynced", "a checkpoint counts before its maps are durable", "segment/checkpoint.go",
		"errors.Join(c.maps.Sync(), w.flush())", "errors.Join(c.maps.Flush(), w.flush())"}, indexTests},
	{mutation{"index-victim-unannounced", "a segment is emptied that a start will not look at", "segment/clean.go",
		"{ return g.announced })", "{ return g.announced || !g.evict })"}, indexTests},
	{mutation{"index-spare-unannounced", "a segment is written that a start will not look at", "segment/spare.go",
		"err := s.announceSegments(list)", "err := s.announceSegments(nil)"}, indexTests},
	{mutation{"index-changes-dropped", "what a failed checkpoint was to save is not saved by the next", "segment/checkpoint.go",
		"\t\tx.keepChanges(&a.changes)\n", ""}, indexTests},
	{mutation{"index-older-superblock", "a superblock is believed although a newer one may be lost", "segment/super.go",
		"valid != [2]bool{true, true} {", "valid == [2]bool{} {"}, indexTests},
	{mutation{"index-owner-uncounted", "a start does not count the chunk that a clone has its bytes from", "segment/reshare.go",
		"o != nil && sums != nil {", "o != nil && false {"}, indexTests},
	{mutation{"index-rebuild-hidden", "a map is made again with entries that do not count", "segment/rebuild.go",
		"if !r.counts(&p.entry) {", "if false {"}, indexTests},
	{mutation{"index-never-compacted", "files of maps that are mostly dead stay", "segment/checkpoint.go",
		"sparse := x.files.Sparse(compactMost)", "sparse := x.files.Sparse(0)"}, indexTests},
}
