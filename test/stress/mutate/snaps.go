package main

var (
	snapModel  = [][]string{quick("./master/state", "TestSnapsAtRandom")}
	snapChunks = [][]string{quick("./master/internal/chunks", "UnderSnap")}
)

// snapMutations break what keeps read-only snapshots as they were, and their cost that of the changes.
var snapMutations = []aimed{
	{mutation{"snap-exchange", "an exchange saves only one of its names", "master/state/names.go",
		"\tSnapsOf(s).keepName(b)\n", ""}, snapModel},
	{mutation{"snap-link", "a new hard link shows in snapshots", "master/state/names.go",
		"\tSnapsOf(s).save(child)\n", ""}, snapModel},
	{mutation{"snap-truncate", "a truncation cuts the chunk of a snapshot", "master/state/chunks.go",
		"\t\tSnapsOf(s).keepChunk(slot)\n\t\ts.setValid", "\t\ts.setValid"}, snapModel},
	{mutation{"snap-hole", "a chunk that is shared into a hole shows in snapshots", "master/state/ops_shared.go",
		"\tSnapsOf(s).keepHole(to, at)\n", ""}, snapModel},
	{mutation{"snap-lease", "a chunk of a snapshot is leased", "master/state/apply_chunk.go",
		"s.shares(c) || SnapsOf(s).wants(c)", "s.shares(c)"}, snapModel},
	{mutation{"snap-atime", "an atime saves its inode", "master/state/inodes.go",
		"n.ctime != a.Ctime {", "n.ctime != a.Ctime || n.atime != a.Atime {"}, snapModel},
	{mutation{"snap-reap-name", "a name goes with a version from which an older one inherits it", "master/state/snap_reap.go",
		"if inherited(entry.key) {", "if false {"}, snapModel},
	{mutation{"snap-reap-chunk", "so does a chunk", "master/state/snap_reap.go",
		"case inherited(entry.key):", "case false:"}, snapModel},
	{mutation{"snap-reap-slot", "the slot of a removed inode outlives its last version", "master/state/snap_reap.go",
		"\t\ts.freeInodeSlot(v.origin)\n", ""}, snapModel},
	{mutation{"snap-reach", "a file that was cut later loses chunks when a snapshot in between goes", "master/state/snap_version.go",
		"case n.kind() == inode.File:", "case n.kind() == inode.File && l[0].version == 0:"}, snapModel},
	{mutation{"snap-within", "a directory sees the snapshots of a root that was moved into it", "master/state/snap_read.go",
		"slices.Contains(snap.above, top) && ", ""}, snapModel},
	{mutation{"snap-diff-link", "a diff misses hard links in a directory that was moved in", "master/state/snap_diff.go",
		"(r.has(other) || !d.has(other, child))", "!d.has(other, child)"}, snapModel},
	{mutation{"snap-space", "chunks count as freed that an older snapshot inherits", "master/state/snap_space.go",
		"version == 0 || !t.inherits(version, key) {", "true {"}, [][]string{quick("./master/state", "TestInheritedChunk")}},
	{mutation{"snap-coded", "each saved version of a chunk gets a stripe", "master/internal/chunks/form.go",
		"f.saved && !k.Coded {", "false {"}, snapChunks},
	{mutation{"snap-folded", "small overlays are folded while snapshots keep the stripe", "master/internal/chunks/form.go",
		"snaps.ShareParts(k.ID)", "false"}, snapChunks},
}
