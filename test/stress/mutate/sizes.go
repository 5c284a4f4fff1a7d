package main

const (
	sizeSteps = "fuse/internal/isize/answer.go"
	sizeWaits = "fuse/internal/cache/refresh.go"
)

func inModel(scenario string) [][]string {
	return [][]string{{"./fuse/internal/isize", "-run", "^TestScenarios$/^" + scenario + "$", "--orders=30"}}
}

// sizeMutations leave out a step or a time limit by which a mount keeps the kernel's size and mode right.
var sizeMutations = []aimed{
	{mutation{"size-drain-write", "a write raises the size under a reader of the dropped page", "fuse/internal/cache/size.go",
		"Span{from, to}); grows {", "Span{from, to}); grows && false {"}, inModel("DrainForWrite")},
	{mutation{"size-drain-stat", "stat does so", sizeSteps, "s.Undrained() > 0 && ", "false && "}, inModel("DrainForStat")},
	{mutation{"size-drop", "the size grows over pages that lack a write in work", sizeSteps,
		"s.mayLack(r) && ", "false && "}, inModel("Drop")},
	{mutation{"size-raise", "an answer is relied on to raise the size", sizeSteps,
		"	return Raise\n", "	return Answer\n"}, inModel("Raise")},
	{mutation{"size-lower", "a short READ is relied on to lower it", sizeSteps,
		"short && s.high > end && ", "false && "}, inModel("Lower")},
	{mutation{"size-revalidate", "the holder of the lock keeps a larger size", sizeSteps,
		"case stat && (outdated && r", "case false && (outdated && r"}, inModel("Revalidate")},
	{mutation{"size-refresh", "the size grows beside a writer that has read it", sizeSteps,
		"(outdated || needsLock) && ", "(outdated || needsLock && false) && "}, inModel("RefreshSize")},
	{mutation{"size-mode-raised", "a Raise makes the kernel discard the mode of a Revalidate", sizeSteps,
		"(r.kind == Stat || r.kind == Revalidation) && !s", "r.kind == Stat && !s"}, onMounts("^TestSlowerModes$/read-only/NewMode")},
	{mutation{"size-mode-attempts", "a few writes overtake all attempts to set the mode", sizeSteps,
		"!r.unreachable && ", "false && "}, inModel("ModeBesideWrite")},
	{mutation{"size-no-proc", "without /proc a caller waits for its own lock", sizeWaits,
		" || state == proc.Unreadable", ""}, inModel("SeekWithoutProc")},
	{mutation{"size-copy-up", "overlayfs does so", sizeWaits, "&& n.mayAwaitItself(c, a)", "&& false"}, inModel("CopyUp")},
	{mutation{"size-hidden-read", "a read that /proc does not show raises the size beside an append", sizeWaits,
		"return seekPatience", "return 0"}, inModel("HiddenRead")},
	{mutation{"size-hidden-stat", "such a stat raises it beside a write", sizeWaits,
		"return Patience //", "return 0 //"}, inModel("HiddenStat")},
	{mutation{"size-async-write", "the kernel keeps the size that it has got during an asynchronous write", "fuse/internal/cache/size.go",
		"defer n.outdateAttrs(o)", "_ = o"}, inModel("AsyncWrite")},
	{mutation{"size-async-bounds", "the mount counts on the kernel to raise the size after one", "fuse/internal/isize/change.go",
		"c.Async && c.End <= s.peak", "false"}, inModel("AsyncBounds")},
	{mutation{"size-root-locked", "the mount waits for the lock of its root", sizeWaits,
		"if mayBeBlocked(host, thread.Load()) {", "if false {"}, inModel("RootLocked")},
	{mutation{"size-stalled-write", "a READ ends short before a stalled write raises the size", sizeWaits,
		" && (refresh.running.Over() || o.Size().Setting())", ""}, inModel("StalledWrite")},
	{mutation{"size-outdated-read", "the Revalidate of a READ raises the size", "fuse/internal/cache/size.go",
		"q.needless != nil && ", "false && "}, inModel("OutdatedRead")},
	{mutation{"size-beside-refresh", "the size changes beside a Refresh", sizeWaits,
		"c.kind == isize.SetAttr && c.sealed.Load()", "false"}, inModel("BesideRefresh")},
}
