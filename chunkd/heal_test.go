package chunkd

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/segment"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// heal has a server make chunk 41 of some copies, and reports whether blocks are lost.
func heal(m *testMaster, to *Server, from ...*Server) (incomplete bool, err error) {
	var reply wire.DiskOfReply
	err = m.order(to, &wire.Replicate{Epoch: 7, Loc: loc(41, 1, from...), Version: 1, NameDisk: true, Heal: true}, &reply)
	return reply.Incomplete, err
}

// damagedCopies starts a server for each list of blocks, with a copy of chunk 41 that is damaged there.
func damagedCopies(t *testing.T, m *testMaster, p []byte, bad ...[]int) (servers []*Server) {
	for _, blocks := range bad {
		dir := t.TempDir()
		s := start(t, m, dir)
		use(t, s).write(wire.Write{Chunk: 41, Create: true, Sync: true}, p)
		for _, n := range blocks {
			damage(t, dir, p[n*chunk.Block:][:100])
		}
		servers = append(servers, s)
	}
	return servers
}

func TestHealByTheBlock(t *testing.T) {
	m, p := newMaster(t), data(1<<20, 5)
	s := damagedCopies(t, m, p, []int{3, 200}, []int{4})
	if incomplete, err := heal(m, s[0], s...); incomplete || err != nil {
		t.Fatal(incomplete, err)
	}
	use(t, s[0]).want(41, 1, 0, p)
}

// TestLostBlock: it fails by itself, also after a move and a restart, until it is overwritten.
func TestLostBlock(t *testing.T) {
	const lost = 9 * chunk.Block
	m, p := newMaster(t), data(300000, 5)
	dirs := []string{t.TempDir(), t.TempDir()}
	s := start(t, m, dirs...)
	if incomplete, err := heal(m, s, damagedCopies(t, m, p, []int{3, 9}, []int{9, 10})...); !incomplete || err != nil {
		t.Fatal(incomplete, err)
	}
	from, _, _ := s.shelf.find(41)
	others := slices.DeleteFunc(s.shelf.alive(), func(d *disk) bool { return d == from })
	var moved wire.ReplicateManyReply
	must(t, m.order(s, &wire.MoveCopies{Epoch: 7, Copies: []wire.Copy{{Chunk: 41, Version: 1}}, Disks: []uint64{others[0].id}}, &moved))
	must(t, s.Close())
	s = start(t, m, dirs...)
	u := use(t, s)
	u.want(41, 1, 0, p[:lost])
	u.want(41, 1, lost+chunk.Block, p[lost+chunk.Block:])
	_, err := u.read(41, 1, lost+100, 1)
	wantCode(t, err, status.Corrupt)
	if k, _ := m.reported(s, 41); !k.Damaged || k.Disk != others[0].id || s.Stats().Damaged != 0 {
		t.Errorf("it is reported as %+v, after a move with %v; %d copies wait for repair", k, moved.Codes, s.Stats().Damaged)
	}
	for v, damaged := range []bool{true, false} {
		u.write(wire.Write{Chunk: 41, Min: 1, Version: chunk.Version(v + 2), Off: lost}, p[lost:][:(v+1)*chunk.Block/2])
		var digest wire.DigestReply
		must(t, m.order(s, &wire.Digest{Epoch: 7, Chunk: 41, Tolerant: true}, &digest))
		if _, info, _ := s.shelf.find(41); digest.Damaged != damaged || info.Incomplete != damaged {
			t.Errorf("%+v, %+v", digest, info)
		}
	}
	u.want(41, 3, 0, p)
}

// TestNothingIsGivenUpInDoubt: a copy that does not answer may have the block. One that may lack writes is no source.
func TestNothingIsGivenUpInDoubt(t *testing.T) {
	m := newMaster(t)
	s := damagedCopies(t, m, data(100000, 5), []int{3}, nil)
	s[1].damaged(s[1].shelf.alive()[0], lostWrites, 41)
	_, err := heal(m, s[0], s...)
	wantCode(t, err, status.Corrupt)
	must(t, s[1].Close())
	_, err = heal(m, s[0], s...)
	wantCode(t, err, status.Corrupt)
}

// TestReadErrorMayPass: a block is not given up for it before it has lasted.
func TestReadErrorMayPass(t *testing.T) {
	var u unreadable
	now, m := time.Now(), &wire.Read{Chunk: 1, Len: chunk.Block, Strict: true}
	for range 2 {
		for range unreadableFor / time.Minute {
			wantCode(t, u.answer(now, m, segment.ErrUnreadable), status.Again)
			now = now.Add(time.Minute)
		}
		if err := u.answer(now, m, segment.ErrUnreadable); status.CodeOf(err) != status.Corrupt {
			t.Fatal(err)
		}
		now = now.Add(time.Hour)
	}
	wantCode(t, u.answer(now, m, status.Corrupt), status.Corrupt)
}
