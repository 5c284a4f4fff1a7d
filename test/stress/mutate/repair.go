package main

var (
	repairPlan   = [][]string{{"./master/placement", "-run", "LimitsOfRepair|Batch|EndangeredChunks"}}
	repairOrders = [][]string{{"./master/internal/chunks", "-run", "Batch|DoesNotWait"}}
	repairStore  = [][]string{{"./segment", "-run", "PowerCutInBatch|SmallCopiesShare"}}
)

// repairMutations break the batches of repair.
var repairMutations = []aimed{
	{mutation{"place-batch-unlike", "a chunk joins the batch of chunks that other servers have",
		"master/placement/flow.go", "p.layout.alike(*p.table.copyAt(s, i))", "copyRef{}"}, repairPlan},
	{mutation{"place-batch-urgent", "chunks with two copies take the capacity of those with one",
		"master/placement/flow.go", "case f.urgent:", "case false:"}, repairPlan},
	{mutation{"place-batch-result", "a chunk counts as copied if the first of its batch is",
		"master/internal/chunks/replicator.go", "code = reply.Codes[i]", "code = reply.Codes[0]"}, repairOrders},
	{mutation{"place-batch-release", "a chunkserver of a release gets batches", "master/placement/flow.go",
		" && target.info.Batches &&", " &&"}, repairOrders},
	{mutation{"place-batch-newer", "a copy replaces a newer replica", "internal/chunkd/replica/replicate.go",
		"info.Version > m.Version", "info.Version > m.Version+1"}, rules},
	{mutation{"place-batch-durable", "a batch is acknowledged before it is durable", "segment/repair.go",
		"errs[i] = t.Wait()", "_ = t"}, repairStore},
}
