package chunks

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

func TestTokensOfACredential(t *testing.T) {
	c := newCluster(t, 3)
	ino, plain := c.create()
	_, err := c.term.cfg.Signer.Open(plain.Token)
	c.must(err)
	m := Mount{Key: auth.PublicKey{1}, Rule: &auth.Rule{Root: 9, Generation: 3, EncryptData: true}}
	var serial uint64
	check := func(what string, loc wire.ChunkLoc, write bool, life time.Duration) {
		t.Helper()
		serial++
		want := wire.Binding{Key: m.Key, Generation: 3, Root: 9, Serial: serial, Encrypt: true, Targets: wire.Targets{}}
		if !write {
			want.Cut = wire.Range{Off: loc.Valid, Len: chunk.Size - loc.Valid}
		}
		if write {
			want.Create, want.Targets = true, wire.TargetsOf(&loc)
		}
		tok, to, err := c.term.cfg.Signer.OpenBound(loc.Token)
		if err != nil || tok.Write != write || tok.Expiry != c.host.Now().Add(life).Unix() || !reflect.DeepEqual(to, want) {
			t.Errorf("%s: %+v, %+v, %v", what, tok, to, err)
		}
	}
	check("a lease", c.Leases.Granted(session, m, ino, 0, 1, nil)[0], true, boundToken)
	c.write(plain)
	locs, err := await(c, func(done func([]wire.ChunkLoc, error)) {
		c.Leases.Fail(session, m, &wire.LeaseFail{Ino: ino, Chunk: plain.Chunk, Version: plain.Version}, done)
	})
	c.must(err)
	check("after a failure", locs[0], true, boundToken)
	check("a layout", c.Replicas.Locate(m, ino, 0, 1)[0], false, boundToken)
	m.Rule.ReadOnly, m.Rule.Expires = true, c.host.Now().Add(time.Minute).UnixNano()
	check("read-only, and about to expire", c.Leases.Granted(session, m, ino, 0, 1, nil)[0], false, time.Minute)
}

func TestRevocationsReachEveryChunkserver(t *testing.T) {
	c := newCluster(t, 3)
	up, away, old := c.server(1), c.server(2), c.server(3)
	up.more, away.more = wire.Credentials, wire.Credentials
	change := func(op state.Op) {
		c.host.Apply(op)
		c.Revocations.Update()
		c.host.Run()
	}
	want := func(what string, s *fakeServer, list ...wire.Revocation) {
		t.Helper()
		if m := s.revoked; m == nil || m.Epoch != c.host.epoch || !slices.Equal(m.List, list) {
			t.Fatalf("%s: chunkserver %v has %+v, want %v", what, s.reg.Server, m, list)
		}
	}
	if c.Revocations.Update(); c.ordered(wire.KindRevocations) > 0 {
		t.Fatal("a list without credentials")
	}
	a, b, rule := auth.PublicKey{1}, auth.PublicKey{2}, auth.Rule{Root: inode.Root}
	change(&state.AddCredential{Name: "a", Key: a, Rule: rule})
	want("the first credential", up)
	if change(&state.AddCredential{Name: "b", Key: b, Rule: rule}); up.orders[wire.KindRevocations] != 1 {
		t.Error("the same list was sent again")
	}

	away.die()
	change(&state.SetRule{Name: "a", Rule: rule})
	change(&state.RevokeCredential{Name: "b"})
	list := []wire.Revocation{{Key: a, Floor: 1}, {Key: b, Floor: wire.AllGenerations}}
	want("a change", up, list...)
	away.join()
	want("a return", away, list...)

	c.stepDown()
	up.join()
	c.lead()
	want("a takeover", up, list...)
	if old.join(); old.revoked != nil {
		t.Error("a chunkserver of an earlier version got a list")
	}

	up.late = wire.KindRevocations
	change(&state.RevokeCredential{Name: "a"})
	if c.pass(revokeLimit + tick); up.conn.Err() == nil {
		t.Error("a chunkserver that does not confirm a list stays connected")
	}
}

// withCredential makes a cluster whose chunkservers have been greeted, and returns a mount that is confined to root 9.
func withCredential(t *testing.T, servers int) (*cluster, Mount) {
	c, m := newCluster(t, servers), Mount{Key: auth.PublicKey{1}, Rule: &auth.Rule{Root: 9}}
	for _, s := range c.servers {
		s.more = wire.Credentials
	}
	c.host.Apply(&state.AddCredential{Name: "a", Key: m.Key, Rule: auth.Rule{Root: inode.Root}})
	c.Revocations.Update()
	c.host.Run()
	return c, m
}

func (s *fakeServer) wantVoided(what string, want wire.VoidTokens) {
	s.c.t.Helper()
	s.c.host.Run()
	want.Epoch = s.c.host.epoch
	if got := s.voided[len(s.voided)-1]; !reflect.DeepEqual(got, want) {
		s.c.t.Errorf("%s: chunkserver %v was told %+v, want %+v", what, s.reg.Server, got, want)
	}
}

