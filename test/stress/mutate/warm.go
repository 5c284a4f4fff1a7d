package main

const (
	unlisted  = "master/internal/grants/unlisted.go"
	summaries = "master/internal/grants/summary.go"
)

var (
	warm    = [][]string{{"./test/sim/data", "-run", "^TestSeeds$/warm"}}
	missing = [][]string{{"./master", "-run", "^TestMissingMount|^TestScanCosts|^TestUnlisted"}}
)

// warmMutations break what a new leader knows of caches and of mounts that do not come, and how caches go back.
var warmMutations = []aimed{
	{mutation{"warm-filter-ignored", "a new leader revokes nothing that a mount has not named", unlisted,
		"		case !s.filterHas(ino),", "		case true,"}, warm},
	{mutation{"warm-summary-hides-cache", "a new leader does not believe the filter of a mount that has come", summaries,
		"&cacheRights != 0 || u.cached.Has(ino)\n", "&cacheRights != 0\n"}, [][]string{{"./master", "-run", "^TestFalsePositive"}}},
	{mutation{"warm-list-ignored", "a filter ends without its list", unlisted,
		"			m.enter(w, s, ino)\n", ""}, warm},
	{mutation{"warm-filter-after-expiry", "a mount keeps a cache that no filter has protected", "master/sessions.go",
		"unlocked, l.caps.KeepsCached(s.id)", "unlocked, len(m.Cached) > 0"}, missing},
	{mutation{"warm-backlog-unseen", "a lock is granted while a claim of it is postponed", "master/locks/locks.go",
		"	t.settleFile(k.ino)\n", ""}, [][]string{{"./master/locks", "-run", "^TestPostponed"}}},

	{mutation{"warm-summary-not-widened", "a grant is missing from the summary", "master/internal/grants/grant.go",
		"if m.cover(s, ino, got); got", "if got"}, warm},
	{mutation{"warm-summary-late", "a mount hears of a grant before the changelog has it", "master/replies.go",
		"case q.s.summary.entries > 0:", "case false:"}, [][]string{{"./master", "-run", "^TestGrantWaitsForSummary"}}},
	{mutation{"warm-summary-lacks-made", "a summary lacks the files that its session has made", "master/state/apply_names.go",
		"	s.mounts.summaries.widen(e.Session,", "	s.mounts.summaries.widen(0,"}, missing},
	{mutation{"warm-no-presumed-w", "a new leader serves what a missing mount writes", summaries,
		"if r = m.presumedW(s, ino, r); r&inode.W != 0 {", "if false {"}, warm},
	{mutation{"warm-no-presumed-r", "a new leader changes what a missing mount has cached", summaries,
		"m.setFilters(s, listed, u.cached)", "m.setFilters(s, listed)"}, warm},
	{mutation{"warm-no-presumed-lock", "a new leader grants the lock of a missing mount", "master/handlers_mount_lock.go",
		"		l.awaitMissingLocks(w, m.Ino)\n", ""}, missing},
	{mutation{"warm-presumes-unknown", "a new leader does not wait for a mount that may write anywhere", "master/grace.go",
		"l.caps.MayWriteAny(s.id) {", "false {"}, warm},

	{mutation{"warm-return-untold", "R goes back unasked, and the kernel keeps the attributes", "internal/mount/fileproto/return.go",
		"	m.Host.Invalidate(notified)\n", "	_ = notified\n"}, named("./client", "TestEvictedGoBack")},
	{mutation{"warm-return-keeps-r", "a mount goes on using the R that it has given back", "internal/mount/fileproto/return.go",
		"		it.Node.caps.Surrender(it.Revocation)\n", ""}, [][]string{{"./client", "-run", "^TestIdleCacheGoesBack"}}},
	{mutation{"warm-no-budget", "listings are granted R beyond the budget", "master/internal/grants/vetoes.go",
		"want&inode.W == 0 && m.overBudget(s, ino) {", "m.overBudget(s, ino) && false {"},
		[][]string{{"./master/internal/grants", "-run", "^TestScanStaysInBudget"}}},
}
