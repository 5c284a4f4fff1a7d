package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/wire"
)

// downAfter is how long a voter, which sends a heartbeat every second, may be silent before it counts as down.
const downAfter = 3 * second

// Quorum is what a master knows of the voters.
type Quorum struct {
	Networked    bool // it has a port for other voters
	Term, Leader uint64
	Members      []Member // empty: the changelog is not founded
	Voters       []Voter  // the others, of the changelog or of the settings
	Margin       int      // how many more voters have this master's digest than another

	Required wire.Features // that all masters have once had, and that the changelog may use
}

// Member is a voter that the changelog has.
type Member struct {
	ID      uint64
	Addr    string
	Learner bool
}

// Voter is another voter, by its last heartbeat.
type Voter struct {
	wire.VoterBeat
	Heard      bool  // a heartbeat has come
	Age        int64 // of the last one
	ClockAhead int64
	Due        uint64 // the index that it has applied if it keeps up; 0: unknown
	Trouble    string // that it reports
	Usurped    string // another voter answers at its address
	Disagrees  bool   // about who the voters are
	Diverged   bool   // its digest is not this master's
	Foreign    bool   // its changelog is not this cluster's

	Features wire.Features // 0: unknown

	// Known to the leader only:
	Match    uint64
	Inactive bool // it does not acknowledge entries
}

func (v *Voter) silent() bool { return !v.Heard || v.Age > downAfter }

// Lag is how many entries a master is behind the index that is due; nil if that is unknown.
func Lag(due, applied uint64) *uint64 {
	if due == 0 {
		return nil
	}
	return new(due - min(due, applied))
}

// describe lists the other voters, without those that were removed and are only in the settings.
func (q *Quorum) describe() (list []wire.MasterStatus) {
	for i := range q.Voters {
		v := &q.Voters[i]
		member := len(q.Members) == 0 || slices.ContainsFunc(q.Members, func(m Member) bool { return m.ID == v.ID })
		if member || !v.silent() {
			list = append(list, q.describeVoter(v, member))
		}
	}
	return list
}

// describeVoter converts a heartbeat. Of a voter that is down it leaves out what cannot have stayed true.
func (q *Quorum) describeVoter(v *Voter, member bool) wire.MasterStatus {
	s := wire.MasterStatus{
		ID: v.ID, Name: v.Name, Role: "unknown", Pid: int(v.Pid), Addr: v.Clients, Raft: v.Raft, Version: v.Version,
		Epoch: v.Term, Applied: v.Applied, Commit: v.Commit, Match: v.Match, ImageAt: v.ImageAt,
		MemBytes: v.Memory, UptimeSec: seconds(int64(v.Uptime)), LoopBusy: float64(v.Busy) / 1000,
		Down: v.silent() || v.Inactive, Trouble: v.Usurped,
	}
	if v.Heard {
		s.Seen = seconds(v.Age)
	}
	if v.Heard || v.What != 0 { // the changelog has the role
		switch {
		case q.Leader == v.ID:
			s.Role = "leader"
		case v.What == wire.VoterMetalogger:
			s.Role = "metalogger"
		case member:
			s.Role = "standby"
		}
	}
	if s.Down {
		return s
	}
	if v.Trouble != "" {
		s.Trouble = v.Trouble
	}
	s.Lag = Lag(v.Due, v.Applied)
	s.HoldsVIP = v.Holds && v.Term == q.Term // else that was before another one led
	return s
}

// onceLed is the remedy for what follows from having no word of a leader.
const onceLed = "This ends when a leader answers."

