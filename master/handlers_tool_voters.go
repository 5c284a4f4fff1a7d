package master

import (
	"sync"
	"time"

	"github.com/varvefs/varve/master/journal"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askAdd makes a voter a member of the quorum; it votes when it has the changelog.
func (l *loop) askAdd(q *request, text []byte) {
	var args wire.VoterArgs
	err := decodeArgs(text, &args)
	switch {
	case err != nil:
	case l.net == nil:
		err = status.Errorf(status.Unsupported, "this master runs alone; set cluster.voters, start it again, and then add others")
	case args.ID == 0 || args.Addr == "":
		err = status.Errorf(status.Invalid, "a voter needs a number and HOST:PORT")
	}
	if m := l.log.Members(); err == nil {
		if k, ok := m.Find(args.ID); ok {
			err = status.Errorf(status.Exists, "voter %d at %s", k.ID, k.Addr)
		}
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	net, log, in, required := l.net, l.log, l.in, l.requiredFeatures()
	net.Invite(args.ID, args.Addr)
	answer := recordingAnswerer(l, q, func(*wire.VoterArgs) wire.Event {
		return wire.Event{Kind: wire.EventMasterAdded, Subject: voterName(args.ID), Text: "at " + args.Addr}
	})
	l.exit.background.Go(func() {
		defer net.Dismiss(args.ID)
		err := addMember(net, log, args, required)
		in.post(func(*loop) { answer(&wire.VoterArgs{ID: args.ID, Addr: args.Addr}, err) })
	})
}

// addMember waits until the new voter is heard and a member. A master must have the required features.
func addMember(net *voters.Net, log *journal.Log, args wire.VoterArgs, required wire.Features) error {
	k := journal.Member{ID: args.ID, Addr: args.Addr, Learner: true}
	for begun := time.Now(); k.Founder == 0; time.Sleep(changePoll) {
		for _, b := range net.Beats() {
			if b.ID != args.ID || b.At.Before(begun) { // an older heartbeat may be of another directory
				continue
			}
			if voters.Foreign(log.Members(), &b.VoterBeat) {
				return status.Errorf(status.Invalid, "voter %d at %s has a changelog of its own, up to entry %d: it has run alone, "+
					"belongs to another cluster, or was removed. If it is the right host, stop it, move its directory away, "+
					"start it on an empty one, and add it again", args.ID, args.Addr, b.Last)
			}
			if b.What == wire.VoterMaster && !b.Features.Has(required) {
				return status.Errorf(status.Unsupported, "voter %d at %s has version %s, which cannot read this cluster's "+
					"changelog: upgrade it first", args.ID, args.Addr, b.Version)
			}
			k.Founder = b.Founder
		}
		if time.Since(begun) > changeWait {
			return status.Errorf(status.Timeout, "voter %d does not answer at %s; start it first", args.ID, args.Addr)
		}
	}
	return changeMember(log, k, false)
}

// How long a change of the membership is waited for.
const (
	changeWait = 10 * time.Second
	changePoll = 20 * time.Millisecond
)

// changeMember proposes a change and waits until it has happened.
func changeMember(log *journal.Log, k journal.Member, gone bool) error {
	done := make(chan error, 1)
	log.Change(k, gone, func(err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			return err
		}
	case <-time.After(changeWait):
		return status.Errorf(status.Timeout, "the changelog is slow, and may still take the change; see 'varve status'")
	}
	for end := time.Now().Add(changeWait); ; time.Sleep(changePoll) {
		m := log.Members()
		if _, ok := m.Find(k.ID); ok != gone {
			return nil
		}
		if time.Now().After(end) {
			return status.Errorf(status.Timeout, "the change is not committed; is there a majority?")
		}
	}
}

// askRemove takes a voter out of the quorum.
func (l *loop) askRemove(q *request, text []byte) {
	var args wire.VoterArgs
	err := decodeArgs(text, &args)
	m := l.log.Members()
	_, known := m.Find(args.ID)
	switch {
	case err != nil:
	case args.ID == l.cfg.ID:
		err = status.Errorf(status.Invalid, "voter %d leads; hand over first", args.ID)
	case !known:
		err = status.Errorf(status.NotKnown, "voter %d", args.ID)
	default:
		if answer, all := voters.Remaining(m, l.cfg.ID, args.ID, l.net.Beats(), l.now); answer <= all/2 {
			err = status.Errorf(status.Busy, "without voter %d only %d of %d voters would answer, and the cluster would stop; "+
				"first start or remove those that 'varve status' shows as down", args.ID, answer, all)
		}
	}
	if err != nil {
		l.refuse(q, err)
		return
	}
	log, in := l.log, l.in
	answer := recordingAnswerer(l, q, func(*wire.VoterArgs) wire.Event {
		return wire.Event{Kind: wire.EventMasterRemoved, Subject: voterName(args.ID)}
	})
	l.exit.background.Go(func() {
		err := changeMember(log, journal.Member{ID: args.ID}, true)
		in.post(func(*loop) { answer(&args, err) })
	})
}

// handoverLag is how many entries a standby may have left to apply. It serves nothing until it has.
const handoverLag = 256

// chooseStandby chooses who should lead after this master: id, or else the standby that has most of the changelog. The
// error is status.Again if waiting may help.
func chooseStandby(id uint64, others []voters.Beat, log *journal.Status) (best *voters.Beat, err error) {
	if err = status.Errorf(status.Again, "no standby answers ('varve status' shows which masters are down)"); id != 0 {
		err = status.Errorf(status.Invalid, "voter %d is no master that answers", id)
	}
	var match uint64
	for _, b := range others {
		for _, p := range log.Peers {
			switch answers := p.Active && !p.Learner && !b.At.IsZero(); {
			case p.ID != b.ID || b.What != wire.VoterMaster || id != 0 && b.ID != id:
			case !answers && id != 0:
				err = status.Errorf(status.Again, "voter %d does not answer, or does not vote yet; see 'varve status'", id)
			case !answers:
			case b.Due > b.Applied+handoverLag:
				err = status.Errorf(status.Again, "voter %d (%s) has %d entries of the changelog left to apply; try again "+
					"when 'varve status' shows LAG 0", b.ID, b.Name, b.Due-b.Applied)
			case best == nil || p.Match > match:
				best, match = &b, p.Match
			}
		}
	}
	if best == nil {
		return nil, err
	}
	return best, nil
}

// askHandover gives leadership to a standby. The answer leaves before.
func (l *loop) askHandover(q *request, text []byte) {
	var args wire.VoterArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	if l.net == nil {
		l.refuse(q, status.Errorf(status.Unsupported, "there is one master only"))
		return
	}
	next, err := chooseStandby(args.ID, l.otherVoters(), new(l.log.Status()))
	if err != nil {
		l.refuse(q, err)
		return
	}
	l.slog.Info("handing over", "to", next.ID, "name", next.Name, "epoch", l.epoch)
	l.events.Record(wire.Event{Kind: wire.EventMasterHandover, Subject: l.cfg.Name, Text: "to " + next.Name, By: q.by()})
	l.answer(q, &wire.HandoverReply{ID: next.ID, Name: next.Name, Addr: l.masterAddr(q, &next.VoterBeat), Epoch: l.epoch}, nil)
	life := l.helm.Life()
	handOver := sync.OnceFunc(func() {
		switch e := l.published.elections.Load(); {
		case l.helm.Life() != life:
		case e != nil:
			(*e).Handover(next.ID)
		default:
			l.log.Handover(next.ID, "an operator's order")
		}
	})
	l.log1(&state.Nop{}, func(state.Result, error) { handOver() })
	host{l}.After(handoverPatience, handOver)
}

// handoverPatience is how long a handover waits for its event, which the changelog would refuse once it has begun. A
// slow changelog may be the very reason for it.
const handoverPatience = 100 * time.Millisecond
