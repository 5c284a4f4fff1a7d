package master

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/chunks"
	"github.com/varvefs/varve/master/internal/listing"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// askInSteps is the handler of a question whose answer is a long list: start makes a job, of which the loop runs one
// step in each turn. The request is refused if this master stops leading meanwhile.
func askInSteps[Args, Reply any](start func(*loop, Args) (listing.Job[Reply], error)) handler {
	return question(func(l *loop, q *request, text []byte) {
		var args Args
		if err := decodeArgs(text, &args); err != nil {
			l.refuse(q, err)
			return
		}
		step, err := start(l, args)
		if err != nil {
			l.refuse(q, err)
			return
		}
		answerInSteps(l, q, step)
	})
}

func answerInSteps[Reply any](l *loop, q *request, step listing.Job[Reply]) {
	term := l.chunks // replaced when leadership is lost
	var turn func(*loop)
	turn = func(*loop) {
		if l.chunks != term {
			l.refuse(q, notLeading)
		} else if reply := step(); reply != nil {
			l.answerLater(q, func() (any, error) { return reply, nil })
		} else if !l.in.post(turn) {
			l.refuse(q, status.Closed)
		}
	}
	turn(l)
}

// listLogRisks answers wire.AskLogRisks.
func (l *loop) listLogRisks(q *request, args *wire.PartArgs) {
	l.chunks.Logs.Risks(args.From, func(risks []chunk.ID, next uint64, err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		answerInSteps(l, q, listing.Chunks(l.st, risks, next))
	})
}

// listMissing answers wire.AskMissing.
func (l *loop) listMissing(args wire.PartArgs) (listing.Job[wire.MissingList], error) {
	census := l.chunks.Census
	return whenLoaded(census, listing.Missing(l.st, census.MissingFrom, args.From)), nil
}

// whenLoaded holds a job back whose list would lack the chunks that are not loaded yet.
func whenLoaded[Reply any](census *chunks.Census, step listing.Job[Reply]) listing.Job[Reply] {
	return func() *Reply {
		if census.Loading() {
			return nil
		}
		return step()
	}
}

// listLocks answers wire.AskLocks.
func (l *loop) listLocks(args wire.PartArgs) (listing.Job[wire.LockList], error) {
	return listing.Locks(l.st, l.locks, inode.Ino(args.From)), nil
}

// listOpenFiles answers wire.AskOpenFiles.
func (l *loop) listOpenFiles(args wire.OpenFilesArgs) (listing.Job[wire.OpenFileList], error) {
	var only uint64
	if args.Session != "" {
		s, err := l.sessionNamed(args.Session)
		if err != nil {
			return nil, err
		}
		only = s.id
	}
	var sessions []listing.Session
	for _, s := range l.sortedSessions() {
		if only == 0 || s.id == only {
			sessions = append(sessions, listing.Session{ID: s.id, Open: l.caps.Opened(s.id)})
		}
	}
	return listing.OpenFiles(l.st, sessions, only, inode.Ino(args.From)), nil
}
