package master

import (
	"slices"

	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/wire"
)

// What the voters can do is known from their heartbeats. The leader logs it, so that a master also knows it of a voter
// that has been down since before its own start.

// mastersHave reports whether every master has some features. Until then nothing is logged that needs them: a master
// of an older version could not go on.
func (l *loop) mastersHave(f wire.Features) bool { return l.masterFeatures().Has(f) }

// oldMasterKnown reports whether a master has said that it lacks some features. One that has said nothing does not count.
func (l *loop) oldMasterKnown(f wire.Features) bool {
	return !l.mastersHave(f) && slices.ContainsFunc(l.otherVoters(), func(b voters.Beat) bool {
		return b.What != wire.VoterMetalogger && b.Features != 0 && !b.Features.Has(f)
	})
}

// masterFeatures are the features that every master is known to have that may come to lead.
func (l *loop) masterFeatures() wire.Features {
	all := wire.Supported
	if l.net == nil {
		return all
	}
	if l.features != nil {
		return *l.features
	}
	members := l.log.Members()
	for _, b := range l.otherVoters() {
		if b.At.IsZero() {
			b.Features |= l.requiredFeatures()
		}
		if _, member := members.Find(b.ID); b.What != wire.VoterMetalogger && (member || len(members.List) == 0) {
			all &= b.Features
		}
	}
	l.features = new(all)
	return all
}

// requiredFeatures are those that all masters have reached, by the changelog. No master can follow it without them.
func (l *loop) requiredFeatures() wire.Features {
	logged, all := state.VotersOf(l.st), wire.Supported
	for _, v := range logged {
		if v.What == wire.VoterMaster {
			all &= wire.Features(v.Features)
		}
	}
	switch {
	case len(logged) > 0:
		return all
	case l.published.digests.Last().Entries != 0: // 0.5.0 logs no voters, but see beginDigest
		return wire.Release5<<1 - 1
	}
	return 0
}

// otherVoters lists their last heartbeats. One that has sent none has its role, name, version and features from the
// changelog.
func (l *loop) otherVoters() []voters.Beat {
	list := l.net.Beats()
	for i := range list {
		b := &list[i]
		if !b.At.IsZero() {
			continue
		}
		for _, v := range state.VotersOf(l.st) {
			if v.ID == b.ID {
				b.What, b.Name, b.Version, b.Features = v.What, v.Name, v.Version, wire.Features(v.Features)
			}
		}
	}
	return list
}

// logVoters keeps the changelog's records of the voters current.
func (l *loop) logVoters() {
	if l.net == nil || !l.mastersHave(wire.Release6) || l.chunks.Rollback.Behind() {
		return
	}
	all := append(l.otherVoters(), voters.Beat{VoterBeat: *l.published.self.Load(), Features: wire.Supported})
	var list []state.Voter
	for _, m := range l.log.Members().List {
		if i := slices.IndexFunc(all, func(b voters.Beat) bool { return b.ID == m.ID && b.What != 0 }); i >= 0 {
			b := &all[i]
			list = append(list, state.Voter{ID: b.ID, What: b.What, Name: b.Name, Version: b.Version, Features: uint64(b.Features)})
		}
	}
	if !slices.Equal(list, state.VotersOf(l.st)) {
		l.log1(&state.DescribeVoters{Voters: list}, nil)
	}
}
