package master

import (
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// command is a question with a request ID, while it is served: see pipeline.Request.
type command struct {
	id     pipeline.Request
	resent *request // the same question on a later connection, which gets the answer, too
}

// beginCommand reports whether a request is to be served. A command that is under way already is not, nor is one of
// which the state has forgotten how far it is.
func (l *loop) beginCommand(q *request) bool {
	m, isQuestion := q.m.(*wire.Admin)
	if !isQuestion || q.s == nil || q.command != nil {
		return true
	}
	once := peekArgs[wire.OnceArgs](m).Once
	if once.Seq == 0 {
		return true
	}
	if running := q.s.commands[once.Seq]; running != nil {
		if running.resent != nil {
			l.refuse(running.resent, status.Errorf(status.Again, "the request was sent again"))
		}
		running.resent = q
		return false
	}
	id := pipeline.Request{Session: q.s.id, Seq: once.Seq, Done: once.Done}
	_, begun := id.Resume(l.st)
	if !begun && state.CommandsOf(l.st, id.Session).Forgotten(id.Seq) {
		l.refuse(q, pipeline.ErrInterrupted)
		return false
	}
	id.Resumable = begun || l.mastersHave(wire.Release6)
	q.command = &command{id: id}
	q.s.commands[once.Seq] = q.command
	return true
}

// endCommand follows the answer to a request.
func (l *loop) endCommand(q *request, m wire.Message, err error) {
	if c := q.command; c != nil {
		if delete(q.s.commands, c.id.Seq); c.resent != nil {
			l.respond(c.resent, m, err)
		}
	}
}

// once returns the request ID that a mount has put into a question.
func (q *request) once() pipeline.Request {
	if q.command == nil {
		return pipeline.Request{}
	}
	return q.command.id
}
