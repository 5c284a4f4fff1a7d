package reconcile

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestChoose(t *testing.T) {
	copyOf := func(server chunk.Server, version chunk.Version, writes uint64, block uint32) digest {
		return digest{server, nil, wire.DigestReply{Version: version, Writes: writes, Length: 10, Blocks: []uint32{block}}}
	}
	none, mute := digest{Server: 8, Err: status.NoChunk}, digest{Server: 9, Err: status.Timeout}
	known := Chunk{Version: 5, Min: 3, Leased: true, Skip: 10}
	with := func(set func(*Chunk)) Chunk { c := known; set(&c); return c }
	away := with(func(c *Chunk) { c.Away = true })
	late := with(func(c *Chunk) { c.Away, c.Late = true, true })
	older := with(func(c *Chunk) { c.OlderAway = true })
	fresh := with(func(c *Chunk) { c.Fresh = true })
	free := with(func(c *Chunk) { c.Leased = false })
	coded := with(func(c *Chunk) { c.Coded = true })
	otherHoles := copyOf(2, 5, 6, 1)
	otherHoles.Reply.Runs++
	take := func(version chunk.Version, doubt bool, servers ...chunk.Server) Step {
		return Step{Action: Equalize, Best: servers[0], Servers: servers, Version: version, Next: max(version, 5) + 1, Doubt: doubt}
	}
	above := func(next chunk.Version, s Step) Step { s.Next = next; return s }
	wait, drop := Step{}, Step{Action: EndLease}
	for _, c := range []struct {
		name    string
		chunk   Chunk
		answers []digest
		want    Step
	}{
		{"equal copies", known, []digest{copyOf(1, 5, 7, 1), copyOf(2, 5, 7, 1), none}, take(5, false, 1, 2)},
		{"zeros for a hole", known, []digest{copyOf(1, 5, 7, 1), otherHoles}, take(5, false, 1, 2)},
		{"so in an overlay", coded, []digest{copyOf(1, 5, 7, 1), otherHoles, copyOf(3, 5, 7, 1)}, take(5, false, 1, 3)},
		{"one has more", known, []digest{copyOf(1, 5, 7, 1), copyOf(2, 5, 8, 2)}, take(5, false, 2)},
		{"as many writes, but others", known, []digest{copyOf(1, 5, 7, 1), copyOf(2, 5, 7, 2)}, take(5, false, 1)},
		{"other writes, but the same bytes", known, []digest{copyOf(2, 5, 7, 1), copyOf(1, 5, 6, 1)}, take(5, false, 2, 1)},
		{"raised before the changelog knew", known, []digest{copyOf(1, 5, 9, 1), copyOf(2, 6, 0, 1)}, take(6, false, 2)},
		{"the last version, another is away", away, []digest{copyOf(1, 5, 7, 1)}, above(16, take(5, false, 1))},
		{"the last version, another does not answer", known, []digest{copyOf(1, 5, 7, 1), mute}, above(16, take(5, false, 1))},
		{"raised before, in vain", with(func(c *Chunk) { c.Tried = 8 }), []digest{copyOf(1, 5, 7, 1)}, above(9, take(5, false, 1))},
		{"raised in vain, another is away", away, []digest{copyOf(1, 16, 7, 1)}, above(17, take(16, false, 1))},
		{"an older one, all are here", known, []digest{copyOf(1, 4, 7, 1), none}, take(4, false, 1)},
		{"an older one, another is away", away, []digest{copyOf(1, 4, 7, 1)}, wait},
		{"an older one, another does not answer", known, []digest{copyOf(1, 4, 7, 1), mute}, wait},
		{"an older one of a witness", with(func(c *Chunk) { c.Away, c.Unsynced = true, true }), []digest{copyOf(1, 4, 7, 1)}, above(16, take(4, false, 1))},
		{"an older one, by order", late, []digest{copyOf(1, 4, 7, 1)}, above(16, take(4, true, 1))},
		{"too old", older, []digest{copyOf(1, 2, 7, 1)}, wait},
		{"none, and one from before the lease may be away", older, []digest{none}, wait},
		{"none, by order", late, nil, wait},
		{"none, and none is away", known, []digest{none}, Step{Action: Abandon}},
		{"written, and lost", with(func(c *Chunk) { c.Fresh, c.Written = true, true }), []digest{none}, Step{Action: Abandon}},
		{"never written", fresh, []digest{none}, drop},
		{"perhaps written", fresh, []digest{none, mute}, wait},
		{"perhaps written, but behind the end", with(func(c *Chunk) { c.Fresh, c.Away, c.Behind = true, true, true }), nil, drop},
		{"committed, and behind the end", with(func(c *Chunk) { c.Away, c.Behind = true, true }), nil, wait},
		{"to adopt", free, []digest{copyOf(1, 6, 7, 1), copyOf(2, 5, 9, 1)}, take(6, false, 1)},
		{"to adopt, another is away", with(func(c *Chunk) { c.Leased, c.Away = false, true }), []digest{copyOf(1, 6, 7, 1)}, wait},
		{"to adopt, by order", with(func(c *Chunk) { c.Leased, c.Away, c.Late = false, true, true }), []digest{copyOf(1, 6, 7, 1)}, above(17, take(6, false, 1))},
		{"nothing to adopt", free, []digest{copyOf(1, 5, 7, 1)}, wait},
	} {
		got := Choose(c.chunk, c.answers)
		if !slices.Equal(got.Servers, c.want.Servers) || got.Action != c.want.Action || got.Best != c.want.Best ||
			got.Version != c.want.Version || got.Next != c.want.Next || got.Doubt != c.want.Doubt {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

// TestBestCopyWhateverTheOrder: the copy that a chunk goes on from is the same in
// whatever order the servers answer. Their identities lie all over 64 bits.
func TestBestCopyWhateverTheOrder(t *testing.T) {
	reply := func(version chunk.Version, writes uint64) wire.DigestReply {
		return wire.DigestReply{Version: version, Writes: writes, Length: 10}
	}
	const low, middle, high = chunk.Server(1), chunk.Server(6 << 60), chunk.Server(12 << 60)
	for _, c := range []struct {
		want    chunk.Server
		answers [3]digest
	}{
		{low, [3]digest{{low, nil, reply(2, 5)}, {middle, nil, reply(2, 5)}, {high, nil, reply(2, 5)}}},
		{middle, [3]digest{{low, status.IO, reply(2, 5)}, {middle, nil, reply(2, 5)}, {high, nil, reply(2, 5)}}},
		{high, [3]digest{{low, nil, reply(2, 5)}, {middle, nil, reply(2, 5)}, {high, nil, reply(2, 6)}}},
		{middle, [3]digest{{low, nil, reply(2, 5)}, {middle, nil, reply(3, 1)}, {high, nil, reply(2, 6)}}},
	} {
		for _, o := range [][3]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
			got := bestOf([]digest{c.answers[o[0]], c.answers[o[1]], c.answers[o[2]]}, 2)
			if got == nil || got.Server != c.want {
				t.Errorf("answers in order %v: %+v, want server %v", o, got, c.want)
			}
		}
	}
}
