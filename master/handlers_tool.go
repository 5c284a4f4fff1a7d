package master

import (
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/master/image"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// answer replies in JSON, or with err.
func (l *loop) answer(q *request, answer any, err error) {
	if err != nil {
		l.refuse(q, err)
		return
	}
	reply, err := q.adminReply(answer)
	if err != nil {
		l.refuse(q, err)
		return
	}
	l.reply(q, reply)
}

// adminReply makes a reply of an answer, which may be too long for one: the status
// of a cluster with very many mounts.
func (q *request) adminReply(answer any) (*wire.AdminReply, error) {
	text, err := json.Marshal(answer)
	if err == nil && q.packed {
		text, err = wire.PackJSON(text)
	}
	if err == nil && len(text) > wire.MaxJSON && q.local == nil {
		err = status.Errorf(status.TooBig, "the answer has %d bytes, the most is %d; ask the master's /metrics instead", len(text), wire.MaxJSON)
	}
	return &wire.AdminReply{JSON: text}, err
}

// askStatus answers wire.AskStatus.
func (l *loop) askStatus(q *request, text []byte) {
	var args wire.StatusArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	if args.Own {
		l.answerStatus(q, l.status(), args.Packed)
		return
	}
	l.relay.Status(func(s *wire.Status) { l.answerStatus(q, s, args.Packed) })
}

// answerStatus answers with a status, which may be long.
func (l *loop) answerStatus(q *request, s *wire.Status, packed bool) {
	q.packed = packed && q.local == nil
	l.answerLater(q, func() (any, error) { return s, nil })
}

func (l *loop) askPath(q *request, text []byte) {
	var args wire.PathArgs
	err := decodeArgs(text, &args)
	var ino inode.Ino
	if err == nil {
		ino, err = l.walk(q, args.Path)
	}
	if err != wait.ErrWaiting {
		l.answer(q, &wire.InoArgs{Ino: uint64(ino)}, err)
	}
}

// askSaveImage writes an image now and answers when it is durable.
func (l *loop) askSaveImage(q *request, _ []byte) {
	l.saveImage(func(file image.File, err error) {
		l.answer(q, &wire.SaveReply{File: file.Path, Index: file.Index, Bytes: uint64(file.Size)}, err)
	})
}
