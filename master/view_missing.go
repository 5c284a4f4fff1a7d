package master

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// askMissing answers wire.AskMissing.
func (l *loop) askMissing(q *request, text []byte) {
	var args wire.PartArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	reply, at := &wire.MissingList{Chunks: []wire.MissingChunk{}}, args.From
	l.inTurns(func() bool {
		found := 0
		at = l.chunks.Census.MissingFrom(at, func(id chunk.ID, c wire.MissingChunk) bool {
			c.Paths = l.pathsOf([]string{}, inode.Ino(c.Ino))
			l.st.Sharers(id, func(ino inode.Ino, _ uint32) bool {
				c.Paths = l.pathsOf(c.Paths, ino)
				return len(c.Paths) < maxPaths
			})
			reply.Chunks = append(reply.Chunks, c)
			found++
			return found < namesTurn && len(reply.Chunks) < listPart
		})
		reply.Next = at
		return at == 0 || len(reply.Chunks) >= listPart
	}, func(err error) {
		if err != nil {
			l.refuse(q, err)
			return
		}
		l.answerLater(q, func() (any, error) { return reply, nil })
	})
}
