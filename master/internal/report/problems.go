package report

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/wire"
)

// findings collects what an operator should know, in the order of wire.Status.Problems.
type findings struct {
	*Input
	status   *wire.Status // complete but for problems and advice
	problems []wire.Problem
	notes    []wire.Problem // consequences of an operator's orders: they are among the advice only
}

// passes is the remedy of what needs none. It is said only where the master sees that work goes on.
const passes = "This passes by itself."

func (f *findings) add(p wire.Problem) { f.problems = append(f.problems, p) }

// badness has the levels from bad to good.
var badness = []string{wire.LevelLost, wire.LevelRisk, wire.LevelWarning, wire.LevelNote}

// finish writes the findings into the status.
func (f *findings) finish() {
	s := f.status
	s.Problems = make([]string, 0, len(f.problems))
	for i := range f.problems {
		s.Problems = append(s.Problems, f.problems[i].Text)
	}
	s.Advice = append(append([]wire.Problem{}, f.problems...), f.notes...)
	slices.SortStableFunc(s.Advice, func(a, b wire.Problem) int {
		return slices.Index(badness, a.Level) - slices.Index(badness, b.Level)
	})
}

// quoted is a word as a shell takes it.
func quoted(word string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' ||
			strings.ContainsRune("@%+=:,./-_", r)
	}
	if word != "" && strings.IndexFunc(word, func(r rune) bool { return !plain(r) }) < 0 {
		return word
	}
	var b strings.Builder
	for rest := strings.ReplaceAll(word, "'", `'\''`); rest != ""; {
		r, n := utf8.DecodeRuneInString(rest)
		if r == utf8.RuneError && n == 1 { // a clipboard would not keep the byte
			fmt.Fprintf(&b, `'"$(printf '\%o')"'`, rest[0])
		} else {
			b.WriteRune(r)
		}
		rest = rest[n:]
	}
	return "'" + b.String() + "'"
}

// leader adds what only the leader can find.
func (f *findings) leader() {
	l, s := f.Leader, f.status
	f.rollback()
	if len(s.Servers) == 0 {
		f.add(wire.Problem{
			Kind: "no-server", Level: wire.LevelRisk,
			Text: "No chunkserver has ever connected: nothing can be written.",
			Remedy: "Start one on every host that has disks for data (systemctl enable --now varve-chunkd). Its log " +
				"says why it does not come: mostly the address of the master, or the cluster key.",
		})
	}
	for i := range s.Servers {
		f.server(&s.Servers[i], s.Servers)
	}
	f.setBack()
	f.drains()
	f.addresses()
	f.sites()
	f.suspects()
	f.blockingMounts()
	f.clocks()
	f.expiries()
	f.removedRoots()
	if !l.Rollback.Behind { // else the counts are those of an old tree, and nothing is repaired
		f.chunks()
	}
	f.snaps()
	f.mirrors()
	f.feeds()
	if l.Returning > 0 {
		f.add(wire.Problem{
			Kind: "mounts-away", Level: wire.LevelNote,
			Text: fmt.Sprintf("%d mounts have not come back since the master started; changes wait for them up to "+
				"%v.", l.Returning, f.Format.Duration(l.SessionLease)),
			Remedy: passes,
		})
	}
	f.reconciling()
}

// reconciling reports the leases of dead writers, and names the files that wait for a chunkserver or disk.
func (f *findings) reconciling() {
	l := f.Leader
	switch away := l.away(); {
	case l.Stalled > 0 && len(away) > 0:
		p := wire.Problem{
			Kind: "files-wait", Level: wire.LevelRisk,
			Text: fmt.Sprintf("%d files wait for copies that may have their last synced writes: %s. Away: %s.",
				l.Stalled, firstOf(l.StalledPaths, l.Stalled), firstOf(away, len(away))),
			Remedy: "Bring back the chunkservers and disks that are away. If one is lost for good, run varve server forget " +
				"or varve disk forget with --force: the files go on from the other copies, without what only it had.",
		}
		if l.awaitsLogs() {
			p.Remedy = seeAwaitedLogs
		}
		f.add(p)
	case l.Recovering > 0:
		p := wire.Problem{
			Kind: "reconciling", Level: wire.LevelNote, Remedy: passes,
			Text: fmt.Sprintf("%d chunks of writers that are gone are being reconciled.", l.Recovering),
		}
		if len(away) > 0 {
			p.Remedy = "Some may wait until the chunkservers and disks that are away are back, or forgotten."
		}
		f.add(p)
	}
}

