package operator

import (
	"testing"

	"github.com/varvefs/varve/wire"
)

// TestMountNamed: a name means the mount that is gone, if there is one, and never one of several.
func TestMountNamed(t *testing.T) {
	all := []wire.MountStatus{
		{Session: "1", Host: "a", Mount: "/m", State: "lost"}, {Session: "2", Host: "a", Mount: "/m", State: "connected"},
		{Session: "3", Host: "b", Mount: "/m", State: "connected"}, {Session: "4", Host: "c", Mount: "/m", State: "lost"}, {Session: "5", Host: "c", Mount: "/m", State: "lost"},
	}
	for name, want := range map[string]string{"2": "2", "a:/m": "1", "b:/m": "3", "c:/m": "", "d:/m": "", "/m": ""} {
		m, err := mountNamed(all, name)
		if (err == nil) != (want != "") || err == nil && m.Session != want {
			t.Errorf("%s: %+v, %v", name, m, err)
		}
	}
}
