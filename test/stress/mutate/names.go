package main

const (
	cachedNames  = "internal/mount/dircache/dir.go"
	installNames = "internal/mount/dircache/install.go"
)

// nameMutations are faults of a mount's cache of names.
var nameMutations = []aimed{
	{mutation{"names-own-change-lapsed", "a mount misses its own change of a name after its lease has run out", installNames,
		"\td.set(e)\n\treturn true", "\tif d.usable() {\n\t\td.set(e)\n\t}\n\treturn true"}, scenario("TestOwnChangeAfterTheLease")},
	{mutation{"names-own-attr-lapsed", "a mount misses its own change of attributes after its lease has run out",
		"internal/mount/fileproto/rights.go", "(f.caps.May(inode.R) || f.Ahead())", "(f.Can(inode.R) || f.Ahead())"},
		scenario("TestOwnChangeAfterTheLease")},
	{mutation{"names-overlay-dropped", "queued operations are forgotten with the master's names", cachedNames,
		"d.layer = layer{}", "d.layer, d.overlay = layer{}, nil"}, scenario("TestSeriesAfterARefusedOperation")},
	{mutation{"names-unlocked", "a change is answered from the cache while another of the name waits for the master",
		cachedNames, `if name != "" && slices.Contains(d.locked, name) {`, "if false {"}, scenario("TestWComesDuringAChange")},
	{mutation{"names-repeated-reply", "the repeated reply to a change is taken for the present state", installNames,
		"good = good && !resent &&", "good = good &&"}, scenario("TestRepeatedReplyIsOutdated")},
	{mutation{"names-listing-lacks-queued", "a listing lacks the names of queued operations", "internal/mount/dircache/listing.go",
		"case cookie == 0 && len(d.overlay) > 0, ok", "case ok"}, scenario("TestListingFollowsOwnChanges")},
	{mutation{"names-renamed-unlisted", "a listing loses a renamed entry", "internal/mount/dircache/listing.go",
		" || l.blocks[b][i].Name != name", ""}, scenario("TestListingFollowsOwnChanges")},
	{mutation{"names-listing-gap", "pages with a gap between them count as a whole listing", installNames,
		" && position(after) >= l.floor", ""}, scenario("TestListingWithAGap")},
	{mutation{"names-silent-keeps-d", "a mount that has missed the revocation of a name keeps D",
		"master/internal/grants/revoke.go", "r.Keep&^inode.D)", "r.Keep)"}, scenario("TestRevokedNameOfASilentMount")},
	{mutation{"names-revocation-ended", "a change goes on when a mount that has missed its revocation reconnects",
		"master/internal/grants/claims.go", " || m.table.RevokingNames(id)", ""}, scenario("TestRevokedNameAcrossConnections")},
	{mutation{"names-overtaking-cached", "a mount caches its change of a name that another mount is about to change",
		"master/handlers_mount_names.go", "held &^= inode.D", "held &^= 0"}, scenario("TestChangeOvertakesARemoval")},
	{mutation{"names-w-of-lost-history", "a directory under W keeps the names of a lost history", "master/versions.go",
		" || l.attr(h.Ino).Kind != inode.File", ""}, scenario("TestNamesOfALostHistory")},
	{mutation{"names-any-version", "kept names come back whatever the directory's version is", "internal/mount/dircache/inactive.go",
		" && c.version.Matches(v)", ""}, scenario("TestKeptNamesAreOutdated")},
	{mutation{"names-version-of-creates", "only new names change the version of a directory", "master/state/version.go",
		"f.add(d.sum, d.next, uint64(n.ctime))", "f.add(d.next)"}, scenario("TestKeptNamesAreOutdated")},
}
