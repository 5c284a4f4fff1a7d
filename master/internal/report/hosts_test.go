package report

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestOneHost(t *testing.T) {
	for remedy, change := range map[string]func(*Leader){
		"are being moved":        func(*Leader) {},
		"have no room":           func(l *Leader) { l.OpenHosts = 1 },
		"Start the chunkservers": func(l *Leader) { l.OpenHosts, l.Servers[1].State = 1, "down" },
	} {
		in := healthy()
		l := in.Leader
		l.Servers[0].Host, l.Servers[1].Host, l.OpenHosts, l.Chunks.OnOneHost = "a", "b", 2, 7
		change(l)
		s := Status(in)
		if s.Safe != wire.LevelRisk || len(s.Advice) == 0 {
			t.Fatalf("%s: safe %q, advice %+v", remedy, s.Safe, s.Advice)
		}
		p := s.Advice[0]
		if p.Kind != "one-host" || !strings.HasPrefix(p.Text, "7 chunks") || !strings.Contains(p.Remedy, remedy) {
			t.Errorf("%s: %+v", remedy, p)
		}
	}
}
