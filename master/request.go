package master

import (
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/internal/grants"
	"github.com/varvefs/varve/wire"
)

// request is one call of a mount or tool on its way through the loop.
type request struct {
	r     *link.Request
	conn  *link.Conn
	role  allow // mounts, tools or chunkservers
	m     wire.Message
	row   *row
	s     *session // nil before SessionOpen, and for tools
	start time.Time
	over  bool
	// process is session.process when the request came, or when it has fenced a predecessor.
	process uint64
	// allowed is what its row allows this request.
	allowed allow
	// inodes are those that the request of a confined session names.
	inodes []inode.Ino
	// mirrors is nil on a master that does not lead.
	mirrors *mirrorGate
	// paced: it has had its turn under a limit of the rate.
	paced bool
	// repaid is until when it waits for what was exempt from a limit; see repaying.
	repaid int64
	// polled: the chunkservers were asked for news of copies.
	polled bool
	// heard: all of them have answered.
	heard bool
	// looks has what writers have said of the files that it shows.
	looks looks
	// patience is when to give up waiting for chunkservers; zero: it has not waited.
	patience time.Time
	// turn is its place in the queue of an inode; nil: it has none.
	turn *grants.Turn
	// arrived is when it first looked at an inode; see settled.
	arrived grants.Moment
	// again serves the request from the start, when what it waited for has come.
	again func()
	// local gets the answer or the error of a question that this process puts; r and conn are nil then.
	local func(wire.Message, error)
	// command is nil unless it is a question that must run once.
	command *command
	// packed: who asks takes a compressed answer.
	packed bool
}

// reply answers and counts.
func (l *loop) reply(q *request, m wire.Message) {
	if q.over {
		panic("BUG: a request is answered twice")
	}
	q.over = true
	q.turn.End()
	q.addVersions(l, m)
	l.send(outcome{q: q, m: m})
	l.endCommand(q, m, nil)
}

// refuse answers with an error and counts.
func (l *loop) refuse(q *request, err error) {
	if q.over {
		return // the request was sent again and this one given up
	}
	q.over, err = true, q.s.access().Censor(err)
	q.turn.End()
	l.send(outcome{q: q, err: err})
	l.endCommand(q, nil, err)
}

// respond is refuse if err is not nil, and else reply.
func (l *loop) respond(q *request, m wire.Message, err error) {
	if err != nil {
		l.refuse(q, err)
		return
	}
	l.reply(q, m)
}
