package state

import (
	"fmt"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/internal/security/exports"
)

// section is a part of an image. Freeze, Save and the Loader know the state only by its sections.
type section struct {
	name     string // on disk
	presence presence
	content
}

// presence says how the outline announces a section.
type presence uint8

const (
	// ifUsed is for every new section. An older version reads the image while that is empty, and else refuses it by name.
	ifUsed  presence = iota
	always           // also when it is empty
	byField          // a field of the outline counts it
	atEnd            // as ifUsed, but its blocks end the image
)

// content is the records of a section. paged, listOf and single make it of the usual kinds of data.
type content interface {
	// freeze is called on a shallow copy of the state, and keeps later changes of the original from showing there.
	freeze()
	len() uint32
	// saveBlocks hands all records to emit, which does not keep the bytes.
	saveBlocks(emit func(block []byte) error) error
	// loadBlock adds the records of a block behind the first that are there, and returns how many it had.
	loadBlock(block []byte, first uint32) (uint32, error)
}

// sectionsOf lists the sections in the order of an image.
func sectionsOf(s *State) (list []section) {
	add := func(p presence, name string, c content) { list = append(list, section{name, p, c}) }
	tables := func(p presence, tables ...named) {
		for _, t := range tables {
			add(p, t.name, paged{t.table})
		}
	}
	tables(always, withFree("inodes", &s.inodes, (*inodeRec).fields)...)
	tables(always, withFree("edges", &s.edges, (*edgeRec).fields)...)
	tables(always, withFree("links", &s.links, (*linkRec).fields)...)
	tables(always, withFree("dirs", &s.dirs, (*dirRec).fields)...)
	tables(always, withFree("tallies", &s.tallies, (*tallyRec).fields)...)
	tables(always, withFree("trees", &s.trees, (*tree).fields)...)
	tables(always, withFree("nodes", &s.nodes.slab, (*node).fields)...)
	tables(always, withFree("chunks", &s.chunks, (*chunkRec).fields)...)
	tables(always, withFree("details", &s.details, (*detailRec).fields)...)
	tables(always, withFree("traits", &s.traits, (*traitsRec).fields)...)
	tables(always, withFree("leases", &s.leases, (*leaseRec).fields)...)
	tables(always, withFree("xattrs", &s.xattrs, (*xattrRec).fields)...)
	for i := range s.blobs.shelves {
		h, name := &s.blobs.shelves[i], fmt.Sprint("blobs.", blobSizes[i])
		tables(always, named{name, &shelfTable{h}}, named{name + ".free", &stackTable{&h.free}})
	}
	tables(always, named{"index.names", &indexTable{&s.names}})
	tables(always, named{"index.xattrs", &indexTable{&s.owners}})
	tables(always, named{"index.traits", &indexTable{&s.kinds}})
	tables(ifUsed, named{tableFilled, &stackTable{&s.filled}})
	tables(ifUsed, named{tableQuotas, &quotaTable{&s.quotas}})
	tables(ifUsed, named{tableMaintained, &maintainedTable{&s.maintained}})
	add(ifUsed, tableLimits, single(&s.limits, (*Limits).Fields, func(l *Limits) bool { return *l == Limits{} }))
	add(ifUsed, tableLimits+".noreserve", switchOf(&s.reserveOff))
	add(ifUsed, tableTLS, switchOf(&s.tlsOnly))
	tables(ifUsed, withFree(tableSteps, &s.steps, (*stepsRec).fields)...)
	tables(ifUsed, withFree(tableAliases, &s.aliases, (*aliasRec).fields)...)
	tables(ifUsed, named{indexAliases, &indexTable{&s.sharers}})
	tables(ifUsed, s.trashV1.tables()...)
	tables(ifUsed, s.trash.tables()...)
	tables(ifUsed, s.stripes.tables()...)
	tables(ifUsed, s.mounts.tables()...)
	add(ifUsed, sectionSummaries, listOf(&s.mounts.summaries, (*Summary).Fields, func(a, b Summary) bool { return a.Session < b.Session }))
	add(ifUsed, sectionOutages, listOf(&s.mounts.outages.list, (*outage).Fields, outage.precedes))
	add(ifUsed, sectionOutages+".clock", single(&s.mounts.outages.clock, (*outageClock).fields, func(k *outageClock) bool { return k.now == 0 }))
	add(byField, sectionSessions, sessionRecords(s))
	add(ifUsed, "commands", listOf(&s.commands, commandFields, func(a, b *Command) bool { return a.Session <= b.Session }))
	add(byField, sectionServers, listOf(&s.servers, (*ServerInfo).Fields, func(a, b ServerInfo) bool { return a.ID < b.ID }))
	add(ifUsed, sectionTopology, listOf(&s.topology.records, (*TopologyRecord).Fields, TopologyRecord.precedes))
	add(ifUsed, sectionVoters, listOf(&s.voters, (*Voter).Fields, nil))
	add(ifUsed, sectionAbsences, listOf(&s.absences, (*ServerAbsent).Fields, func(a, b ServerAbsent) bool { return a.ID < b.ID }))
	add(ifUsed, sectionStamps, s.stamps.records())
	add(ifUsed, sectionDisks, listOf(&s.disks, (*Disk).Fields, func(a, b Disk) bool { return compareDisks(a, b) < 0 }))
	add(ifUsed, sectionDrains, listOf(&s.drains, (*Drain).Fields, func(a, b Drain) bool { return compareDrains(a, b) < 0 }))
	add(atEnd, sectionEvents, listOf(&s.events, (*Event).Fields, func(a, b Event) bool { return a.Seq < b.Seq }))
	add(ifUsed, sectionClasses, classRecords(s))
	add(ifUsed, sectionKeys, single(&s.keys, keyFields, func(k **ClusterKeys) bool { return *k == nil }))
	add(ifUsed, sectionTerms, single(&s.terms, (*termTable).imageFields, (*termTable).zero))
	add(ifUsed, sectionCredentials, listOf(&s.credentials.list, credentialFields, func(a, b *Credential) bool { return a.Name < b.Name }))
	add(ifUsed, sectionRates, rateRecords(s))
	add(ifUsed, sectionRetiredKeys, listOf(&s.credentials.retired, (*RetiredKey).Fields, nil))
	add(ifUsed, sectionConfined, confinementRecords(s))
	add(ifUsed, sectionExports, listOf(&s.credentials.exports, (*exports.Line).Fields, nil))
	add(ifUsed, sectionSnaps, listOf(&s.snaps.list, (*snapRec).fields, func(a, b snapRec) bool { return a.ID < b.ID }))
	add(ifUsed, sectionSnaps+".head", single(&s.snaps.snapHead, (*snapHead).fields, func(h *snapHead) bool { return h.last == 0 }))
	add(ifUsed, sectionSnaps+".roots", s.snaps.rootRecords())
	tables(ifUsed, withFree(sectionSnaps+".versions", &s.snaps.versions, (*versionRec).fields)...)
	add(ifUsed, sectionSnaps+".upgraded", switchOf(&s.snaps.upgraded))
	add(ifUsed, sectionSnaps+".cutoffs", listOf(&s.snaps.cutoffs, (*cutoff).fields, func(a, b cutoff) bool { return a.grant < b.grant }))
	tables(ifUsed, named{sectionSnaps + ".tenants", &s.snaps.tenants})
	tables(ifUsed, named{sectionSnaps + ".quotas", &quotaTable{&s.snaps.quotas}})
	add(ifUsed, "mirrors", s.snaps.mirrorRecords())
	add(ifUsed, "mirrors.shown", listOf(&s.snaps.submirrors, (*Submirror).fields, func(a, b Submirror) bool { return a.In <= b.In }))
	add(byField, sectionOrphans, orphanBlocks{s})
	return list
}

// switchOf is a section that has one record while a switch is on.
func switchOf(on *bool) content {
	return single(on, func(on *bool, c *codec.Codec) { c.Bool(on) }, func(on *bool) bool { return !*on })
}

// withFree is a slab and the stack of its free slots.
func withFree[T any](name string, s *slab[T], fields func(*T, *codec.Codec)) []named {
	return []named{{name, slabOf(s, fields)}, {name + ".free", &stackTable{&s.free}}}
}
