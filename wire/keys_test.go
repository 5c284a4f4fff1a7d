package wire

import (
	"testing"

	"github.com/varvefs/varve/internal/security/auth"
)

// Tokens of both keys are good during a change, and those of a retired key are not.
func TestRingSigner(t *testing.T) {
	old, next := auth.NewClusterKey([]byte("old")), auth.NewClusterKey([]byte("next"))
	ring := auth.LoadedKeyring(auth.KeyFiles{}, old, next)
	s, tok := NewRingSigner(ring), &Token{Chunk: 7}
	plain, bound := s.Sign(tok), s.SignBound(tok, &Binding{})
	good := func() (bool, bool) {
		_, plainErr := s.Open(plain)
		_, _, boundErr := s.OpenBound(bound)
		return plainErr == nil, boundErr == nil
	}
	ring.Follow(auth.KeyChoice{Use: next.Pin})
	if _, err := OpenToken(next.Secret(), s.Sign(tok)); err != nil {
		t.Errorf("the key in use does not sign: %v", err)
	}
	if a, b := good(); !a || !b {
		t.Errorf("while the old key is accepted: %v, %v", a, b)
	}
	ring.Follow(auth.KeyChoice{Use: next.Pin, Retired: []auth.PublicKey{old.Pin}})
	if a, b := good(); a || b {
		t.Errorf("when it is retired: %v, %v", a, b)
	}
}
