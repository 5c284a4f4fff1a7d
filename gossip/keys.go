package gossip

import (
	"crypto/hkdf"
	"crypto/sha256"
	"slices"

	"github.com/varvefs/varve/internal/security/auth"
)

// poolKey derives the key of the gossip from the cluster's, so that neither
// tells anything about the other.
func poolKey(clusterKey []byte) []byte {
	key, err := hkdf.Key(sha256.New, clusterKey, nil, "varve gossip", 32)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return key
}

// adopt gives memberlist the keys of the pools that belong to the cluster keys.
func (n *Node) adopt(keys *auth.Keys) {
	must := func(err error) {
		if err != nil {
			panic("BUG: " + err.Error())
		}
	}
	var want [][]byte
	for _, key := range keys.Held {
		want = append(want, poolKey(key.Secret()))
		must(n.poolKeys.AddKey(want[len(want)-1]))
	}
	must(n.poolKeys.UseKey(want[0]))
	for _, key := range slices.Backward(slices.Clone(n.poolKeys.GetKeys())) {
		if !slices.ContainsFunc(want, func(w []byte) bool { return slices.Equal(w, key) }) {
			must(n.poolKeys.RemoveKey(key))
		}
	}
}

// followKeys adopts what comes after keys, until the node closes.
func (n *Node) followKeys(keys *auth.Keys) {
	for {
		select {
		case <-n.stop:
			return
		case <-keys.Outdated():
			keys = n.cfg.Keys.Now()
			n.adopt(keys)
		}
	}
}
