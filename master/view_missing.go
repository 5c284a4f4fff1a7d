package master

import (
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/inventory"
	"github.com/varvefs/varve/master/placement"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// missingTurn is how many places one turn looks at for chunks without copies: less than a millisecond.
const missingTurn = 100_000

// askMissing answers wire.AskMissing.
func (l *loop) askMissing(q *request, text []byte) {
	var args wire.PartArgs
	if err := decodeArgs(text, &args); err != nil {
		l.refuse(q, err)
		return
	}
	reply, at := &wire.MissingList{Chunks: []wire.MissingChunk{}}, args.From
	l.inTurns(func() bool {
		if l.chunks.plan.Stats().Missing == 0 {
			return true
		}
		found, away := 0, l.chunks.disks.Away()
		at = l.chunks.plan.MissingFrom(at, missingTurn, func(id chunk.ID) bool {
			if c, ok := l.st.Chunk(id); ok && !l.madeAhead(&c) {
				reply.Chunks = append(reply.Chunks, l.missingChunk(&c, away))
				found++
			}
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

// madeAhead tells whether a chunk without copies was made for a writer who has not written yet.
func (l *loop) madeAhead(c *state.ChunkInfo) bool {
	return c.Fresh && !l.serversMissing() && l.chunks.disks.UnsettledServers() == 0
}

// missingChunk says what is known of a chunk that nobody can read, while some disks are away.
func (l *loop) missingChunk(c *state.ChunkInfo, away []inventory.Disk) wire.MissingChunk {
	out := wire.MissingChunk{ID: c.ID.String(), Ino: uint64(c.Ino), Index: c.Index, Paths: l.pathsOf([]string{}, c.Ino), Why: "no-copy"}
	l.st.Sharers(c.ID, func(ino inode.Ino, _ uint32) bool {
		out.Paths = l.pathsOf(out.Paths, ino)
		return len(out.Paths) < maxPaths
	})
	known := false
	for _, k := range l.chunks.plan.Copies(c.ID) {
		switch {
		case !k.Up && k.State != placement.Stale:
			out.Server, known = k.Server.String(), true
		case !k.Up:
		case k.State == placement.Damaged:
			out.Why = "damaged"
		case out.Why == "no-copy":
			out.Why = "wrong-version"
		}
	}
	if known {
		return out
	}
	for _, s := range l.st.Servers() { // one that has not come since this master leads may have anything
		if l.chunks.servers[s.ID] == nil {
			out.Server = s.ID.String()
			return out
		}
	}
	if len(away) > 0 {
		out.Server, out.Disk = away[0].Server.String(), away[0].Path
	}
	return out
}
