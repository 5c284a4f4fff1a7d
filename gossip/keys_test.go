package gossip

import (
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
)

// While a node has two keys both open its pool, its answers and its failure notices. A retired one opens none.
func TestKeyChange(t *testing.T) {
	old, next := auth.NewClusterKey(testKey), auth.NewClusterKey([]byte("the next key"))
	ring := auth.NewKeyring(testKey)
	n := node(t, "n", true, nil, func(c *Config) { c.Keys = ring })
	ring.Load(auth.KeyFiles{}, old, next)
	opens := func(id string, key *auth.ClusterKey, others ...*auth.ClusterKey) (join, ask, notice bool) {
		keys := auth.LoadedKeyring(auth.KeyFiles{}, append([]*auth.ClusterKey{key}, others...)...)
		_, joinErr := node(t, id, false, nil, func(c *Config) { c.Keys = keys }).all.list.Join([]string{n.Addr()})
		_, askErr := Ask(t.Context(), n.Addr(), "test", key.Secret())
		return joinErr == nil, askErr == nil, SendObituary(t.Context(), n.Addr(), "test", key.Secret(), 1, 1) == nil
	}
	eventually(t, "the pools have both keys", func() bool { return len(n.poolKeys.GetKeys()) == 2 })
	if join, ask, notice := opens("a", next, old); !join || !ask || !notice {
		t.Errorf("the new key, not in use yet: %v, %v, %v", join, ask, notice)
	}
	ring.Follow(auth.KeyChoice{Use: next.Pin, Retired: []auth.PublicKey{old.Pin}})
	eventually(t, "the pools have one key", func() bool { return len(n.poolKeys.GetKeys()) == 1 })
	if join, ask, notice := opens("b", old, next); join || ask || notice {
		t.Errorf("the retired key: %v, %v, %v", join, ask, notice)
	}
	if join, ask, notice := opens("c", next); !join || !ask || !notice {
		t.Errorf("the new key alone: %v, %v, %v", join, ask, notice)
	}
}
