package report

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestOutdatedVoter(t *testing.T) {
	const earlier = wire.Supported >> 1
	for _, c := range []struct {
		has, required wire.Features
		applied       uint64
		down          bool
		want          string
	}{
		{earlier, wire.Supported, 7, false, "too old for this changelog. Install version 7 "},
		{earlier, wire.Supported, 10, true, "too old for this changelog. Install version 7 "},
		{earlier, earlier, 7, false, "earlier version 6. If its log says"},
		{earlier, wire.Supported, 10, false, ""},
		{wire.Supported, wire.Supported, 7, true, ""},
		{0, wire.Supported, 7, true, ""},
	} {
		in := healthy()
		v := &in.Quorum.Voters[0]
		v.What, v.Version, v.Features, v.Applied, v.Inactive = wire.VoterMaster, "6", c.has, c.applied, c.down
		in.Self.Version, in.Quorum.Required = "7", c.required
		got, referred := "", false
		for _, p := range Status(in).Advice {
			if p.Kind == "voter-outdated" {
				got = p.Text + " " + p.Remedy
			}
			referred = referred || strings.Contains(p.Remedy, "about its version")
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || referred != (c.down && got != "") {
			t.Errorf("%+v: %q, %v", c, got, referred)
		}
	}
}
