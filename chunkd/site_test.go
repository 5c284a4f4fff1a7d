package chunkd

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestRelabel(t *testing.T) {
	s := &Server{}
	s.site.Store(&site{labels: "7up"}) // a release took that
	for _, k := range []struct{ rack, labels, err, want string }{
		{"r1", "7up", "", "r1 7up"},
		{"r2", "fast", "", "r2 fast"},
		{"rack 3", "slow", "chunkd.rack", "r2 fast"},
		{"r3", "7up", "chunkd.labels", "r2 fast"},
		{"", "", "", " "},
	} {
		err := s.Relabel(k.rack, k.labels)
		if (err == nil) != (k.err == "") || err != nil && !strings.HasPrefix(err.Error(), k.err) {
			t.Errorf("%q, %q: %v", k.rack, k.labels, err)
		}
		if b := s.site.Load().addTo(&wire.Beat{}); !b.Relabel || b.Rack+" "+b.Labels != k.want {
			t.Errorf("%q, %q: the heartbeat is %+v", k.rack, k.labels, b)
		}
	}
}
