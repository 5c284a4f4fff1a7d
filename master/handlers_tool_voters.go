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
	net, log, in := l.net, l.log, l.in
	net.Invite(args.ID, args.Addr)
	answer := recordingAnswerer(l, q, func(*wire.VoterArgs) wire.Event {
		return wire.Event{Kind: wire.EventMasterAdded, Subject: voterName(args.ID), Text: "at " + args.Addr}
	})
	l.exit.background.Go(func() {
		defer net.Dismiss(args.ID)
		err := addMember(net, log, args)
		in.post(func(*loop) { answer(&wire.VoterArgs{ID: args.ID, Addr: args.Addr}, err) })
	})
}

// addMember waits until the new voter is heard and a member.
func addMember(net *voters.Net, log *journal.Log, args wire.VoterArgs) error {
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

// successor chooses who should lead after this master: id, or else the standby
// that has most of the changelog.
func (l *loop) successor(id uint64) (*voters.Beat, error) {
	if l.net == nil {
		return nil, status.Errorf(status.Unsupported, "there is one master only")
	}
	log := l.log.Status()
	var best *voters.Beat
	var match uint64
	for _, b := range l.net.Beats() {
		if b.What != wire.VoterMaster || id != 0 && b.ID != id {
			continue
		}
		for _, p := range log.Peers {
			if p.ID == b.ID && p.Active && !p.Learner && (best == nil || p.Match > match) {
				best, match = &b, p.Match
			}
		}
	}
	switch {
	case best == nil && id != 0:
		return nil, status.Errorf(status.Invalid, "voter %d is no master that answers", id)
	case best == nil:
		return nil, status.Errorf(status.Again, "no standby answers")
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
	next, err := l.successor(args.ID)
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
