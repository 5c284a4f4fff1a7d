package master

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/master/voters"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askTLS answers wire.AskTLS.
func (l *loop) askTLS(q *request, args *wire.TLSArgs) {
	now := l.observeTLS(l.chunks.Census.Servers())
	if args.Required == nil || *args.Required == now.Required {
		l.answer(q, now, nil)
		return
	}
	event := wire.Event{Kind: wire.EventTLSChanged, Text: "peers without TLS are let in", By: q.by()}
	if *args.Required {
		if err := mayRequireTLS(now, args.Force); err != nil {
			l.refuse(q, err)
			return
		}
		event.Text = fmt.Sprintf("TLS is required; %d locked out", len(now.Without))
	}
	l.log1(&state.RequireTLS{On: *args.Required}, func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err == nil {
			now.Required = *args.Required
			l.published.tlsOnly.Store(now.Required) // before the answer
			host{l}.Record(event)
		}
		l.answer(q, now, err)
	})
}

// mayRequireTLS refuses to lock peers out. No force locks out a voter: the others might be too few to undo it.
func mayRequireTLS(s *wire.TLSStatus, force bool) error {
	peers := slices.Concat(s.Without, s.Absent)
	for _, p := range peers {
		if p.Role == roleMaster || p.Role == roleMetalogger {
			return status.Errorf(status.Unsupported,
				"%s %s is not known to have TLS: upgrade it, start it, or remove it from the voters", p.Role, p.Name)
		}
	}
	if len(peers) > 0 && !force {
		return status.Errorf(status.Busy,
			"%s %s and %d more would be locked out, or may be: upgrade them, or give --force",
			peers[0].Role, peers[0].Name, len(peers)-1)
	}
	return nil
}

// The roles of voters in a wire.PlainPeer.
const (
	roleMaster     = "master"
	roleMetalogger = "metalogger"
)

func voterPeer(b *voters.Beat) wire.PlainPeer {
	p := wire.PlainPeer{Role: roleMaster, Name: cmp.Or(b.Name, b.Raft), Version: b.Version}
	if b.What == wire.VoterMetalogger {
		p.Role = roleMetalogger
	}
	return p
}

// observeTLS finds the peers whose connections are not encrypted. servers are all chunkservers.
func (l *loop) observeTLS(servers []wire.ServerStatus) *wire.TLSStatus {
	s := &wire.TLSStatus{Required: state.TLSRequired(l.st)}
	add := func(p wire.PlainPeer, known bool, has wire.Features) {
		if !known {
			s.Absent = append(s.Absent, p)
		} else if !has.Has(wire.TLS) {
			s.Without = append(s.Without, p)
		}
	}
	if l.net != nil {
		for _, b := range l.otherVoters() {
			add(voterPeer(&b), b.What != 0, b.Features)
		}
	}
	connected := map[string]wire.Features{}
	for _, c := range l.chunks.Servers.Sorted() {
		if c.Connected {
			connected[c.ID.String()] = c.Features
			if !c.EncryptData {
				s.PlainData = append(s.PlainData, c.Addr)
			}
		}
	}
	for i := range servers {
		c := &servers[i]
		has, known := connected[c.ID]
		add(wire.PlainPeer{Role: "chunkserver", Name: cmp.Or(c.Addr, c.ID), Version: c.Version}, known, has)
	}
	for _, m := range slices.DeleteFunc(l.sortedSessions(), (*session).absent) {
		add(wire.PlainPeer{Role: "mount", Name: m.host + ":" + m.mount, Version: m.version}, m.peer != nil, m.peer.Features())
	}
	return s
}

// announceTLS has the leader pass the requirement on to the chunkserver that has sent q.
func (l *loop) announceTLS(q *request) {
	if l.helm.Ready() && q.conn.Encrypted() {
		q.conn.Notify(&wire.TLSOnly{On: state.TLSRequired(l.st)})
	}
}
