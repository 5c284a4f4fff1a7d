package master

import (
	"cmp"
	"strconv"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/activity"
	"github.com/varvefs/varve/master/internal/history"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// activity answers wire.Activity.
func (l *loop) activity(q *request, m *wire.Activity) {
	q.s.activity = activity.NewSample(l.now, m)
	if m.Flushed > 0 {
		q.s.access().Flushing()
	}
	l.reply(q, &wire.ActivityReply{WatchMillis: uint32(l.load.WatchLeft(l.now).Milliseconds())})
}

// askOperations answers wire.AskOperations.
func (l *loop) askOperations(q *request, _ []byte) {
	var mounts []activity.Mount
	for _, s := range l.sortedSessions() {
		mounts = append(mounts, activity.Mount{Session: s.id, Sample: s.activity})
	}
	now := l.now
	l.answerLater(q, func() (any, error) { return activity.Operations(mounts, now), nil })
}

// askTop answers wire.AskTop. Mounts are asked to note who is busy from now on, for a while.
func (l *loop) askTop(q *request, _ []byte) {
	l.load.Watch(l.now)
	var servers []wire.TopEntry
	var mounts []activity.Mount
	for _, s := range l.sortedSessions() {
		if s.state == sessionAttached {
			mounts = append(mounts, activity.Mount{Session: s.id, Name: s.host + ":" + s.mount, Sample: s.activity})
		}
	}
	for _, c := range l.chunks.Servers.Sorted() {
		if c.Connected {
			b := &c.Beat
			servers = append(servers, wire.TopEntry{
				Name: c.Addr, Ops: b.ReadOps + b.WriteOps, Read: b.ReadBytes, Written: b.WriteBytes,
			})
		}
	}
	now, in := l.now, l.in
	l.exit.background.Go(func() { // thousands of mounts report fifty files each
		top := activity.Rank(mounts, servers, now)
		in.post(func(l *loop) {
			for i := range top.Users {
				if id, err := strconv.ParseUint(top.Users[i].Name, 10, 32); err == nil {
					top.Users[i].User = l.cfg.ownerName(state.UserQuota, id)
				}
			}
			for i := range top.Files {
				f := &top.Files[i]
				f.Name = cmp.Or(l.st.PathOf(inode.Ino(f.Ino)), "inode "+strconv.FormatUint(f.Ino, 10))
			}
			top.Limited = l.limited()
			l.answer(q, top, nil)
		})
	})
}

// askPast answers wire.AskPast, whether this master leads or not.
func (l *loop) askPast(q *request, text []byte) {
	var args history.SyncArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	h := l.history
	l.answerLater(q, func() (any, error) { return h.Sync(args) })
}
