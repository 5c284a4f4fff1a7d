package report

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestExpiringCredentials(t *testing.T) {
	in := healthy()
	in.Leader.Access = &wire.CredentialList{Credentials: []wire.CredentialInfo{
		{Name: "lasting", Path: "/d", Mounts: 1},
		{Name: "later", Path: "/d", Mounts: 1, Expiring: true, Expires: in.Now + 3*second},
		{Name: "next", Path: "/d", Mounts: 1, Expiring: true, Expires: in.Now + 2*second},
		{Name: "unused", Path: "/d", Expiring: true, Expires: in.Now + second},
	}}
	s := Status(in)
	if len(s.Problems) != 1 || len(s.Advice) != 2 || !strings.Contains(s.Advice[0].Command, "change next") ||
		!strings.Contains(s.Problems[0], "within a week: 1") || s.Advice[1].Level != wire.LevelNote {
		t.Errorf("%+v", s.Advice)
	}
}
