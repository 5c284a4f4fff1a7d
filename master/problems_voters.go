package master

import (
	"fmt"
	"strings"

	"github.com/varvefs/varve/wire"
)

// onceLed is the remedy for what follows from having no word of a leader.
const onceLed = "This ends when a leader answers."

// standbyFindings are those of a master that does not serve and cannot ask the leader.
func (l *loop) standbyFindings(f *findings, s *wire.Status) {
	p := wire.Problem{Kind: "no-leader", Level: wire.LevelRisk, Text: "This master does not lead, nor does it know of another one that does."}
	p.Remedy = "More than half of the voters must be there to elect one. Start the masters and metaloggers that are away (systemctl restart varve-master)."
	leader := l.log.Status().Leader
	for _, m := range s.Masters {
		if m.ID == leader && m.ID != l.cfg.ID {
			p.Text, p.Kind, p.Level = fmt.Sprintf("This master does not lead; voter %d (%s) does.", m.ID, m.Name), "leader-silent", wire.LevelWarning
			p.Remedy = "That one does not answer this one's questions: look at the port for mounts and tools (9421) between both hosts."
		}
	}
	if l.helm.Leading() {
		p = wire.Problem{Kind: "starting", Level: wire.LevelNote, Text: "This master was elected, and does not serve yet."}
	}
	f.add(p)
	if s.Source.Time == 0 {
		f.add(wire.Problem{Kind: "unknown", Level: wire.LevelNote, Text: "Nothing is known here of chunkservers, chunks and mounts before a master leads.", Remedy: onceLed})
		return
	}
	f.add(wire.Problem{Kind: "old-figures", Level: wire.LevelNote, Text: fmt.Sprintf("What is shown of chunkservers, chunks and mounts is %.0f s old.", s.Source.Age), Remedy: onceLed})
}

// voterFindings say what is wrong with the quorum.
func (l *loop) voterFindings(f *findings, s *wire.Status) {
	learner, voting := map[uint64]bool{}, 0
	for _, k := range l.log.Members().List {
		if learner[k.ID] = k.Learner; k.Learner {
			f.add(wire.Problem{Kind: "voter-new", Level: wire.LevelNote, Text: fmt.Sprintf("Voter %d (%s) is new and does not vote yet.", k.ID, k.Addr)})
		} else {
			voting++
		}
	}
	if l.net != nil && (voting == 1 || voting == 2) {
		f.add(wire.Problem{
			Kind: "few-voters", Level: wire.LevelWarning,
			Text:   fmt.Sprintf("Voters of the changelog: %d; the loss of one stops changes. Add another one (varve master add).", voting),
			Remedy: "A metalogger is enough, and needs little: start one on another host, with a number that no voter has had, and add it with 'varve master add NUMBER HOST:9419'.",
		})
	}
	var down []string
	there, voters := 0, 0
	for _, m := range s.Masters {
		if m.Down {
			down = append(down, fmt.Sprintf("%d (%s)", m.ID, m.Raft))
		}
		if m.Trouble != "" {
			f.add(wire.Problem{
				Kind: "voter-trouble", Level: wire.LevelWarning, Text: fmt.Sprintf("Voter %d (%s): %s.", m.ID, m.Raft, m.Trouble),
				Remedy: "See to it on that host: a voter that cannot write its changelog does not count when another one fails.",
			})
		}
		if !learner[m.ID] {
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
		Text: fmt.Sprintf("Voter %s of the changelog does not answer: %d of %d voters are there, and %d must be for changes.",
			strings.Join(down, ", "), there, voters, voters/2+1),
		Remedy: "Start it again on its host: systemctl restart varve-master, or varve-metalogger. One that is lost for good is replaced with 'varve master remove NUMBER' and 'varve master add'.",
	}
	if there <= voters/2+1 { // the next one that fails stops all changes, if they have not stopped already
		p.Level = wire.LevelRisk
	}
	f.add(p)
}
