package main

// stripes is the simulation of clusters with erasure codes.
var stripes = [][]string{{"./test/sim/data", "-run", "^TestSeeds$/stripes"}}

// stripeMutations break erasure coding.
var stripeMutations = []aimed{
	{mutation{"ec-hole-before-hide", "a punch makes a hole in the overlay, and the stripe is not hidden",
		"client/writeback/send.go", "w.hide((*[]*Extent)(&w.dirty)); s.Do != Rest", "w.hide(new([]*Extent)); s.Do != Rest"},
		stripes},
	{mutation{"ec-edges-hidden", "a punch hides all of the units that it touches", "client/writeback/punch.go",
		"pieces != nil {", "pieces != nil && false {"}, stripes},
	{mutation{"ec-seal-failed-part", "a mount seals a stripe of which a part is not durable",
		"client/writeback/coding.go", "if failure != nil {", "if failure != nil && false {"}, stripes},
	{mutation{"ec-sync-before-seal", "fsync returns, and the size is committed, before the seal",
		"client/writeback/file.go", " || slices.ContainsFunc(w.coding.frozen, older)", ""},
		named("./client/writeback", "TestCodedBytesAreDurableOnlyWhenSealed")},
	{mutation{"ec-mount-sums", "a mount enters the checksums of its stripe by their place in the part",
		"client/writeback/encoder.go", "g.Origin(part, at+uint32(i)*chunk.Block), sum", "at+uint32(i)*chunk.Block, sum"},
		stripes},
	{mutation{"ec-cut-comes-back", "what was cut off a stripe shows again after the next write",
		"master/state/apply_stripe.go", "	t.cut(slot, t.s.detailOf(slot).valid)\n", ""}, stripes},
	{mutation{"ec-unwritten-frees", "a lease that ends without an overlay frees the chunk with its stripe",
		"master/state/apply_stripe.go", "	if t.find(slot) == 0 {\n", "	if true {\n"}, stripes},
	{mutation{"ec-shared-parts-freed", "parts are deleted while another chunk has them", "master/state/stripe_table.go",
		"t.s.chunks.mut(part).owner = ^d.next\n",
		"t.s.chunks.mut(part).owner = ^d.next\n" +
			"r.Effects.Freed = append(r.Effects.Freed, ChunkRef{t.s.chunks.at(part).number(part), 1})\n"}, stripes},
	{mutation{"ec-clone-unhidden", "the clone of a chunk shows the units that were punched",
		"master/state/stripe_table.go", "	t.setHidden(rec, t.hidden(old))\n", ""}, stripes},
	{mutation{"ec-switch-after-write", "a conversion counts though the chunk was written meanwhile",
		"master/internal/chunks/converter.go",
		"			if !c.unchanged(job, &was) {\n				return nil, errAbandoned\n			}\n			if job.switching",
		"			is, _ := c.host.State().Chunk(was.ID)\n			was.Version = is.Version\n			if job.switching"}, stripes},
	{mutation{"ec-strays-stay", "the numbers that an earlier leader has reserved are never dropped",
		"master/internal/chunks/reservations.go", "ScanStep); n > 0 {", "ScanStep); n < 0 {"}, stripes},
	{mutation{"ec-parts-together", "the parts of a new stripe are placed without regard to each other",
		"master/placement/part_search.go", "if q.held = append(q.held, sp.site); q.executor", "if q.executor"}, stripes},
	{mutation{"ec-parts-unsynced", "a chunkserver answers before the parts on others are durable",
		"internal/chunkd/recode/output.go", "error { return w.target.Commit() })",
		"error {\nif w.index > 0 {\nreturn nil\n}\nreturn w.target.Commit()\n})"}, stripes},
	{mutation{"ec-fold-without-overlay", "a fold passes over the overlay", "internal/chunkd/recode/content.go",
		"	if !loc.Bare {\n", "	if loc.Stripe == nil {\n"}, stripes},
	{mutation{"ec-read-without-overlay", "a read passes over the overlay", "internal/readplan/plan.go",
		"case loc.Bare || p.asked.empty():", "case true:"}, stripes},
	{mutation{"ec-decoded-unchecked", "a degraded read does not check what it has decoded", "internal/readplan/decode.go",
		"if !sources.has(i) && !p.g.Check(", "if false && !p.g.Check("},
		scenario("TestDegradedReadMeetsWrongParity")},
}