// blockingMounts names the mounts for which others wait.
func (f *findings) blockingMounts() {
	for i := range f.Leader.Mounts {
		if m := &f.Leader.Mounts[i]; m.Awaited > 0 {
			f.add(wire.Problem{
				Kind: "mount-blocks", Level: wire.LevelWarning,
				Text: fmt.Sprintf("Others have waited %s for the mount %s:%s to give a file back.",
					f.Format.Duration(m.Awaited/second*second), m.Host, m.Mount),
				Remedy: fmt.Sprintf("Mostly it cannot reach the file's chunkservers, which its log names. If that cannot be "+
					"mended, run varve endsession --force %d: it loses its locks and what it has not written.", m.ID),
			})
		} else if m.Delays > 0 {
			f.add(wire.Problem{
				Kind: "mount-stalls", Level: wire.LevelWarning,
				Text: fmt.Sprintf("Others have waited seconds for the mount %s:%s, %d times in two minutes.",
					m.Host, m.Mount, m.Delays),
				Remedy: "It is slow to give up what it has cached. Look whether its host swaps or is paused, and at its " +
					"network.",
			})
		}
	}
}

// chunks reports chunks that lack copies.
func (f *findings) chunks() {
	l, s := f.Leader, f.status
	if l.Counting {
		f.add(wire.Problem{
			Kind: "counting", Level: wire.LevelNote,
			Text: fmt.Sprintf("The chunks are still being counted since this master began to lead: %d of %d.",
				s.Chunks.Total, f.Tree.Chunks),
			Remedy: passes,
		})
	}
	f.missing()
	if n := s.Chunks.UnderGoal - l.stripes().Degraded; n > 0 {
		p := wire.Problem{
			Kind: "under-goal", Level: wire.LevelNote,
			Text: fmt.Sprintf("%d chunks have fewer copies than their goal; %d are being copied.", n,
				s.Chunks.Replicating),
		}
		if l.Endangered > l.stripes().Endangered {
			p.Level = wire.LevelRisk
			p.Remedy = "Some have one copy left. Stop no chunkserver and take out no disk until all are copied."
		}
		f.addLack(p, s.Chunks.Replicating)
	}
	f.stripes()
	f.repairPause()
	f.unknown()
	f.oneHost()
	f.misplaced()
	f.fewServers()
	f.unmetClasses()
	if n := s.Chunks.Damaged; n > 0 {
		f.add(wire.Problem{
			Kind: "damaged", Level: wire.LevelWarning,
			Text: fmt.Sprintf("%d damaged copies were reported since the master started.", n),
			Remedy: "They are replaced from good ones. A disk that damages more and more should be taken out: the " +
				"command shows how many each has.",
			Command: "varve disk list",
		})
	}
}

// addLack adds a problem that repair mends, and has so many orders for, with what that waits for.
func (f *findings) addLack(p wire.Problem, underWay uint64) {
	r := f.status.Repair
	switch {
	case r != nil && r.Waits != "":
		p.Remedy = strings.TrimSpace(p.Remedy + " Nothing is copied now: " + r.Waits + ".")
	case p.Remedy != "":
	case underWay > 0:
		p.Remedy = "The number falls by itself as long as there are chunkservers with room where the copies belong."
	default:
		p.Remedy = "If the number does not fall, the chunkservers where the copies belong are full, sick or too few."
	}
	if r != nil && r.Waits == inMaintenance {
		f.notes = append(f.notes, p)
	} else {
		f.add(p)
	}
}

// fewServers reports that there are fewer chunkservers than a goal has copies: then new data has too few from the
// moment it is acknowledged.
func (f *findings) fewServers() {
	l, s := f.Leader, f.status
	strictest := class.Of(l.RootGoal)
	for g, row := range s.Chunks.Matrix {
		if slices.Max(row) > 0 {
			strictest = class.Stricter(strictest, class.Of(uint8(g)))
		}
	}
	up, goal, least := l.serversUp(), strictest.Copies(), strictest.Quorum(l.MinCopies)
	p := wire.Problem{Kind: "few-servers", Level: wire.LevelRisk}
	switch {
	case len(s.Servers) == 0 || up >= goal:
		return
	case up < least:
		p.Text = fmt.Sprintf("Connected chunkservers: %d. No chunk is made or opened for writing with fewer than %d "+
			"copies (master.min-copies).", up, least)
		p.Remedy = "Programs that write wait. Start the chunkservers that are away, or add others."
	default:
		p.Text = fmt.Sprintf("Connected chunkservers: %d, and goals ask for up to %d copies: what is written now "+
			"gets fewer, and is acknowledged with %d (master.min-copies).", up, goal, least)
		p.Remedy = "Start the chunkservers that are away, or add others."
		if up == len(s.Servers) {
			p.Remedy = fmt.Sprintf("Add chunkservers. If there are to be no more than %d, the command sets a goal "+
				"that can be met.", up)
			p.Command = fmt.Sprintf("varve goal set -r %d varve:/", up)
		}
		if up > 1 {
			p.Level = wire.LevelWarning
		}
	}
	f.add(p)
}

// quotas reports quotas that are used up or nearly so.
func (f *findings) quotas() {
	for _, text := range f.QuotaProblems {
		f.add(wire.Problem{
			Kind: "quota", Level: wire.LevelWarning, Text: text,
			Remedy:  "The command lists all quotas.",
			Command: "varve quota list varve:/",
		})
	}
}
