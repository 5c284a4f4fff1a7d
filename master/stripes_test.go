package master

import (
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// streaming is a mount that has written the parts of a new file, and not sealed them yet.
type streaming struct {
	*mount
	cfg     Config
	master  *Master
	servers []*fakeChunkd
	ino     inode.Ino
	loc     wire.ChunkLoc
	seal    *wire.SealStripe
}

const streamedSize = 2 << 20

func newStreaming(t *testing.T) *streaming {
	x := &streaming{cfg: testConfig(t, t.TempDir())}
	x.master = startMaster(t, x.cfg)
	x.servers = []*fakeChunkd{newChunkd(t, x.master, 1), newChunkd(t, x.master, 2), newChunkd(t, x.master, 3)}
	x.mount = newMount(t, x.master).keepAlive()
	x.createClass("coded", wire.ClassUpdate{Keep: new("ec(2,1)")})
	x.aboutTree(wire.AskSetClass, inode.Root, wire.ClassTreeArgs{Class: "coded"})
	var made wire.EntryReply
	x.must(&wire.Make{Parent: inode.Root, Name: "f", What: inode.File, Mode: 0o644, Open: true, Lease: true}, &made)
	if x.ino, x.loc = made.Attr.Ino, made.Chunks[0]; !x.loc.Codable {
		t.Fatalf("%+v", x.loc)
	}
	var reply wire.PartsReply
	x.must(&wire.NewParts{Ino: x.ino, Chunk: x.loc.Chunk}, &reply)
	x.seal = &wire.SealStripe{Ino: x.ino, Chunk: x.loc.Chunk, Length: streamedSize}
	for _, p := range reply.Parts {
		x.servers[p.Replicas[0].Server-1].wrote(p.Loc(), "part")
		x.seal.Parts = append(x.seal.Parts, p.Chunk)
	}
	return x
}

// restart has another master take over.
func (x *streaming) restart() {
	kill(x.master)
	x.master = startMaster(x.t, x.cfg)
	for _, s := range x.servers {
		s.register(x.master)
	}
	// No chunkserver has the overlay, so the master recalls W at its next tick. A real mount would commit first.
	ended := x.t.Context().Done()
	x.set(func() { x.before = func(wire.RecallItem) { <-ended } })
	next, err := x.again(x.master, wire.Held{Ino: x.ino, Rights: inode.R | inode.W})
	if err != nil {
		x.t.Fatal(err)
	}
	x.mount = next.keepAlive()
}

// finish ends the lease without an overlay.
func (x *streaming) finish() {
	end := wire.LeaseEnd{Chunk: x.loc.Chunk, Version: x.loc.Version}
	x.must(&wire.Commit{Files: []wire.CommitFile{{Ino: x.ino, Size: streamedSize, Ended: []wire.LeaseEnd{end}}}}, nil)
}

func TestSealAndHideAreExecutedOnce(t *testing.T) {
	t.Parallel()
	x := newStreaming(t)
	hide := &wire.Hide{Ino: x.ino, Chunk: x.loc.Chunk, From: 1, To: 3}
	for range 2 {
		var reply wire.LeaseReply
		if x.must(x.seal, &reply); len(reply.Chunks) != 1 || reply.Chunks[0].Stripe.Valid != streamedSize {
			t.Fatalf("%+v", reply)
		}
		x.must(hide, nil)
		x.restart()
	}
	x.finish()
	var layout wire.LayoutReply
	x.must(&wire.Layout{Ino: x.ino, Count: 1}, &layout)
	if loc := layout.Chunks[0]; !loc.Bare || loc.Stripe.Hidden[0] != 0b110 || len(loc.Stripe.Parts[2].Replicas) != 1 {
		t.Fatalf("%+v, %+v", loc, loc.Stripe)
	}
}

func TestNewLeaderDropsParts(t *testing.T) {
	t.Parallel()
	x := newStreaming(t)
	x.restart()
	x.fails(x.seal, status.NoChunk)
	eventually(t, "the numbers are freed", func() (freed bool) {
		onLoop(x.master, func(l *loop) { freed = len(state.StripesOf(l.st).Reserved()) == 0 })
		return freed
	})
}

func TestPartsAreForTheWriterAlone(t *testing.T) {
	t.Parallel()
	x := newStreaming(t)
	other, seal := newMount(t, x.master), *x.seal
	other.fails(&wire.NewParts{Ino: x.ino, Chunk: x.loc.Chunk}, status.NoLease)
	other.fails(&seal, status.NoLease)
	x.must(x.seal, nil)
	other.fails(&wire.Hide{Ino: x.ino, Chunk: x.loc.Chunk, To: 1}, status.NoLease)
	x.fails(&wire.Hide{Ino: x.ino, Index: 1, Chunk: x.loc.Chunk, To: 1}, status.NoLease)
	x.fails(&wire.Hide{Ino: x.ino, Chunk: x.loc.Chunk, From: 1, To: 1 << 31}, status.Invalid)
}

func TestEarlierMountGetsNoLocationOfAStripe(t *testing.T) {
	t.Parallel()
	x := newStreaming(t)
	x.must(x.seal, nil)
	x.finish()
	if found := x.lookup(inode.Root, "f"); len(found.Chunks) != 1 || !found.Chunks[0].Bare {
		t.Fatalf("%+v", found)
	}
	old := dialMountWithout(t, x.master, wire.Stripes|wire.Quotas|wire.ExactQuotas)
	old.must(&wire.SessionOpen{Host: "old", Mount: "/mnt"}, &old.session)
	if found := old.lookup(inode.Root, "f"); !found.Found || len(found.Chunks) > 0 {
		t.Fatalf("%+v", found)
	}
	old.fails(&wire.Layout{Ino: x.ino, Count: 1}, status.Unsupported)
	old.fails(&wire.Acquire{Ino: x.ino, Rights: inode.R | inode.W}, status.Unsupported)
	old.fails(&wire.Lease{Ino: x.ino, Count: 1}, status.NoLease)

	var lease wire.LeaseReply
	x.acquire(x.ino, inode.R|inode.W)
	x.must(&wire.Lease{Ino: x.ino, Count: 2}, &lease)
	if l := lease.Chunks; len(l) != 2 || l[0].Stripe == nil || len(l[0].Replicas) != 2 || len(l[1].Replicas) != 2 {
		t.Fatalf("leases on a bare chunk and a new one: %+v", l)
	}
}
