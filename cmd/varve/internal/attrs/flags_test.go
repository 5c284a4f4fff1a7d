package attrs

import (
	"strings"
	"testing"
)

func TestFlagsAsTyped(t *testing.T) {
	for _, text := range []string{"appendonly,immutable", "Immutable, APPENDONLY"} {
		if got, err := typedFlags(text); err != nil || got.String() != "appendonly,immutable" {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	if _, err := typedFlags("readonly"); err == nil || !strings.Contains(err.Error(), "immutable") {
		t.Errorf("an unknown flag: %v", err)
	}
}
