package link

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

var keyA, keyB, keyC = clusterKey("A"), clusterKey("B"), clusterKey("C")

func clusterKey(name string) *auth.ClusterKey {
	return auth.NewClusterKey([]byte("cluster key " + name))
}

func ringOf(keys ...*auth.ClusterKey) *auth.Keyring {
	return auth.LoadedKeyring(filesOf(keys...), keys...)
}

func filesOf(keys ...*auth.ClusterKey) auth.KeyFiles {
	files := auth.KeyFiles{Name: "/here/cluster.key", Key: keys[0].Pin}
	if len(keys) > 1 {
		files.NewKey = keys[1].Pin
	}
	return files
}

// masterWith listens as a master.
func masterWith(t *testing.T, keys *auth.Keyring) *Server {
	cfg := serverConfig()
	cfg.Role, cfg.Keys, cfg.AcceptCredentials = wire.RoleMaster, keys, true
	return listenWith(t, cfg, echo)
}

// callWith connects as a mount, with a credential if the keys are only pins.
func callWith(t *testing.T, s *Server, keys *auth.Keyring) (*Conn, error) {
	cfg := clientConfig()
	cfg.Want, cfg.Keys = wire.RoleMaster, keys
	if keys.Now().InUse().Secret() == nil {
		cfg.Credential = new(auth.NewKey())
	}
	c, err := Dial(bg, "tcp", s.Addr().String(), cfg, nil)
	if err == nil {
		t.Cleanup(c.Close)
	}
	return c, err
}

func TestOneCommonKeyIsEnough(t *testing.T) {
	lists := [][]*auth.ClusterKey{{keyA}, {keyB}, {keyA, keyB}, {keyB, keyA}, {keyC, keyB}}
	for _, called := range lists {
		s := masterWith(t, ringOf(called...))
		for _, calling := range lists {
			_, err := callWith(t, s, ringOf(calling...))
			common := slices.ContainsFunc(calling, func(k *auth.ClusterKey) bool { return slices.Contains(called, k) })
			refused := errors.Is(err, status.BadKey) && strings.Contains(err.Error(), "to /here/cluster.key")
			if common && err != nil || !common && !refused {
				t.Errorf("%v calls %v: %v", calling, called, err)
			}
		}
	}
}

// TestOpenConnectionsAndAChange: those whose ends have the new key stay, and the others end.
func TestOpenConnectionsAndAChange(t *testing.T) {
	master, holder, pinned, stale := ringOf(keyA), ringOf(keyA), auth.NewPinKeyring(keyA.Pin), ringOf(keyA)
	s := masterWith(t, master)
	var conns []*Conn
	for _, keys := range []*auth.Keyring{holder, pinned, stale} {
		c, err := callWith(t, s, keys)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
	}
	master.Load(filesOf(keyA, keyB), keyA, keyB)
	holder.Load(filesOf(keyA, keyB), keyA, keyB)
	master.Follow(auth.KeyChoice{Epoch: 1, Use: keyB.Pin, Next: keyB.Pin})
	eventually(t, "two report the new key", func() bool {
		return len(slices.DeleteFunc(s.Conns(), func(c *Conn) bool { return c.PeerKeys().Held[0] != keyB.Pin })) == 2
	})
	master.Follow(auth.KeyChoice{Epoch: 2, Use: keyB.Pin, Retired: []auth.PublicKey{keyA.Pin}})
	eventually(t, "the one with the old key is out, and the others have dropped it", func() bool {
		return conns[2].Err() != nil && len(s.Conns()) == 2 &&
			!slices.ContainsFunc(s.Conns(), func(c *Conn) bool { return len(c.PeerKeys().Held) > 1 })
	})
	for _, c := range conns[:2] {
		if err := errors.Join(c.Err(), c.checkKeys()); err != nil {
			t.Error(err)
		}
	}
	if _, err := callWith(t, s, stale); !errors.Is(err, status.BadKey) {
		t.Errorf("the old key: %v", err)
	}
}

