package main

var balanced = [][]string{quick("./master/placement", "Balance|Limits")}

// balanceMutations break rebalancing and its limits.
var balanceMutations = []aimed{
	{mutation{"balance-worse", "a move may put two copies on one host", "master/placement/balance_round.go",
		"return keeps && p.health", "return (keeps || p.seatOf(m.slot, i) < 0) && p.health"}, balanced},
	{mutation{"balance-late-reports", "a round follows the reports, not its own account",
		"master/placement/balance_round.go", "	r.account(m.from, b.target, o.Size)\n", "	_ = o\n"}, balanced},
	{mutation{"balance-before-repair", "chunks are moved while others are repaired", "master/placement/balance.go",
		" && !b.p.flow.urgent && !b.p.flow.urgentWork() {", " {"}, balanced},
}
