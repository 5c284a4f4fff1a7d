package chunks

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

func TestTokensOfACredential(t *testing.T) {
	c := newCluster(t, 3)
	ino, plain := c.create()
	_, err := c.term.cfg.Signer.Open(plain.Token)
	c.must(err)
	m := Mount{Key: auth.PublicKey{1}, Rule: &auth.Rule{Generation: 3, EncryptData: true}}
	check := func(what string, loc wire.ChunkLoc, write bool, life time.Duration) {
		t.Helper()
		want := wire.Binding{Key: m.Key, Generation: 3, Encrypt: true, Targets: wire.Targets{}}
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