// standby adds the findings of a master that does not serve and cannot ask the leader.
func (f *findings) standby() {
	s := f.status
	p := wire.Problem{
		Kind: "no-leader", Level: wire.LevelRisk,
		Text: "This master does not lead, nor does it know of another one that does.",
	}
	p.Remedy = "More than half of the voters must be there to elect one. Start the masters and metaloggers that are " +
		"away (systemctl restart varve-master)."
	for _, m := range s.Masters {
		if m.ID == f.Quorum.Leader && m.ID != f.Self.ID {
			p.Text, p.Kind, p.Level = fmt.Sprintf("This master does not lead; voter %d (%s) does.", m.ID, m.Name),
				"leader-silent", wire.LevelWarning
			p.Remedy = "That one does not answer this one's questions: look at the port for mounts and tools (9421) " +
				"between both hosts."
			if slices.ContainsFunc(f.Quorum.Voters, func(v Voter) bool { return v.ID == m.ID && checks.Stalled(v.Failures) }) {
				p.Remedy = "That one stands still, and hands over when it can."
			}
		}
	}
	if f.Elected {
		p = wire.Problem{
			Kind: "starting", Level: wire.LevelNote,
			Text: "This master was elected, and does not serve yet.", Remedy: passes,
		}
	}
	f.add(p)
	if s.Source.Time == 0 {
		f.add(wire.Problem{
			Kind: "unknown", Level: wire.LevelNote,
			Text:   "Nothing is known here of chunkservers, chunks and mounts before a master leads.",
			Remedy: onceLed,
		})
		return
	}
	f.add(wire.Problem{
		Kind: "old-figures", Level: wire.LevelNote,
		Text:   fmt.Sprintf("What is shown of chunkservers, chunks and mounts is %.0f s old.", s.Source.Age),
		Remedy: onceLed,
	})
}

// voters reports what is wrong with the quorum.
func (f *findings) voters() {
	s := f.status
	learner, voting := map[uint64]bool{}, 0
	for _, k := range f.Quorum.Members {
		if learner[k.ID] = k.Learner; k.Learner {
			f.add(wire.Problem{
				Kind: "voter-new", Level: wire.LevelNote,
				Text:   fmt.Sprintf("Voter %d (%s) is new and does not vote yet.", k.ID, k.Addr),
				Remedy: "It votes when it runs and has caught up with the changelog.",
			})
		} else {
			voting++
		}
	}
	if f.Quorum.Networked && (voting == 1 || voting == 2) {
		f.add(wire.Problem{
			Kind: "few-voters", Level: wire.LevelWarning,
			Text: fmt.Sprintf("Voters of the changelog: %d; the loss of one stops changes. Add another one (varve "+
				"master add).", voting),
			Remedy: "A metalogger is enough, and needs little: start one on another host, with a number that no " +
				"voter has had, and add it with 'varve master add NUMBER HOST:9419'.",
		})
	}
	f.disagreements()
	f.divergence()
	f.foreigners()
	outdated := f.outdated()
	var down []string
	there, voters := 0, 0
	for _, m := range s.Masters {
		if m.Down {
			down = append(down, fmt.Sprintf("%d (%s)", m.ID, m.Raft))
		}
		if m.Trouble != "" {
			f.add(wire.Problem{
				Kind: "voter-trouble", Level: wire.LevelWarning,
				Text: fmt.Sprintf("Voter %d (%s): %s.", m.ID, m.Raft, m.Trouble),
				Remedy: "See to it on that host: a voter that cannot write its changelog does not count when another " +
					"one fails.",
			})
		}
		if learns, member := learner[m.ID]; member && !learns || len(learner) == 0 {
			voters++
			if !m.Down {
				there++
			}
		}
	}
	if len(down) == 0 {
		return
	}
	p := wire.Problem{
		Kind: "voter-down", Level: wire.LevelWarning,
		Text: fmt.Sprintf("Voter %s of the changelog does not answer: %d of %d voters are there, and %d must be for "+
			"changes.",
			strings.Join(down, ", "), there, voters, voters/2+1),
		Remedy: "Start it again on its host: systemctl restart varve-master, or varve-metalogger. One that is lost " +
			"for good is replaced with 'varve master remove NUMBER' and 'varve master add'.",
	}
	if outdated {
		p.Remedy = "First see what is said about its version. " + p.Remedy
	}
	if there <= voters/2+1 { // the next one that fails stops all changes, if they have not stopped already
		p.Level = wire.LevelRisk
	}
	f.add(p)
}

