package master

import (
	"cmp"
	"slices"

	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/keys"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// askKey answers wire.AskKey.
func (l *loop) askKey(q *request, args *wire.KeyArgs) {
	change, peers := l.keyChange(), l.keyPeers(l.chunks.Census.Servers())
	if args.Step == "" && !args.Abandon {
		l.answer(q, change.Status(peers), nil)
		return
	}
	op, text, err := change.Order(args, peers)
	if err != nil {
		l.refuse(q, err)
		return
	}
	l.log1(op, func(res state.Result, err error) {
		if err = pipeline.Err(&res, err); err != nil {
			l.refuse(q, err)
			return
		}
		l.chooseKeys() // before the answer
		host{l}.Record(wire.Event{Kind: wire.EventKeyChanged, Subject: op.New.Fingerprint(), Text: text, By: q.by()})
		l.askKey(q, &wire.KeyArgs{})
	})
}

func (l *loop) keyChange() keys.Change { return keys.Of(state.ClusterKeysOf(l.st), l.cfg.Keys.Now()) }

// observeKey is for the status: nil unless a change is under way.
func (l *loop) observeKey(servers []wire.ServerStatus) *wire.KeyStatus {
	change := l.keyChange()
	if change.Step == state.KeySettled {
		return nil
	}
	s := change.Status(l.keyPeers(servers))
	s.Peers, s.Retired = nil, nil
	return s
}

// chooseKeys has this master's keyring follow its changelog. From there package link takes the choice to all others.
func (l *loop) chooseKeys() {
	if state.ClusterKeysOf(l.st) == nil {
		return
	}
	ring, change := l.cfg.Keys, l.keyChange()
	var servers []keys.Peer
	if change.Step == state.KeyUse && l.helm.Ready() {
		servers = append(l.voterPeers(), l.serverPeers()...)
	}
	ring.SetChain(change.Chain)
	choice, last := change.Choice(servers), &ring.Now().Choice
	if l.helm.Ready() {
		if choice.Same(last) && last.Epoch == l.epoch {
			return
		}
		choice.Epoch, choice.Serial = l.epoch, last.Serial+1
	}
	ring.Follow(choice)
}

// keyPeers lists all processes of the cluster. servers are all chunkservers.
func (l *loop) keyPeers(servers []wire.ServerStatus) []keys.Peer {
	list := l.voterPeers()
	conns := map[string]*link.Conn{}
	for c := range l.chunks.Servers.All() {
		conn, _ := c.Conn.(peerConn)
		conns[c.ID.String()] = conn.Conn
	}
	for i := range servers {
		c := &servers[i]
		who := wire.PlainPeer{Role: "chunkserver", Name: cmp.Or(c.Addr, c.ID), Version: c.Version}
		list = append(list, keyPeer(keys.Server, who, conns[c.ID]))
	}
	for _, s := range slices.DeleteFunc(l.sortedSessions(), (*session).absent) {
		kind := keys.Mount
		if s.confined() {
			kind = keys.Confined
		}
		who := wire.PlainPeer{Role: "mount", Name: s.host + ":" + s.mount, Version: s.version}
		list = append(list, keyPeer(kind, who, s.conn))
	}
	return list
}

// keyPeer describes a process by its connection, which may be nil.
func keyPeer(kind keys.Kind, who wire.PlainPeer, c *link.Conn) keys.Peer {
	p := keys.Peer{PlainPeer: who, Kind: kind}
	if c != nil && c.Err() == nil {
		p.Keys, p.Earlier = new(c.PeerKeys()), !c.Has(wire.TLS)
	}
	return p
}

// serverPeers are the chunkservers that have registered, without their names.
func (l *loop) serverPeers() (list []keys.Peer) {
	for c := range l.chunks.Servers.All() {
		conn, _ := c.Conn.(peerConn)
		list = append(list, keyPeer(keys.Server, wire.PlainPeer{}, conn.Conn))
	}
	return list
}

// voterPeers are this master and the other voters.
func (l *loop) voterPeers() []keys.Peer {
	self := wire.PlainPeer{Role: roleMaster, Name: l.cfg.Name, Version: l.cfg.Version}
	list := []keys.Peer{{PlainPeer: self, Kind: keys.Voter, Keys: new(l.cfg.Keys.Now().Report())}}
	if l.net != nil {
		for _, b := range l.otherVoters() {
			list = append(list, keys.Peer{
				PlainPeer: voterPeer(&b), Kind: keys.Voter, Keys: b.Keys, Earlier: !b.Features.Has(wire.TLS),
			})
		}
	}
	return list
}
