package report

import (
	"strings"
	"testing"

	"github.com/varvefs/varve/wire"
)

func TestClassProblems(t *testing.T) {
	for _, c := range []struct {
		files       uint64
		state       wire.ClassState
		kind, level string
	}{
		{1, wire.ClassState{Can: true, Room: 1 << 30}, "", ""},
		{0, wire.ClassState{Why: "no ssd"}, "", ""},
		{1, wire.ClassState{Why: "no ssd"}, "class-unmet", wire.LevelWarning},
		{1, wire.ClassState{Why: "no ssd", Strict: true}, "class-unmet", wire.LevelRisk},
		{1, wire.ClassState{Can: true}, "class-full", wire.LevelWarning},
	} {
		in := healthy()
		c.state.State, c.state.Copies = wire.StateKeep, 2
		info := wire.ClassInfo{Number: 10, Name: "fast", Files: c.files, States: []wire.ClassState{c.state}}
		in.Leader.Classes = []Class{{ClassInfo: info, Counted: 3, Under: 1}}
		s := Status(in)
		if row := s.Classes[len(s.Classes)-1]; row.Name != "fast" || row.Goal != 2 || row.Can != c.state.Can ||
			row.Chunks != 3 || row.Under != 0 {
			t.Errorf("%+v: row %+v", c, row)
		}
		var p wire.Problem
		if len(s.Advice) > 0 {
			p = s.Advice[0]
		}
		if p.Kind != c.kind || p.Level != c.level || c.kind != "" && !strings.Contains(p.Text, c.state.Why) {
			t.Errorf("%+v: %+v", c, p)
		}
	}
}
