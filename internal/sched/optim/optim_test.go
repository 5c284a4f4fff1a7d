package optim

import (
	"math/rand/v2"
	"testing"
)

func TestEverySetPassesTheEnvironment(t *testing.T) {
	for want := range All + 1 {
		t.Setenv(Variable, want.String())
		var got Set
		if err := got.AddEnv(); err != nil || got != want {
			t.Fatalf("%#x is read as %v: %v", uint16(want), got, err)
		}
	}
	t.Setenv(Variable, "async,turbo")
	if new(Set).AddEnv() == nil {
		t.Error("an unknown name is accepted")
	}
}

func TestDraw(t *testing.T) {
	r, seen, empty := rand.New(rand.NewPCG(1, 0)), Set(0), 0
	for range 100 {
		s := Draw(r)
		if seen |= s; s == 0 {
			empty++
		}
	}
	if seen != All || empty < 35 || empty > 65 {
		t.Errorf("%d of 100 sets are empty, and the others have %v", empty, seen)
	}
}