// TestOpenConnectionsOfSilentPeers: one that says nothing of its keys is out, too, with TLS and without.
func TestOpenConnectionsOfSilentPeers(t *testing.T) {
	scfg := serverConfig()
	scfg.Keys = ringOf(keyA, keyB)
	s := listenWith(t, scfg, echo)
	var conns []*Conn
	for _, omit := range []wire.Features{0, wire.TLS} {
		cfg := clientConfig()
		cfg.Keys, cfg.Omit = ringOf(keyA), omit
		c, err := Dial(bg, "tcp", s.Addr().String(), cfg, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		conns = append(conns, c)
	}
	scfg.Keys.Follow(auth.KeyChoice{Use: keyB.Pin, Retired: []auth.PublicKey{keyA.Pin}})
	eventually(t, "both are closed", func() bool { return conns[0].Err() != nil && conns[1].Err() != nil })
}

// TestProofIsForOneConnection: a proof of another connection, or of the other side, ends this one.
func TestProofIsForOneConnection(t *testing.T) {
	s := masterWith(t, ringOf(keyA, keyB))
	for _, text := range []func(own, other *Conn) []byte{
		func(_, other *Conn) []byte { return other.keying.proofText(true) },
		func(own, _ *Conn) []byte { return own.keying.proofText(false) },
	} {
		own, err := callWith(t, s, ringOf(keyA))
		other, err2 := callWith(t, s, ringOf(keyA))
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		signature := keyB.Identity().Sign(text(own, other))
		own.Notify(&wire.KeyNews{Proofs: []wire.KeyProof{{Pin: keyB.Pin, Signature: signature}}})
		select {
		case <-own.Done():
		case <-time.After(time.Minute):
			t.Fatal("the connection stays")
		}
	}
}

func TestCredentialFollowsTheChain(t *testing.T) {
	ab, bc := keyA.Identity().Certify(keyB.Pin), keyB.Identity().Certify(keyC.Pin)
	for what, c := range map[string]struct {
		pin     *auth.ClusterKey
		chain   [][]byte
		follows bool
	}{
		"two changes":   {keyA, [][]byte{ab, bc}, true},
		"the last":      {keyB, [][]byte{ab, bc}, true},
		"cut":           {keyA, nil, false},
		"cut before":    {keyA, [][]byte{bc}, false},
		"ends too soon": {keyA, [][]byte{ab}, false},
		"self-signed":   {keyA, [][]byte{keyC.Certificate()}, false},
	} {
		master, pinned := ringOf(keyC), auth.NewPinKeyring(c.pin.Pin)
		master.SetChain(c.chain)
		_, err := callWith(t, masterWith(t, master), pinned)
		want := c.pin.Pin
		if c.follows {
			want = keyC.Pin
		}
		if (err == nil) != c.follows || !slices.Equal(pinned.Now().Pins(), []auth.PublicKey{want}) {
			t.Errorf("%s: %v, with %v", what, err, pinned.Now().Held)
		}
	}
}

// A master that may not have the whole chain yet gives no reason to give up.
func TestStartingMasterRefusesNobodyForGood(t *testing.T) {
	var starting atomic.Bool
	starting.Store(true)
	cfg := serverConfig()
	cfg.Role, cfg.Keys, cfg.AcceptCredentials, cfg.Starting = wire.RoleMaster, ringOf(keyB), true, starting.Load
	s := listenWith(t, cfg, echo)
	if _, err := callWith(t, s, auth.NewPinKeyring(keyB.Pin)); err != nil {
		t.Error(err)
	}
	_, err := callWith(t, s, auth.NewPinKeyring(keyA.Pin))
	if status.CodeOf(err) != status.Closed || !strings.Contains(err.Error(), "still starting") {
		t.Error(err)
	}
	starting.Store(false)
	if _, err := callWith(t, s, auth.NewPinKeyring(keyA.Pin)); status.CodeOf(err) != status.BadKey {
		t.Error(err)
	}
}

// After a leak a master keeps only the credentials that have been given the new pin.
func TestCredentialLeftBehind(t *testing.T) {
	master, told, behind := ringOf(keyA, keyB), auth.NewPinKeyring(keyA.Pin), auth.NewPinKeyring(keyA.Pin)
	s := masterWith(t, master)
	stays, err := callWith(t, s, told)
	goes, also := callWith(t, s, behind)
	if err != nil || also != nil {
		t.Fatal(err, also)
	}
	told.Load(filesOf(keyB), &auth.ClusterKey{Pin: keyB.Pin})
	eventually(t, "one reports the new pin", func() bool {
		return slices.ContainsFunc(s.Conns(), func(c *Conn) bool { return slices.Contains(c.PeerKeys().Held, keyB.Pin) })
	})
	master.Follow(auth.KeyChoice{Epoch: 1, Use: keyB.Pin, Leaked: true, Retired: []auth.PublicKey{keyA.Pin}})
	eventually(t, "the other is out", func() bool { return goes.Err() != nil && len(s.Conns()) == 1 })
	if err := errors.Join(stays.Err(), s.Conns()[0].checkKeys()); err != nil {
		t.Error(err)
	}
}
