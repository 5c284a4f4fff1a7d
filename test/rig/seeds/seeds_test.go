package seeds

import (
	"slices"
	"testing"
)

func TestSettings(t *testing.T) {
	with := func(setting string) []uint64 {
		t.Setenv(variable, setting)
		return slices.Collect(Of(t, 2))
	}
	if usual, one := with(""), with("5"); !slices.Equal(usual, []uint64{1, 2}) || !slices.Equal(one, []uint64{5}) {
		t.Errorf("the usual seeds are %v, a replay has %v", usual, one)
	}
	if fresh := with("fresh"); len(fresh) != 2 || fresh[0] <= 77 {
		t.Errorf("fresh seeds are %v", fresh)
	}
	if _, err := choose("new", 1); err == nil {
		t.Error("a wrong setting is taken")
	}
}