func TestTokensAreVoidedWithTheirLease(t *testing.T) {
	c, m := withCredential(t, 3)
	if c.store(); c.ordered(wire.KindVoidTokens) != 3 {
		t.Error("a key holder's lease has cost an order")
	}
	ino, loc := c.create()
	c.Leases.Granted(session, m, ino, 0, 1, nil)
	c.write(loc)
	s, awaited := c.server(loc.Replicas[0].Server), false
	s.late = wire.KindVoidTokens
	c.finish(ino, loc)
	g := c.host.Waits().Group(func() { awaited = true })
	if c.Tokens.Await(g, func(of, _ inode.Ino) bool { return of != ino }); g.Waiting() {
		t.Error("other files wait")
	}
	c.Tokens.Await(g, func(of, _ inode.Ino) bool { return of == ino })
	s.wantVoided("an end", wire.VoidTokens{Leases: []wire.VoidLease{{Chunk: loc.Chunk, Serial: 1}}})
	if c.ordered(wire.KindVoidTokens) != 3+2 || awaited {
		t.Errorf("%d orders; the wait is over: %t", c.ordered(wire.KindVoidTokens), awaited)
	}
	if c.pass(revokeLimit + tick); !awaited || s.conn.Err() == nil {
		t.Error("a chunkserver that does not confirm is waited for, or stays connected")
	}
	s.late = 0
	s.join()
	s.wantVoided("a return", wire.VoidTokens{All: true, Serial: 1})

	ino, loc = c.create()
	c.Leases.Granted(session, m, ino, 0, 1, nil)
	c.Recovery.StartFile(session, ino, true)
	want := wire.VoidTokens{Leases: []wire.VoidLease{{Chunk: loc.Chunk, Serial: 2, Reads: true}}}
	c.server(loc.Replicas[0].Server).wantVoided("a recovery", want)

	c.stepDown()
	s.join()
	c.lead()
	s.wantVoided("a takeover", wire.VoidTokens{All: true})
}

// However many files leave, each chunkserver gets one order a second, and none while no token is out.
func TestTokensOfARootAreVoidedTogether(t *testing.T) {
	const servers, seconds = 50, 3
	c, m := withCredential(t, servers)
	ino, _ := c.store()
	for range seconds * time.Second / tick {
		for range 100 {
			c.Replicas.Locate(m, ino, 0, 1)
			c.Tokens.Leave(9)
		}
		c.pass(tick)
	}
	c.pass(rootsEvery)
	c.server(servers).wantVoided("the last", wire.VoidTokens{Roots: []wire.VoidRoot{{Root: 9, Serial: 1000 * seconds}}})
	if n := c.ordered(wire.KindVoidTokens); n != servers*(1+seconds+1) || !c.Tokens.Idle() {
		t.Errorf("%d orders; no root has tokens: %t", n, c.Tokens.Idle())
	}
}

func TestTokenOfAnEarlierLeaderIsRenewed(t *testing.T) {
	c, m := withCredential(t, 3)
	ino, _ := c.create()
	other, _ := c.create()
	old, reader := c.Leases.Granted(session, m, ino, 0, 1, nil)[0], c.Replicas.Locate(m, ino, 0, 1)[0]
	c.write(old)
	ask := &wire.Lease{Ino: ino, Count: 1, Refused: string(old.Token)}
	if c.Leases.Renew(session, m, ask) != nil {
		t.Error("the mount's word counts although the set is known")
	}
	c.stepDown()
	c.lead()
	for what, locs := range map[string][]wire.ChunkLoc{
		"another session":  c.Leases.Renew(session+1, m, ask),
		"another key":      c.Leases.Renew(session, Mount{Rule: m.Rule}, ask),
		"another file":     c.Leases.Renew(session, m, &wire.Lease{Ino: other, Count: 1, Refused: ask.Refused}),
		"a reader's token": c.Leases.Renew(session, m, &wire.Lease{Ino: ino, Count: 1, Refused: string(reader.Token)}),
	} {
		if locs != nil {
			t.Errorf("%s gets %+v", what, locs)
		}
	}
	locs := c.Leases.Renew(session, m, ask)
	if len(locs) != 1 || !slices.Equal(locs[0].Replicas, old.Replicas) {
		t.Fatalf("renewed as %+v", locs)
	}
	tok, _, err := c.term.cfg.Signer.OpenBound(locs[0].Token)
	if err != nil || tok.Epoch != c.host.epoch || !tok.Write {
		t.Errorf("%+v, %v", tok, err)
	}
	if c.finish(ino, old); c.Leases.Renew(session, m, ask) != nil {
		t.Error("an ended lease is renewed")
	}
}
