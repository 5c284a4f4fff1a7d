package placement

// reportLag is how long a copy may take to show in its target's free space.
const reportLag = 2 * second

// repairReserve keeps repair from using the last free space of the cluster. It is one sum for all servers: a limit for
// each would send copies to worse places when the best have reached it.
type repairReserve struct {
	free, keep uint64
	ordered    [2]uint64 // bytes of repairs since the time turned, and in the reportLag before
	turned     int64
	withheld   bool // a repair waits for a sweep
	critical   bool // one of those is of a critical chunk
	waived     bool // a writer waits for the chunk that is being considered
}

// KeepFree has repair leave so many of the free bytes of the cluster unused; 0: it may use all.
func (b Background) KeepFree(now int64, keep, free uint64) {
	r := &b.p.flow.reserve
	if r.keep, r.free = keep, free; now-r.turned >= reportLag {
		r.ordered, r.turned = [2]uint64{0, r.ordered[0]}, now
	}
	if r.withheld && (keep == 0 || r.leaves(r.floor(r.critical)+keep/16)) { // not a sweep for each file that is removed
		r.withheld, r.critical = keep > 0 && !r.leaves(keep+keep/16), false
		b.p.startSweep()
	}
}

// Withheld reports whether KeepFree keeps a chunk from its repair.
func (b Background) Withheld() bool { return b.p.flow.reserve.withheld }

// Unreported is how many bytes of recent repairs the free space may not show yet; 0 while KeepFree keeps nothing.
func (b Background) Unreported() uint64 {
	if r := &b.p.flow.reserve; r.keep > 0 {
		return r.ordered[0] + r.ordered[1]
	}
	return 0
}

func (r *repairReserve) leaves(bytes uint64) bool { return r.free > bytes+r.ordered[0]+r.ordered[1] }

// spend notes the bytes of an order.
func (r *repairReserve) spend(reason Reason, bytes uint64) {
	if reason == ForRepair {
		r.ordered[0] += bytes
	}
}

// floor is what a repair must leave free. A critical chunk has lost several copies or parts and can lose no more: it may
// use half of the reserve.
func (r *repairReserve) floor(critical bool) uint64 {
	if critical {
		return r.keep / 2
	}
	return r.keep
}

// allows reports whether a repair may take more space.
func (r *repairReserve) allows(critical bool) bool {
	return r.keep == 0 || r.waived || r.leaves(r.floor(critical))
}

// withhold notes a repair that was not allowed.
func (r *repairReserve) withhold(critical bool) {
	r.withheld, r.critical = true, r.critical || critical
}
