package main

// moveMutations break drains, moves and changes of class. Only the simulation of whole clusters may notice them.
var moveMutations = []aimed{
	{mutation{"sim-source-first", "the source of a move is deleted before the new copy is durable", "segment/repair.go",
		"errs[i] = t.Wait()", "_ = t"}, data},
	{mutation{"sim-failed-copy", "a copy that has failed counts, and the source is deleted",
		"master/internal/chunks/replicator.go", "code = reply.Codes[i]", "code = status.OK"}, data},
	{mutation{"sim-drain-early", "a chunkserver can be removed while it has copies that are needed",
		"master/placement/holdings.go", "out.Bond = Current", "out.Bond = Unbound"}, data},
	{mutation{"sim-drain-leased", "a chunkserver can be removed while mounts write to it",
		"master/placement/holdings.go", "c.has(refLease)):\n\t\tout.Bond = Leased", "c.has(refLease)):"}, data},
	{mutation{"sim-class-stays", "chunks stay where they are when the rule of their class changes",
		"master/internal/chunks/classes.go", "r.replicas.plan.Reclassify()", "_ = r"}, data},
	{mutation{"sim-undrain", "a chunkserver whose drain is cancelled gets no copies again",
		"master/placement/layout.go", "if l.draining[id] == on {", "if l.draining[id] == on || !on {"}, data},
}
