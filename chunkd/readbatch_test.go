package chunkd

import (
	"bytes"
	"sync"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// TestReadsThatArriveTogether: each gets its own answer, though one meets a bad block and the last one is refused.
func TestReadsThatArriveTogether(t *testing.T) {
	const blocks, bad = 3*batchReads + 5, 7
	dir := t.TempDir()
	cfg := testConfig(t, newMaster(t), dir)
	cfg.DiskKind, cfg.Backend = "ssd", "auto"
	s := startWith(t, cfg)
	ready(t, s)
	u, content := use(t, s), data(blocks*chunk.Block, 1)
	u.write(wire.Write{Chunk: 5, Create: true, Sync: true}, content)
	damage(t, dir, content[bad*chunk.Block:][:64])
	var answers sync.WaitGroup
	for i := range uint32(blocks) {
		m := wire.Read{Chunk: 5, Min: 1, Version: 1, Off: i * chunk.Block, Len: chunk.Block}
		want := map[uint32]status.Code{bad: status.Corrupt, blocks - 1: status.BadToken}[i]
		if want != status.BadToken {
			m.Token = sign(wire.Token{Chunk: 5, Version: 1})
		}
		answers.Add(1)
		u.c.Queue(&m, nil, func(r *link.Reply) {
			defer answers.Done()
			var reply wire.ReadReply
			switch err := r.Decode(&reply); {
			case status.CodeOf(err) != want:
				t.Errorf("block %d: %v, want %v", i, err, want)
			case err != nil:
			case !bytes.Equal(r.Data, content[m.Off:][:m.Len]) || chunk.Verify(reply.Sums, m.Off, r.Data) >= 0:
				t.Errorf("block %d has wrong bytes or sums", i)
			}
		})
	}
	u.c.Flush()
	answers.Wait()
	eventually(t, "all is given back", func() bool { return s.memory.Held() == 0 && s.met.queue.Load() == 0 })
}
