package mfscli

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

// Classes returns the goals as an earlier master has them: without states.
func (c *sameCluster) Classes(context.Context) (list []wire.ClassInfo, _ error) {
	for goal := 1; goal <= 9; goal++ {
		name := strconv.Itoa(goal)
		list = append(list, wire.ClassInfo{Number: uint8(goal), Name: name, ClassSpec: wire.ClassSpec{Keep: name}})
	}
	return list, nil
}

// clusterWithClass has a named class.
type clusterWithClass struct{ *sameCluster }

func (clusterWithClass) Classes(context.Context) ([]wire.ClassInfo, error) {
	return []wire.ClassInfo{{
		Number: 10, Name: "admins", Files: 5, Dirs: 1, Chunks: 7,
		ClassSpec: wire.ClassSpec{Archive: "hdd apart=rack", AdminOnly: true, Mode: "strict", ArchiveAfter: 7 * 86400},
		States: []wire.ClassState{
			{State: wire.StateKeep, Rule: "A,B&(X|Y)", Copies: 2},
			{State: wire.StateArchive, Rule: "hdd apart=rack", Copies: 1, Can: true},
		},
	}}, nil
}

func TestNamedClass(t *testing.T) {
	from := clusterWithClass{newSameCluster()}
	const want = "storage classes:|10|admins|YES|STRICT|5|1|-|7|-|-|-|-|" +
		"NO|2|A , BX+BY|NO|2|A , BX+BY|YES|1|{hdd}/[RACK]|7d"
	if got, err := cliRun(t, from, "-SSC", "-s|"); err != nil || strings.TrimSpace(got) != want {
		t.Errorf("%s(%v), want\n%s", got, err, want)
	}
	got, err := cliRun(t, from, "-j", "-SSC")
	if err != nil || strings.Count(got, `"{hdd}/[RACK]"`) != 2 || strings.Count(got, `"A,BX+BY"`) != 2 {
		t.Errorf("%s(%v): trash follows archive, and create keep", got, err)
	}
}
