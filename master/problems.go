package master

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/class"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/wire"
)

// findings are what an operator should know, in the order of wire.Status.Problems. Every sentence of
// that is made in this file, with its remedy.
type findings struct {
	problems []wire.Problem
	notes    []wire.Problem // all is as it was ordered: they are among the advice only
}

func (f *findings) add(p wire.Problem) { f.problems = append(f.problems, p) }

// badness has the levels from bad to good.
var badness = []string{wire.LevelLost, wire.LevelRisk, wire.LevelWarning, wire.LevelNote}

// tell writes the findings into a status.
func (f *findings) tell(s *wire.Status) {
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
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("@%+=:,./-_", r)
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

// leaderFindings are those that only the leader can have.
func (l *loop) leaderFindings(f *findings, s *wire.Status) {
	if len(s.Servers) == 0 {
		f.add(wire.Problem{
			Kind: "no-server", Level: wire.LevelRisk, Text: "No chunkserver has ever connected: nothing can be written.",
			Remedy: "Start one on every host that has disks for data (systemctl enable --now varve-chunkd). Its log says why it does not come: mostly the address of the master, or the cluster key.",
		})
	}
	for i := range s.Servers {
		f.server(&s.Servers[i], s.Servers)
	}
	l.wayFindings(f)
	l.sickFindings(f)
	l.clockFindings(f)
	l.chunkFindings(f, s)
	if l.inGrace() {
		f.add(wire.Problem{
			Kind: "mounts-away", Level: wire.LevelNote,
			Text: fmt.Sprintf("%d mounts have not come back since the master started; changes wait for them up to %v.", l.returning, l.cfg.SessionLease),
		})
	}
	if n := l.chunks.Recovery.Len(); n > 0 {
		f.add(wire.Problem{Kind: "reconciling", Level: wire.LevelNote, Text: fmt.Sprintf("%d chunks of writers that are gone are being reconciled.", n)})
	}
}

// forgetAfter is how long a chunkserver must have been away before the master suggests forgetting it: a restart of its
// host takes minutes.
const forgetAfter = time.Hour

// serverDown tells of a chunkserver that is not connected, one of all.
func serverDown(s *wire.ServerStatus, all []wire.ServerStatus) wire.Problem {
	p := wire.Problem{
		Kind: "server-down", Level: wire.LevelWarning, Server: s.ID, Text: fmt.Sprintf("Chunkserver %s (%s) is not connected.", s.ID, s.Addr),
		Remedy: "Start it again on its host (systemctl restart varve-chunkd). If it runs, its log says why it does not reach the master.",
	}
	switch {
	case slices.ContainsFunc(all, func(o wire.ServerStatus) bool { return o.Addr == s.Addr && o.State == "up" }):
		p.Remedy = "A chunkserver with other disks runs at its address. If the disks are only not mounted, stop that one, mount them and start it again."
	case s.Seen < forgetAfter.Seconds():
		return p
	}
	p.Remedy += " If it will never come back, forget it; that is refused while it may have the only copy of a chunk."
	p.Command = "varve server forget " + quoted(s.ID)
	return p
}

// server tells of a chunkserver, one of all, and its disks.
func (f *findings) server(s *wire.ServerStatus, all []wire.ServerStatus) {
	if s.Maintenance {
		f.maintenance(s)
	}
	if s.State == "down" {
		if s.Maintenance {
			return
		}
		f.add(serverDown(s, all))
		return
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		p := wire.Problem{Kind: "disk-" + d.State, Level: wire.LevelWarning, Server: s.ID, Disk: d.Path}
		switch {
		case d.State == "failed":
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s has failed: %s.", d.Path, s.Addr, d.Error)
			p.Remedy = fmt.Sprintf("Its chunks are copied from other disks. If it was only not mounted, mount it on that host: it is taken back within seconds. After an error that will not come again, "+
				"reload the chunkserver (systemctl reload varve-chunkd). Else put a new disk in its place and say so there: touch %s.", quoted(strings.TrimSuffix(d.Path, "/")+"/new-disk"))
			if d.ID != "" && !d.Forgotten {
				p.Remedy += fmt.Sprintf(" Then, or if it will not be replaced: varve disk forget %s", d.ID)
			}
		case d.State == wire.DiskMissing:
			p.Text, p.Remedy = missingDisk(s, d)
			p.Command = "varve disk forget " + d.ID
		case d.State == "slow":
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s is slow: %s. Nothing new is placed on it.", d.Path, s.Addr, d.Error)
			p.Remedy = "Look at the disk on its host (smartctl, the kernel's log). It is used as before when it has been quick for half a minute; if this comes again, replace it."
		case d.State == "ok" && strings.HasPrefix(d.Error, wire.ScrubLate):
			p.Kind, p.Text = "disk-scrub-late", fmt.Sprintf("Disk %s of chunkserver %s is not checked as often as it should be: %s.", d.Path, s.Addr, d.Error)
			p.Remedy = "If the chunkserver was down for long, it catches up by itself. Else set a longer chunkd.scrub there, or take load off the disk."
		case d.State == "full" && d.Error != "":
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s is full: %s.", d.Path, s.Addr, d.Error)
			p.Remedy = "Free space on the file system that has the directory, or add a disk."
		case d.State == "full":
			p.Text = fmt.Sprintf("Disk %s of chunkserver %s is full.", d.Path, s.Addr)
			p.Remedy = "Add a disk or a chunkserver, or remove files. What was removed before may be in the trash: the command lists that, and 'varve trash purge' gives it up."
			p.Command = "varve trash list varve:/"
		default:
			continue
		}
		f.add(p)
	}
}

// maintenance tells of a chunkserver in maintenance.
func (f *findings) maintenance(s *wire.ServerStatus) {
	until := "until somebody ends it"
	if s.Until != 0 {
		until = "until " + time.Unix(0, s.Until).Format(time.DateTime)
	}
	text := fmt.Sprintf("Chunkserver %s (%s) is in maintenance %s.", s.ID, s.Addr, until)
	if s.State == "down" {
		text += " It is away; what it has is not copied as long as there is another copy."
	}
	f.notes = append(f.notes, wire.Problem{
		Kind: "maintenance", Level: wire.LevelNote, Server: s.ID, Text: text,
		Remedy: "When the work is done, start it and run the command.", Command: "varve server maintenance off " + quoted(s.ID),
	})
}

// missingDisk names a disk that its chunkserver no longer reports.
func missingDisk(s *wire.ServerStatus, d *wire.DiskStatus) (text, remedy string) {
	text = fmt.Sprintf("Disk %s (%s) of chunkserver %s is missing: ", d.Path, d.ID, s.Addr)
	const forget = " If it is gone for good, forget it; that is refused while it may have the only copy of a chunk."
	if slices.ContainsFunc(s.Disks, func(o wire.DiskStatus) bool { return o.Path == d.Path && o.State != wire.DiskMissing }) {
		return text + "another disk is in its place.",
			"If it is only not mounted, mount it on another directory, add that to chunkd.dirs and reload the chunkserver." + forget
	}
	return text + "the chunkserver runs without it.", "Put it back into chunkd.dirs on that host and reload the chunkserver." + forget
}

// wayFindings tell who does not reach whom.
func (l *loop) wayFindings(f *findings) {
	starved := l.chunks.Health.Verdict().Starved
	for _, c := range l.chunks.Servers.Sorted() {
		named := slices.ContainsFunc(starved, func(f wire.Fault) bool { return f.Server == c.ID })
		if c.Connected && c.Unreachable != nil && !named {
			text := fmt.Sprintf("Chunkserver %v is connected, but others do not reach it at %s: %v. Let it listen there "+
				"(chunkd.listen) and open the port in the firewall, or set chunkd.advertise to an address at which all hosts "+
				"reach it.", c.ID, c.Addr, c.Unreachable)
			f.add(wire.Problem{
				Kind: "server-unreachable", Level: wire.LevelWarning, Server: c.ID.String(), Text: text,
				Remedy: "Mounts read what only it has in vain. Change chunkd.listen or chunkd.advertise in its configuration and restart it, or open the port.",
			})
		}
	}
	for _, text := range l.chunks.Registry.Conflicts() {
		f.add(wire.Problem{
			Kind: "server-refused", Level: wire.LevelWarning, Text: text + ".",
			Remedy: "One of both is left out until each has its own identity and address.",
		})
	}
	if l.cfg.Concerns != nil {
		for _, text := range l.cfg.Concerns() {
			f.add(wire.Problem{
				Kind: "address", Level: wire.LevelWarning, Text: text,
				Remedy: "It is about the virtual addresses (master.vip) and the network of the leading master's host; mounts that know the masters by their own addresses go on.",
			})
		}
	}
}

// clockFindings name the hosts whose clocks differ from this one's.
func (l *loop) clockFindings(f *findings) {
	l.clockProblems(func(format string, args ...any) {
		f.add(wire.Problem{
			Kind: "clock", Level: wire.LevelWarning, Text: fmt.Sprintf(format, args...),
			Remedy: "Programs that compare the times of files with that host's clock go wrong, make for example. Run timedatectl set-ntp true on the host whose clock is wrong.",
		})
	})
}

// chunkFindings tell of chunks that have not the copies that they should have.
func (l *loop) chunkFindings(f *findings, s *wire.Status) {
	if l.chunks.Census.Counting() {
		f.add(wire.Problem{
			Kind: "counting", Level: wire.LevelNote,
			Text: fmt.Sprintf("The chunks are still being counted since this master began to lead: %d of %d.", s.Chunks.Total, l.st.Totals().Chunks),
		})
	}
	if n := s.Chunks.Missing; n > 0 {
		p := wire.Problem{
			Kind: "missing", Level: wire.LevelLost, Text: fmt.Sprintf("%d chunks have no usable copy.", n),
			Remedy:  "Bring back the chunkservers and disks that are away: they have them. The command lists the files. Those whose copies are gone for good can be restored from a backup, or made readable with zeros in their place (varve filerepair).",
			Command: "varve missing",
		}
		if !l.chunks.Census.Complete() {
			p.Level, p.Remedy = wire.LevelNote, "Wait: chunkservers are still telling what they have."
		}
		f.add(p)
	}
	if n := s.Chunks.UnderGoal; n > 0 {
		p := wire.Problem{Kind: "under-goal", Level: wire.LevelNote, Text: fmt.Sprintf("%d chunks have fewer copies than their goal; %d are being copied.", n, s.Chunks.Replicating)}
		if l.chunks.Census.Counts().Endangered > 0 {
			p.Level, p.Remedy = wire.LevelRisk, "Some have one copy left. Stop no chunkserver and take out no disk until all are copied."
		}
		if r := s.Repair; r != nil && r.Waits != "" {
			p.Remedy = strings.TrimSpace(p.Remedy + " Nothing is copied now: " + r.Waits + ".")
		}
		if s.Repair != nil && s.Repair.Waits == inMaintenance {
			f.notes = append(f.notes, p)
		} else {
			f.add(p)
		}
	}
	l.goalFinding(f, s)
	if n := s.Chunks.Damaged; n > 0 {
		f.add(wire.Problem{
			Kind: "damaged", Level: wire.LevelWarning, Text: fmt.Sprintf("%d damaged copies were reported since the master started.", n),
			Remedy:  "They are replaced from good ones. A disk that damages more and more should be taken out: the command shows how many each has.",
			Command: "varve disk list",
		})
	}
}

// goalFinding says so when there are not as many chunkservers as copies are wanted:
// then new data has too few from the moment it is acknowledged.
func (l *loop) goalFinding(f *findings, s *wire.Status) {
	strictest := class.Of(l.attr(inode.Root).Goal)
	for g, row := range s.Chunks.Matrix {
		if slices.Max(row) > 0 {
			strictest = class.Stricter(strictest, class.Of(uint8(g)))
		}
	}
	up, goal, least := serversUp(s), strictest.Copies(), strictest.Quorum(l.cfg.MinCopies)
	p := wire.Problem{Kind: "few-servers", Level: wire.LevelRisk}
	switch {
	case len(s.Servers) == 0 || up >= goal:
		return
	case up < least:
		p.Text = fmt.Sprintf("Connected chunkservers: %d. No chunk is made or opened for writing with fewer than %d copies (master.min-copies).", up, least)
		p.Remedy = "Programs that write wait. Start the chunkservers that are away, or add others."
	default:
		p.Text = fmt.Sprintf("Connected chunkservers: %d, and goals ask for up to %d copies: what is written now gets fewer, and is acknowledged with %d (master.min-copies).", up, goal, least)
		p.Remedy = "Start the chunkservers that are away, or add others."
		if up == len(s.Servers) {
			p.Remedy = fmt.Sprintf("Add chunkservers. If there are to be no more than %d, the command sets a goal that can be met.", up)
			p.Command = fmt.Sprintf("varve goal set -r %d varve:/", up)
		}
		if up > 1 {
			p.Level = wire.LevelWarning
		}
	}
	f.add(p)
}

func serversUp(s *wire.Status) (up int) {
	for i := range s.Servers {
		if s.Servers[i].State == "up" {
			up++
		}
	}
	return up
}

// quotaFindings tell of quotas that are used up or nearly so.
func (l *loop) quotaFindings(f *findings, s *wire.Status) {
	s.Quotas, s.Problems = l.quota.Status()
	for _, text := range s.Problems {
		f.add(wire.Problem{
			Kind: "quota", Level: wire.LevelWarning, Text: text,
			Remedy:  "The command lists all quotas.",
			Command: "varve quota list varve:/",
		})
	}
}

// aheadFinding tells of chunkservers that are refused for having obeyed a later epoch.
func (l *loop) aheadFinding(f *findings) {
	if n, seen := l.chunks.Registry.Newer(); n > 0 {
		f.add(wire.Problem{
			Kind: "old-master", Level: wire.LevelRisk,
			Text: fmt.Sprintf("%d chunkservers are refused: they have obeyed a master of epoch %d, this one leads epoch %d. Its directory is older than that master's. "+
				"Start that one instead; if it is lost: %s.", n, seen, l.epoch, chunks.EpochRemedy(l.cfg.Dir, seen)),
			Remedy: "Changes that were made since that directory's state are only in the newer one. Look for it before anything else is written.",
		})
	}
}
