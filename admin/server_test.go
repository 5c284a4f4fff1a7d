package admin

import (
	"errors"
	"strings"
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestFindServers(t *testing.T) {
	st := &wire.Status{Servers: []wire.ServerStatus{
		{ID: "a1", Addr: "192.0.2.1:9422", Host: "192.0.2.1", Name: "store1.example", State: "up"},
		{ID: "a2", Addr: "192.0.2.1:9423", Host: "192.0.2.1", Name: "store1.example", State: "down"},
		{ID: "b", Addr: "[2001:db8::2]:9422", Host: "big box", Name: "big box"},
		{ID: "c", Addr: "192.0.2.3:9422"}, // as a released master has it
		{ID: "d", Addr: "192.0.2.4:9422", Host: "192.0.2.4", Name: "store10"},
	}}
	resolve := func(host string) ([]string, error) {
		if host == "alias" {
			return []string{"198.51.100.3", "192.0.2.3"}, nil
		}
		return nil, errors.New("no such host")
	}
	for name, want := range map[string]string{
		"A1": "a1", "192.0.2.1": "a1 a2", "192.0.2.1:9423": "a2", "store1": "a1 a2", " Store1.Example. ": "a1 a2",
		"STORE1:9422": "a1", "store10": "d", "Big  Box": "b", "big box:9422": "b", "2001:DB8:0::2": "b",
		"[2001:db8::2]:9422": "b", "alias:9422": "c",
		"": "", ":9422": "", "store": "", "store1:1": "", "192": "", "192.0.2.9": "", "alias:1": "", "alias": "",
	} {
		found, err := findServers(st, name, resolve)
		var ids []string
		for _, s := range found {
			ids = append(ids, s.ID)
		}
		if got := strings.Join(ids, " "); got != want || errors.Is(err, status.NotKnown) != (want == "") {
			t.Errorf("%q fits %q, %v; want %q", name, got, err, want)
		}
	}
	found, _ := findServers(st, "store1", resolve)
	const list = ":\n  a1  store1.example:9422  up\n  a2  store1.example:9423  down"
	if err := ambiguous("store1", found); !strings.HasSuffix(err.Error(), list) {
		t.Error(err)
	}
}
