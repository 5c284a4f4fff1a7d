package admin

import (
	"slices"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestDemandsOfPartsAddUp(t *testing.T) {
	first := &wire.ClassPlan{Quotas: []wire.QuotaDemand{{Of: "/d", Need: 6, Left: 10}}}
	second := &wire.ClassPlan{Quotas: []wire.QuotaDemand{{Of: "user 7", Need: 1, Left: 2}, {Of: "/d", Need: 5, Left: 9}}}
	want := []wire.QuotaDemand{{Of: "/d", Need: 11, Left: 9}, {Of: "user 7", Need: 1, Left: 2}}
	if got := addPlan(second, addPlan(first, nil)).Quotas; !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}
