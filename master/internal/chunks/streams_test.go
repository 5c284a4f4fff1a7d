package chunks

import (
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// streamer is a mount that codes the first chunk of a new file.
type streamer struct {
	*cluster
	mount Mount
	ino   inode.Ino
	loc   wire.ChunkLoc
}

func newStreamer(t *testing.T, mount Mount) *streamer {
	c := codingCluster(t, 7, "ec(4,2)", "ec(4,2)")
	s := &streamer{cluster: c, mount: mount, ino: c.emptyFile()}
	if s.loc = c.lease(mount, s.ino); !s.loc.Codable {
		t.Fatalf("%+v", s.loc)
	}
	return s
}

func (s *streamer) ask(exclude ...chunk.Server) (*wire.PartsReply, error) {
	return await(s.cluster, func(done func(*wire.PartsReply, error)) {
		s.Streams.NewParts(session, s.mount, &wire.NewParts{Ino: s.ino, Chunk: s.loc.Chunk, Exclude: exclude}, done)
	})
}

// parts asks for parts and writes them.
func (s *streamer) parts(exclude ...chunk.Server) []wire.Part {
	s.t.Helper()
	reply, err := s.ask(exclude...)
	s.must(err)
	for _, p := range reply.Parts {
		s.write(p.Loc())
	}
	return reply.Parts
}

func (s *streamer) seal(parts []wire.Part) error {
	m := &wire.SealStripe{Ino: s.ino, Chunk: s.loc.Chunk, Length: fileSize}
	for _, p := range parts {
		m.Parts = append(m.Parts, p.Chunk)
	}
	op, sealed, err := s.Streams.Seal(session, m)
	if err == nil {
		s.follow(op)
		sealed(true)
	}
	return err
}

func TestMountCodesAChunk(t *testing.T) {
	s := newStreamer(t, newMount)
	first := s.parts()
	failed := first[0].Replicas[0].Server
	second := s.parts(failed)
	if slices.ContainsFunc(second, func(p wire.Part) bool { return p.Replicas[0].Server == failed }) {
		t.Fatalf("%v has a part again", failed)
	}
	wantCode(t, "the first parts", s.seal(first), status.NoChunk)
	wantCode(t, "some parts", s.seal(second[:5]), status.NoChunk)
	s.must(s.seal(second))
	wantCode(t, "once more", s.seal(second), status.NoChunk)
	s.commit(s.ino, s.loc, fileSize, false)
	s.pass(3 * stripeDelay)
	s.wantStripe(s.ino, ec42)
	if s.wantStored(6); s.Converter.Stats() != (CodingStats{Sealed: 1}) {
		t.Fatalf("%+v", s.Converter.Stats())
	}
}

func TestPartsNeedAFreshLeaseAndRoom(t *testing.T) {
	s := newStreamer(t, newMount)
	_, err := s.ask(1, 2)
	wantCode(t, "on five chunkservers", err, status.NoServers)
	s.write(s.loc)
	s.commit(s.ino, s.loc, fileSize, true)
	_, err = s.ask()
	wantCode(t, "without a lease", err, status.NoLease)
	s.loc = s.lease(s.mount, s.ino)
	if _, err = s.ask(); s.loc.Codable || status.CodeOf(err) != status.Invalid {
		t.Fatalf("for a chunk with copies: codable %v, %v", s.loc.Codable, err)
	}
	_, err = s.Streams.Hide(session, &wire.Hide{Ino: s.ino, Chunk: s.loc.Chunk, To: 1})
	wantCode(t, "hiding without a stripe", err, status.Invalid)
	s.wantStored(3)
}

// Right after a start the chunkservers of one host may be the only ones that have registered.
func TestPartsAreNotPiledOnTheFirstHost(t *testing.T) {
	c := codingCluster(t, 7, "ec(4,2)", "ec(4,2)")
	for _, s := range c.servers[:6] {
		s.die()
		s.reg.Host, s.more = "first", s.more|wire.Hosts
		s.join()
	}
	c.pass(tick)
	c.stepDown()
	c.lead()
	for _, s := range c.servers[:6] {
		s.join()
	}
	ino := c.emptyFile()
	if loc := c.lease(newMount, ino); loc.Codable {
		t.Errorf("a stripe is offered on one of two hosts: %+v", loc)
	}
	_, err := await(c, func(done func(*wire.ForgetReply, error)) {
		c.Decommission.ForgetServer(&wire.ForgetArgs{Server: chunk.Server(7).String(), Force: true}, done)
	})
	c.must(err)
	if loc := c.lease(newMount, c.emptyFile()); !loc.Codable {
		t.Errorf("no stripe is offered on the only host: %+v", loc)
	}
}

func TestPartsThatAreNotSealedAreDropped(t *testing.T) {
	for name, meanwhile := range map[string]func(*streamer, []wire.Part){
		"the lease ends": func(s *streamer, _ []wire.Part) { s.commit(s.ino, s.loc, 0, false) },
		"the writer dies": func(s *streamer, _ []wire.Part) {
			s.host.closed = true
			s.Recovery.StartFile(session, s.ino, false)
		},
		"the file is removed": func(s *streamer, _ []wire.Part) {
			s.follow(&state.Remove{Parent: inode.Root, Name: "1"})
		},
		"the writer is slow": func(s *streamer, _ []wire.Part) { s.host.Advance(streamLimit); s.pass(tick) },
		"a part is lost":     func(s *streamer, parts []wire.Part) { s.lose(parts[3].Loc()) },
		"an old master":      func(s *streamer, _ []wire.Part) { s.host.Lacks = wire.Stripes },
		"another leader":     func(s *streamer, _ []wire.Part) { s.changeLeader() },
	} {
		t.Run(name, func(t *testing.T) {
			s := newStreamer(t, newMount)
			parts := s.parts()
			meanwhile(s, parts)
			if err := s.seal(parts); err == nil {
				t.Fatal("the parts are sealed")
			}
			s.pass(2 * time.Second)
			s.wantStored(0)
		})
	}
}

func TestTokensForPartsAreVoidedAtTheSeal(t *testing.T) {
	s := newStreamer(t, confinedMount())
	for _, server := range s.Servers.sorted() {
		s.Tokens.greet(server)
	}
	parts := s.parts()
	for _, p := range parts {
		tok, to, err := s.term.cfg.Signer.OpenBound(p.Token)
		if err != nil || !tok.Write || tok.Chunk != p.Chunk || !to.Create ||
			!slices.Equal(to.Targets.Replicas(), p.Replicas) {
			t.Fatalf("%+v, %+v, %v", tok, to, err)
		}
	}
	s.hold(wire.KindVoidTokens)
	s.must(s.seal(parts))
	voided := false
	snapshot := s.host.Waits().Group(func() { voided = true })
	s.Tokens.Await(snapshot, func(file, _ inode.Ino) bool { return file == s.ino })
	if s.host.Run(); !snapshot.Waiting() {
		t.Fatal("a snapshot of the file would not wait")
	}
	s.release()
	s.host.Run()
	for _, p := range parts {
		orders := s.server(p.Replicas[0].Server).voided
		last := orders[len(orders)-1].Leases
		if !voided || len(last) != 1 || last[0].Chunk != p.Chunk || last[0].Reads {
			t.Fatalf("voided %v; the order about %v: %+v", voided, p.Chunk, last)
		}
	}
}