// outdated reports the masters of an earlier release that are down or behind, and whether one of them is down. Such a
// master cannot apply what was logged after the last master had been upgraded. Its own heartbeats may have lowered
// Quorum.Required since, so one that has those features is a suspect, too.
func (f *findings) outdated() (down bool) {
	for i := range f.Quorum.Voters {
		v := &f.Quorum.Voters[i]
		s := f.Quorum.describeVoter(v, true)
		listed := slices.ContainsFunc(f.status.Masters, func(m wire.MasterStatus) bool { return m.ID == v.ID })
		behind := s.Down || s.Lag != nil && *s.Lag > 0
		if !listed || !behind || v.What != wire.VoterMaster || v.Features == 0 || v.Features.Has(wire.Supported) {
			continue
		}
		down = down || s.Down
		install := fmt.Sprintf("version %s on its host again, and start it. Its files are sound.", f.Self.Version)
		p := wire.Problem{
			Kind: "voter-outdated", Level: wire.LevelWarning, Remedy: "Install " + install,
			Text: fmt.Sprintf("Voter %d (%s) has version %s, which is too old for this changelog.", v.ID, v.Raft, v.Version),
		}
		if v.Features.Has(f.Quorum.Required) {
			p.Level, p.Remedy = wire.LevelNote, "If its log says 'unknown op code' or that an image is damaged, install "+install
			p.Text = fmt.Sprintf("Voter %d (%s) does not keep up, and has the earlier version %s.", v.ID, v.Raft, v.Version)
			f.notes = append(f.notes, p)
			continue
		}
		f.add(p)
	}
	return down
}

// disagreements reports the voters that count other majorities than this one.
func (f *findings) disagreements() {
	for i := range f.Quorum.Voters {
		if v := &f.Quorum.Voters[i]; v.Disagrees {
			f.add(wire.Problem{
				Kind: "voter-disagrees", Level: wire.LevelRisk,
				Text: fmt.Sprintf("Voter %d (%s) and this master disagree about who the voters are.", v.ID, v.Raft),
				Remedy: "Compare the file log/members in each voter's directory with cluster.voters. Replace the wrong " +
					"voter, which may be this master: " + replaceVoter,
			})
		}
	}
}

// replaceVoter is the end of a remedy.
const replaceVoter = "stop it, run 'varve master remove NUMBER', move its directory away, give it a number in " +
	"cluster.voters that no voter has had, start it, and run 'varve master add NUMBER HOST:9419'."

// divergence reports the voters that have applied something else than this master, and which side is outvoted.
func (f *findings) divergence() {
	var others []string
	for i := range f.Quorum.Voters {
		if v := &f.Quorum.Voters[i]; v.Diverged {
			others = append(others, fmt.Sprintf("voter %d (%s)", v.ID, v.Raft))
		}
	}
	if len(others) == 0 {
		return
	}
	names := strings.Join(others, " and ")
	p := wire.Problem{
		Kind: "voter-diverged", Level: wire.LevelRisk,
		Text: fmt.Sprintf("The metadata of %s has diverged from that of this master, voter %d.", names, f.Self.ID),
	}
	switch {
	case f.Quorum.Margin > 0:
		p.Remedy = fmt.Sprintf("Replace %s before it leads: %s", names, replaceVoter)
	case f.Quorum.Margin < 0:
		p.Remedy = fmt.Sprintf("Voter %d is outvoted. Replace it now: %s", f.Self.ID, replaceVoter)
	default:
		p.Remedy = "No third voter decides; start any that is down. Otherwise keep the leader if its files look right, and " +
			"replace the other: " + replaceVoter
	}
	f.add(p)
}

// foreigners reports the voters of the settings that run on another changelog.
func (f *findings) foreigners() {
	for i := range f.Quorum.Voters {
		if v := &f.Quorum.Voters[i]; v.Foreign && !v.silent() && f.Elected {
			f.add(wire.Problem{
				Kind: "voter-foreign", Level: wire.LevelWarning,
				Text: fmt.Sprintf("Voter %d (%s) runs on a changelog of its own: it has run alone, or belongs to "+
					"another cluster.", v.ID, v.Raft),
				Remedy: "Stop it, or new mounts may get its tree. To make it a voter, start it on an empty directory, and run " +
					"'varve master add NUMBER HOST:9419'.",
			})
		}
	}
}
