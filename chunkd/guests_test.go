package chunkd

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// visit connects as a mount with a credential.
func visit(t testing.TB, s *Server, key auth.PrivateKey, level link.Encryption) *user {
	t.Helper()
	cfg := link.Config{
		Credential: &key, Pin: auth.ServerKey(testKey).Public(), Role: wire.RoleMount, Want: wire.RoleChunkd,
		Log: testLog, Encrypt: level,
	}
	c, err := link.Dial(bg, "tcp", s.Addr().String(), cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return &user{t: t, s: s, c: c, epoch: 7}
}

// startInformed starts a server that has heard that nobody is revoked.
func startInformed(t testing.TB, m *testMaster, dirs ...string) *Server {
	t.Helper()
	s := start(t, m, dirs...)
	m.revoke(s)
	return s
}

func (m *testMaster) revoke(s *Server, list ...wire.Revocation) {
	m.t.Helper()
	if err := m.order(s, &wire.Revocations{Epoch: m.epoch, List: list}, nil); err != nil {
		m.t.Fatal(err)
	}
}

// grant is a token that is still to be signed.
type grant struct {
	wire.Token
	wire.Binding
}

// lease is what a master grants the writer of a new chunk on some servers.
func lease(key auth.PrivateKey, id chunk.ID, on ...*Server) grant {
	var loc wire.ChunkLoc
	for _, s := range on {
		loc.Replicas = append(loc.Replicas, replicaOf(s))
	}
	return grant{
		wire.Token{Write: true, Chunk: id, Min: 1, Version: 1, Epoch: 7, Expiry: time.Now().Add(time.Hour).Unix()},
		wire.Binding{Key: key.Public(), Generation: 1, Create: true, Targets: wire.TargetsOf(&loc)},
	}
}

func (g grant) with(change func(*grant)) grant {
	change(&g)
	return g
}

func (g grant) sign() []byte { return wire.NewSigner(testKey).SignBound(&g.Token, &g.Binding) }

// tokenRequests has a request for chunk 1 of each kind that carries a token.
var tokenRequests = map[wire.Kind]struct {
	writer bool
	with   func(token []byte) wire.Message
}{
	wire.KindWrite: {true, func(b []byte) wire.Message {
		return &wire.Write{Chunk: 1, Min: 1, Version: 1, Epoch: 7, What: wire.WriteZero, Off: 1 << 20, Len: 1, Token: b}
	}},
	wire.KindReserveSpace: {true, func(b []byte) wire.Message { return &wire.ReserveSpace{Chunk: 1, Token: b} }},
	wire.KindSignedSync: {true, func(b []byte) wire.Message {
		return &wire.SignedSync{Chunks: []wire.SignedChunk{{Chunk: 1, Token: b}}}
	}},
	wire.KindRead: {false, func(b []byte) wire.Message {
		return &wire.Read{Chunk: 1, Min: 1, Version: 1, Len: 9, Token: b}
	}},
	wire.KindMap: {false, func(b []byte) wire.Message { return &wire.Map{Chunk: 1, Min: 1, Version: 1, Token: b} }},
	wire.KindReadChanges: {false, func(b []byte) wire.Message {
		return changesOf(&wire.ChunkLoc{Chunk: 1, Min: 1, Version: 1, Token: b}, nil)
	}},
	wire.KindDiskOf: {false, func(b []byte) wire.Message {
		return &wire.DiskOf{Chunk: 1, Min: 1, Version: 1, Token: b}
	}},
}

// ask sends a request and returns the status of the answer.
func (u *user) ask(m wire.Message) status.Code {
	code := make(chan status.Code)
	u.c.Start(m, nil, func(r *link.Reply) {
		err := r.Err
		r.Free()
		go func() { code <- status.CodeOf(err) }()
	})
	return <-code
}

func (u *user) expect(what string, m wire.Message, want status.Code) {
	u.t.Helper()
	if got := u.ask(m); got != want {
		u.t.Errorf("%T, %s: %s, want %s", m, what, got.String(), want.String())
	}
}

func TestEveryKindOfTheDataPortHasARow(t *testing.T) {
	notRequests := []wire.Kind{
		wire.KindWriteReply, wire.KindReadReply, wire.KindMapReply, wire.KindPlacesReply, wire.KindLendReply, wire.KindChanges,
		wire.KindProbeReply, wire.KindDiskOfReply, wire.KindCommonReply, wire.KindNotedWrite, // link makes that a Write
	}
	for k := wire.KindWrite; k < wire.EndOfDataKinds; k++ {
		if row := requests[k]; (row.serve == nil) != slices.Contains(notRequests, k) {
			t.Errorf("kind %#x needs a row in requests, or is a reply", uint16(k))
		}
	}
	for k, row := range requests {
		if _, tested := tokenRequests[k]; tested != (row.guests == withToken) {
			t.Errorf("kind %#x: tokenRequests and its row differ", uint16(k))
		}
	}
}

func TestGuestsNeedTheirOwnToken(t *testing.T) {
	m, key, other := newMaster(t), auth.NewKey(), auth.NewKey()
	s := start(t, m)
	u, holder, good := visit(t, s, key, link.EncryptNone), use(t, s), lease(key, 1, s)
	holder.write(wire.Write{Chunk: 1, Create: true}, data(100, 1))
	for _, q := range tokenRequests {
		u.expect("before a leader has spoken", q.with(good.sign()), status.Closed)
	}
	m.revoke(s, wire.Revocation{Key: key.Public(), Floor: 1})
	encrypted := visit(t, s, key, link.EncryptAll)
	secret := good.with(func(g *grant) { g.Encrypt = true }).sign()
	for _, q := range tokenRequests {
		u.expect("its own token", q.with(good.sign()), status.OK)
		encrypted.expect("encrypted", q.with(secret), status.OK)
		holder.expect("on a key holder's connection", q.with(good.sign()), status.BadToken)
		for what, token := range map[string][]byte{
			"no token":             nil,
			"another credential's": lease(other, 1, s).sign(),
			"a key holder's":       sign(good.Token),
			"for another chunk":    lease(key, 2, s).sign(),
			"not encrypted":        secret,
			"of an earlier rule":   good.with(func(g *grant) { g.Generation = 0 }).sign(),
			"expired":              good.with(func(g *grant) { g.Expiry -= 2 * 3600 }).sign(),
			"of another cluster":   wire.NewSigner([]byte("other")).SignBound(&good.Token, &good.Binding),
		} {
			u.expect(what, q.with(token), status.BadToken)
		}
		want := status.OK
		if q.writer {
			want = status.BadToken
		}
		u.expect("a reader's", q.with(good.with(func(g *grant) { g.Write = false }).sign()), want)
		u.expect("for no server", q.with(lease(key, 1).sign()), want)
	}
	u.expect("an older replica", &wire.Read{Chunk: 1, Version: 1, Len: 9, Token: good.sign()}, status.BadToken)
	u.expect("one of two chunks without a token",
		&wire.SignedSync{Chunks: []wire.SignedChunk{{Chunk: 2}, {Chunk: 1, Token: good.sign()}}}, status.BadToken)
	for _, m := range []wire.Message{
		&wire.Sync{Chunks: []chunk.ID{1}}, &wire.Places{Chunk: 1, Min: 1, Version: 1, Len: 9, Token: good.sign()},
		&wire.Lend{Files: []uint32{0}}, &wire.Ping{}, &wire.KnowsNotes{}, &wire.Revocations{Epoch: 7},
		&wire.VoidTokens{Epoch: 7, All: true},
		&wire.Lead{Epoch: 9}, &wire.Delete{Epoch: 7, Copies: []wire.Copy{{Chunk: 1, Version: 1}}},
		&wire.Digest{Epoch: 7, Chunk: 1},
	} {
		u.expect("only for key holders", m, status.Access)
	}
	holder.want(1, 1, 0, data(100, 1))
}

func TestGuestsChainIsSigned(t *testing.T) {
	m, key := newMaster(t), auth.NewKey()
	head, tail, outside := startInformed(t, m), startInformed(t, m), startInformed(t, m)
	u, g, b := visit(t, head, key, link.EncryptAll), lease(key, 1, head, tail), data(100<<10, 1)
	g.Encrypt = true // so the tail refuses what does not come encrypted
	for what, chain := range map[string][]wire.Replica{
		"another server":  {replicaOf(outside)},
		"another address": {{Server: tail.ID(), Addr: outside.Addr().String()}},
		"a longer one":    {replicaOf(tail), replicaOf(outside)},
		"a hop twice":     {replicaOf(tail), replicaOf(tail)},
		"back":            {replicaOf(tail), replicaOf(head)},
	} {
		_, err := u.send(wire.Write{Chunk: 1, Create: true, Token: g.sign(), Chain: chain}, b)
		if status.CodeOf(err) != status.BadToken {
			t.Errorf("%s: %v", what, err)
		}
	}
	if n := len(head.peers.all); n != 0 {
		t.Errorf("the head has dialed %d times for chains that it refused", n)
	}
	_, err := visit(t, outside, key, link.EncryptAll).send(wire.Write{Chunk: 1, Create: true, Token: g.sign()}, b)
	wantCode(t, err, status.BadToken)

	atTail := visit(t, tail, key, link.EncryptAll)
	u.write(wire.Write{Chunk: 1, Create: true, Token: g.sign(), Chain: []wire.Replica{replicaOf(tail)}}, b)
	atTail.expect("after a forwarded token", &wire.Probe{}, status.OK)
	atTail.expect("at the tail", tokenRequests[wire.KindSignedSync].with(g.sign()), status.OK)
	use(t, tail).want(1, 1, 0, b)
}

func TestGuestsWriteAsSigned(t *testing.T) {
	m, key := newMaster(t), auth.NewKey()
	s := startInformed(t, m, t.TempDir(), t.TempDir())
	u, b, disks := visit(t, s, key, link.EncryptNone), data(100, 1), s.shelf.alive()
	refused := func(w wire.Write, g grant, want status.Code) {
		t.Helper()
		w.Chunk, w.Create, w.Token = g.Chunk, true, g.sign()
		_, err := u.send(w, b)
		wantCode(t, err, want)
	}
	refused(wire.Write{}, lease(key, 1, s).with(func(g *grant) { g.Create = false }), status.NoChunk)
	refused(wire.Write{Version: 2}, lease(key, 1, s), status.BadToken)
	refused(wire.Write{Epoch: 99}, lease(key, 1, s).with(func(g *grant) { g.Epoch = 6 }), status.OldEpoch)

	for i, signed := range disks {
		id, wanted := chunk.ID(1+i), []uint64{disks[1-i].id}
		g := lease(key, id, s)
		g.Strict = true
		g.Targets = wire.TargetsOf(&wire.ChunkLoc{Replicas: []wire.Replica{replicaOf(s)}, Disks: []uint64{signed.id}})
		u.expect("all space", &wire.ReserveSpace{Chunk: id, Token: g.sign(), Bytes: 1 << 40, Disks: wanted}, status.OK)
		s.reserved.mu.Lock()
		if r := s.reserved.chunks[id]; r == nil || r.disk != signed || r.bytes < chunk.Size || r.bytes > chunk.Size*5/4 {
			t.Errorf("reserved: %+v", r)
		}
		s.reserved.mu.Unlock()
		u.write(wire.Write{Chunk: id, Create: true, Token: g.sign(), Disks: wanted, Strict: true}, b)
		if d, _, err := s.shelf.find(id); d != signed {
			t.Errorf("chunk %v is not on the signed disk: %v", id, err)
		}
	}
}

func TestRevocation(t *testing.T) {
	m, key, other := newMaster(t), auth.NewKey(), auth.NewKey()
	head, s := startInformed(t, m), startInformed(t, m)
	u, idle, stays := visit(t, s, key, 0), visit(t, s, key, 0), visit(t, s, other, 0)
	token, b := lease(key, 1, head, s).sign(), data(100, 1)
	u.write(wire.Write{Chunk: 1, Create: true, Token: token}, b)
	idle.expect("once the server has entered the connection", &wire.Probe{}, status.OK)
	stays.expect("no stranger any more", tokenRequests[wire.KindMap].with(lease(other, 1, s).sign()), status.OK)

	m.revoke(s, wire.Revocation{Key: key.Public(), Floor: wire.AllGenerations})
	eventually(t, "its connections are closed", func() bool { return u.c.Err() != nil && idle.c.Err() != nil })
	wantCode(t, m.order(s, &wire.Revocations{Epoch: 6}, nil), status.OldEpoch)
	u = visit(t, s, key, 0)
	for _, q := range tokenRequests {
		u.expect("revoked", q.with(token), status.LockedOut)
		stays.expect("another key", q.with(lease(other, 1, s).sign()), status.OK)
	}
	u.expect("revoked", &wire.Probe{}, status.BadToken)
	u.expect("revoked", &wire.SlowDisk{}, status.BadToken)
	for _, m := range []wire.Message{&wire.Sync{}, &wire.Places{Chunk: 1, Token: token}, &wire.Lend{}} {
		u.expect("revoked", m, status.Access)
	}

	w := wire.Write{Chunk: 1, Create: true, Token: token, Chain: []wire.Replica{replicaOf(s)}}
	reply, err := visit(t, head, key, 0).send(w, data(100, 2))
	if err != nil || reply.Failed != s.ID() || status.Code(reply.Code) != status.LockedOut {
		t.Errorf("through a chunkserver that has not heard of it: %+v, %v", reply, err)
	}
	if n := head.met.hopFailures.Get(); n > 0 {
		t.Errorf("a refused token counts as %d failed hops", n)
	}
	if got, err := use(t, s).read(1, 1, 0, 100); err != nil || !bytes.Equal(got, b) {
		t.Errorf("the replica has changed: %v", err)
	}
}

func TestVoidTokens(t *testing.T) {
	m, key := newMaster(t), auth.NewKey()
	head, s := startInformed(t, m), startInformed(t, m)
	u, g, b := visit(t, s, key, 0), lease(key, 1, head, s), data(100, 1)
	u.write(wire.Write{Chunk: 1, Create: true, Token: g.sign()}, b)
	order := &wire.VoidTokens{Epoch: 7, Leases: []wire.VoidLease{{Chunk: 1, Reads: true}}}
	if err := m.order(s, order, nil); err != nil {
		t.Fatal(err)
	}
	w := wire.Write{Chunk: 1, Create: true, Token: g.sign(), Chain: []wire.Replica{replicaOf(s)}}
	reply, err := visit(t, head, key, 0).send(w, data(100, 2))
	if err != nil || status.Code(reply.Code) != status.BadToken {
		t.Errorf("through a chunkserver that has not heard of it: %+v, %v", reply, err)
	}
	for _, kind := range []wire.Kind{wire.KindWrite, wire.KindRead, wire.KindMap, wire.KindDiskOf} {
		u.expect("void", tokenRequests[kind].with(g.sign()), status.BadToken)
		u.expect("the next", tokenRequests[kind].with(g.with(func(g *grant) { g.Serial++ }).sign()), status.OK)
	}
	use(t, s).want(1, 1, 0, b)
}

func TestRefusalsOfGuestsAreNoErrorsOfTheServer(t *testing.T) {
	m, key := newMaster(t), auth.NewKey()
	s := start(t, m)
	u, token := visit(t, s, key, 0), lease(key, 1, s).sign()
	malformed := func(u *user) {
		u.expect("malformed", &wire.Read{Chunk: 1, Token: token}, status.BadMessage)
		u.expect("malformed", &wire.Write{Token: token}, status.BadMessage)
	}
	malformed(u)
	u.expect("too early", tokenRequests[wire.KindRead].with(token), status.Closed)
	m.revoke(s)
	u.write(wire.Write{Chunk: 1, Create: true, Token: token}, data(100, 1))
	if malformed(u); s.Stats().Errors != 0 {
		t.Errorf("%d errors", s.Stats().Errors)
	}
	if malformed(use(t, s)); s.Stats().Errors != 2 {
		t.Errorf("%d errors after two of a key holder", s.Stats().Errors)
	}
}

func TestRequestsWithoutATokenAreBounded(t *testing.T) {
	key := auth.NewKey()
	s := startInformed(t, newMaster(t))
	u, d := visit(t, s, key, 0), s.shelf.alive()[0]
	blame := &wire.SlowDisk{ID: d.id, Took: uint64(time.Minute)}
	u.expect("a stranger", &wire.Probe{}, status.BadToken)
	u.expect("a stranger", blame, status.BadToken)
	u.write(wire.Write{Chunk: 1, Create: true, Token: lease(key, 1, s).sign()}, data(100, 1))
	visit(t, s, key, 0).expect("on a new connection", &wire.Probe{Echo: 100}, status.OK)

	u.expect("unfounded", blame, status.OK)
	if why, slow := d.slow(); slow {
		t.Fatalf("the guest's word is enough: %s", why)
	}
	d.timing.mu.Lock()
	d.timing.last = &timedWrite{began: time.Now().Add(-time.Minute)}
	d.timing.mu.Unlock()
	u.expect("founded", blame, status.OK)
	if _, slow := d.slow(); !slow {
		t.Error("a guest is not believed although a timed write hangs")
	}

	c, later := s.ln.Conns()[0], time.Now().Add(time.Hour)
	for range maxTokenless {
		if err := s.guests.spend(c, later); err != nil {
			t.Fatal(err)
		}
	}
	u.expect("too many", &wire.Probe{}, status.Busy)
	if err := s.guests.spend(c, later.Add(time.Second)); err != nil {
		t.Errorf("a second later: %v", err)
	}
}

func TestStrangersAreLimitedInTime(t *testing.T) {
	m, key := newMaster(t), auth.NewKey()
	cfg := testConfig(t, m)
	cfg.strangerTime = 100 * time.Millisecond
	s := startWith(t, cfg)
	ready(t, s)
	m.revoke(s)
	var known *user
	eventually(t, "a token is shown in time", func() bool {
		known = visit(t, s, key, 0)
		return known.ask(&wire.ReserveSpace{Chunk: 1, Token: lease(key, 1, s).sign()}) == status.OK &&
			known.ask(&wire.Probe{}) == status.OK
	})
	silent, stranger := visit(t, s, key, 0), visit(t, s, auth.NewKey(), 0)
	eventually(t, "the stranger is gone", func() bool { return stranger.c.Err() != nil })
	known.expect("known", &wire.Probe{}, status.OK)
	silent.expect("silent, of a known key", &wire.Probe{}, status.OK)

	known.c.Close()
	silent.c.Close()
	eventually(t, "all are forgotten", func() bool {
		s.guests.sweep(time.Now().Add(2 * guestMemory))
		s.guests.mu.Lock()
		defer s.guests.mu.Unlock()
		return len(s.guests.byKey)+len(s.guests.strangers) == 0
	})
}

func TestStrangersAreLimitedInNumber(t *testing.T) {
	cfg, key := testConfig(t, nil), auth.NewKey()
	cfg.strangerTime = time.Hour
	s := startWith(t, cfg)
	var all []*user
	for range maxStrangers + 1 {
		all = append(all, visit(t, s, key, 0))
		all[len(all)-1].expect("a stranger", &wire.Probe{}, status.BadToken)
	}
	eventually(t, "the oldest has made room", func() bool { return all[0].c.Err() != nil })
	all[1].expect("the second", &wire.Probe{}, status.BadToken)
}
