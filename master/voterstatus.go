package master

import (
	"time"

	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/wire"
)

// silent is how long a voter that says something every second is not heard until
// it is called down.
const silent = 3 * time.Second

// voterStatus describes the other voters.
func (l *loop) voterStatus() (list []wire.MasterStatus) {
	if l.net == nil {
		return nil
	}
	members := l.log.Members()
	for _, b := range l.net.Beats() {
		_, member := members.Find(b.ID)
		member = member || len(members.List) == 0
		if !member && (b.At.IsZero() || l.now.Sub(b.At) > silent) {
			continue // it was removed, and is in the settings still
		}
		list = append(list, l.describeVoter(&b, member))
	}
	return list
}

// mastersHave reports whether every master has some features. Until then nothing is logged that needs them: a master
// of an older version could not go on.
func (l *loop) mastersHave(f wire.Features) bool { return l.masterFeatures().Has(f) }

// masterFeatures are the features that every master is known to have that may come to lead.
func (l *loop) masterFeatures() wire.Features {
	all := wire.Supported
	if l.net == nil {
		return all
	}
	members := l.log.Members()
	for _, b := range l.net.Beats() {
		if _, member := members.Find(b.ID); b.What != wire.VoterMetalogger && (member || len(members.List) == 0) {
			all &= b.Features
		}
	}
	return all
}

// describeVoter tells what a voter last said of itself. What cannot have stayed
// so when it is not heard any more is left out.
func (l *loop) describeVoter(b *voters.Beat, member bool) wire.MasterStatus {
	log := l.log.Status()
	s := wire.MasterStatus{
		ID: b.ID, Name: b.Name, Role: "unknown", Pid: int(b.Pid), Addr: b.Clients, Raft: b.Raft, Epoch: b.Term, Applied: b.Applied, Commit: b.Commit,
		ImageAt: b.ImageAt, MemBytes: b.Memory, UptimeSec: time.Duration(b.Uptime).Seconds(), Version: b.Version,
		LoopBusy: float64(b.Busy) / 1000,
	}
	if !b.At.IsZero() {
		s.Seen = l.now.Sub(b.At).Seconds()
		switch {
		case log.Leader == b.ID:
			s.Role = "leader"
		case b.What == wire.VoterMetalogger:
			s.Role = "metalogger"
		case member:
			s.Role = "standby"
		}
	}
	s.Down = b.At.IsZero() || s.Seen > silent.Seconds()
	for _, p := range log.Peers {
		if p.ID == b.ID {
			s.Match = p.Match
			s.Down = s.Down || !p.Active
		}
	}
	s.Trouble = b.Usurped
	if !s.Down && b.Trouble != "" {
		s.Trouble = b.Trouble
	}
	if !s.Down {
		if b.Due > 0 { // else it was not heard with a log to compare with
			lag := b.Due - min(b.Due, b.Applied)
			s.Lag = &lag
		}
		s.HoldsVIP = b.Holds && b.Term == log.Term // else that was before another one led
	}
	return s
}
