package keys

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

var old, next = auth.NewClusterKey([]byte("old")), auth.NewClusterKey([]byte("next"))

func at(step state.KeyStep, leaked bool) Change {
	logged := &state.ClusterKeys{Step: step, Old: old.Pin, New: next.Pin, Leaked: leaked, Since: 1}
	if step == state.KeySettled {
		logged = nil
	}
	return Of(logged, auth.LoadedKeyring(auth.KeyFiles{}, old, next).Now())
}

// peer is one that is "ready" with both keys, has "moved" its file, "lacks" the new key, is "earlier" or is "away".
func peer(kind Kind, how string) Peer {
	p := Peer{PlainPeer: wire.PlainPeer{Role: "peer", Name: how}, Kind: kind, Earlier: how == "earlier"}
	r := &auth.KeyReport{Held: []auth.PublicKey{old.Pin}, Files: auth.KeyFiles{Name: "file", Key: old.Pin}}
	switch how {
	case "away":
		return p
	case "ready":
		r.Held, r.Files.NewKey = []auth.PublicKey{next.Pin, old.Pin}, next.Pin
	case "moved":
		r.Held, r.Files.Key = []auth.PublicKey{next.Pin}, next.Pin
	}
	p.Keys = r
	return p
}

func TestWhoHoldsAStepUp(t *testing.T) {
	const never, byForce, always = 0, 1, 2
	for _, c := range []struct {
		step   state.KeyStep
		leaked bool
		kind   Kind
		how    string
		goes   int
	}{
		{state.KeySettled, false, Mount, "earlier", byForce},
		{state.KeySettled, false, Voter, "earlier", never},
		{state.KeySettled, false, Server, "away", always},
		{state.KeyInstall, false, Server, "away", always},
		{state.KeyInstall, false, Server, "lacks", byForce},
		{state.KeyInstall, false, Voter, "lacks", never},
		{state.KeyInstall, true, Confined, "lacks", always},
		{state.KeyUse, false, Server, "ready", always},
		{state.KeyUse, false, Server, "away", byForce},
		{state.KeyUse, false, Server, "earlier", byForce},
		{state.KeyUse, false, Voter, "away", byForce},
		{state.KeyUse, false, Voter, "lacks", never},
		{state.KeyUse, false, Confined, "away", always},
		{state.KeyUse, true, Confined, "lacks", byForce},
		{state.KeyRemove, false, Mount, "ready", never},
		{state.KeyRemove, false, Server, "away", always},
	} {
		change := at(c.step, c.leaked)
		peers := []Peer{peer(Voter, "moved"), peer(Voter, "moved"), peer(c.kind, c.how)}
		for _, force := range []bool{false, true} {
			args := &wire.KeyArgs{Step: wire.KeyStep(((c.step + 1) % 4).String()), New: next.Pin, Force: force}
			op, _, err := change.Order(args, peers)
			if want := c.goes == always || c.goes == byForce && force; want != (err == nil) ||
				err != nil && !strings.Contains(err.Error(), "peer "+c.how) {
				t.Errorf("%+v, force %v: %v", c, force, err)
			}
			if err == nil && (len(op.Certificate) > 0) != (op.Step == state.KeyUse && !c.leaked) {
				t.Errorf("%+v: a certificate of %d bytes", c, len(op.Certificate))
			}
		}
	}
	change, args := at(state.KeyUse, false), &wire.KeyArgs{Step: wire.KeyRemove, New: next.Pin, Force: true}
	if _, _, err := change.Order(args, []Peer{peer(Voter, "ready"), peer(Voter, "away")}); err == nil {
		t.Error("the old key is removed without a majority of voters")
	}
	if _, _, err := change.Order(&wire.KeyArgs{Abandon: true, New: next.Pin}, nil); err == nil {
		t.Error("a key that is in use is abandoned")
	}
}

func TestChoice(t *testing.T) {
	use := at(state.KeyUse, false)
	for how, want := range map[string]*auth.ClusterKey{"ready": next, "away": next, "lacks": old} {
		if got := use.Choice([]Peer{peer(Server, how)}).Use; got != want.Pin {
			t.Errorf("with a server that is %q: %v", how, got)
		}
	}
	// Somebody has put the old key back on all hosts while the cluster stood.
	logged := &state.ClusterKeys{Step: state.KeyRemove, Old: old.Pin, New: next.Pin, Retired: []auth.PublicKey{old.Pin}}
	back := Of(logged, auth.NewKeyring(old.Secret()).Now())
	if got := back.Choice(nil); back.Step != state.KeySettled || got.Use != old.Pin || len(got.Retired) > 0 {
		t.Errorf("with only the old key: %v, %+v", back.Step, got)
	}
}

// Without the old key's signature no credential would follow.
func TestLeaderWithoutTheOldKey(t *testing.T) {
	logged := &state.ClusterKeys{Step: state.KeyInstall, Old: old.Pin, New: next.Pin, Since: 1}
	change, peers := Of(logged, auth.NewKeyring(next.Secret()).Now()), []Peer{peer(Voter, "moved")}
	for _, leaked := range []bool{false, true} {
		_, _, err := change.Order(&wire.KeyArgs{Step: wire.KeyUse, New: next.Pin, Leaked: leaked}, peers)
		if (err == nil) != leaked {
			t.Errorf("leaked %v: %v", leaked, err)
		}
	}
}
