package master

import (
	"maps"
	"strconv"
	"strings"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/listing"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// What an operator asks to see may be long, and the answer needs a look at millions of things. Each turn of the loop looks at a
// bounded number of them, and others are served between two turns.

const (
	listPart  = 1000 // entries of one answer, and those that cannot be parted from the last
	namesTurn = 100  // files whose paths one turn finds
	maxPaths  = 16   // of one file
)

// inTurns calls step in this turn of the loop and in further ones until it returns true. done is told that it has, or that this
// master leads no longer.
func (l *loop) inTurns(step func() bool, done func(error)) {
	room := l.chunks
	var turn func()
	turn = func() {
		switch {
		case l.chunks != room:
			done(notLeading)
		case step():
			done(nil)
		case !l.in.post(func(*loop) { turn() }):
			done(status.Closed)
		}
	}
	turn()
}

// pathsOf gives the names of an inode, not more than there is room for in paths.
func (l *loop) pathsOf(paths []string, ino inode.Ino) []string {
	l.st.Names(ino, func(parent inode.Ino, name string) {
		if path := l.st.PathOf(parent); path != "" && len(paths) < maxPaths {
			paths = append(paths, strings.TrimSuffix(path, "/")+"/"+name)
		}
	})
	return paths
}

// answerInSteps runs a job, one step in each turn of the loop, and answers with its reply. It refuses the request if
// this master stops leading meanwhile.
func answerInSteps[Reply any](l *loop, q *request, job listing.Job[Reply]) {
	leadership := l.chunks // replaced when leadership is lost
	var turn func(*loop)
	turn = func(*loop) {
		if l.chunks != leadership {
			l.refuse(q, notLeading)
		} else if reply := job(); reply != nil {
			l.answerLater(q, func() (any, error) { return reply, nil })
		} else if !l.in.post(turn) {
			l.refuse(q, status.Closed)
		}
	}
	turn(l)
}

// sessionNamed finds a session by its number.
func (l *loop) sessionNamed(text string) (*session, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return nil, status.Errorf(status.Invalid, "session %q: 'varve status --json' has their numbers", text)
	}
	s := l.sessions[id]
	if s == nil {
		return nil, status.Errorf(status.Stale, "there is no session %d", id)
	}
	return s, nil
}

// askOpenFiles answers wire.AskOpenFiles.
func (l *loop) askOpenFiles(q *request, text []byte) {
	var args wire.OpenFilesArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	var only uint64
	if args.Session != "" {
		s, err := l.sessionNamed(args.Session)
		if err != nil {
			l.refuse(q, err)
			return
		}
		only = s.id
	}
	var sessions []listing.Session
	for _, s := range l.sortedSessions() {
		if only == 0 || s.id == only {
			open := func(yield func(inode.Ino) bool) { maps.Keys(s.open)(yield) } // as it is in that step
			sessions = append(sessions, listing.Session{ID: s.id, Open: open})
		}
	}
	answerInSteps(l, q, listing.OpenFiles(l.st, sessions, only, inode.Ino(args.From)))
}

// askLocks answers wire.AskLocks.
func (l *loop) askLocks(q *request, text []byte) {
	var args wire.PartArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	answerInSteps(l, q, listing.Locks(l.st, l.locks, inode.Ino(args.From)))
}
