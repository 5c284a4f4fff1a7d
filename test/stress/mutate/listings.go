package main

const (
	outdatedNames = "internal/mount/dircache/outdated.go"
	differences   = "master/differences.go"
)

var listingSeeds = named("./test/sim/data", "TestSeeds$/^listings")

// listingMutations break the differences that bring a mount's listing up to date.
var listingMutations = []aimed{
	{mutation{"listing-difference-lost", "a mount takes its listing for current without the difference", outdatedNames,
		"\td.listAll(diff.Names)\n", ""}, listingSeeds},
	{mutation{"listing-difference-doubled", "a mount applies a difference once more after the next one", outdatedNames,
		"\td.listAll(diff.Names)\n", `	d.listAll(diff.Names)
	type remembering struct {
		Host
		names []wire.NameEntry
	}
	if h, ok := d.host.(remembering); ok {
		d.host = h.Host
		d.listAll(h.names)
	}
	d.host = remembering{d.host, diff.Names}
`}, listingSeeds},
	{mutation{"listing-change-lost", "a difference lacks one name", differences,
		"\tdiff := &wire.Difference{Lost: !known,", "\tnames = names[min(1, len(names)/3):]\n\tdiff := &wire.Difference{Lost: !known,"},
		listingSeeds},
	{mutation{"listing-overflow-ignored", "a log that has overflowed counts as one without changes", differences,
		"Lost: !known,", "Lost: !known && false,"}, listingSeeds},
	{mutation{"listing-beside-change", "a difference is sent while a change is in progress that has revoked its name", differences,
		" && !l.conflicts.MarkedByOthers(dir, s.id)", ""}, listingSeeds},
	{mutation{"listing-own-change-lost", "an outdated listing has the version after an own change that it lacks", installNames,
		"defer d.setVersion(", "d.setVersion(call+1, r.version, resent)\n\t\tdefer d.setVersion("},
		named("./internal/mount/dircache", "TestOwnChangeOutdatesTheListing")},
}
