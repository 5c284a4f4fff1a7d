package main

// spread are the tests of placement about hosts, ruled those about rules and drains, and located those of
// the master's knowledge of them.
var (
	spread  = [][]string{quick("./master/placement", "Golden|Host")}
	ruled   = [][]string{quick("./master/placement", "Drain|Modes|Disk|Rule")}
	located = [][]string{quick("./master/internal/chunks", "Host")}
)

// hostMutations break what keeps the copies of a chunk on different hosts.
var hostMutations = []aimed{
	{mutation{"place-host-new", "a new chunk is placed without regard to hosts", "master/placement/draw.go",
		"append(d.held, sp.site)", "append(d.held, site{server: sp.site.server})"},
		[][]string{{"./test/sim/data", "-run", "^TestMachines$"}}},
	{mutation{"place-host-repair", "a repair ignores hosts", "master/placement/lottery.go",
		"if sp.site.beside(held) == t.site {", "if true {"}, spread},
	{mutation{"place-host-excess", "the excess copy is that of the fullest server, on any host",
		"master/placement/rank.go",
		"r < best || r == best && weight > heaviest", "weight > heaviest || weights == nil && r < best"}, spread},
	{mutation{"place-host-late-delete", "a copy is deleted that has become the only one on a second host",
		"master/placement/target.go", "return c.state() == Valid && (vague", "return false && (vague"}, spread},
	{mutation{"place-host-hurry", "a host that has just gone is replaced at once by the one that is left",
		"master/placement/hosts.go", "return ds.up == 1 &&", "return false &&"}, spread},
	{mutation{"place-host-no-move", "copies that share a host stay there", "master/placement/chunks.go",
		"p.awaitMove(ref, s)", "s.place = placeNone"},
		[][]string{{"./test/sim/data", "-run", "^TestMachines$"}}},
	{mutation{"place-drain-target", "a server that drains gets new copies", "master/placement/index.go",
		"if g.draining || !srv.up {", "if !srv.up {"}, ruled},
	{mutation{"place-drain-early", "a copy that drains is deleted while the others share a host",
		"master/placement/plan.go", "if !excess || p.layout.policyIn(s).relies(v.held, goal) {", "if !excess {"}, ruled},
	{mutation{"place-drain-lease", "a lease leaves out a copy that drains and is needed", "master/placement/chunks.go",
		"(!p.layout.drains(c) || p.layout.needs(s, c))", "!p.layout.drains(c)"}, ruled},
	{mutation{"place-strict", "a strict rule takes any server", "master/placement/index.go",
		"!breaks || !pol.strict()", "!breaks || true"}, ruled},
	{mutation{"place-unknown-disk", "copies are deleted by a guess at their disks", "master/placement/policy.go",
		"best.vague = best.vague || other != first", "best.vague = false"}, ruled},
	{mutation{"place-host-refill", "a lease is refilled without regard to its other copies",
		"master/internal/chunks/placer.go",
		"Exclude: exclude, With: set}\n", "Exclude: exclude}\n"}, located},
	{mutation{"place-host-takeover", "a new leader does not know the hosts", "master/internal/chunks/takeover.go",
		"\tr.replicas.locator.update()\n", ""}, located},
	{mutation{"place-rack-split", "the chunkservers of one host are in different racks", "master/internal/chunks/hosts.go",
		"l.racks[at.host] = l.racks[at.host].or(", "l.racks[at.host] = choice{}.or("}, located},
	{mutation{"place-rack-unknown", "placement is not told the racks", "master/internal/chunks/hosts.go",
		"SetRack(s.id, at.rack.name)", `SetRack(s.id, "")`}, [][]string{quick("./master/internal/chunks", "KnowsSites")}},
	{mutation{"place-rack-file", "a new leader replaces the map of racks by its own file",
		"master/internal/chunks/topology_file.go", `> 0 && !hasMap &&`, `> 0 && (hasMap || true) &&`},
		[][]string{quick("./master/internal/chunks", "MapFile")}},
	{mutation{"place-rack-old-master", "racks are logged that an older master cannot read",
		"master/internal/chunks/topology.go", "t.host.MastersHave(wire.Topology)", "true"},
		[][]string{quick("./master/internal/chunks", "TopologyRefusals")}},
}
