package master

import (
	"github.com/varvefs/varve/internal/net/health"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/wire"
)

// register answers wire.Register.
func (l *loop) register(q *request, m *wire.Register) {
	l.announceTLS(q)
	l.chunks.Registry.Register(peerOf(q.conn), m, func(reply *wire.RegisterReply, err error) { l.respond(q, reply, err) })
}

// report answers wire.Report.
func (l *loop) report(q *request, m *wire.Report) {
	l.chunks.Registry.Report(peerOf(q.conn), m, func(err error) { l.respond(q, &wire.Empty{}, err) })
}

// beat answers wire.Beat.
func (l *loop) beat(q *request, m *wire.Beat) {
	l.announceTLS(q)
	err := l.chunks.Registry.Beat(peerOf(q.conn), m)
	l.respond(q, l.chunks.Registry.Mark(peerOf(q.conn)), err)
}

// trouble answers wire.Trouble.
func (l *loop) trouble(q *request, m *wire.Trouble) {
	l.respond(q, &wire.Empty{}, l.chunks.Registry.Trouble(peerOf(q.conn), m))
}

// diskLoad answers wire.DiskLoad.
func (l *loop) diskLoad(q *request, m *wire.DiskLoad) {
	l.respond(q, &wire.Empty{}, l.chunks.Servers.AddLoad(peerOf(q.conn), m))
}

// oldNotes answers wire.OldNotes.
func (l *loop) oldNotes(q *request, m *wire.OldNotes) {
	reply, err := l.chunks.Leases.ObsoleteNotes(peerOf(q.conn), m)
	l.respond(q, reply, err)
}

// audit answers wire.Audit.
func (l *loop) audit(q *request, m *wire.Audit) {
	reply, err := l.chunks.Audits.Audit(peerOf(q.conn), m)
	l.respond(q, reply, err)
}

// faults answers wire.Faults, of a mount or a chunkserver.
func (l *loop) faults(q *request, m *wire.Faults) {
	if q.s.confined() {
		l.reply(q, l.chunks.Health.ConfinedFaults(q.s.id, peerOf(q.conn), m))
		return
	}
	if q.s != nil {
		l.reply(q, l.chunks.Health.MountFaults(q.s.id, peerOf(q.conn), m))
		return
	}
	reply, err := l.chunks.Health.ServerFaults(peerOf(q.conn), m)
	l.respond(q, reply, err)
}

// answerProbe answers wire.Probe. It needs no session, and not the loop.
func answerProbe(r *link.Request) {
	var m wire.Probe
	err := r.Decode(&m)
	r.Free()
	var echo []byte
	if err == nil {
		echo, err = health.Echo(&m)
	}
	if err != nil {
		r.Fail(err)
		return
	}
	r.Reply(&wire.ProbeReply{}, echo, nil)
}
