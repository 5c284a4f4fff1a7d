package auth

import (
	"slices"
	"testing"
)

func TestKeyring(t *testing.T) {
	a, b, c := NewClusterKey([]byte("a")), NewClusterKey([]byte("b")), NewClusterKey([]byte("c"))
	var r *Keyring
	holds := func(when string, want ...*ClusterKey) {
		t.Helper()
		if !slices.Equal(r.Now().Pins(), (&Keys{Held: want}).Pins()) {
			t.Fatalf("%s: it has %v, want %v", when, r.Now().Held, want)
		}
	}
	r = LoadedKeyring(KeyFiles{}, a)
	r.Follow(KeyChoice{Epoch: 1, Use: b.Pin, Next: b.Pin})
	holds("told to use a key that it lacks", a)
	r.Load(KeyFiles{}, a, b)
	holds("that key has come", b, a)
	before := r.Now()
	r.Load(KeyFiles{}, a, b)
	r.Follow(KeyChoice{Use: a.Pin})
	if r.Now() != before {
		t.Fatal("the same files, or an older choice, have changed it")
	}
	r.Load(KeyFiles{Key: a.Pin}, a)
	holds("the file of the key in use is gone", b, a)
	<-before.Outdated()
	r.Follow(KeyChoice{Retired: []PublicKey{a.Pin}})
	holds("an older choice retires a key", b)
	r.Follow(KeyChoice{Epoch: 9, Use: a.Pin})
	holds("a newer one wants it back", b)
	r.Follow(KeyChoice{Epoch: 10, Use: c.Pin, Retired: []PublicKey{a.Pin, b.Pin}})
	holds("its last key is retired", b)
	r.Load(KeyFiles{}, c)
	holds("the right file has come", c)

	r = NewPinKeyring(a.Pin)
	r.Follow(KeyChoice{Epoch: 1, Use: a.Pin, Next: b.Pin})
	holds("a planned change", a, b)
	r.Follow(KeyChoice{Epoch: 2, Use: a.Pin, Retired: []PublicKey{b.Pin}})
	holds("it was abandoned", a)
	r.Follow(KeyChoice{Epoch: 3, Use: c.Pin, Next: c.Pin, Leaked: true})
	holds("a change after a leak", a)
	r.Load(KeyFiles{Key: c.Pin}, &ClusterKey{Pin: c.Pin})
	holds("the pin was handed out", c)
}
